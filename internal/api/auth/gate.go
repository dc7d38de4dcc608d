package auth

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

	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/text"
)

// Gate finds out who a caller is, and signs browsers in and out.
type Gate struct {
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

// NewGate returns a Gate with its first Admission. conns are the limits of the listeners.
func NewGate(a Admission, conns clientlimit.Limits, now func() time.Time, log *slog.Logger) (*Gate, error) {
	first, err := newAdmission(a, log)
	if err != nil {
		return nil, err
	}
	s := &Gate{log: log, now: now, guesses: newGuesses(conns), sessions: newSessions(), form: rand.Text(), lasting: map[*longRequest]struct{}{}}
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
	if len(secret) < text.MinToken {
		return Token{}, fmt.Errorf("token %q has %d bytes, want at least %d: make one with `openssl rand -base64 24`", name, len(secret), text.MinToken)
	}
	return Token{Name: name, Role: role, hash: sha256.Sum256([]byte(secret))}, nil
}

// Access says who may use a route.
type Access uint8

// The kinds of access. The zero value allows nobody, so a route without an entry is refused.
const (
	AccessNobody   Access = iota
	AccessPublic          // everybody
	AccessMetrics         // as AccessRead, and local requests if Admission.LocalMetrics is set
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
	case AccessMetrics, AccessRead:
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

// Caller is the sender of a request.
type Caller struct {
	Role  Role
	Actor string // unix:UID, token:NAME, login:NAME, proxy:NAME or anonymous
	Names NameLimit
	Unix  bool
	token [sha256.Size]byte // SHA-256 of the secret; zero: there was no token
	From  netip.Addr        // see From
	reach reach             // of a request without a token

	session     *session // nil: not signed in with a browser
	SessionRole Role     // what the session may do on pages
	hasTab      bool     // the request has both secrets of the session

	person *person  // nil: the role does not come from the proxy
	noRole *Refusal // why a request through the proxy has got no role

	viaStandby bool // see WithCallerOfStandby
}

// Author returns the author of an override: the claimed name if the caller is trusted, else the caller's own.
func (c Caller) Author(claimed string) string {
	claimed = text.CleanReason("%s", strings.TrimSpace(claimed))
	if c.Unix && claimed != "" {
		return claimed
	}
	if c.session != nil {
		return c.session.name
	}
	if name, ok := c.NameFromProxy(); ok {
		return name
	}
	if _, name, ok := strings.Cut(c.Actor, "token:"); ok {
		return name
	}
	return c.Actor
}

// Tab returns the value for TabParameter in the links of a page. It is empty if the request did not have it.
func (c Caller) Tab() string {
	if !c.hasTab {
		return ""
	}
	return c.session.tab
}

type callerKey struct{}

// WithCaller returns the context for the handler of a request.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller of the request that a handler works on.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// peerKey is the context key for the peer of a unix socket connection.
type peerKey struct{}

type peer struct {
	uid   int
	known bool
}

// WithUnixPeer marks the context of a connection as that of the unix socket, whose callers may do everything. known
// says whether uid is the user who opened it.
func WithUnixPeer(ctx context.Context, uid int, known bool) context.Context {
	return context.WithValue(ctx, peerKey{}, peer{uid, known})
}

type standbyCallerKey struct{}

// WithCallerOfStandby marks the context of a request that a standby under a Lease has passed on. The Gate of the standby has identified the caller.
func WithCallerOfStandby(ctx context.Context, c Caller) context.Context {
	c.viaStandby = true
	return context.WithValue(ctx, standbyCallerKey{}, c)
}

// guard decides whether a request is allowed, before its body is read. It is immutable.
type guard struct {
	tokens        []Token
	proxy         *Proxy // nil: none
	remote, local Role   // of TCP callers without a token
	localMetrics  bool
	hosts         []string
	cross         *http.CrossOriginProtection
}

func newGuard(o Admission) (guard, error) {
	g := guard{tokens: o.Tokens, proxy: o.Proxy, localMetrics: o.LocalMetrics, hosts: hostNames(), cross: http.NewCrossOriginProtection()}
	if o.AnonymousRead {
		g.remote = RoleAnonymous
	}
	g.local = max(g.remote, o.LocalRole)
	errs := []error{o.Proxy.validate()}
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

// isOpenLocally reports whether local requests have this access without a token.
func (g guard) isOpenLocally(a Access) bool {
	return a.Allows(g.local) || a == AccessMetrics && g.localMetrics
}

// Refusal says why a request is not allowed.
type Refusal struct {
	Status int
	Detail string
}

// identify returns the caller. Over TCP, a wrong token is an error, even where anonymous requests are allowed.
func (s *Gate) identify(g guard, r *http.Request, page bool) (Caller, *Refusal) {
	if c, ok := r.Context().Value(standbyCallerKey{}).(Caller); ok {
		return c, nil
	}
	if p, ok := r.Context().Value(peerKey{}).(peer); ok {
		actor := "unix"
		if p.known {
			actor = "unix:" + strconv.Itoa(p.uid)
		}
		return Caller{Role: RoleAdmin, Actor: actor, Unix: true}, nil
	}
	if g.proxy != nil && len(r.Header.Values(ProxyHeader)) > 0 && !hasOwnToken(r) {
		return s.throughProxy(r, g, page)
	}
	fields := r.Header.Values("Authorization")
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if len(fields) == 0 || len(fields) == 1 && strings.EqualFold(scheme, "Basic") { // a proxy that asks for a password passes it on
		return s.signedIn(g, r, page), nil
	}
	if len(fields) > 1 || !strings.EqualFold(scheme, "Bearer") {
		return Caller{}, &Refusal{http.StatusUnauthorized, "want one header Authorization: Bearer TOKEN"}
	}
	t, bad := s.checkToken(r, secret)
	if bad != nil {
		return Caller{}, bad
	}
	return Caller{Role: t.Role, Actor: "token:" + t.Name, Names: t.Names, token: t.hash, From: From(r)}, nil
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

func refuseOtherSite() *Refusal {
	return &Refusal{http.StatusForbidden, "refused: sent for a page of another site"}
}

// origin refuses writes that a browser sends for another site, and bodies of another type than the route wants.
//
// Without TLS browsers send no Sec-Fetch-Site. Then Origin has to match Host, which proxies change. ownCheck leaves out this comparison, for forms that
// need a secret which no other site has.
func (g guard) origin(r *http.Request, route Route, c Caller) *Refusal {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return nil
	}
	hasFormToken := c.hasTab || c.ByProxy()
	ownCheck := route.Page && (hasFormToken || route.Access == AccessPublic)
	if (!ownCheck || r.Header.Get("Sec-Fetch-Site") != "") && g.cross.Check(r) != nil {
		return refuseOtherSite()
	}
	ct, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	// Any site can make a browser send an empty POST with the proxy's cookie, but not with a content type of the API.
	needsType := r.ContentLength != 0 || c.ByProxy() && r.Method == http.MethodPost
	if needsType && !slices.Contains(route.BodyTypes, strings.ToLower(strings.TrimSpace(ct))) {
		return &Refusal{http.StatusUnsupportedMediaType, "want Content-Type: " + strings.Join(route.BodyTypes, " or ")}
	}
	if e := r.Header.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return &Refusal{http.StatusUnsupportedMediaType, "want a body without Content-Encoding"}
	}
	return nil
}

// Route is what a route demands of its requests.
type Route struct {
	Access    Access
	Page      bool     // it is a web page, or takes the form of one
	Limited   bool     // its handler keeps to a NameLimit
	BodyTypes []string // content types that a body may have
}

// Check returns the caller of a request, and a refusal if it may not use the route. It does not read the body.
func (s *Gate) Check(r *http.Request, route Route) (Caller, *Refusal) {
	g := s.admission.Load().guard
	c, bad := s.admit(g, r, route.Access, route.Page)
	if bad != nil {
		return c, bad
	}
	if c.Names != nil && !route.Limited {
		if route.Access != AccessPublic {
			return Caller{}, &Refusal{http.StatusForbidden, c.LimitText() + ", and this request is about more than those"}
		}
		c = Caller{} // public routes show more to who may read
	}
	return c, g.origin(r, route, c)
}

// admit returns the caller, and a refusal if it may not use the route.
func (s *Gate) admit(g guard, r *http.Request, a Access, page bool) (Caller, *Refusal) {
	c, bad := s.identify(g, r, page)
	switch {
	case bad != nil && a == AccessPublic && bad.Status == http.StatusUnauthorized:
		return Caller{}, nil // anybody may ask whether the server is alive
	case bad != nil:
		return Caller{}, bad
	case a.Allows(c.Role):
		return c, nil
	case c.reach == reachLocal && g.isOpenLocally(a):
		return c, nil
	case c.noRole != nil:
		return c, c.noRole
	case c.reach == reachRebound && g.isOpenLocally(a):
		return c, &Refusal{http.StatusMisdirectedRequest, "this host name is not one of this server's, so it needs a token: use the server's address"}
	case c.Role == RoleNone || c.Role == RoleAnonymous:
		return c, &Refusal{http.StatusUnauthorized, "this needs a token of api.tokens, sent as Authorization: Bearer TOKEN (the rota command takes it from ROTA_TOKEN or ROTA_TOKEN_FILE), or the unix socket"}
	}
	return c, &Refusal{http.StatusForbidden, fmt.Sprintf("%s has the role %s, which may not do this", c.Actor, c.Role)}
}

// String returns which callers have the access.
func (a Access) String() string {
	return [...]string{
		AccessNobody:   "nobody",
		AccessPublic:   "everybody",
		AccessMetrics:  "anonymous or local where allowed, else viewer",
		AccessRead:     "anonymous where allowed, else viewer",
		AccessKnown:    "viewer",
		AccessOperator: "operator",
		AccessAdmin:    "admin",
		AccessAgent:    "agent, or operator",
	}[min(a, AccessAgent)]
}

// httpError returns an error for people, with a status code as the API has it.
func httpError(status int, format string, args ...any) error {
	return huma.NewError(status, text.CleanReason(format, args...))
}
