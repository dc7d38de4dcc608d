package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"net/http"
	"sync"
	"time"
)

// Limits of login codes.
const (
	codeLife = 5 * time.Minute
	maxCodes = 100 // valid at the same time
)

// loginCodes has the codes that were not used yet.
type loginCodes struct {
	mu    sync.Mutex
	codes map[[sha256.Size]byte]login // by the hash of the code, so that the time of a lookup reveals nothing
}

// login is what a code gives.
type login struct {
	caller Caller // who asked for the code
	name   string
	until  time.Time
}

// add returns a new code, or "" if there are too many.
func (l *loginCodes) add(x login, now time.Time) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.codes, func(_ [sha256.Size]byte, x login) bool { return !now.Before(x.until) })
	if len(l.codes) >= maxCodes {
		return ""
	}
	if l.codes == nil {
		l.codes = map[[sha256.Size]byte]login{}
	}
	code := rand.Text() // 130 bits
	l.codes[sha256.Sum256([]byte(code))] = x
	return code
}

// take returns what a code gives, and makes it invalid.
func (l *loginCodes) take(code string, now time.Time) (x login, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := sha256.Sum256([]byte(code))
	x, ok = l.codes[key]
	delete(l.codes, key)
	return x, ok && now.Before(x.until)
}

// has reports whether a code is valid, without using it up.
func (l *loginCodes) has(code string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	x, ok := l.codes[sha256.Sum256([]byte(code))]
	return ok && now.Before(x.until)
}

func invalidCodeError() error {
	const text = "this link was already used, or is older than %.0f minutes: run `rota login` again"
	return httpError(http.StatusUnauthorized, text, codeLife.Minutes())
}

// CheckLoginCode returns the error of SignInByCode for a code that is used or expired. A valid code stays valid.
func (s *Gate) CheckLoginCode(code string) error {
	if !s.logins.has(code, s.now()) {
		return invalidCodeError()
	}
	return nil
}

// NewLoginCode returns a code for SignInByCode, with the rights of a caller. author is the name that it claims.
func (s *Gate) NewLoginCode(c Caller, author string) (code string, expires time.Time, err error) {
	if !c.Unix && (c.token == [sha256.Size]byte{} || c.session != nil) {
		return "", expires, httpError(http.StatusForbidden, "only a caller with a token or on the unix socket can get a login code")
	}
	now := s.now()
	x := login{c, c.Author(author), now.Add(codeLife)}
	if code = s.logins.add(x, now); code == "" {
		return "", expires, httpError(http.StatusTooManyRequests, "%d login codes are not used yet: use one, or wait %.0f minutes",
			maxCodes, codeLife.Minutes())
	}
	s.log.Info("login code created", "name", x.name, "actor", c.Actor)
	return code, x.until, nil
}

// SignInByCode is SignIn with a code of `rota login`, as the person who ran it.
func (s *Gate) SignInByCode(w http.ResponseWriter, r *http.Request, code string) (tab string, err error) {
	x, ok := s.logins.take(code, s.now())
	if !ok {
		return "", invalidCodeError()
	}
	next := session{name: x.name, actor: x.caller.Actor, token: x.caller.token}
	if x.caller.Unix {
		next.actor, next.role = "login:"+x.name, x.caller.Role
	}
	if s.admission.Load().roleOf(&next) == RoleNone {
		return "", httpError(http.StatusUnauthorized, "the token of %s was changed since: run `rota login` again", x.name)
	}
	return s.startSession(w, r, next), nil
}
