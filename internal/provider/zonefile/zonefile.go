// Package zonefile publishes records by editing a zone file and running the command that makes the name server load it.
// All other records of the file stay as they are.
package zonefile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/util/textfile"
)

// Kind describes publishers of the type zonefile.
var Kind = settings.PublisherKind{
	Type: "zonefile",
	New:  func() settings.Publisher { return &Options{Timeout: provider.CommandTimeout} },
}

// maxZoneFile limits a zone file, in bytes.
const maxZoneFile = 64 << 20

// Options configure a Backend.
type Options struct {
	Path    string        // of the zone file (RFC 1035 §5); may be a symbolic link
	Zone    rota.Name     // empty: from $ORIGIN or the owner of the SOA in the file
	Reload  []string      // run after each write: absolute path of a program, and arguments; none: the server notices changes itself
	Timeout time.Duration // of Reload; 0: 10 seconds, at most a minute
	Run     provider.Run  // required with Reload
}

// Host returns the loopback address, because the name server reads the file on the machine of the node.
func (o *Options) Host() string { return "127.0.0.1" }

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.Path(&o.Path, "path", "Of the zone file.")
	k.Zone("The zone it holds. Default: the one of its SOA record.")
	k.Command(&o.Reload, "reload", settings.Optional, "Program and arguments that make the name server read the file again.")
	k.Timeout(&o.Timeout)
}

// Open returns the backend with these options.
func (o *Options) Open(c provider.Common) (_ provider.Backend, err error) {
	z := *o
	z.Run = c.Run
	if z.Reload, err = c.Find(o.Reload); err != nil {
		return nil, err
	}
	if z.Path, err = filepath.Abs(o.Path); err != nil {
		return nil, err
	}
	if len(c.Zones) > 0 {
		z.Zone = c.Zones[0]
	}
	return New(z)
}

// Backend is for servers that load a zone from a file, such as NSD or Unbound with auth-zone. It changes
// only the serial and its own records, and writes new ones between two comments. A lock on a file beside the zone
// file prevents writes at the same time.
type Backend struct {
	*rest.Backend
	o            Options
	reloadFailed atomic.Bool // the server has not yet loaded our last write

	mu          sync.Mutex  // guards what follows; the lock file is only for other processes
	wrote       os.FileInfo // the file after our last write; nil: none
	wroteSerial uint32      // of that write
}

const (
	lockWait = 5 * time.Second // how long to wait for the lock
	// zoneStill is how long a file must be unchanged after somebody else has written it. An editor may still be writing, and the rest of its
	// changes would be lost.
	zoneStill = time.Second
)

// New checks the options. It does not read the file.
func New(o Options) (*Backend, error) {
	if !filepath.IsAbs(o.Path) {
		return nil, fmt.Errorf("zonefile: path %q: name the file by its absolute path", o.Path)
	}
	if len(o.Reload) > 0 {
		var err error
		if o.Timeout, err = provider.CheckCommand("zonefile: reload", o.Reload, o.Timeout, o.Run); err != nil {
			return nil, err
		}
	}
	z := &Backend{o: o}
	z.Backend = rest.NewBackend(&driver{z}, 0)
	return z, nil
}

func (z *Backend) load() (text []byte, parsed zoneText, err error) {
	if r := checkFileName(z.o.Path); r != nil {
		return nil, parsed, r
	}
	text, err = files.ReadRegular(z.o.Path, maxZoneFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, parsed, z.missing()
	case err != nil:
		return nil, parsed, z.failed(err, false)
	}
	parsed, err = parseZone(string(textfile.Decode(text)), z.o.Zone)
	return text, parsed, err
}

// missing returns the reason for a missing file.
func (z *Backend) missing() *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeNoZone, Text: z.o.Path + " is not there", Advice: "make the zone with its SOA and NS records first; rota never creates zones",
	}
}

// failed returns the reason for a failed file operation.
func (z *Backend) failed(err error, doubt bool) *provider.Reason {
	r := &provider.Reason{Code: provider.CodeServfail, Transient: true, InDoubt: doubt, Text: text.CleanReason("%v", err), Advice: "check the disk and the directory of the zone file"}
	if errors.Is(err, fs.ErrPermission) {
		r.Code = provider.CodeDenied
		r.Advice = "let the user that rota runs as read and write the file and its directory, and keep the file's owner and group; if a reload has added the file, or its directory was replaced, restart rota"
	}
	return r
}

// Read reads the file. If the reload after our last write has failed, it first tries it again, because the server
// still has the old records. A new leader reloads the server when it takes the fence.
func (z *Backend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	if z.reloadFailed.Load() && !provider.IsTrial(ctx) { // a trial runs no command
		if err := z.locked(ctx, func() error { return z.reload(ctx) }); err != nil {
			return provider.Reading{}, err
		}
	}
	return z.Backend.Read(ctx, zone, keys)
}

// locked calls do while it has the lock.
func (z *Backend) locked(ctx context.Context, do func() error) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	path, err := z.pathBeside(lockSuffix)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return z.missing()
	case err != nil:
		return z.failed(err, false)
	}
	lock, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return z.failed(err, false)
	}
	defer files.UnlockAndClose(lock)
	z.giveToOwner(lock)
	for end := time.Now().Add(lockWait); ; {
		err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return do()
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(end) || ctx.Err() != nil {
			return &provider.Reason{
				Code: provider.CodeServfail, Transient: true, Text: text.CleanReason("the lock file %s cannot be locked: %v", path, err),
				Advice: "see which other rota writes the same file",
			}
		}
		t := time.NewTimer(20 * time.Millisecond)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
	}
}

// giveToOwner gives an empty lock file the owner of the zone file. Otherwise a lock that root has created would shut out
// the daemon. Only root can do this, so errors are expected.
func (z *Backend) giveToOwner(lock *os.File) {
	zone, zoneErr := os.Stat(z.o.Path)
	own, ownErr := lock.Stat()
	if zoneErr != nil || ownErr != nil {
		return
	}
	wanted, has := zone.Sys().(*syscall.Stat_t), own.Sys().(*syscall.Stat_t)
	isOnlyLock := own.Mode().IsRegular() && own.Size() == 0 && has.Nlink == 1 // and no link to another file of root
	if isOnlyLock && has.Uid != wanted.Uid {
		_ = lock.Chown(int(wanted.Uid), int(wanted.Gid))
	}
}

// reload makes the server load the file.
func (z *Backend) reload(ctx context.Context) error {
	if len(z.o.Reload) == 0 {
		return nil
	}
	z.reloadFailed.Store(true)
	c := process.Command{Argv: z.o.Reload, Timeout: z.o.Timeout}
	out, err := z.o.Run(ctx, c)
	if err != nil || out.Code != 0 {
		r := provider.FailedCommand(c, out, err, true)
		r.Text = "the file was written, but the server did not reload it: " + r.Text
		r.InDoubt = true
		return r
	}
	z.reloadFailed.Store(false)
	return nil
}

// replace replaces the file by a new one with the same owner and mode, if it is still the same as when it was read.
func (z *Backend) replace(old []byte, text string, serial uint32) error {
	path, err := filepath.EvalSymlinks(z.o.Path)
	if err != nil {
		return z.failed(err, false)
	}
	info, err := os.Stat(path)
	if err != nil {
		return z.failed(err, false)
	}
	dir := filepath.Dir(path)
	next := filepath.Join(dir, "."+filepath.Base(path)+".rota-new")
	defer os.Remove(next)
	if err := writeLike(next, text, info); err != nil {
		return z.failed(err, false)
	}
	if age := time.Since(info.ModTime()); age >= 0 && age < zoneStill && !z.unchangedSinceWrite(info) {
		return &provider.Reason{
			Code: provider.CodeMoving, Transient: true, After: zoneStill, Text: z.o.Path + " changed a moment ago, and may be incomplete",
			Advice: "rota writes it when nobody else does; replace zone files in one step (mv)",
		}
	}
	_ = z.saveSerial(serial, info) // This must not stop a failover. The process and the name servers also know the serial.
	if now, err := files.ReadRegular(path, maxZoneFile); err != nil || !bytes.Equal(now, old) {
		return provider.ErrChanged
	}
	left, err := os.Stat(next)
	if err != nil {
		return z.failed(err, false)
	}
	if err := os.Rename(next, path); err != nil {
		return z.failed(err, false)
	}
	z.wrote, z.wroteSerial = left, serial
	if err := files.SyncDir(dir); err != nil {
		return z.failed(err, true)
	}
	return nil
}

// unchangedSinceWrite reports whether nobody has changed the file since our last write. The caller holds mu.
func (z *Backend) unchangedSinceWrite(now os.FileInfo) bool {
	return z.wrote != nil && os.SameFile(now, z.wrote) && now.ModTime().Equal(z.wrote.ModTime()) && now.Size() == z.wrote.Size()
}

// writeLike writes and syncs a file with the mode and owner of another one.
func writeLike(path, text string, like os.FileInfo) error {
	os.Remove(path) // a process that was killed may have left it
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	own, err := f.Stat()
	if err != nil {
		return err
	}
	ours, theirs := own.Sys().(*syscall.Stat_t), like.Sys().(*syscall.Stat_t)
	if theirs.Uid != ours.Uid || theirs.Gid != ours.Gid {
		if err := f.Chown(int(theirs.Uid), int(theirs.Gid)); err != nil {
			return err
		}
	}
	if err := f.Chmod(like.Mode().Perm()); err != nil {
		return err
	}
	if _, err := f.WriteString(text); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return f.Close()
}

// driver is the rest.Driver of a Backend.
type driver struct{ file *Backend }

func (d *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Atomic: true}
}

func (d *driver) Zones(context.Context) ([]rota.Name, error) {
	_, parsed, err := d.file.load()
	if err != nil {
		return nil, err
	}
	return []rota.Name{parsed.zone}, nil
}

func (d *driver) List(_ context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	_, parsed, err := d.file.load()
	if err != nil {
		return nil, err
	}
	if parsed.zone != zone {
		return nil, &provider.Reason{
			Code: provider.CodeNoZone, Zone: zone, Text: fmt.Sprintf("%s holds %s", d.file.o.Path, parsed.zone.Short()), Advice: "give each zone a publisher with its own file",
		}
	}
	return parsed.records()
}

// Commit locks the file, compares the records, writes them and reloads the server.
func (d *driver) Commit(ctx context.Context, b provider.Batch, _ []rest.Record) error {
	f := d.file
	return f.locked(ctx, func() error {
		text, parsed, err := f.load()
		if err != nil {
			return err
		}
		held, err := parsed.records()
		if err != nil {
			return err
		}
		if err := rest.CheckUnchanged(b, held); err != nil {
			return err
		}
		serial := f.serialAfter(parsed.serial, time.Now())
		next, err := parsed.edit(b, serial)
		if err != nil {
			return err
		}
		again, err := parseZone(next, d.file.o.Zone)
		if err != nil || !parsed.same(again, b) {
			r := badZoneFile("writing the change would change other records")
			r.Transient, r.Advice = false, "this is a bug in rota, so please report it with the file"
			return r
		}
		if err := f.replace(text, next, serial); err != nil {
			return err
		}
		return f.reload(ctx)
	})
}
