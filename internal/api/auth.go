package api

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clientlimit"
)

// Auth finds out who a caller is, and signs browsers in and out.
type Auth struct {
	log      *slog.Logger
	now      func() time.Time
	guesses  *guesses
	sessions *sessions
	form     string // see FormToken
	logins   loginCodes

	admission     atomic.Pointer[admission]
	acceptedUnder sync.Map // *admission by net.Conn

	mu      sync.Mutex // guards lasting
	lasting map[*longRequest]struct{}
}

// newAuth returns an Auth with its first Admission. conns are the limits of the listeners.
func newAuth(a Admission, conns clientlimit.Limits, now func() time.Time, log *slog.Logger) (*Auth, error) {
	first, err := newAdmission(a, log)
	if err != nil {
		return nil, err
	}
	s := &Auth{log: log, now: now, guesses: newGuesses(conns), sessions: newSessions(), form: rand.Text(), lasting: map[*longRequest]struct{}{}}
	s.admission.Store(first)
	return s, nil
}

// Role says what a caller may do. With the zero value it may only ask whether the server is alive.
type Role uint8

// The roles, weakest first. Each may do what the ones before it may, except that RoleAgent's actions are only for it
// and for RoleOperator and above.
const (
	RoleNone      Role = iota
	RoleAgent          // register the host that its token names, and report the health of endpoints that name the token
	RoleAnonymous      // a request over TCP without a token, where anonymous reads are allowed
	RoleViewer         // read everything
	RoleOperator       // override endpoints
	RoleAdmin          // reload the configuration, change the cluster
)

var roleNames = [...]string{"none", "agent", "anonymous", "viewer", "operator", "admin"}

func (r Role) String() string { return roleNames[min(int(r), len(roleNames)-1)] }

// ParseRole parses the role of a token: agent, viewer, operator or admin.
func ParseRole(s string) (Role, error) {
	for _, r := range []Role{RoleAgent, RoleViewer, RoleOperator, RoleAdmin} {
		if r.String() == s {
			return r, nil
		}
	}
	return RoleNone, fmt.Errorf("unknown role %q: want agent, viewer, operator or admin", s)
}

// Token is the token of a caller. It has only the SHA-256 of the secret, so printing a Token cannot reveal the secret.
type Token struct {
	Name  string
	Role  Role
	Names NameLimit
	hash  [sha256.Size]byte
}

// NewToken makes a Token from a secret. It refuses a secret of less than 16 bytes, which could be guessed.
func NewToken(name string, role Role, secret string) (Token, error) {
	if len(secret) < rota.MinToken {
		return Token{}, fmt.Errorf("token %q has %d bytes, want at least %d: make one with `openssl rand -base64 24`", name, len(secret), rota.MinToken)
	}
	return Token{Name: name, Role: role, hash: sha256.Sum256([]byte(secret))}, nil
}

// Access says who may use a route.
type Access uint8

// The kinds of access. The zero value allows nobody, so a route without an entry is refused.
const (
	AccessNobody   Access = iota
	AccessPublic          // everybody
	AccessRead            // RoleAnonymous and above
	AccessKnown           // RoleViewer and above: the request costs other servers something, or its answer is not public in the DNS
	AccessOperator        // RoleOperator and above
	AccessAdmin           // RoleAdmin
	AccessAgent           // RoleAgent, and RoleOperator and above
)

// Allows reports whether the role has this access.
func (a Access) Allows(r Role) bool {
	switch a {
	case AccessPublic:
		return true
	case AccessRead:
		return r >= RoleAnonymous
	case AccessKnown:
		return r >= RoleViewer
	case AccessOperator:
		return r >= RoleOperator
	case AccessAdmin:
		return r >= RoleAdmin
	case AccessAgent:
		return r == RoleAgent || r >= RoleOperator
	}
	return false
}

// caller is the sender of a request.
type caller struct {
	role  Role
	actor string // unix:UID, token:NAME, login:NAME or anonymous
	names NameLimit
	unix  bool
	token [sha256.Size]byte // SHA-256 of the secret; zero: there was no token
	from  netip.Addr        // see From
	reach reach             // of a request without a token

	session     *session // nil: not signed in with a browser
	sessionRole Role     // what the session may do on pages
	hasTab      bool     // the request has both secrets of the session
}

// author returns the author of an override: the claimed name if the caller is trusted, else the caller's own.
func (c caller) author(claimed string) string {
	claimed = rota.CleanReason("%s", strings.TrimSpace(claimed))
	if c.unix && claimed != "" {
		return claimed
	}
	if c.session != nil {
		return c.session.name
	}
	if _, name, ok := strings.Cut(c.actor, "token:"); ok {
		return name
	}
	return c.actor
}

// tab returns the value for TabParameter in the links of a page. It is empty if the request did not have it.
func (c caller) tab() string {
	if !c.hasTab {
		return ""
	}
	return c.session.tab
}

type callerKey struct{}

// withCaller returns the context for the handler of a request.
func withCaller(ctx context.Context, c caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// callerOf returns the caller of the request that a handler works on.
func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// peerKey is the context key for the peer of a unix socket connection.
type peerKey struct{}

type peer struct {
	uid   int
	known bool
}

// withUnixPeer marks the context of a connection as that of the unix socket, whose callers may do everything. known
// says whether uid is the user who opened it.
func withUnixPeer(ctx context.Context, uid int, known bool) context.Context {
	return context.WithValue(ctx, peerKey{}, peer{uid, known})
}

// guard decides whether a request is allowed, before its body is read. It is immutable.
type guard struct {
	tokens        []Token
	remote, local Role // of TCP callers without a token
	hosts         []string
	cross         *http.CrossOriginProtection
}

func newGuard(o Admission) (guard, error) {
	g := guard{tokens: o.Tokens, hosts: hostNames(), cross: http.NewCrossOriginProtection()}
	if o.AnonymousRead {
		g.remote = RoleAnonymous
	}
	g.local = max(g.remote, o.LocalRole)
	var errs []error
	if o.LocalRole == RoleAgent || o.LocalRole > RoleAdmin {
		errs = append(errs, fmt.Errorf("api: callers without a token cannot have the role %v", o.LocalRole))
	}
	for i, t := range o.Tokens {
		if t.Role != RoleAgent && t.Role < RoleViewer || t.Role > RoleAdmin || t.hash == [sha256.Size]byte{} {
			errs = append(errs, fmt.Errorf("api.tokens: %q was not made by NewToken with a role", t.Name))
		}
		for _, u := range o.Tokens[:i] {
			if t.Name == u.Name || t.hash == u.hash {
				errs = append(errs, fmt.Errorf("api.tokens: %q and %q share a name or a secret", u.Name, t.Name))
			}
		}
	}
	return g, errors.Join(errs...)
}

// anonymous returns the role of TCP callers without a token.
func (g guard) anonymous(by reach) Role {
	switch by {
	case reachLocal:
		return g.local
	case reachRemote:
		return g.remote
	}
	return RoleNone
}

// refusal says why a request is not allowed.
type refusal struct {
	status int
	detail string
}

// identify returns the caller. Over TCP, a wrong token is an error, even where anonymous requests are allowed.
func (s *Auth) identify(g guard, r *http.Request, page bool) (caller, *refusal) {
	if p, ok := r.Context().Value(peerKey{}).(peer); ok {
		actor := "unix"
		if p.known {
			actor = "unix:" + strconv.Itoa(p.uid)
		}
		return caller{role: RoleAdmin, actor: actor, unix: true}, nil
	}
	fields := r.Header.Values("Authorization")
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if len(fields) == 0 || len(fields) == 1 && strings.EqualFold(scheme, "Basic") { // a proxy that asks for a password passes it on
		return s.signedIn(g, r, page), nil
	}
	if len(fields) > 1 || !strings.EqualFold(scheme, "Bearer") {
		return caller{}, &refusal{http.StatusUnauthorized, "want one header Authorization: Bearer TOKEN"}
	}
	t, bad := s.checkToken(r, secret)
	if bad != nil {
		return caller{}, bad
	}
	return caller{role: t.Role, actor: "token:" + t.Name, names: t.Names, token: t.hash, from: From(r)}, nil
}

// tokenOf returns the token with this secret. It compares with all tokens, so that the time does not reveal which one matched.
func (g guard) tokenOf(secret string) (found Token, ok bool) {
	hash := sha256.Sum256([]byte(strings.TrimSpace(secret)))
	for _, t := range g.tokens {
		if subtle.ConstantTimeCompare(hash[:], t.hash[:]) == 1 {
			found, ok = t, true
		}
	}
	return found, ok
}

// origin refuses writes that a browser sends for another site, and bodies of another type than the route wants.
//
// Without TLS browsers send no Sec-Fetch-Site. Then Origin has to match Host, which proxies change. ownCheck leaves out this comparison, for forms that
// need a secret which no other site has.
func (g guard) origin(r *http.Request, want []string, ownCheck bool) *refusal {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return nil
	}
	if (!ownCheck || r.Header.Get("Sec-Fetch-Site") != "") && g.cross.Check(r) != nil {
		return &refusal{http.StatusForbidden, "refused: sent for a page of another site"}
	}
	ct, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	if r.ContentLength != 0 && !slices.Contains(want, strings.ToLower(strings.TrimSpace(ct))) {
		return &refusal{http.StatusUnsupportedMediaType, "want Content-Type: " + strings.Join(want, " or ")}
	}
	if e := r.Header.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return &refusal{http.StatusUnsupportedMediaType, "want a body without Content-Encoding"}
	}
	return nil
}

// gated is what a route demands of its requests.
type gated struct {
	access    Access
	page      bool     // it is a web page, or takes the form of one
	limited   bool     // its handler keeps to a NameLimit
	bodyTypes []string // content types that a body may have
}

// check returns the caller of a request, and a refusal if it may not use the route. It does not read the body.
func (s *Auth) check(r *http.Request, route gated) (caller, *refusal) {
	g := s.admission.Load().guard
	c, bad := s.admit(g, r, route.access, route.page)
	if bad != nil {
		return c, bad
	}
	if c.names != nil && !route.limited {
		if route.access != AccessPublic {
			return caller{}, &refusal{http.StatusForbidden, c.limitText() + ", and this request is about more than those"}
		}
		c = caller{} // public routes show more to who may read
	}
	return c, g.origin(r, route.bodyTypes, route.page && (c.hasTab || route.access == AccessPublic))
}

// admit returns the caller, and a refusal if it may not use the route.
func (s *Auth) admit(g guard, r *http.Request, a Access, page bool) (caller, *refusal) {
	c, bad := s.identify(g, r, page)
	switch {
	case bad != nil && a == AccessPublic && bad.status == http.StatusUnauthorized:
		return caller{}, nil // anybody may ask whether the server is alive
	case bad != nil:
		return caller{}, bad
	case a.Allows(c.role):
		return c, nil
	case c.reach == reachRebound && a.Allows(g.local):
		return c, &refusal{http.StatusMisdirectedRequest, "this host name is not one of this server's, so it needs a token: use the server's address"}
	case c.role == RoleNone || c.role == RoleAnonymous:
		return c, &refusal{http.StatusUnauthorized, "this needs a token of api.tokens, sent as Authorization: Bearer TOKEN (the rota command takes it from ROTA_TOKEN or ROTA_TOKEN_FILE), or the unix socket"}
	}
	return c, &refusal{http.StatusForbidden, fmt.Sprintf("%s has the role %s, which may not do this", c.actor, c.role)}
}

// String returns which callers have the access.
func (a Access) String() string {
	return [...]string{"nobody", "everybody", "anonymous where allowed, else viewer", "viewer", "operator", "admin", "agent, or operator"}[min(int(a), 6)]
}

// httpError returns an error for people, with a status code as the API has it.
func httpError(status int, format string, args ...any) error {
	return huma.NewError(status, rota.CleanReason(format, args...))
}
