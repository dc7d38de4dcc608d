package unit

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/util/files"
)

// access says who may use a file or directory of this machine.
type access struct {
	mode     fs.FileMode
	uid, gid int
}

// public returns the access to a file of this user that has no secret.
func public(mode fs.FileMode) access { return access{mode, os.Geteuid(), os.Getegid()} }

func accessOf(path string) (access, error) {
	info, err := os.Stat(path)
	if err != nil {
		return access{}, err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return access{info.Mode().Perm(), int(owner.Uid), int(owner.Gid)}, nil
}

func (a access) set(path string) error {
	if err := os.Chown(path, a.uid, a.gid); err != nil {
		return err
	}
	return os.Chmod(path, a.mode)
}

// write creates or replaces a file. Nobody else can read it before it has its group.
func (a access) write(path string, content []byte) error {
	if err := files.WriteBytes(path, 0o600, content); err != nil {
		return err
	}
	return a.set(path)
}

// packFile returns the file or directory with this name below dir.
func packFile(dir, name string) (f File, err error) {
	path := filepath.Join(dir, name)
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return f, err
	}
	info, err := os.Stat(target)
	if err != nil {
		return f, err
	}
	a, err := accessOf(target)
	if err != nil {
		return f, err
	}
	// A link becomes a file on the new machine, and the directories above its target no longer protect that.
	for above := filepath.Dir(target); target != path && above != "/" && a.mode&0o007 != 0; above = filepath.Dir(above) {
		if d, err := accessOf(above); err == nil && d.mode&0o001 == 0 {
			a.mode, a.gid = a.mode&(0o700|d.mode&0o050), d.gid
		}
	}
	f = File{Name: name, Dir: info.IsDir(), Mode: a.mode, Owner: strconv.Itoa(a.uid), Group: strconv.Itoa(a.gid)}
	if u, err := user.LookupId(f.Owner); err == nil {
		f.Owner = u.Username
	}
	if g, err := user.LookupGroupId(f.Group); err == nil {
		f.Group = g.Name
	}
	if !f.Dir {
		f.Content, err = os.ReadFile(target)
	}
	return f, err
}

// access returns the access to the file on this machine. If its owner or group is unknown here, and nobody needs that to read the file, it is root.
func (f File) access() (access, error) {
	a, forAll := public(f.Mode.Perm()), f.Mode&0o004 != 0
	missing := func(kind, name, command string) error {
		return fmt.Errorf("%s belongs to the %s %s, which this machine lacks: run `%s --system %[3]s`, and repeat the command", filepath.Join(configDir, f.Name), kind, name, command)
	}
	var err error
	if u, unknown := user.Lookup(f.Owner); unknown == nil {
		a.uid, err = strconv.Atoi(u.Uid)
	} else if uid, e := strconv.Atoi(f.Owner); e == nil && !forAll { // it has no name on the first node either
		a.uid = uid
	} else if !forAll {
		err = missing("user", f.Owner, "useradd")
	}
	if err != nil {
		return a, err
	}
	if g, unknown := user.LookupGroup(f.Group); unknown == nil {
		a.gid, err = strconv.Atoi(g.Gid)
	} else if gid, e := strconv.Atoi(f.Group); e == nil && !forAll {
		a.gid = gid
	} else if !forAll && f.Mode&0o070 != 0 {
		err = missing("group", f.Group, "groupadd")
	}
	return a, err
}

// unitSettings returns the settings by which a unit may let its user read the file, each with its value.
func (f File) unitSettings() [][2]string {
	settings := [][2]string{{"LoadCredential", f.Name + ":" + filepath.Join(configDir, f.Name)}}
	if f.Mode&0o004 == 0 && f.Mode&0o050 != 0 {
		settings = append(settings, [2]string{"SupplementaryGroups", f.Group})
	}
	return settings
}

// unitLines returns the lines of a unit, with its drop-ins, that let its user read files of the join file.
func (j *JoinFile) unitLines(unit string) (lines []string) {
	for _, f := range j.Files {
		for _, s := range f.unitSettings() {
			if line := s[0] + "=" + s[1]; slices.Contains(firststeps.UnitWords(unit, s[0]), s[1]) && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// dropIn returns a drop-in with the lines that the unit of the first node has for the files, and this unit lacks. It is nil if there are none.
func (j *JoinFile) dropIn(unit string) []byte {
	have := j.unitLines(unit)
	need := slices.DeleteFunc(j.unitLines(strings.Join(j.Unit, "\n")), func(line string) bool { return slices.Contains(have, line) })
	if len(need) == 0 {
		return nil
	}
	return []byte("# Written by `rota cluster join --systemd`.\n[Service]\n" + strings.Join(need, "\n") + "\n")
}
