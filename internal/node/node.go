package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/geo"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/node/dnswatch"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/node/leaderfacts"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/recorder"
	"github.com/rota-dns/rota/internal/node/selfcheck"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/page"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/sandbox"
)

// ReloadEvery is how often the files of the configuration are checked for changes.
const ReloadEvery = 5 * time.Second

// Node is a running node, in any mode: the parts that last as long as the process, and what connects them.
type Node struct {
	// Set by New, never changed later.
	log             *slog.Logger
	name            string // of the node
	dir             string // its data directory
	environment     environment.Environment
	restart         *Restart // nil: the node takes over nothing, and cannot be replaced
	mode            mode
	states          states
	parts           lifecycle.Parts
	quit            func()           // stops the process as a signal does
	stopping        context.Context  // ends before the first part is stopped
	clock           *clock.Clock     // gives the time for decisions
	selfCheck       *selfcheck.Check // says why this vantage abstains
	prober          *probe.Prober
	probing         *probing
	dns             *nameserver.Server // nil: answers no queries
	geoIP           *geo.File          // with dns
	strict          *strictNames       // with dns
	nameServersFile *dnswatch.NameServersFile
	dnsWatch        *dnswatch.Watch
	api             *api.Server
	Pages           *page.Site // web pages of the API's server
	history         *recorder.Keeper
	incidents       *incidentKeeper
	failover        *failoverKeeper
	factsServer     *leaderfacts.Server
	factsCopier     *leaderfacts.Copier
	oldTTLs         *oldTTLs
	machines        *machines
	notifier        *notifications
	damaged         *damaged.Files
	freeze          *freezer
	local           *localDecider
	localFile       *localFile
	localSync       *localSync
	answerer        *answerer
	file            *configfile.Keeper
	zones           configfile.Zones
	keys            *zonekeys.Keeper
	access          kubernetesAccess

	apiCertificate *membership.APICertificate // for `api: {tls: auto}`, which a replica cannot have
	acme           *acmeCertificate

	collector *api.Collector
	Process

	own              atomic.Pointer[ownLog] // nil on a standby; replaced only within Keeper.Between
	current          currentConfig
	decisionsChanged lifecycle.Signal                     // fired when the state, the leader or the confirmed verdicts may have changed
	leaderTrouble    atomic.Pointer[[]rota.Trouble]       // see watchLeaderTrouble
	frozenAnswers    atomic.Pointer[status.FrozenAnswers] // likewise
	leadingTerm      atomic.Uint64                        // the term in which this node leads; 0: it does not
}

// Process connects a node with the process that runs it.
type Process struct {
	Load    func() (*config.Config, error) // reads the configuration again; nil: it cannot change
	Share   func(state.ServiceList)        // makes Load use the memory of a list for the same services; nil: it keeps none
	Hangups <-chan os.Signal               // SIGHUP; nil: none comes

	LoadDraft func() (*config.Config, []string, error) // config.Reader.LoadDraft; nil as for Load

	ReopenLog  func() error  // opens the log file again after a rotation; nil: nothing to open
	LogTrouble func() string // why the log file is not written; empty: it is. nil: there is none

	ShutdownDelay time.Duration // how long a replica answers queries after it has closed its API

	Limits *sandbox.Limits // what the process can no longer do; nil: it has all rights of its user
}

// New opens the data directory and binds the sockets, so that everything that can fail does so before anything runs.
func New(cfg *config.Config, log *slog.Logger) (*Node, error) {
	return NewAfter(nil, cfg, log)
}

// NewAfter is New for a node that takes over from the last process, and can be replaced by the next. r may be nil.
func NewAfter(r *Restart, cfg *config.Config, log *slog.Logger) (*Node, error) {
	return newNode(environment.Real(), r, cfg, log)
}

// NewIn is New for a node in another environment, such as a simulated network.
func NewIn(around environment.Environment, cfg *config.Config, log *slog.Logger) (*Node, error) {
	return newNode(around, nil, cfg, log)
}

func newNode(around environment.Environment, r *Restart, cfg *config.Config, log *slog.Logger) (*Node, error) {
	built, err := build.After(new(state.State), cfg, around.Backend)
	if err != nil {
		return nil, err
	}
	configfile.LogWarnings(log, cfg)
	n := &Node{log: log, name: cfg.Node.Name, dir: cfg.Node.DataDir, clock: clock.New(), environment: around, restart: r}
	n.stopping, n.quit = context.WithCancel(context.Background())
	n.use(configfile.Current{Config: cfg}, built)
	newMode, replica := newRaftMode, (*state.Node)(nil)
	if cfg.Cluster.Election == config.Kubernetes {
		newMode, replica = newLeaseMode, &state.Node{Name: n.name, Site: cfg.Node.Site}
		n.restart = nil // other replicas answer during a restart
	}
	if n.mode, err = newMode(n, cfg); err != nil {
		return nil, err
	}
	if err := removeTemporaryFiles(n.dir); err != nil { // they only take room, so they must not prevent a start
		log.Warn("temporary files of an earlier process could not be removed; remove them by hand", "err", err)
	}
	if err := n.open(built, replica); err != nil {
		return nil, errors.Join(err, n.close())
	}
	return n, nil
}

// close closes the log and the sockets of a node that never ran.
func (n *Node) close() error {
	err := n.mode.close()
	if n.dns != nil {
		err = errors.Join(err, n.dns.Run(lifecycle.Ended))
	}
	return err
}

// open binds the sockets that a configuration asks for, and makes the parts. replica is as in leader.LocalInput.
func (n *Node) open(built *build.Built, replica *state.Node) error {
	cfg := built.Config
	keys, err := zonekeys.OpenForNode(n.dir, n.log)
	if err != nil {
		return err
	}
	keys.Configure(cfg.DNS)
	n.damaged = damaged.Open(n.dir, commandFiles, n.log) // after the keys, whose damaged files it must find
	n.openFile(cfg, keys)
	n.openStates(cfg, replica)
	if cfg.DNS != nil {
		r := n.restart
		if r != nil && !lifecycle.CaughtUp(n.mode) { // this node has just joined a cluster: its last answers are those of another one
			r.interim.Stop()
		}
		n.strict = newStrictNames(n.log, n.dir, &n.states, replica != nil)
		n.dns, err = openNameServer(cfg.DNS, n.zones.NodeID, n.states.answered, n.strict.doubts.Load(), keys, r, n.environment.Network, n.log)
		if err != nil {
			return err
		}
		n.strict.dns = n.dns
		n.dns.Updates.Use(updater{n.mode, n.freeze})
		n.geoIP = openGeoIP(cfg, n.log, func(l *clients.Locations) {
			n.dns.SetLocations(l)
			n.decisionsChanged.Fire() // so that the answers are stored again
		})
	}
	n.makeParts(keys, replica != nil)
	first, last, err := n.mode.open(built)
	if err != nil {
		return err
	}
	if err := n.openAPI(cfg); err != nil {
		return err
	}
	n.parts = n.processParts(first, last)
	return nil
}

// openStates reads what the last process has decided alone, and whether the node is frozen.
func (n *Node) openStates(cfg *config.Config, replica *state.Node) {
	stalledSince := func() time.Time {
		if cfg.DNS == nil && !n.mayDecideAlone() {
			return time.Time{}
		}
		return n.stalledSince()
	}
	n.local = &localDecider{log: n.log, events: n.mode, clock: n.clock, stalledSince: stalledSince, replica: replica, started: n.clock.Now(), report: &rota.Report{Vantage: n.name}}
	n.localFile = &localFile{log: n.log, files: n.damaged, decider: n.local, turn: make(chan struct{}, 1)}
	n.freeze = &freezer{log: n.log, dir: n.dir, source: decidedSource{&n.states}, changed: func() {
		if n.dns != nil {
			n.dns.Refresh()
		}
		n.decisionsChanged.Fire() // wakes the publishers
	}}
	n.states = states{n.mode, n.local, n.freeze}
	if hasLocalDecider(cfg) {
		n.localFile.resume()
	}
	n.freeze.readFile()
}

// Run runs the node until ctx ends. The parts stop in reverse order: first the publishers, then the probes, and last
// the name server.
func (n *Node) Run(ctx context.Context) error {
	defer context.AfterFunc(ctx, n.quit)()
	defer n.quit()
	cfg, parts := n.current.config(), slices.Clone(n.parts)
	if r := n.restart; r != nil {
		parts.Add("replacement", r.offer(cfg, n.log, n.quit))
	}
	n.log.Info("rota starts", "version", build.Version(), "node", cfg.Node.Name, "data_dir", cfg.Node.DataDir,
		"services", cfg.Services.Len(), "state_index", n.State().Index())
	parts.Add("stop", func(ctx context.Context) error { // also if another part has failed
		<-ctx.Done()
		n.quit()
		return nil
	})
	err := lifecycle.Run(n.stopping, n.log, parts)
	n.log.Info("rota stopped; the DNS stays as it is")
	return err
}

// State returns the newest committed state that this node has.
func (n *Node) State() *state.State { return n.states.committed() }

// Leads reports whether this node leads.
func (n *Node) Leads() bool { return n.leadingTerm.Load() != 0 }

// NameServer returns the node's name server, or nil.
func (n *Node) NameServer() *nameserver.Server { return n.dns }

// Settled reports whether a service's answer comes from verdicts, not from the time before the first ones.
func (n *Node) Settled(name rota.Name) bool { return n.State().WarmedUp(name) }

// Socket is the path of the API's unix socket.
func (n *Node) Socket() string {
	return filepath.Join(n.current.config().Node.DataDir, api.SocketName)
}

// states says which state counts for what. All three are the same, unless the node decides alone or is frozen by its file.
type states struct {
	events eventLog
	local  *localDecider
	freeze *freezer
}

// committed is what a leader has decided. Only this is published, transferred or stored, so that a serial names one zone. On a replica that
// loses the Lease, it returns to the last state that it could store.
func (s *states) committed() *state.State { return s.events.State() }

// decided adds what this node has decided alone. People see this state. It has all events that committed had before the call.
func (s *states) decided() *state.State {
	committed, c := s.committed(), s.local.current.Load()
	if c != nil && c.state.Committed() != committed || s.local.resuming.Load() {
		s.local.decide(nil)
		committed, c = s.committed(), s.local.current.Load()
	}
	if c == nil {
		return committed
	}
	return c.state
}

// answered is what the name server answers from: decided, as it was when the node was frozen. A freeze from before there were services does not count,
// because resolvers would learn that names do not exist.
func (s *states) answered() *state.State {
	if f := s.freeze.frozen.Load(); f != nil && f.answers.ServiceList().Len() > 0 {
		return f.answers
	}
	return s.decided()
}

// answeredIfFrozen is answered while this node is frozen, and otherwise nil.
func (s *states) answeredIfFrozen() *state.State {
	if s.freeze.frozen.Load() == nil {
		return nil
	}
	return s.answered()
}

// decidedSource is an api.Source of the decided state. Its users wait only for events.
type decidedSource struct{ *states }

func (s decidedSource) State() *state.State      { return s.decided() }
func (s decidedSource) Changed() <-chan struct{} { return s.events.Changed() }
