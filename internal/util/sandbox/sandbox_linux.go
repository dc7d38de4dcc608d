package sandbox

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/landlock-lsm/go-landlock/landlock"
	landlocksys "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
	"kernel.org/pub/linux/libs/security/libcap/cap"
)

// kept lists the capabilities that rota may need, now or after a reload. It keeps those of them that it has.
var kept = []cap.Value{
	cap.NET_BIND_SERVICE,             // ports below 1024
	cap.NET_RAW,                      // checks by ICMP
	cap.SETUID, cap.SETGID, cap.KILL, // programs of another user
	cap.CHOWN, cap.FOWNER, cap.FSETID, // zone files keep their owner
	cap.DAC_OVERRIDE, cap.DAC_READ_SEARCH, // files of other users
	cap.SYS_RESOURCE, // limits of resources
}

// Rights to change files, in the words of Landlock. Reading is never limited: a reload may name any file.
const (
	changeFile = landlocksys.AccessFSWriteFile | landlocksys.AccessFSTruncate
	changeDir  = changeFile | landlocksys.AccessFSRemoveDir | landlocksys.AccessFSRemoveFile | landlocksys.AccessFSMakeChar | landlocksys.AccessFSMakeDir |
		landlocksys.AccessFSMakeReg | landlocksys.AccessFSMakeSock | landlocksys.AccessFSMakeFifo | landlocksys.AccessFSMakeBlock | landlocksys.AccessFSMakeSym |
		landlocksys.AccessFSRefer // rename and link between directories
)

// minimumABI is the first version of Landlock that allows to rename and link between directories: Linux 5.19.
const minimumABI = 2

// Places where every process may write. They are for libraries, and for programs that a reload adds. In /run/rota is the socket of the API if the data
// directory is read-only; it is made once, at the start.
var (
	commonDirs  = append(allowedFor(os.TempDir()), "/tmp", "/var/tmp", "/dev/shm", "/dev/pts", "/run/rota")
	commonFiles = []string{"/dev/null", "/dev/zero", "/dev/full", "/dev/tty"}
)

// Enter limits all threads of this process. Call it once, before requests from the network are handled. What the kernel refuses is left out, with a debug
// line: rota works without.
//
// If programs are needed, they get all rights of their user: then only rota itself loses capabilities.
func Enter(n Needs, log *slog.Logger) *Limits {
	if withCgo {
		// The library that reaches threads of C sends each a signal and waits for it, on a busy machine sometimes forever.
		log.Debug("rota keeps all rights of its user, because it was built with cgo; build it with CGO_ENABLED=0, as releases are (node.sandbox)")
		return nil
	}
	l := &Limits{programs: len(n.Programs) > 0}
	if l.programs {
		log.Debug("programs may need all rights of their user, so rota can write everywhere and start programs with more rights (node.sandbox)", "because", strings.Join(n.Programs, ", "))
	} else {
		if _, err := cap.Prctlw(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			log.Debug("programs can still get more rights than rota (node.sandbox)", "err", err)
		}
		folders, err := limitWriting(n)
		if err != nil {
			log.Debug("rota can write everywhere that its user can (node.sandbox)", "err", err)
		} else {
			l.folders = folders
			log.Debug("rota can write only in these directories (node.sandbox)", "directories", folders)
		}
	}
	if err := dropCapabilities(l.programs); err != nil {
		log.Debug("rota keeps its capabilities (node.sandbox)", "err", err)
	}
	return l
}

// limitWriting forbids to change files elsewhere than in the directories that are needed. It returns these directories.
func limitWriting(n Needs) ([]string, error) {
	abi, err := landlocksys.LandlockGetABIVersion()
	if err != nil {
		return nil, fmt.Errorf("the kernel has no Landlock, or forbids it: %w", err)
	}
	if abi < minimumABI {
		return nil, errors.New("the kernel's Landlock cannot allow to rename files between directories: Linux 5.19 can")
	}
	var own []string
	if n.DataDir != "" {
		own = partsOf(n.DataDir)
	}
	for _, path := range n.Files {
		own = append(own, foldersOf(path)...)
	}
	own = allowedFor(own...)
	if i := slices.IndexFunc(own, missing); i >= 0 {
		return nil, fmt.Errorf("%s cannot be allowed, because it does not exist yet or cannot be read", own[i])
	}
	dirs := slices.DeleteFunc(unique(append(own, commonDirs...)), missing)
	files := slices.DeleteFunc(slices.Clone(commonFiles), missing)
	slices.Sort(dirs)
	return dirs, landlock.Config{HandledAccessFS: changeDir}.BestEffort().RestrictPaths(
		landlock.PathAccess(changeDir, dirs...), landlock.PathAccess(changeFile, files...))
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return err != nil
}

// dropCapabilities gives up all capabilities that are not in kept. Programs of root get those of the bounding set, which stays if programs need it.
func dropCapabilities(programs bool) error {
	have, err := cap.GetPID(0)
	if err != nil {
		return err
	}
	var drop []cap.Value
	for c := range cap.MaxBits() {
		if !slices.Contains(kept, c) {
			drop = append(drop, c)
		}
	}
	// Only a process with CAP_SETPCAP may change its bounding set. Without it, no_new_privs has the same effect.
	if may, err := have.GetFlag(cap.Effective, cap.SETPCAP); err == nil && may && !programs {
		if err := cap.DropBound(drop...); err != nil {
			return err
		}
	}
	next, err := have.Dup()
	if err != nil {
		return err
	}
	for _, set := range []cap.Flag{cap.Effective, cap.Permitted, cap.Inheritable} {
		if err := next.SetFlag(set, false, drop...); err != nil {
			return err
		}
	}
	if differs, err := next.Cf(have); err != nil || differs == 0 {
		return err
	}
	return next.SetProc()
}
