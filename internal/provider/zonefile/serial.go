package zonefile

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/util/files"
)

// A secondary transfers a zone only if its serial grows. A deployment may replace the zone file with a version whose
// serial is lower than the serial that rota has written since. rota therefore keeps its last serial in a second file.

// serialAfter returns the serial for the next write. It follows the serial in the zone file, and the last serial that
// rota has written. The serials of the name servers do not count: a signer counts in its own way, and if rota adopted
// that serial, the user's next edit would lower the serial and never be transferred. The caller holds the lock.
func (z *Backend) serialAfter(inFile uint32, now time.Time) uint32 {
	highest := inFile
	for _, other := range z.writtenSerials() {
		if isNewer(other, highest) {
			highest = other
		}
	}
	return nextSerial(highest, now)
}

// writtenSerials returns the last serial of this process and that of the file, as far as they exist. The process keeps
// its own copy, because a deployment may replace the whole directory.
func (z *Backend) writtenSerials() (serials []uint32) {
	if z.wrote != nil {
		serials = append(serials, z.wroteSerial)
	}
	const longest = len("4294967295\r\n")
	path, _ := z.pathBeside(serialSuffix)
	content, _ := files.ReadRegular(path, longest) // A file that cannot be read must not stop a failover.
	if serial, err := strconv.ParseUint(strings.TrimSpace(string(content)), 10, 32); err == nil {
		serials = append(serials, uint32(serial))
	}
	return serials
}

// saveSerial stores a serial before the zone file gets it, so that a crash cannot leave a lower serial behind. The file
// gets the owner of the zone file, because root may write it for `rota doctor --write`.
func (z *Backend) saveSerial(serial uint32, zoneFile os.FileInfo) error {
	path, err := z.pathBeside(serialSuffix)
	if err != nil {
		return err
	}
	next := path + "-new"
	defer os.Remove(next)
	if err := writeLike(next, strconv.FormatUint(uint64(serial), 10)+"\n", zoneFile); err != nil {
		return err
	}
	return os.Rename(next, path)
}

// The endings of rota's files beside a zone file.
const (
	lockSuffix   = ".rota-lock"
	serialSuffix = ".rota-serial"
)

// pathBeside returns the path of a hidden file. It is beside the target of a symbolic link, so that all writers use the
// same file.
func (z *Backend) pathBeside(suffix string) (string, error) {
	path, err := filepath.EvalSymlinks(z.o.Path)
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+suffix), err
}

// isNewer compares two serials (RFC 1982 §3.2).
func isNewer(a, b uint32) bool { return int32(a-b) > 0 }

// nextSerial returns a serial that follows (RFC 1982), in the style of the old one: YYYYMMDDnn, Unix time, or a count.
func nextSerial(old uint32, now time.Time) uint32 {
	now = now.UTC()
	next := old
	day, err := time.Parse("20060102", strconv.FormatUint(uint64(old/100), 10))
	switch seconds := now.Unix(); {
	case err == nil && day.Year() >= 1990 && !day.After(now):
		today, _ := strconv.ParseUint(now.Format("20060102"), 10, 32)
		next = uint32(today) * 100
	case int64(old) <= seconds && int64(old) > seconds-20*366*24*3600:
		next = uint32(seconds)
	}
	if !isNewer(next, old) {
		next = old + 1
	}
	return next
}
