package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// linkDir is the directory, below the data directory, for certificates that rota made.
const linkDir = "link"

// Network is the cluster port of a node, with its certificate.
type Network struct {
	// Set by NewNetwork, never changed later.
	log         *slog.Logger
	cfg         config.Cluster
	dir         string // the data directory
	Address     string // at which others reach this node
	site        string
	over        sockets.Network // nil: that of the operating system
	moveAway    string          // result of the function moveAway at the start, so that no later decision waits for a disk
	ownCA       bool            // rota makes the certificates itself
	Files       link.Files
	Credentials *link.Credentials
	tokens      *link.Tokens // nil: certificates are made outside rota
	Port        *link.Port

	nodeNames           atomic.Pointer[[]string] // cluster.nodes
	membershipConfirmed atomic.Bool              // the cluster lists this node as a member, or its certificate has its id

	moved          *movedNodes    // nodes that are not at their known address
	otherClusters  *otherClusters // other clusters with the id of this one
	unknownCallers unknownCallers // nodes that called and are no members, as far as this node knows

	node    atomic.Pointer[cluster.Node] // nil until the data directory is open
	handler atomic.Pointer[http.Handler] // answers requests of other nodes; nil until the node is made

	caError         atomic.Pointer[error] // why this node cannot sign although it should; nil: it can, or it was not checked yet
	caState         caState
	formats         sync.Map // by node id: the newest format of events that the node supports, an int
	certificateKeys sync.Map // by node id: the key of the certificate that it used last, as link.Identity.Key
	otherNodes      otherNodes
}

// CertificateFiles returns the files of the certificates that rota made in a data directory.
func CertificateFiles(dir string) link.Files { return link.FilesIn(filepath.Join(dir, linkDir)) }

// AddressFile is the file with the last addresses of nodes that are known by host name.
func AddressFile(dir string) string { return filepath.Join(dir, linkDir, "addresses.json") }

// NewNetwork reads the certificate and opens the cluster port. over may be nil.
func NewNetwork(cfg *config.Config, over sockets.Network, log *slog.Logger) (*Network, error) {
	w := &Network{log: log.With("component", "link"), cfg: cfg.Cluster, dir: cfg.Node.DataDir, site: cfg.Node.Site, over: over, ownCA: cfg.Cluster.CertFile == ""}
	w.moveAway = moveAway(w.dir)
	w.SetNodeNames(cfg.Cluster.Nodes)
	w.caState = caState{requests: map[string]int{}, agents: map[string]agentTrustReport{}, healthagents: map[string]time.Time{}}
	var err error
	if w.otherClusters, err = readOtherClusters(w.dir); err != nil {
		w.log.Error("if there is another cluster with the same id, this node does not know it until one of its nodes answers", "err", err)
	}
	if err := w.credentials(cfg); err != nil {
		return nil, err
	}
	named, _ := w.pendingJoin() // an error of the file is reported by requestMembership
	if w.Address, err = firstAddress(cfg, named.Addresses); err != nil {
		return nil, err
	}
	w.unknownCallers.ask = w.askOthers
	w.membershipConfirmed.Store(w.ownCA || len(named.Addresses) == 0)
	w.moved = newMovedNodes(named.Addresses, func() string { return w.Address }, w.nodeAt)
	o := link.PortOptions{
		DialerOptions: link.DialerOptions{
			Credentials: w.Credentials, Members: w.members, Allowed: w.Allowed, CheckRaftMember: w.mayCallRaft, LastAddressesFile: AddressFile(w.dir), Log: w.log,
			Format: rota.NewestFormat, Network: over,
		},
		Listen: cfg.Cluster.Listen, Advertise: w.Address, MaxBody: maxCompressed, Peer: w,
	}
	if w.ownCA {
		w.tokens = link.NewTokens(w.Credentials.Identity().Cluster, tokenFile(w.dir))
		joins := &link.JoinServer{
			Tokens: w.tokens, CA: w.signingCA, Members: w.members, Admit: w.Admit, OnJoin: w.recordAgentJoin, Log: w.log,
		}
		o.Join = joins.Handler()
	}
	if w.Port, err = link.NewPort(o); err != nil {
		return nil, err
	}
	return w, w.Port.Listen(context.Background())
}

// NodeNames returns the names that certificates of nodes may have.
func (w *Network) NodeNames() []string { return *w.nodeNames.Load() }

// SetNodeNames replaces them for new connections, so that a cluster can grow without a restart.
func (w *Network) SetNodeNames(names []string) { w.nodeNames.Store(&names) }

// ServeHTTP answers a request of another node or of an agent.
func (w *Network) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	if h := w.handler.Load(); h != nil {
		(*h).ServeHTTP(rw, r)
		return
	}
	http.Error(rw, "this node has not started yet", http.StatusServiceUnavailable)
}

// credentials loads the certificate and checks that it belongs to the data directory.
func (w *Network) credentials(cfg *config.Config) error {
	id, err := IdentityOf(cfg)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	o := link.CredentialOptions{Log: w.log, Known: knownIdentity(cfg, id)}
	if w.ownCA {
		w.Files = CertificateFiles(w.dir)
		if _, err := os.Stat(w.Files.Cert); errors.Is(err, fs.ErrNotExist) && o.Known.ID == "" {
			return exitcode.Usagef("%s is missing: this node has no certificate of a cluster yet. To join a cluster, also again after the loss of a disk: `rota cluster token` there, "+
				"`rota cluster join TOKEN` here. To create a new cluster: `rota cluster bootstrap`", w.Files.Cert)
		}
		o.Renew = w.renew
	} else {
		w.Files = link.Files{CA: cfg.Cluster.CAFile, Cert: cfg.Cluster.CertFile, Key: cfg.Cluster.KeyFile}
		agents := make([]string, 0, len(cfg.Agents))
		for _, a := range cfg.Agents {
			agents = append(agents, a.Name)
		}
		o.External = &link.Mapping{Cluster: cmp.Or(id.Cluster, externalID(cfg)), Nodes: w.NodeNames, Agents: agents, Agent: w.isAgent, NodeID: w.idOf}
	}
	o.Files = w.Files
	if w.Credentials, err = link.LoadCredentials(o); err != nil {
		return err
	}
	if err := w.Credentials.CertificateError(); err != nil {
		w.log.Error("this node has no valid certificate: it answers queries from its last state, but cannot connect to other nodes", "err", err, "do", w.newFilesAdvice(CountKnownNodes(w.dir)))
	}
	me := w.Credentials.Identity()
	switch {
	case me.Role != link.Node:
		return fmt.Errorf("%s is the certificate of %s: this node needs its own certificate", w.Files.Cert, me)
	case w.ownCA && id.Node == "":
		return fmt.Errorf("%s has certificates, but no identity.json: the last join was interrupted; run `rota cluster join` again", w.dir)
	case w.ownCA && me.ID != id.Node:
		return fmt.Errorf("%s is the certificate of node %s, but the data directory belongs to node %s: two data directories were mixed", w.Files.Cert, me.ID, id.Node)
	case w.ownCA && me.Cluster != id.Cluster:
		return fmt.Errorf("%s belongs to cluster %s, but the data directory to cluster %s: two data directories were mixed", w.Files.Cert, me.Cluster, id.Cluster)
	}
	return nil
}

// Options returns the functions that the package cluster needs.
func (w *Network) Options() *cluster.Network {
	return &cluster.Network{
		Address: w.Address, Site: w.site, Cluster: w.Credentials.Identity().Cluster,
		IsRefusal: isRefusal, RejoinHint: w.rejoinAdvice(),
		FindAddress: w.findAddress, HasMoved: w.moved.hasMovedTo, MeantForThisNode: w.membershipConfirmed.Load,
		Transport:  cluster.NewTransport(func() cluster.StreamLayer { return link.NewStreamLayer[cluster.Address](w.Port) }, w.checkRaftMessage, w.isRaftPeer, w.checkCandidate),
		MemberKeys: w.memberKeys,
		Forward:    w.forward,
		Clock:      w.clock,
		Format:     w.format,
		Ability:    w.ability,
	}
}

// isRefusal reports whether a request failed because the other node refuses this one.
func isRefusal(err error) bool {
	r, ok := errors.AsType[*link.Refusal](err)
	return ok && r.ByPeer()
}

// removedText is in each refusal that is sent to a removed node. Nodes of other versions send it too, so it must not change.
const removedText = "was removed from the cluster"

// isRemoval reports whether a request failed because the other node says that this one was removed.
func isRemoval(err error) bool {
	return isRefusal(err) && strings.Contains(err.Error(), removedText)
}

// rejoinAdvice returns the steps for a removed node to get back into the cluster.
func (w *Network) rejoinAdvice() string {
	if !w.ownCA {
		return fmt.Sprintf("stop it, %s, give it a new key and certificate in the files of cluster.tls, and start it without --bootstrap, "+
			"with the address of another node in cluster.join", w.moveAway)
	}
	return joinAgainAdvice(w.moveAway)
}

// joinAgainAdvice returns the steps for a node to join with an empty data directory. moveAway is the command that moves
// the old one.
func joinAgainAdvice(moveAway string) string {
	return fmt.Sprintf("`rota cluster token` on another node; here stop it, %s, `rota cluster join TOKEN`, and start it", moveAway)
}

// moveAway returns the command that renames a data directory. The new name must not exist, or mv would move the
// directory into it.
func moveAway(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	if info, err := os.Lstat(dir); err == nil && info.Mode()&os.ModeSymlink != 0 { // systemd would only make the link again
		if target, err := filepath.EvalSymlinks(dir); err == nil {
			dir = target
		}
	}
	return fmt.Sprintf("`mv %s %s`", dir, OldName(dir))
}

// OldName returns an unused name under which a file or directory can be kept.
func OldName(path string) string {
	to := path + ".old"
	for i := 2; ; i++ {
		if _, err := os.Lstat(to); err != nil {
			return to
		}
		to = fmt.Sprintf("%s.old%d", path, i)
	}
}

// addRejoinAdvice adds the steps for a removed node to an error of joining, if the node was refused.
func addRejoinAdvice(err error, dir string) error {
	if no := (*link.JoinError)(nil); !errors.As(err, &no) || no.Reason != link.JoinNotAdmitted {
		return err
	}
	return fmt.Errorf("%w. If this node was removed, it can join again as follows: %s", err, joinAgainAdvice(moveAway(dir)))
}

// Run serves the cluster port and renews the certificate until ctx ends.
func (w *Network) Run(ctx context.Context) error {
	renewing, end := context.WithCancel(ctx)
	defer end()
	done := make(chan error, 1)
	go func() { done <- w.Credentials.Run(renewing) }()
	err := w.Port.Run(ctx)
	end()
	w.unknownCallers.asking.Wait()
	return errors.Join(err, <-done)
}

// Close closes a port that never ran.
func (w *Network) Close() error {
	return w.Port.Run(lifecycle.Ended)
}

func (w *Network) members() []link.Member {
	n := w.node.Load()
	if n == nil {
		return nil
	}
	ms := n.Members()
	out := make([]link.Member, 0, len(ms))
	for _, m := range ms {
		out = append(out, link.Member{ID: m.ID, Name: m.Name, Address: m.Address, CurrentAddress: w.moved.newAddress(m)})
	}
	return out
}

// Addresses returns where agents reach the nodes.
func (w *Network) Addresses() []string {
	var out []string
	for _, m := range w.members() {
		out = append(out, cmp.Or(m.CurrentAddress, m.Address))
	}
	return out
}

// idOf returns the id of the node with this name.
func (w *Network) idOf(name string) (string, bool) {
	ms := w.members()
	i := slices.IndexFunc(ms, func(m link.Member) bool { return m.Name == name })
	if i < 0 {
		return "", false
	}
	return ms[i].ID, true
}

// isAgent reports whether an agent with this name is accepted now, by the configuration in force.
func (w *Network) isAgent(name string) bool {
	n := w.node.Load()
	return n != nil && IsAcceptedAgent(n.State(), name)
}

// Allowed returns why somebody with a valid certificate is refused.
func (w *Network) Allowed(id link.Identity) error {
	n := w.node.Load()
	if n == nil {
		return nil // no request is answered yet
	}
	st := n.State()
	switch id.Role {
	case link.Node:
		if st.Members().WasGivenUp(id.ID) {
			return nil // the node must learn that it was removed: Serve answers nothing else
		}
		return w.checkRemoved(st, id)
	case link.Agent:
		if err := checkAgentAccepted(st, id.Name); err != nil || !w.ownCA {
			return err
		}
		if last, ok := st.Members().JoinOf(id.Name); ok && last.ID != id.Join {
			return fmt.Errorf("agent %s"+joinedAnew+"%s, which made its earlier certificates invalid: if you want to keep this agent and not the other one, let it join again",
				id.Name, last.At.Format(time.DateTime))
		}
	}
	return nil
}

// checkRemoved returns an error if a node was removed.
func (w *Network) checkRemoved(st *state.State, id link.Identity) error {
	if id.ID != "" && st.Members().WasRemoved(id.ID) {
		return fmt.Errorf("node %s "+removedText+": let it join again with an empty data directory", cmp.Or(id.Name, id.ID))
	}
	if !w.ownCA && id.Key != "" && st.Members().WasRemoved(id.Key) {
		return fmt.Errorf("the certificate of %s belongs to a node that "+removedText+": give this node a new key and certificate in the files of cluster.tls", id.Name)
	}
	return nil
}

func checkAgentAccepted(st *state.State, name string) error {
	if !IsAcceptedAgent(st, name) {
		return fmt.Errorf("agent %s is not accepted: add it to vantage.agents.accept", name)
	}
	return nil
}

// Admit returns why a node or an agent with a valid join token is refused.
func (w *Network) Admit(_ context.Context, who link.Newcomer) error {
	n := w.node.Load()
	if n == nil {
		return errors.New("this node has not started yet")
	}
	if who.Role == link.Agent {
		return checkAgentAccepted(n.State(), who.Name)
	}
	for _, m := range n.Members() {
		switch {
		case m.ID == who.ID:
			return nil // it joined before, and the answer was lost
		case m.Name == who.Name:
			return fmt.Errorf("the cluster already has a node named %s: give this node another node.name, or remove the other node (rota cluster remove %s)", m.Name, m.Name)
		case m.Address == who.Address:
			return fmt.Errorf("the address of node %s is also %s: give this node another cluster.advertise, or remove the other node (rota cluster remove %s)", m.Label(), m.Address, m.Label())
		}
	}
	if err := w.checkRemoved(n.State(), who.Identity); err != nil {
		return err
	}
	if n.State().Members().Authority().Changing() {
		return errCAChanging
	}
	return nil
}

// memberKeys returns the certificate keys of the members. They are needed where certificates have no node ids.
func (w *Network) memberKeys() (out []state.NodeKey) {
	n := w.node.Load()
	if w.ownCA || n == nil {
		return nil
	}
	w.certificateKeys.Store(n.Status().NodeID, w.Credentials.Identity().Key)
	for _, m := range w.members() {
		if key, ok := w.certificateKeys.Load(m.ID); ok {
			out = append(out, state.NodeKey{Node: m.ID, Hash: key.(string)})
		}
	}
	return out
}
