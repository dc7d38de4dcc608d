package api

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"
)

// LoginRequest asks for an address that signs a browser in.
type LoginRequest struct {
	Author string `json:"author,omitempty" maxLength:"64" doc:"Name of the person; believed on the unix socket only."`
}

// LoginReply has an address that signs a browser in.
type LoginReply struct {
	URL     LoginURL  `json:"url" doc:"The address. It has a secret code, and works once."`
	Expires time.Time `json:"expires"`
}

// LoginURL is a URL with a code that is not hidden in JSON, as those of other URLs are: it writes itself (see ForOutput).
type LoginURL string

// MarshalText implements encoding.TextMarshaler.
func (u LoginURL) MarshalText() ([]byte, error) { return []byte(u), nil }

// WhoAmI is the caller and this node.
type WhoAmI struct {
	Name       string   `json:"name" doc:"Name of the token, of the person, or anonymous; empty: the token is not known here."`
	Role       string   `json:"role" enum:"none,agent,anonymous,viewer,operator,admin"`
	Read       bool     `json:"read" doc:"May read the state."`
	Operate    bool     `json:"operate" doc:"May change overrides, publish held changes and freeze."`
	Administer bool     `json:"administer" doc:"May reload the configuration and change the cluster."`
	Names      []string `json:"names,omitempty" doc:"The token is limited to these services."`
	Version    string   `json:"version"`
	Node       string   `json:"node,omitempty" doc:"Name of this node; only for callers who may read."`
	Cluster    string   `json:"cluster,omitempty" doc:"Id of the cluster; only for callers who may read."`
}

func (s *Reader) whoAmI(ctx context.Context, _ *noInput) (*WhoAmI, error) {
	c := callerOf(ctx)
	role := max(c.role, c.sessionRole)
	out := &WhoAmI{
		Name: c.author(""), Role: role.String(), Names: shortNames(c.names), Version: s.o.Version,
		Read: AccessRead.Allows(role), Operate: AccessOperator.Allows(role), Administer: AccessAdmin.Allows(role),
	}
	if out.Read {
		out.Node = s.o.Node
		if s.o.Cluster != nil {
			out.Cluster = s.o.Cluster().Cluster
		}
	}
	return out, nil
}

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
	caller caller // who asked for the code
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

func (s *Server) login(ctx context.Context, in *struct{ Body LoginRequest }) (*LoginReply, error) {
	address, err := s.pageAddress()
	if err != nil {
		return nil, err
	}
	code, expires, err := s.Auth.newLoginCode(callerOf(ctx), in.Body.Author)
	if err != nil {
		return nil, err
	}
	address.Path, address.RawQuery = "/login", url.Values{"code": {code}}.Encode()
	return &LoginReply{LoginURL(address.String()), expires.UTC().Round(0)}, nil
}

// newLoginCode returns a code for SignInByCode, with the rights of a caller. author is the name that it claims.
func (s *Auth) newLoginCode(c caller, author string) (code string, expires time.Time, err error) {
	if !c.unix && (c.token == [sha256.Size]byte{} || c.session != nil) {
		return "", expires, httpError(http.StatusForbidden, "only a caller with a token or on the unix socket can get a login code")
	}
	now := s.now()
	x := login{c, c.author(author), now.Add(codeLife)}
	if code = s.logins.add(x, now); code == "" {
		return "", expires, httpError(http.StatusTooManyRequests, "%d login codes are not used yet: use one, or wait %v", maxCodes, codeLife)
	}
	s.log.Info("login code created", "name", x.name, "actor", c.actor)
	return code, x.until, nil
}

// pageAddress returns the address at which a browser reaches this server.
func (s *Server) pageAddress() (*url.URL, error) {
	if s.o.Listen == "" {
		return nil, problem(http.StatusNotFound, `a browser cannot reach this node, because api.listen is empty: set it in the configuration, such as api: {listen: "127.0.0.1:8080"}, and restart rota`)
	}
	at, ok := s.Addr().(*net.TCPAddr)
	if !ok {
		return nil, problem(http.StatusServiceUnavailable, "a browser cannot reach this node now: %v", s.Missing())
	}
	host, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return nil, err
	}
	if at.IP.IsUnspecified() {
		host = "localhost"
		if name, err := os.Hostname(); err == nil {
			host = name
		}
	}
	out := &url.URL{Scheme: "http", Host: net.JoinHostPort(host, port)}
	if c, err := s.Auth.certificate(); c != nil || err != nil {
		out.Scheme = "https"
	}
	return out, nil
}

// SignInByCode is SignIn with a code of `rota login`, as the person who ran it.
func (s *Auth) SignInByCode(w http.ResponseWriter, r *http.Request, code string) (tab string, err error) {
	x, ok := s.logins.take(code, s.now())
	if !ok {
		return "", httpError(http.StatusUnauthorized, "this address was used already, or is older than %v: run `rota login` again", codeLife)
	}
	next := session{name: x.name, actor: x.caller.actor, token: x.caller.token}
	if x.caller.unix {
		next.actor, next.role = "login:"+x.name, x.caller.role
	}
	if s.admission.Load().roleOf(&next) == RoleNone {
		return "", httpError(http.StatusUnauthorized, "the token of %s was changed since: run `rota login` again", x.name)
	}
	return s.startSession(w, r, next), nil
}
