package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/sockets"
	"github.com/rota-dns/rota/internal/witness"
)

// Source returns the newest state. Its methods never block and are safe for concurrent use. Changed returns a channel
// that is closed when there is a newer state than the one that State returned after the call: take the channel first,
// then the state.
type Source interface {
	State() *state.State
	Changed() <-chan struct{}
}

// Options configure a Server. Source and Append are required. For each other function that is nil, the API answers that
// there is no such thing.
type Options struct {
	Source Source

	// Append appends an event to the log and returns it with its index after it is applied. It wraps ErrNoLeader when
	// there is no leader.
	Append func(ctx context.Context, e state.Event) (state.Event, error)

	// ToLeader passes a request with its Caller on to the leader, on a standby under a Lease. If it returns false, nothing was sent, and this server answers.
	// takesHere says that the operation may call AppendHere.
	ToLeader func(w http.ResponseWriter, r *http.Request, takesHere bool) bool

	// AppendHere is Append, but applies the event to LocalState if this node does not receive it. It returns a LocalOrder if no leader has confirmed the event.
	// nil: the node never decides alone.
	AppendHere func(ctx context.Context, e state.Event) (state.Event, *LocalOrder, error)
	// DecidesHere reports whether AppendHere may be called now. It is required with AppendHere.
	DecidesHere func() bool
	// LocalState returns the copy of a node that decides alone, or else the state of Source.
	LocalState func() *state.State
	// LocalRecords returns the last changes of answers that the node has made alone, oldest first. Each has the index of the event before it.
	LocalRecords func() []explain.Record
	// LocalChanged returns a channel that is closed when there may be more of them.
	LocalChanged func() <-chan struct{}

	// Records returns the events after an index, oldest first; with a limit above 0, only that many of the newest.
	// Indexes have gaps. An event is returned here before Source reports the change of state.
	Records func(after uint64, limit int) []explain.Record

	Reports      func() []*rota.Report                                 // on the leader, the newest report of each vantage; else only this node's own
	VantageStats func() []cluster.VantageStats                         // counters of the vantages that reported to this node
	Publishers   func() []status.PublisherStatus                       // sorted by name
	Plan         PlanFunc                                              // what publishers would write now; reads the DNS
	NameServer   func() status.NameServer                              // rota's own name server; nil: there is none
	Cluster      func() status.ClusterStatus                           // nil: this node is not in a cluster
	Backups      Backups                                               // nil: none
	Operator     Operator                                              // changes the cluster; nil: this node runs alone
	Probes       func(id rota.TargetID) (status.TargetProbes, bool)    // this node's last probes of a target
	FirstFailure func(id rota.TargetID) time.Time                      // as probe.Prober.FirstFailure
	ProbeOnce    func(ctx context.Context, t rota.Target) status.Probe // probes once, independently of the schedule; nil: this node probes nothing
	Config       func() iter.Seq[[]byte]                               // the current configuration as YAML, without secrets, in parts
	ConfigDigest func() string                                         // its config.Config.TextDigest; needed with Config
	History      History                                               // nil: none is kept
	Reload       func(ctx context.Context, force bool) error           // reads the configuration again; the error is shown to users
	ReadsConfig  func() bool                                           // whether a reload is still reading the file
	Skipped      func() []string                                       // warnings about the records that the configuration in use leaves out
	Ready        func() error                                          // nil: ready; else what is missing, shown to users

	// ChangeService creates, replaces or deletes a service or an endpoint. It wraps ErrBusy, ErrConflict, and the errors of Append and of state.ServiceRequest.
	ChangeService func(context.Context, state.ServiceRequest) (state.ServiceResult, error)
	// AwaitConfirmed waits until Source has all changes that any node has confirmed. nil: it always has them.
	AwaitConfirmed func(context.Context) error
	// Definition returns an endpoint, or with "" the service, as requests have written it, without secrets.
	Definition func(a *state.Added, endpoint string) json.RawMessage

	// DefinitionSchemas is config.DefinitionSchemas. Nil: the OpenAPI document allows any object.
	DefinitionSchemas func(prefix string) map[string]any

	// AskLeader updates the copy of the leader's facts for a request, and waits for at most a second. nil: there is no copy.
	AskLeader func(context.Context)
	// LeaderFacts is status.Sources.Leader.
	LeaderFacts func(*state.State) *status.LeaderFacts

	// Traffic asks the nodes for their counted answers; nil: none counts.
	Traffic AskNodes

	// Locations returns the GeoIP database of this node; nil, or a nil result: it has none.
	Locations func() *clients.Locations

	// Proof returns what this node sees when it queries the DNS servers; nil: it does not watch them.
	Proof func() status.Proof
	// Agreement returns how many name servers have the wanted answer for a name, as far as they were asked; nil: not known.
	Agreement func(rota.Name) witness.Agreement

	// As in status.Sources; nil: not known.
	LastSeen func(publisher string, name rota.Name) []witness.LastAnswer
	Removal  func(publisher string, key rota.Key, data string) witness.Removal
	Unstable func() map[rota.TargetID]int
	OldTTLs  func() readiness.OldTTLs

	CutOff    func() time.Time                   // as in status.Sources
	Repeating func() map[netip.Addr]bool         // as in status.Sources
	Crashing  func() func(rota.Target) time.Time // likewise

	SiteCountries func() map[string]rota.Area // as in config.Config
	Failover      func() *status.FailoverReport
	Judge         func(*state.State, *rota.Service) readiness.Service
	// Propagation queries every server for a name. If gone is set, it also checks that this address is no longer
	// answered. It wraps ErrUnseen.
	Propagation func(ctx context.Context, name rota.Name, gone string) ([]witness.Propagation, error)
	// ProofIsOff reports whether the configuration says not to query the name servers of a publisher.
	ProofIsOff func(publisher string) bool
	// WantsOf returns what a publisher writes for a service. It returns false if this node has no such publisher.
	WantsOf func(st *state.State, svc *rota.Service, publisher string) ([]selection.Want, bool)
	// Cuts is status.Sources.Cuts.
	Cuts func(st *state.State, name rota.Name, publisher string) []status.Cut
	// ParentDS asks the servers of a zone's parent for its DS records.
	ParentDS func(context.Context, rota.Name) dnssec.ParentView

	// Say sends the reported health of an endpoint to the leader; nil: not supported. It wraps ErrNoLeader,
	// ErrSaidBefore, ErrSaidOften, or the error of state.Catalog.ReportedTarget.
	Say func(ctx context.Context, x state.EndpointReport) error

	// JudgeHost returns the new names of a registering host that their publishers hold back; nil: they hold back none.
	JudgeHost func(ctx context.Context, host string, byPublisher map[string][]publish.NewName) []publish.Wait

	Frozen func() *rota.Freeze // the freeze of this node alone; nil: it is not frozen

	// Answered returns the state from which the name server of this node answers while Frozen returns a freeze.
	Answered func() *state.State

	Freeze func(f rota.Freeze, here bool) error // freezes this node, without the cluster; here: the cluster is not to be frozen
	Thaw   func(actor string) error             // ends that; no error if it was not frozen

	Incidents *incident.Journal // nil: there are none

	// Replay writes a part of the history as a test.
	Replay func(ReplayQuery) (Replay, error)

	// WhatIf simulates a question until ctx ends. It changes nothing, and its errors are shown to users.
	WhatIf func(context.Context, Question) (*Forecast, error)

	// TestReceivers sends a test message to one receiver of notifications, or to all without a name. by is who asks.
	TestReceivers func(ctx context.Context, name, by string) []ReceiverTest

	Registry    prometheus.Gatherer // nil: no metrics
	MetricsPath string              // default /metrics

	Socket  string          // path of the unix socket; empty: none
	Listen  string          // host:port; empty: none
	Network sockets.Network // nil: that of the operating system
	auth.Admission

	Node    string // this node's name
	Version string
	Log     *slog.Logger // default: none

	Now func() time.Time // default time.Now
}

// PlanFunc returns what a publisher would write now; without a name, what each of them would.
type PlanFunc func(ctx context.Context, publisher string) ([]Plan, error)

// ErrNoLeader means that no leader can append an event now.
var ErrNoLeader = errors.New("no leader")

// Server listens, checks each request, and routes it to one of its parts. Web pages call the parts, too. Call New, then Listen, then Run.
type Server struct {
	Auth        *auth.Gate
	Reader      *Reader
	Writer      *Writer
	Hosts       *Hosts
	Diagnostics *Diagnostics
	Drains      *Drains
	Forecaster  *Forecaster
	Streams     *Streams
	admin       *clusterAdmin

	o       Options
	log     *slog.Logger
	mux     *http.ServeMux
	access  map[string]auth.Access // by mux pattern; a pattern without an entry is refused
	uploads map[string]bool        // mux patterns whose request body is a snapshot
	pages   map[string]bool        // mux patterns of web pages
	limited map[string]bool        // mux patterns of limitedOperations

	declared []func(huma.API)       // each adds one operation; see declare
	openapi  func() ([]byte, error) // makes the document once, because everybody may ask for it

	started atomic.Bool   // Ready has returned nil once
	panics  atomic.Uint64 // requests that panicked

	mu        sync.Mutex // guards the fields below
	listeners []net.Listener
	missing   error // why the server does not listen on its TCP address; nil: it does, or none is configured
	noSocket  error // why the server does not listen on its unix socket; nil: it does, or none is configured
	bound     bool  // Listen has succeeded
	serving   *http.Server
}

// New makes a server. It refuses options that contradict each other.
func New(o Options) (*Server, error) {
	if o.Source == nil || o.Append == nil {
		return nil, errors.New("api: Source and Append are required")
	}
	return newServer(o)
}

func newServer(o Options) (*Server, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Say == nil {
		o.Say = func(context.Context, state.EndpointReport) error { return ErrNoLeader }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Records == nil {
		o.Records = func(uint64, int) []explain.Record { return nil }
	}
	if o.LocalState == nil {
		o.LocalState = func() *state.State { return o.Source.State() }
	}
	if o.LocalChanged == nil {
		o.LocalChanged = func() <-chan struct{} { return nil }
	}
	if o.LocalRecords == nil {
		o.LocalRecords = func() []explain.Record { return nil }
	}
	if o.AskLeader == nil {
		o.AskLeader = func(context.Context) {}
	}
	o.Incidents = cmp.Or(o.Incidents, new(incident.Journal))
	o.MetricsPath = cmp.Or(o.MetricsPath, "/metrics")
	gate, err := auth.NewGate(o.Admission, maxConns, o.Now, o.Log)
	if err != nil {
		return nil, err
	}
	s := &Server{Auth: gate, o: o, log: o.Log, mux: http.NewServeMux(), access: map[string]auth.Access{}, uploads: map[string]bool{}, pages: map[string]bool{}, limited: map[string]bool{}}
	s.Reader = newReader(o)
	s.Writer = &Writer{
		source: o.Source, log: o.Log, appendEvent: o.Append, now: o.Now, cluster: o.Cluster,
		ownView: s.Reader.OwnView, viewForReply: s.Reader.viewWithLeader,
		appendHere: o.AppendHere, decidesHere: o.DecidesHere, freezeNode: o.Freeze, thawNode: o.Thaw, reloadFile: o.Reload,
		readsFile: o.ReadsConfig, skipped: o.Skipped,
	}
	s.Hosts = &Hosts{
		source: o.Source, append: o.Append, report: o.Say, judge: o.JudgeHost, now: o.Now, log: o.Log,
		changes: auth.RateLimit[string]{Burst: hostBurst, Every: hostEvery},
	}
	s.Diagnostics = &Diagnostics{
		askNodes: o.Traffic, counting: make(chan struct{}, maxCounting),
		writeReplay: o.Replay, replaying: make(chan struct{}, 1),
		ownView: s.Reader.OwnView, history: o.Records, makePlans: o.Plan, queryServers: o.Propagation, askParent: o.ParentDS, probeOnce: o.ProbeOnce, testReceivers: o.TestReceivers,
		planning: make(chan struct{}, 1), asking: make(chan struct{}, 1), probing: make(chan struct{}, maxProbingNow), telling: make(chan struct{}, 1),
	}
	s.Forecaster = &Forecaster{reader: s.Reader, order: s.Writer.requestedOrder, simulate: o.WhatIf, running: make(chan struct{}, 1)}
	s.Streams = &Streams{
		source: o.Source, records: o.Records, local: o.LocalRecords, localChanged: o.LocalChanged,
		now: o.Now, log: o.Log, auth: s.Auth, open: clientlimit.NewCounter(maxStreams), closing: make(chan struct{}),
	}
	s.admin = &clusterAdmin{operator: o.Operator, backups: o.Backups, source: o.Source, now: o.Now, log: o.Log, auth: s.Auth, costly: make(chan struct{}, 1)}
	s.openapi = sync.OnceValues(s.document)
	s.routes()
	return s, nil
}

// Panics returns how many requests panicked since the start.
func (s *Server) Panics() uint64 { return s.panics.Load() }

// maxStreams limits the event streams that are open at once over TCP. With HTTP/2, a single connection may carry any
// number of them.
var maxStreams = clientlimit.Limits{All: 256, PerClient: 64}
