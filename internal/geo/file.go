package geo

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
)

// pollEvery is how often Watch looks at the file.
const pollEvery = time.Second

// Options are the settings of a File.
type Options struct {
	Stored  string                   // the file in which the last good database is kept
	Changed func(*clients.Locations) // gets each database that comes into use, one call at a time; nil stands for none
	Log     *slog.Logger
}

// File has the last good database of a path. Any goroutine may use it.
type File struct {
	o       Options
	current atomic.Pointer[version] // never nil
	named   chan struct{}           // wakes Watch, which sleeps while there is no path

	mu       sync.Mutex  // held while current is replaced; guards what follows
	read     fs.FileInfo // of the file when it was read last; nil: it has to be read
	storedAs [2]string   // path and hash of the database in Options.Stored
}

type version struct {
	Database
	path    string
	problem string
}

// Open returns when a database is in use, or when it is known that there is none. An empty path means that none is wanted.
func Open(path string, o Options) *File {
	f := &File{o: o, named: make(chan struct{}, 1)}
	f.current.Store(&version{})
	if path == "" {
		return f
	}
	switch s, err := readStored(o.Stored); {
	case err == nil:
		f.storedAs = [2]string{s.From, s.Database.Hash}
		f.set(version{Database: s.Database, path: s.From})
	case !errors.Is(err, fs.ErrNotExist):
		o.Log.Warn("the stored GeoIP database cannot be used", "file", o.Stored, "err", err)
	}
	if f.current.Load().path != path { // otherwise Watch reads it, and the start does not wait for that
		f.Use(path)
	}
	return f
}

// Use changes the path, and reads the file now unless it was read as it is. Status tells the result.
func (f *File) Use(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if path == "" {
		f.set(version{})
		return
	}
	info, _ := os.Stat(path) // reading gives the same error
	f.update(path, info)
	select {
	case f.named <- struct{}{}:
	default:
	}
}

// Watch reads the file again when it has changed, until ctx ends.
func (f *File) Watch(ctx context.Context) {
	var before fs.FileInfo
	for {
		var again <-chan time.Time
		f.mu.Lock()
		if path := f.current.Load().path; path != "" {
			info, _ := os.Stat(path)
			if sameVersion(info, before) { // otherwise somebody may still be writing
				f.update(path, info)
			}
			before, again = info, time.After(pollEvery)
		}
		f.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-f.named:
			before = nil
		case <-again:
		}
	}
}

func (f *File) update(path string, info fs.FileInfo) {
	old := f.current.Load()
	if path == old.path && f.read != nil && sameVersion(info, f.read) {
		return
	}
	db, err := readUnless(path, old.Database)
	f.read = info
	if errors.As(err, new(*fs.PathError)) { // permissions and disks are repaired without a change of the file
		f.read = nil
	}
	if err != nil {
		if err.Error() != old.problem {
			f.o.Log.Error("the file of dns.geoip cannot be used", "err", err, "last_good_in_use", old.Locations != nil)
		}
		f.set(version{old.Database, path, err.Error()})
		return
	}
	f.set(version{Database: db, path: path})
	f.o.Log.Info("GeoIP database in use", "file", path, "built", db.Built.Format(time.DateOnly), "sha256", db.Hash)
	if as := [2]string{path, db.Hash}; as != f.storedAs {
		if err := (stored{path, db}).write(f.o.Stored); err != nil {
			f.o.Log.Warn("the GeoIP database cannot be stored for the next start", "err", err)
			return
		}
		f.storedAs = as
	}
}

func (f *File) set(v version) {
	if v.Locations != f.Locations() {
		f.o.Changed(v.Locations)
	}
	f.current.Store(&v)
}

// Locations returns the database in use, or nil. f may be nil.
func (f *File) Locations() *clients.Locations {
	if f == nil {
		return nil
	}
	return f.current.Load().Locations
}

// Status returns nil if no database is wanted. It never waits. f may be nil.
func (f *File) Status() *rota.GeoIPStatus {
	if f == nil {
		return nil
	}
	v := f.current.Load()
	if v.path == "" {
		return nil
	}
	return &rota.GeoIPStatus{Path: v.path, Hash: v.Hash, Built: v.Built, Error: v.problem}
}
