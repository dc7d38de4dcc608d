package process

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// refusedForks returns how often a process of this container or service could not start another one because of the
// limit of processes. It returns 0 if the kernel does not count this. Many scripts do not report such an error, and
// exit as if their check had failed.
func refusedForks() uint64 {
	path := pidsEventsFile()
	if path == "" {
		return 0
	}
	b, _ := os.ReadFile(path)
	return readCounter(string(b), "max")
}

// pidsEventsFile returns the file with the kernel's counter: pids.events of our control group.
var pidsEventsFile = sync.OnceValue(func() string {
	own, _ := os.ReadFile("/proc/self/cgroup")
	for _, path := range pidsEventsFiles(string(own)) {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
})

// pidsEventsFiles returns possible paths of that file, from /proc/self/cgroup. In a container the control group is
// often the root of the mount, whatever its path is.
func pidsEventsFiles(own string) []string {
	var out []string
	for line := range strings.Lines(own) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		root := ""
		switch fields[1] {
		case "":
			root = "/sys/fs/cgroup"
		case "pids":
			root = "/sys/fs/cgroup/pids"
		default:
			continue
		}
		out = append(out, filepath.Join(root, fields[2], "pids.events"), filepath.Join(root, "pids.events"))
	}
	return out
}

func readCounter(text, name string) uint64 {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) == 2 && f[0] == name {
			n, _ := strconv.ParseUint(f[1], 10, 64)
			return n
		}
	}
	return 0
}
