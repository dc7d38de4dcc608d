package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits of sessions.
const (
	sessionLife = 12 * time.Hour
	maxSessions = 1000 // of one token or person; a further one ends the oldest
)

// TabParameter is the parameter in the addresses of pages that has the second secret of a session.
const TabParameter = "tab"

// session is a browser that signed in. It is immutable. Its secrets are random, and only this process knows them.
//
// Browsers send a cookie to every port of a host (RFC 6265, 8.5), so other programs there get it. Therefore the cookie alone only reads. The role
// needs tab, too. A page has that secret in its links, but only if its own address had it.
type session struct {
	name  string            // of the token, or of the person
	actor string            // as in caller
	token [sha256.Size]byte // as in caller; zero: signed in by `rota login` on the unix socket
	role  Role              // of a session without a token
	from  netip.Prefix      // the cookie alone counts only from here; invalid: signed in through a proxy
	ends  time.Time
	tab   string
	form  string // see FormToken; people pass addresses on, so tab cannot do its job
}

// sessions has the sessions of this process.
type sessions struct {
	cookie string // name of the cookie; random, so that nodes on several ports of one host do not replace each other's

	mu   sync.Mutex
	open map[[sha256.Size]byte]*session // by the hash of the cookie's value, so that the time of a lookup reveals nothing
}

func newSessions() *sessions {
	return &sessions{cookie: "rota-" + rand.Text()[:10], open: map[[sha256.Size]byte]*session{}}
}

// add returns the value of the cookie for a new session.
func (l *sessions) add(x *session, now time.Time) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.open, func(_ [sha256.Size]byte, y *session) bool { return !now.Before(y.ends) })
	var own int
	var oldest [sha256.Size]byte
	for k, y := range l.open {
		if y.actor != x.actor {
			continue
		}
		if own++; own == 1 || y.ends.Before(l.open[oldest].ends) {
			oldest = k
		}
	}
	if own >= maxSessions {
		delete(l.open, oldest)
	}
	value := rand.Text()
	l.open[sha256.Sum256([]byte(value))] = x
	return value
}

// of returns the session whose cookie a request has, or nil.
func (l *sessions) of(r *http.Request, now time.Time) *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range r.CookiesNamed(l.cookie) { // one for each path at which a proxy has the pages
		if x := l.open[sha256.Sum256([]byte(c.Value))]; x != nil && now.Before(x.ends) {
			return x
		}
	}
	return nil
}

func (l *sessions) remove(x *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.open, func(_ [sha256.Size]byte, y *session) bool { return y == x })
}

// setCookie sets the cookie, or removes it if age is negative. It has no Path, so browsers take the folder of the form's address (RFC 6265, 5.1.4). That
// is where the pages are, also below a path of a proxy.
func (l *sessions) setCookie(w http.ResponseWriter, r *http.Request, value string, age time.Duration) {
	secure := r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https")
	if scheme, _, ok := strings.Cut(r.Header.Get("Origin"), "://"); ok { // the browser knows best, whatever a proxy does
		secure = scheme == "https"
	}
	http.SetCookie(w, &http.Cookie{Name: l.cookie, Value: value, MaxAge: int(age / time.Second), Secure: secure, HttpOnly: true, SameSite: http.SameSiteStrictMode})
}

// roleOf returns the role of a session: RoleNone if its token was changed or removed.
func (g guard) roleOf(x *session) Role {
	if x.token == [sha256.Size]byte{} {
		return x.role
	}
	i := slices.IndexFunc(g.tokens, func(t Token) bool {
		return t.hash == x.token && t.Name == x.name && t.Role != RoleAgent && t.Names == nil
	})
	if i < 0 {
		return RoleNone
	}
	return g.tokens[i].Role
}

// signedIn returns the caller of a request without a token. It is anonymous without the cookie of a valid session. A session has its role only on pages.
func (s *Gate) signedIn(g guard, r *http.Request, page bool) Caller {
	c := Caller{Actor: "anonymous", reach: g.reachOf(r)}
	c.Role = g.anonymous(c.reach)
	x := s.sessions.of(r, s.now())
	if x == nil {
		return c
	}
	role := g.roleOf(x)
	hasTab := page && subtle.ConstantTimeCompare([]byte(r.URL.Query().Get(TabParameter)), []byte(x.tab)) == 1
	if role == RoleNone || !hasTab && x.from.IsValid() && x.from != network(From(r)) {
		return c
	}
	c.Actor, c.token, c.session, c.SessionRole, c.hasTab = x.actor, x.token, x, role, hasTab
	c.Role = max(c.Role, RoleAnonymous)
	if hasTab {
		c.Role = max(c.Role, role)
	}
	return c
}

// SignIn signs a browser in with a token of api.tokens, by setting a cookie. It returns the value for TabParameter. The error is for people, with a status
// code as the API has it.
func (s *Gate) SignIn(w http.ResponseWriter, r *http.Request, secret string) (tab string, err error) {
	t, bad := s.checkToken(r, secret)
	switch {
	case bad != nil:
		return "", httpError(bad.Status, "%s", bad.Detail)
	case t.Names != nil:
		return "", httpError(http.StatusForbidden, "the token %s is limited to some names, and the pages show all: use another token", t.Name)
	case t.Role == RoleAgent:
		return "", httpError(http.StatusForbidden, "the token %s has the role agent, which is for programs: use a token with the role viewer, operator or admin", t.Name)
	}
	return s.startSession(w, r, session{name: t.Name, actor: "token:" + t.Name, token: t.hash}), nil
}

func (s *Gate) startSession(w http.ResponseWriter, r *http.Request, x session) (tab string) {
	now := s.now()
	x.from, x.ends, x.tab, x.form = network(From(r)), now.Add(sessionLife), rand.Text(), rand.Text()
	if old := s.sessions.of(r, now); old != nil {
		if old.actor == x.actor && old.token == x.token { // the pages in other tabs go on working
			x.tab, x.form = old.tab, old.form
		}
		s.endSession(old)
	}
	s.sessions.setCookie(w, r, s.sessions.add(&x, now), sessionLife)
	s.log.Info("a browser has signed in", append([]any{"name", x.name}, senderOf(r).attrs()...)...)
	return x.tab
}

// SignOut ends the session of a browser, also for all who have a copy of its cookie.
func (s *Gate) SignOut(w http.ResponseWriter, r *http.Request) {
	if x := CallerOf(r.Context()).session; x != nil {
		s.endSession(x)
		s.sessions.setCookie(w, r, "", -time.Second)
	}
}

func (s *Gate) endSession(x *session) {
	s.sessions.remove(x)
	s.endRequests(func(l *longRequest) bool { return l.caller.session == x })
}

// FormToken returns the value for the field "form" of a form on a page for this caller. Another site cannot know it, so that it cannot send the form in the
// caller's name. Each session and each person behind the proxy has its own value, and all other callers share a value. See CheckForm.
func (s *Gate) FormToken(ctx context.Context) string {
	switch c := CallerOf(ctx); {
	case c.hasTab:
		return c.session.form
	case c.person != nil:
		return c.person.formToken()
	}
	return s.form
}

// OldFormCause says why a form with the wrong token is refused.
const OldFormCause = "nothing was changed, because this page was loaded before you signed in, before rota started, or from another node"

// ErrOldForm is the error of CheckForm for a wrong token. A page that shows the form again gives other advice.
var ErrOldForm = httpError(http.StatusForbidden, "%s: load it again", OldFormCause)

// CheckForm reads the form of a request. It returns an error for people if its field "form" is not the FormToken of the caller, for example because the
// caller has signed in again since the page was loaded.
func (s *Gate) CheckForm(r *http.Request) error {
	if err := r.ParseForm(); err != nil {
		return httpError(http.StatusBadRequest, "the form cannot be read: %v", err)
	}
	if subtle.ConstantTimeCompare([]byte(r.PostForm.Get("form")), []byte(s.FormToken(r.Context()))) != 1 {
		return ErrOldForm
	}
	return nil
}
