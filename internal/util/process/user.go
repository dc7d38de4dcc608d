package process

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// ErrCannotSwitchUser means that this process may not run commands as another user.
var ErrCannotSwitchUser = errors.New("rota may not run programs as another user: start it as root, or with CAP_SETUID, CAP_SETGID and CAP_KILL")

// CheckUser returns why commands cannot run as this user, given by name or number. It returns ErrCannotSwitchUser if
// only this process lacks the rights.
func CheckUser(name string) error {
	c, err := credentialOf(name)
	if err != nil || c == nil || canSwitchUser() {
		return err
	}
	return ErrCannotSwitchUser
}

// credentialOf returns the credentials of a user, with all groups; nil: those of this process.
func credentialOf(name string) (*syscall.Credential, error) {
	if name == "" {
		return nil, nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		var byID error
		if u, byID = user.LookupId(name); byID != nil {
			return nil, fmt.Errorf("no program can be run as user %s: there is none in /etc/passwd", name)
		}
	}
	ids, err := u.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("no program can be run as user %s: its groups are not known: %w", name, err)
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("user %s: %w", name, err)
	}
	if int(uid) == os.Geteuid() {
		return nil, nil
	}
	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("user %s: %w", name, err)
	}
	c := &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	for _, id := range ids {
		g, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("user %s: %w", name, err)
		}
		c.Groups = append(c.Groups, uint32(g))
	}
	return c, nil
}
