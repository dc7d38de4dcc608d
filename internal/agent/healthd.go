package agent

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/text"
)

// agentHeader has the name of a healthagent in every request.
const agentHeader = "X-Agent-Name"

// Limits of Healthd. The timeouts and the size of a body are those of the original healthd.
const (
	maxPost     = 1_000_000 // bytes of a body
	ioTimeout   = 10 * time.Second
	idleTimeout = 2 * time.Minute
	maxHeader   = 32 << 10
	stopTimeout = 5 * time.Second
	maxNames    = 1024 // accepted agents
)

// maxConns limits open connections. Many healthagents may share one address.
var maxConns = clientlimit.Limits{All: 1024, PerClient: 256}

// HealthdOptions configure a Healthd. Accept, Targets and Report are required; the method Listen also needs the fields
// Listen and TLS. The functions are called by many goroutines and must not block.
type HealthdOptions struct {
	Listen  string               // address of the listener, such as :3443
	TLS     TLSFiles             // server certificate and key, and the CA of the agents
	Accept  func() []string      // names of healthagents that may report, as in their certificates
	Nodes   func() []string      // names of nodes, which agents must not have; nil: none
	Targets func() []rota.Target // all targets, the same slice until they change; nil: not known yet
	Report  func(r *rota.Report) // called for each report; not called twice at the same time for one agent
	Log     *slog.Logger         // nil: nothing is logged
}

// Healthd serves NectGmbH's healthagents like the original healthd. GET returns the monitors and POST accepts the
// statuses, on any path, over TLS with a client certificate that has the agent's name.
//
// A POST replaces everything that the agent reported before. Targets that are missing in it, or not checked yet, become
// unknown. After GETs, refused requests and missing POSTs the last report stays, with the time at which it was
// received, and gets too old.
//
// A status has an address and a port, but no protocol. The list of monitors that this process last sent to the agent
// says which protocols the agent has checked there. So an agent must GET the list before its first POST. Statuses for
// ports that are not in the list are counted and ignored.
//
// Healthagents do not number their reports, and may send each one to another node. So a node numbers each POST by the
// time at which it was received. If two nodes have received a POST of the same agent, the newer one counts, provided
// that their clocks agree.
type Healthd struct {
	o        HealthdOptions
	log      *slog.Logger
	refusals refusalLog
	files    *certReloader // nil before Listen

	table atomic.Pointer[monitors]

	mu       sync.Mutex // guards what follows
	agents   map[string]*agentState
	stats    HealthdStats
	listener net.Listener
}

// agentState is the state of one healthagent. Its lock is held during a POST, so each agent uses memory for one body at
// most.
type agentState struct {
	mu       sync.Mutex
	monitors *monitors // the list that the agent got; nil: none yet
	report   atomic.Pointer[rota.Report]
	warned   bool
}

// HealthdStats are counts since the start.
type HealthdStats struct {
	Reports      uint64 // accepted POSTs
	Lists        uint64 // answered GETs
	Refused      uint64 // refused requests
	UnknownPorts uint64 // statuses for an address and port that the agent was not given
}

// NewHealthd returns a Healthd. It can be used as a handler at once; for its own listener call Listen and Run.
func NewHealthd(o HealthdOptions) (*Healthd, error) {
	if o.Accept == nil || o.Targets == nil || o.Report == nil {
		return nil, errors.New("healthd: Accept, Targets and Report are needed")
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Nodes == nil {
		o.Nodes = func() []string { return nil }
	}
	return &Healthd{o: o, log: o.Log, refusals: refusalLog{log: o.Log}, agents: map[string]*agentState{}}, nil
}

// Listen reads the certificates and opens the port. Call it before Run.
func (h *Healthd) Listen(ctx context.Context) error {
	const key = "vantage.agents.healthagent"
	files, err := newCertReloader(h.o.TLS, h.log)
	if err != nil {
		return fmt.Errorf("%s.tls: %w", key, err)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", h.o.Listen)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s.listen %s: address in use: another program, or another rota, uses it: stop that one, or choose another port", key, h.o.Listen)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%s.listen %s: not allowed: choose a port of 1024 or above, or give rota CAP_NET_BIND_SERVICE", key, h.o.Listen)
	case err != nil:
		return fmt.Errorf("%s.listen: %w", key, err)
	}
	if !h.serveOn(l, files) {
		return errors.Join(fmt.Errorf("%s: listens already", key), l.Close())
	}
	return nil
}

// serveOn sets the listener; it returns false if there was one.
func (h *Healthd) serveOn(l net.Listener, files *certReloader) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listener != nil {
		return false
	}
	h.files = files
	h.listener = tls.NewListener(clientlimit.NewListener(l, maxConns), serverTLS(h.certificates))
	return true
}

// UseCertificates replaces the certificate and the CA of the agents. Agents with certificates of another CA are then
// refused, also on open connections. If the files cannot be used, it returns an error and changes nothing.
func (h *Healthd) UseCertificates(f TLSFiles) error {
	files, err := newCertReloader(f, h.log)
	if err != nil {
		return fmt.Errorf("vantage.agents.healthagent.tls: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.files = files
	return nil
}

// certificates returns the certificates in use; nil before Listen.
func (h *Healthd) certificates() *certificates {
	h.mu.Lock()
	files := h.files
	h.mu.Unlock()
	if files == nil {
		return nil
	}
	return files.get()
}

// Addr returns the address of the listener, or nil.
func (h *Healthd) Addr() net.Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listener == nil {
		return nil
	}
	return h.listener.Addr()
}

// Run serves until ctx ends, and then waits for requests in flight.
func (h *Healthd) Run(ctx context.Context) error {
	h.mu.Lock()
	l := h.listener
	h.mu.Unlock()
	if l == nil {
		return errors.New("healthd: Listen comes before Run")
	}
	srv := &http.Server{
		Handler: h, ConnState: clientlimit.ConnState,
		ReadTimeout: ioTimeout, ReadHeaderTimeout: ioTimeout, WriteTimeout: ioTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeader,
		ErrorLog:       slog.NewLogLogger(h.log.Handler(), slog.LevelDebug),
	}
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("healthd: %w", err)
		}
		return nil
	})
	g.Go(func() error {
		<-gctx.Done()
		stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if err := srv.Shutdown(stop); err != nil {
			_ = srv.Close()
		}
		return nil
	})
	return g.Wait()
}

// Reports returns the last report of each accepted agent, sorted by name, for a new leader. Each has the time at which
// it was received, so that the leader knows how old it is.
func (h *Healthd) Reports() []*rota.Report {
	accepted := h.o.Accept()
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []*rota.Report
	for name, a := range h.agents {
		if r := a.report.Load(); r != nil && slices.Contains(accepted, name) {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b *rota.Report) int { return cmp.Compare(a.Vantage, b.Vantage) })
	return out
}

// Stats returns the counts.
func (h *Healthd) Stats() HealthdStats {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stats
}

// LeftOut returns the targets that healthagents cannot check, with the reason, sorted.
func (h *Healthd) LeftOut() []LeftOut {
	m := h.monitors()
	if m == nil {
		return nil
	}
	return slices.Clone(m.leftOut)
}

// monitors returns the monitors for the present targets, or nil if these are not known yet.
func (h *Healthd) monitors() *monitors {
	ts := h.o.Targets()
	if ts == nil {
		return nil
	}
	old := h.table.Load()
	if old.isFor(ts) {
		return old
	}
	m := newMonitors(ts)
	if old != nil && old.same(m) {
		m = &monitors{targets: ts, entries: old.entries, ports: old.ports, body: old.body, leftOut: old.leftOut}
	} else if len(m.leftOut) > 0 {
		h.log.Warn("healthagents cannot check all targets", "targets", len(m.entries), "left_out", len(m.leftOut),
			"first", m.leftOut[0].Target, "why", m.leftOut[0].Why)
	}
	h.table.Store(m)
	return m
}

// same reports whether both have the same targets.
func (m *monitors) same(o *monitors) bool {
	return slices.EqualFunc(m.entries, o.entries, func(a, b monitoredTarget) bool { return a.id == b.id && *a.notReported == *b.notReported })
}

// ServeHTTP answers GET with the monitors, and accepts reports by POST.
func (h *Healthd) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	name, err := h.identify(r)
	if err == nil {
		switch r.Method {
		case http.MethodGet:
			err = h.get(w, name)
		case http.MethodPost:
			err = h.post(w, r, name)
		default:
			err = refuse(http.StatusBadRequest, "method not allowed here: GET or POST")
		}
	}
	if err == nil {
		return
	}
	h.count(func(s *HealthdStats) { s.Refused++ })
	h.refusals.add("healthagent refused", name, r.RemoteAddr, err)
	err.Answer(w)
}

func (h *Healthd) count(f func(*HealthdStats)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f(&h.stats)
}

// identify returns the name of the agent. The header and the certificate must have it, and the configuration must
// accept it. With an error the name is safe to log.
func (h *Healthd) identify(r *http.Request) (string, *Refusal) {
	names := r.Header.Values(agentHeader)
	if len(names) != 1 || names[0] == "" {
		return "", refuse(http.StatusBadRequest, "want one header %s", agentHeader)
	}
	name := names[0]
	clean := text.CleanReason("%s", name)
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return clean, refuse(http.StatusForbidden, "no verified client certificate")
	}
	cert := r.TLS.PeerCertificates[0]
	if err := h.verify(r.TLS.PeerCertificates); err != nil {
		return clean, refuse(http.StatusForbidden, "the certificate is no longer good: %v", err)
	}
	switch {
	case cert.Subject.CommonName != name && !slices.Contains(cert.DNSNames, name):
		return clean, refuse(http.StatusForbidden, "the certificate has this name neither as common name nor as DNS name")
	case slices.Contains(h.o.Nodes(), name):
		return clean, refuse(http.StatusForbidden, "this is the name of a node; give the agent another one")
	case !slices.Contains(h.o.Accept(), name):
		return clean, refuse(http.StatusForbidden, "this name is not accepted; add it to vantage.agents.accept")
	}
	return name, nil
}

// verify checks a certificate again: it may have expired since the connection began, or its CA was replaced.
func (h *Healthd) verify(certs []*x509.Certificate) error {
	at := time.Now()
	if at.After(certs[0].NotAfter) {
		return errors.New("it has expired")
	}
	m := h.certificates()
	if m == nil {
		return nil
	}
	more := x509.NewCertPool()
	for _, c := range certs[1:] {
		more.AddCert(c)
	}
	_, err := certs[0].Verify(x509.VerifyOptions{
		Roots: m.ca, Intermediates: more, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err
}

// stateOf returns the state of an accepted agent, and creates it if there is none.
func (h *Healthd) stateOf(name string) (*agentState, *Refusal) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.agents[name]; a != nil {
		return a, nil
	}
	if len(h.agents) >= maxNames {
		accepted := h.o.Accept()
		for n := range h.agents {
			if !slices.Contains(accepted, n) {
				delete(h.agents, n)
			}
		}
		if len(h.agents) >= maxNames {
			return nil, refuse(http.StatusInternalServerError, "%d agents report already; no more are accepted", maxNames)
		}
	}
	a := &agentState{}
	h.agents[name] = a
	return a, nil
}

// get returns the list of monitors. Agents restart all checks if its bytes change, so the same targets always give the
// same bytes.
func (h *Healthd) get(w http.ResponseWriter, name string) *Refusal {
	m := h.monitors()
	if m == nil {
		return refuse(http.StatusInternalServerError, "the targets are not known yet; ask again")
	}
	a, bad := h.stateOf(name)
	if bad != nil {
		return bad
	}
	a.mu.Lock()
	if a.monitors == nil {
		h.log.Info("healthagent asks for its monitors", "agent", name, "bytes", len(m.body))
	}
	a.monitors = m
	a.mu.Unlock()
	h.count(func(s *HealthdStats) { s.Lists++ })
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(m.body)))
	_, _ = w.Write(m.body)
	return nil
}

func (h *Healthd) post(w http.ResponseWriter, r *http.Request, name string) *Refusal {
	if r.ContentLength <= 0 || r.ContentLength > maxPost {
		return refuse(http.StatusBadRequest, "want a Content-Length of 1 to %d", maxPost)
	}
	var body bytes.Buffer // grows with the received data, so a slow client uses little memory
	if _, err := io.CopyN(&body, r.Body, r.ContentLength); err != nil {
		return refuse(http.StatusBadRequest, "the body ends early")
	}
	m := h.monitors()
	if m == nil {
		return refuse(http.StatusInternalServerError, "the targets are not known yet")
	}
	a, bad := h.stateOf(name)
	if bad != nil {
		return bad
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.monitors == nil {
		return refuse(http.StatusInternalServerError, "ask for the monitors first: this process does not know what was checked")
	}
	statuses, unknownPorts, err := readStatuses(body.Bytes(), a.monitors.ports)
	if err != nil {
		return refuse(http.StatusBadRequest, "the body is not an array of statuses: %s", text.CleanReason("%v", err))
	}
	h.count(func(s *HealthdStats) { s.Reports++; s.UnknownPorts += uint64(unknownPorts) })
	if unknownPorts > 0 != a.warned {
		a.warned = unknownPorts > 0
		if a.warned {
			h.log.Warn("healthagent reported ports that it was not given; they are ignored", "agent", name, "statuses", unknownPorts)
		}
	}
	last := a.report.Load()
	now := time.Now()
	report := &rota.Report{
		Vantage: name, Incarnation: uint64(now.UnixNano()), Seq: 1, Sent: now, At: now, Opinions: m.opinions(a.monitors, statuses, last, now.Round(0).UTC()),
	}
	if last != nil {
		report.Incarnation, report.Seq = max(report.Incarnation, last.Incarnation+1), last.Seq+1
	}
	a.report.Store(report)
	h.o.Report(report)
	return nil
}

// readStatuses parses the body of a POST and groups the statuses by port. It only counts the statuses of unknown ports.
func readStatuses(body []byte, ports map[netip.AddrPort]portChecks) (statuses map[netip.AddrPort]*portStatuses, unknownPorts int, err error) {
	d := json.NewDecoder(bytes.NewReader(body))
	if t, err := d.Token(); err != nil || t != json.Delim('[') {
		return nil, 0, cmp.Or(err, errors.New("it does not begin with ["))
	}
	statuses = make(map[netip.AddrPort]*portStatuses, len(ports))
	for d.More() {
		var s *status
		if err := d.Decode(&s); err != nil {
			return nil, 0, err
		}
		if s == nil {
			return nil, 0, errors.New("null is no status")
		}
		if s.IP == "" {
			continue // not checked yet
		}
		addr, err := netip.ParseAddr(s.IP)
		if err != nil || s.Port < 1 || s.Port > 65535 {
			unknownPorts++
			continue
		}
		at := netip.AddrPortFrom(addr, uint16(s.Port))
		if _, ok := ports[at]; !ok {
			unknownPorts++
			continue
		}
		s.Message = strings.ToValidUTF8(s.Message[:min(len(s.Message), 4*text.MaxReason)], "?")
		if statuses[at] == nil {
			statuses[at] = &portStatuses{}
		}
		statuses[at].add(*s)
	}
	if _, err := d.Token(); err != nil {
		return nil, 0, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, 0, errors.New("there is more after the array")
	}
	return statuses, unknownPorts, nil
}
