package peers

import (
	"os"
	"syscall"
)

// InMemory has the tests of a package keep their files in memory, where there is a file system for that with enough room; TestMain calls it.
// A node syncs each entry of its log, and on a disk its tests would wait for that most of the time. Who sets TMPDIR chooses.
func InMemory() {
	const (
		memory = "/dev/shm"
		enough = 4 << 30 // bytes; containers often have 64 MiB
		noExec = 8       // ST_NOEXEC, statfs(2): tests run what they build
	)
	var fs syscall.Statfs_t
	if os.Getenv("TMPDIR") != "" || syscall.Statfs(memory, &fs) != nil || uint64(fs.Bavail)*uint64(fs.Bsize) < enough || fs.Flags&noExec != 0 {
		return
	}
	os.Setenv("TMPDIR", memory)
}
