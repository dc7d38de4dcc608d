package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/util/text"
)

// ServerOptions configure a Server. All fields are required except Nodes, TrustVersion, OnTrustVersion and Log.
type ServerOptions struct {
	// Identify returns the name in the verified client certificate, or why this client may not report.
	Identify func(r *http.Request) (name string, err error)
	Targets  func() []rota.Target   // all targets, sorted, the same slice until they change; nil: not known yet
	Changed  func() <-chan struct{} // returns a channel that is closed when the result of Targets or Leader may have changed
	Leader   func() string          // returns an id that is different for each leader; empty: no leader is known
	Nodes    func() []string        // host:port of the nodes, of which agents get the first 64; nil: they get none
	// Report handles an agent's packed report, or returns why not; see RefusalOf. site comes from the agent and may be
	// empty; from is its address. Report may keep body.
	Report         func(ctx context.Context, name, site, from string, body []byte) error
	TrustVersion   func() string              // returns an id of the trusted certificates; empty: they were never changed; may be nil
	OnTrustVersion func(name, version string) // called at each request with the TrustVersion of the agent; may be nil
	Log            *slog.Logger               // nil: nothing is logged
}

// Server serves rota's agents: GET /v1/targets and POST /v1/report. It does not look into reports.
type Server struct {
	o        ServerOptions
	log      *slog.Logger
	refusals refusalLog
	table    atomic.Pointer[encodedTargets]

	reports, refused atomic.Uint64
}

// ServerStats are counts since the start.
type ServerStats struct {
	Reports uint64 // accepted reports
	Refused uint64 // refused requests
}

// encodedTargets are the targets as agents get them. They never change.
type encodedTargets struct {
	targets         []rota.Target
	fingerprint     string
	lazyFingerprint string
	json            []byte              // the targets in JSON
	variables       map[string][]string // see targetsResponse.Variables
}

// NewServer returns a Server. Missing options are an error.
func NewServer(o ServerOptions) (*Server, error) {
	if o.Identify == nil || o.Targets == nil || o.Changed == nil || o.Leader == nil || o.Report == nil {
		return nil, errors.New("agents: Identify, Targets, Changed, Lead and Report are needed")
	}
	if o.Nodes == nil {
		o.Nodes = func() []string { return nil }
	}
	if o.TrustVersion == nil {
		o.TrustVersion = func() string { return "" }
	}
	if o.OnTrustVersion == nil {
		o.OnTrustVersion = func(string, string) {}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return &Server{o: o, log: o.Log, refusals: refusalLog{log: o.Log}}, nil
}

// Stats returns the counts.
func (s *Server) Stats() ServerStats { return ServerStats{s.reports.Load(), s.refused.Load()} }

// ServeHTTP serves TargetsPath and ReportPath to agents.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	name, bad := s.serve(w, r)
	if bad == nil {
		return
	}
	s.refused.Add(1)
	s.refusals.add("agent refused", name, r.RemoteAddr, bad)
	bad.Answer(w)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) (name string, bad *Refusal) {
	name, err := s.o.Identify(r)
	if err == nil && name == "" {
		err = errors.New("no name")
	}
	if err != nil {
		return name, refuse(http.StatusForbidden, "%s", text.CleanReason("%v", err))
	}
	method, do := "", (func(http.ResponseWriter, *http.Request, string) *Refusal)(nil)
	switch r.URL.Path {
	case TargetsPath:
		method, do = http.MethodGet, s.targets
	case ReportPath:
		method, do = http.MethodPost, s.report
	default:
		return name, refuse(http.StatusNotFound, "no such path; the paths are %s and %s", TargetsPath, ReportPath)
	}
	if r.Method != method {
		w.Header().Set("Allow", method)
		return name, refuse(http.StatusMethodNotAllowed, "this path accepts only %s", method)
	}
	return name, do(w, r, name)
}

// currentTargets returns the present targets, or nil if these are not known yet.
func (s *Server) currentTargets() *encodedTargets {
	ts := s.o.Targets()
	if ts == nil {
		return nil
	}
	old := s.table.Load()
	if old != nil && len(old.targets) == len(ts) && (len(ts) == 0 || &old.targets[0] == &ts[0]) {
		return old
	}
	whole, err := json.Marshal(ts)
	if err != nil {
		s.log.Error("targets cannot be written", "err", err)
		return nil
	}
	t := &encodedTargets{targets: ts, fingerprint: reportwire.TableOf(ts).Fingerprint().String(), lazyFingerprint: lazyFingerprint(ts), json: whole}
	t.variables = secretVariablesIn(ts)
	s.table.Store(t)
	return t
}

// secretVariablesIn returns the values of secret variables by the text that contains them. Agents must not learn
// other values, such as a token that was replaced.
func secretVariablesIn(targets []rota.Target) map[string][]string {
	byText := map[string][]string{}
	for _, target := range targets {
		if target.Check == nil {
			continue
		}
		for _, checkText := range target.Check.Texts() {
			if values := text.VariablesIn(*checkText); len(values) > 0 {
				byText[*checkText] = values
			}
		}
	}
	return byText
}

// lazyFingerprint returns the fingerprint of what targets have besides their ids: Lazy, OwnProbes and Measures. It is
// empty if no target has any of these.
func lazyFingerprint(ts []rota.Target) string {
	var lazy []rota.TargetID
	for _, t := range ts {
		if t.Lazy {
			lazy = append(lazy, t.ID)
		}
		if t.OwnProbes {
			lazy = append(lazy, "own "+t.ID)
		}
		if t.Measures != 0 {
			lazy = append(lazy, rota.TargetID(strconv.FormatUint(uint64(t.Measures), 10)+" ")+t.ID)
		}
	}
	if lazy == nil {
		return ""
	}
	return reportwire.NewTable(lazy).Fingerprint().String()
}

// targets sends the targets. If the agent has the same ones already, targets first waits for a change, at most as long
// as the agent has asked for.
func (s *Server) targets(w http.ResponseWriter, r *http.Request, name string) *Refusal {
	q := r.URL.Query()
	agentTrust := q.Get("trust")
	s.o.OnTrustVersion(name, agentTrust[:min(len(agentTrust), maxTrustVersion)])
	known, knownLead := q.Get("known"), q.Get("lead")
	wait := time.Duration(0)
	if v := q.Get("wait"); v != "" {
		n, err := strconv.Atoi(v)
		if err != nil || n < 0 {
			return refuse(http.StatusBadRequest, "wait: want a number of seconds")
		}
		wait = min(time.Duration(min(n, 3600))*time.Second, waitForChange)
	}
	// The listener's own timeout is too short for requests that wait.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + time.Minute))
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		changed := s.o.Changed()
		t, lead := s.currentTargets(), s.o.Leader()
		if t == nil {
			return refuse(http.StatusServiceUnavailable, "the targets are not known here yet; ask another node, or again")
		}
		targetsChanged := t.fingerprint != known || t.lazyFingerprint != q.Get("pace")
		nodeTrust := s.o.TrustVersion()
		if !targetsChanged && lead == knownLead && (nodeTrust == "" || nodeTrust == agentTrust || agentTrust == "") && wait > 0 {
			select {
			case <-r.Context().Done():
				return nil
			case <-changed:
				continue
			case <-timer.C:
			}
		}
		nodes := s.o.Nodes()
		head, err := json.Marshal(targetsResponse{
			Fingerprint: t.fingerprint, LazyFingerprint: t.lazyFingerprint, Leader: lead, TrustVersion: nodeTrust,
			Nodes: nodes[:min(len(nodes), maxNodes)], Variables: t.variables,
		})
		if err != nil {
			return refuse(http.StatusInternalServerError, "%v", err)
		}
		w.Header().Set("Content-Type", "application/json")
		if !targetsChanged {
			_, _ = w.Write(head)
			return nil
		}
		_, _ = w.Write(head[:len(head)-1])
		_, _ = io.WriteString(w, `,"targets":`)
		_, _ = w.Write(t.json)
		_, _ = io.WriteString(w, "}")
		return nil
	}
}

// maxTrustVersion limits the query parameter trust, in bytes.
const maxTrustVersion = 64

// maxSite limits the name of a site, in bytes.
const maxSite = 64

func (s *Server) report(w http.ResponseWriter, r *http.Request, name string) *Refusal {
	if ct, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || ct != ReportType {
		return refuse(http.StatusUnsupportedMediaType, "want Content-Type: %s", ReportType)
	}
	if e := r.Header.Get("Content-Encoding"); e != "" {
		return refuse(http.StatusUnsupportedMediaType, "want a body without Content-Encoding")
	}
	if len(r.Header.Values(VantageHeader))+len(r.Header.Values(AgeHeader)) > 0 {
		return refuse(http.StatusForbidden, "only nodes report for others")
	}
	site := r.Header.Get(SiteHeader)
	if len(site) > maxSite || text.CleanReason("%s", site) != site {
		return refuse(http.StatusBadRequest, "%s: want at most %d printable characters", SiteHeader, maxSite)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, reportwire.MaxPacked))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return refuse(http.StatusRequestEntityTooLarge, "a report has at most %d bytes", reportwire.MaxPacked)
	}
	if err != nil {
		return refuse(http.StatusBadRequest, "the report is incomplete")
	}
	if err := s.o.Report(r.Context(), name, site, r.RemoteAddr, body); err != nil {
		return RefusalOf(err)
	}
	s.reports.Add(1)
	w.WriteHeader(http.StatusNoContent)
	return nil
}
