package api

import (
	"errors"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Limits of a request.
const (
	maxBody   = 1 << 20  // bytes
	maxHeader = 32 << 10 // bytes, all fields together
	maxQuery  = 4 << 10  // bytes
)

// Handler returns the API with all its checks of requests. Requests count as TCP unless Run accepted their connection
// on the unix socket.
func (s *Server) Handler() http.Handler { return http.HandlerFunc(s.serve) }

// serve checks all requests in the same order: size, route, caller, origin. Then it calls the handler. It
// recovers from panics.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	defer s.recover(w, r)
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
	if len(r.URL.RawQuery) > maxQuery {
		refuse(w, r, &auth.Refusal{Status: http.StatusRequestURITooLong, Detail: "the query is too long"})
		return
	}
	sent := r.Body
	r.Body = http.MaxBytesReader(w, sent, maxBody)
	_, pattern := s.mux.Handler(r)
	if pattern == "" {
		writeError(w, r, s.unrouted(w, r))
		return
	}
	if s.pages[pattern] {
		h.Set("Referrer-Policy", "same-origin") // with no-referrer, browsers send forms with "Origin: null", which does not tell setCookie of TLS
		if followsForeignLink(r) {
			loadAgain(w)
			return
		}
	}
	c, bad := s.Auth.Check(r, auth.Route{
		Access:    s.accessTo(pattern, r),
		Page:      s.pages[pattern],
		Limited:   s.limited[pattern],
		BodyTypes: s.bodyTypes(pattern),
	})
	if bad != nil {
		if bad.Status == http.StatusUnauthorized {
			h.Set("WWW-Authenticate", `Bearer realm="rota"`)
		}
		attrs := []any{"method", r.Method, "route", pattern, "status", bad.Status}
		if c.Actor != "" {
			attrs = append(attrs, "actor", c.Actor)
		}
		s.log.Info("request refused", attrs...)
		if s.pages[pattern] {
			roleIsTooLow := c.Role != auth.RoleNone && !s.access[pattern].Allows(c.Role)
			refusePage(w, r, bad, roleIsTooLow)
			return
		}
		refuse(w, r, bad)
		return
	}
	if s.uploads[pattern] {
		r.Body = http.MaxBytesReader(w, sent, maxSnapshot)
	}
	r = r.WithContext(auth.WithCaller(r.Context(), c))
	// Of an order with `here`, a standby passes on only the event: the leader would take `here` for itself.
	here := takesHere(pattern) && readHere(r) && s.o.AppendHere != nil && s.o.DecidesHere()
	if !here && s.o.ToLeader != nil && s.needsLeader(pattern) && s.o.ToLeader(w, r, takesHere(pattern)) {
		return
	}
	if s.showsStatus(pattern) {
		s.Reader.AskLeader(r.Context())
	}
	if s.o.Cluster != nil && s.access[pattern] > auth.AccessPublic {
		if since := s.o.Cluster().StaleSince; !since.IsZero() {
			h.Set(staleHeader, since.UTC().Format(http.TimeFormat))
		}
	}
	if st := s.o.Source.State(); st != nil {
		describeState(h, st)
	}
	s.mux.ServeHTTP(w, r)
}

// accessTo returns who may send a request. A viewer may try a definition, so that a pull request can show its plan.
func (s *Server) accessTo(pattern string, r *http.Request) auth.Access {
	if strings.HasPrefix(pattern, "PUT "+DefinitionsPath) && r.URL.Query().Get("dry_run") == "true" {
		return auth.AccessKnown
	}
	return s.access[pattern]
}

// showsStatus reports whether the answer of a route may need the leader's facts. Metrics stay those of this node, and
// the routes for viewers ask the DNS themselves.
func (s *Server) showsStatus(pattern string) bool {
	path, isGet := strings.CutPrefix(pattern, "GET ")
	needsNoFacts := path == "/api/v1/events" || path == "/api/v1/answers" || strings.HasPrefix(path, DefinitionsPath)
	return isGet && s.access[pattern] == auth.AccessRead && !needsNoFacts
}

// staleHeader says since when the state of an answer may be older than the cluster's.
const staleHeader = "Rota-State-Since"

// describeState names the last event of the state that an answer is read from.
func describeState(h http.Header, st *state.State) {
	h.Set("Rota-State-Index", strconv.FormatUint(st.Index(), 10))
	if !st.At().IsZero() {
		h.Set("Rota-State-Time", st.At().UTC().Format(http.TimeFormat))
	}
}

// needsLeader reports whether a standby passes the requests of a route on. It has only the stored state, so these are all that need more than the right to
// read. But sessions, the configuration and the file that freezes it are its own. A freeze and the pages call Options.Append.
func (s *Server) needsLeader(pattern string) bool {
	_, name, _ := strings.Cut(pattern, " /api/v1/")
	return s.access[pattern] > auth.AccessRead && !s.pages[pattern] && name != "logins" && name != "config" && name != "freeze"
}

// bodyTypes returns the content types that bodies of requests to a route may have. Only pages take what an HTML form can send.
func (s *Server) bodyTypes(pattern string) []string {
	switch {
	case s.uploads[pattern]:
		return []string{octetStream}
	case strings.HasPrefix(pattern, "PUT "+DefinitionsPath):
		return definitionTypes
	case s.pages[pattern]:
		return []string{"application/x-www-form-urlencoded"}
	}
	return []string{"application/json"}
}

// unrouted returns the error for a request without a route: no such path, or another method. The mux knows which, but
// answers in plain text.
func (s *Server) unrouted(w http.ResponseWriter, r *http.Request) *errorAnswer {
	rec := &statusOnly{header: http.Header{}}
	s.mux.ServeHTTP(rec, r)
	if rec.status == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", rec.header.Get("Allow"))
		return newError(rec.status, "this path knows the methods "+rec.header.Get("Allow"), nil)
	}
	return codedError(http.StatusNotFound, CodeNoSuchPath, "no such path; /openapi.json lists them")
}

// statusOnly is a response without its body.
type statusOnly struct {
	header http.Header
	status int
}

func (s *statusOnly) Header() http.Header { return s.header }

func (s *statusOnly) Write(b []byte) (int, error) { return len(b), nil }

func (s *statusOnly) WriteHeader(status int) { s.status = status }

// recover answers a request whose handler panicked.
func (s *Server) recover(w http.ResponseWriter, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(p)
	}
	s.panics.Add(1)
	s.log.Error("request panicked", "method", r.Method, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
	refuse(w, r, &auth.Refusal{Status: http.StatusInternalServerError, Detail: "rota failed at this request; its log says where"})
}
