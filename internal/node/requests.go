package node

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
)

// Requests of nodes to each other. For those of agents see agent.TargetsPath and agent.ReportPath, too.
const (
	appendPath       = "/v1/append"  // POST an event: the leader orders it
	commandPath      = "/v1/cluster" // POST a command: the leader runs it
	joinPath         = "/v1/join"    // POST a command: any member adds the node that sends it
	nodePath         = "/v1/node"    // GET a description of the node
	dnsReachPath     = "/v1/fit"     // GET a dnsReach
	membersPath      = "/v1/members" // GET the members that the node knows
	movedPath        = "/v1/moved"   // POST a moveNotice: addresses of nodes that have moved
	otherClusterPath = "/v1/met"     // POST an otherClusterNotice: there is another cluster with the same id
	abilityPath      = "/v1/ability" // GET a cluster.Ability: whether the node could lead
	clockPath        = "/v1/clock"   // GET a clockReading
	renewPath        = "/v1/renew"   // POST a certificate request, for a new certificate

	selfReportPath = "/v1/say"      // POST a rota.EndpointReport to the leader: the report of an endpoint about itself
	registerPath   = "/v1/register" // POST an api.RegisterRequest: the host of an agent
)

// maxPeerAnswer limits the size of an answer, in bytes.
const maxPeerAnswer = 1 << 20

// A requestError is the answer to a request that failed. Its kind tells which error it was, see errorKinds.
type requestError struct {
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// errorKinds are the errors that other nodes can recognize. If an error is of several kinds, the first one counts.
var errorKinds = []struct {
	kind string
	is   error
}{
	{"unreachable", cluster.ErrUnreachable},
	{"no-member", cluster.ErrNoMember},
	{"majority", cluster.ErrNoMajority},
	{"behind", cluster.ErrBehind},
	{"twins", cluster.ErrDuplicateID},
	{"foreign", cluster.ErrOtherCluster},
	{"too-large", cluster.ErrTooLarge},
	{"conflict", api.ErrConflict},
	{"said-before", api.ErrSaidBefore},
	{"said-often", api.ErrSaidOften},
	{"no-endpoint", rota.ErrNoEndpoint},
	{"no-saying", rota.ErrNoAgentCheck},
	{"not-yours", rota.ErrNotAllowed},
	{"held", rota.ErrHeld},
	{"spec-changed", rota.ErrSpecChanged},
	{"format", cluster.ErrOlderNodes},
	{"not-leader", cluster.ErrNotLeader},
	{"no-leader", cluster.ErrNoLeader},
	{"busy", cluster.ErrBusy},
	{"closed", cluster.ErrClosed},
	{"unanswered", cluster.ErrNoAnswer},
}

func kindOf(err error) string {
	for _, f := range errorKinds {
		if errors.Is(err, f.is) {
			return f.kind
		}
	}
	return "refused"
}

// errorOf returns the error of a kind, or nil if the kind is not known.
func errorOf(kind string) error {
	for _, f := range errorKinds {
		if f.kind == kind {
			return f.is
		}
	}
	return nil
}

// remoteError is the error that another node answered.
type remoteError struct {
	text string
	is   error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.is }

// call sends a request to a member and reads the answer. If the connection fails, the error is cluster.ErrNoAnswer:
// the request may have been carried out.
func (w *network) call(ctx context.Context, to, method, path string, in, out any) error {
	var body io.Reader
	encoding := ""
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		b, encoding = compress(b)
		body = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+to+path, body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if encoding != "" {
		req.Header.Set("Content-Encoding", encoding)
	}
	resp, err := w.port.Client().Do(req)
	if err != nil {
		if r, ok := errors.AsType[*link.Refusal](err); ok && r.Reason == link.NotAllowed && !w.ownCA {
			err = fmt.Errorf("%w (this node's certificate is %s)", r, w.files.Cert)
		}
		return noAnswerError(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxPeerAnswer+1))
	switch {
	case err != nil:
		return noAnswerError(err)
	case len(b) > maxPeerAnswer:
		return fmt.Errorf("%s %s: the answer of %s has more than %d bytes", method, path, to, maxPeerAnswer)
	case resp.StatusCode == http.StatusOK:
		if out == nil {
			return nil
		}
		if err := json.Unmarshal(b, out); err != nil {
			return fmt.Errorf("%s %s: the answer of %s cannot be read; it may have another version: %w", method, path, to, err)
		}
		return nil
	}
	f := requestError{}
	if json.Unmarshal(b, &f) != nil || f.Text == "" {
		return noAnswerError(fmt.Errorf("the answer of %s is %s", to, resp.Status))
	}
	return &remoteError{rota.CleanReason("%s", f.Text), errorOf(f.Kind)}
}

// noAnswerError returns an error after which it is not known whether the request was carried out. It leaves out the URL,
// which does not help people.
func noAnswerError(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	return &remoteError{err.Error(), errors.Join(cluster.ErrNoAnswer, err)}
}

// appendResult is the answer to a forwarded event.
type appendResult struct {
	Index uint64 `json:"index"`
}

// forward sends an event to the leader.
func (w *network) forward(ctx context.Context, leader cluster.Member, e rota.Event) (rota.Event, error) {
	var out appendResult
	err := w.call(ctx, leader.ID, http.MethodPost, appendPath, e, &out)
	e.Index = out.Index
	if errors.Is(err, cluster.ErrNoAnswer) {
		err = fmt.Errorf("%w: %s: %v", cluster.ErrNoAnswer, leader.Label(), err)
	}
	return e, err
}

// writeAnswer writes the answer to a request, or the error.
func writeAnswer(rw http.ResponseWriter, status int, out any, err error) {
	rw.Header().Set("Content-Type", "application/json")
	if err == nil {
		_ = json.NewEncoder(rw).Encode(out)
		return
	}
	f := requestError{Kind: kindOf(err), Text: err.Error()}
	if f.Kind == "not-leader" {
		status = http.StatusMisdirectedRequest
	}
	rw.WriteHeader(status)
	_ = json.NewEncoder(rw).Encode(f)
}

// Limits for requests, in bytes.
const (
	maxForwarded  = 256 << 20 // for an event: the configuration of a million endpoints
	maxCompressed = 64 << 20  // for the same event, compressed
	maxRequest    = 64 << 10  // for all other requests
	compressAbove = 4 << 10   // larger requests are compressed
)

// nodeHandler makes a handler for JSON requests of other nodes. Unknown keys are refused: a newer version may have sent
// something that must not be ignored.
func nodeHandler[In, Out any](limit int64, do func(ctx context.Context, from link.Identity, in In) (Out, error)) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		from, ok := link.PeerOf(r.Context())
		if !ok || from.Role != link.Node {
			writeAnswer(rw, http.StatusForbidden, nil, errors.New("only nodes may send this request"))
			return
		}
		var in In
		if r.Method != http.MethodGet {
			if status, err := readRequest(rw, r, limit, &in); err != nil {
				writeAnswer(rw, status, nil, err)
				return
			}
		}
		out, err := do(r.Context(), from, in)
		writeAnswer(rw, http.StatusUnprocessableEntity, out, err)
	}
}

// isMember reports whether a node is a member: by its id, or by its name if certificates have no ids.
func (n *Node) isMember(who link.Identity) bool {
	return slices.ContainsFunc(n.raft.Members(), func(m cluster.Member) bool {
		return who.ID != "" && m.ID == who.ID || who.ID == "" && who.Name != "" && m.Name == who.Name
	})
}

// readRequest reads the body of a request. With an error it returns the HTTP status.
func readRequest(rw http.ResponseWriter, r *http.Request, limit int64, in any) (int, error) {
	var body io.Reader = http.MaxBytesReader(rw, r.Body, min(limit, maxCompressed))
	switch e := r.Header.Get("Content-Encoding"); e {
	case "":
	case "gzip":
		z, err := gzip.NewReader(body)
		if err != nil {
			return http.StatusBadRequest, fmt.Errorf("the request cannot be decompressed: %w", err)
		}
		body = http.MaxBytesReader(rw, io.NopCloser(z), limit)
	default:
		return http.StatusUnsupportedMediaType, errors.New("this version does not know the compression of the request")
	}
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	err := d.Decode(in)
	if err == nil {
		if _, more := d.Token(); more == nil {
			err = errors.New("there is more data after the JSON value")
		} else if !errors.Is(more, io.EOF) {
			err = more
		}
	}
	switch _, large := errors.AsType[*http.MaxBytesError](err); {
	case err == nil:
		return 0, nil
	case large:
		return http.StatusRequestEntityTooLarge, fmt.Errorf("%w: a request of more than %d bytes", cluster.ErrTooLarge, limit)
	}
	return http.StatusBadRequest, fmt.Errorf("this node cannot read the request; if the sender has a newer version, upgrade this node: %w", err)
}

// compress returns the body to send, and its Content-Encoding.
func compress(b []byte) ([]byte, string) {
	if len(b) <= compressAbove {
		return b, ""
	}
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write(b) // a buffer returns no error
	_ = z.Close()
	return out.Bytes(), "gzip"
}

// membersOnly refuses requests of nodes that are no members yet, before it reads the body.
func (n *Node) membersOnly(h http.HandlerFunc) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		if from, ok := link.PeerOf(r.Context()); ok && from.Role == link.Node && !n.isMember(from) {
			writeAnswer(rw, http.StatusForbidden, nil, fmt.Errorf("%s is not a member of the cluster yet", from))
			return
		}
		h(rw, r)
	}
}

// serve begins to answer the requests of other nodes and of agents.
func (n *Node) serve() error {
	agents, err := agent.NewServer(agent.ServerOptions{
		Identify: n.agentName, Targets: n.agentTargets,
		Changed: n.agentsChange, Leader: n.leadershipID, Nodes: n.net.addresses, Report: n.takeReport, ReportFormat: n.reportFormat,
		TrustVersion: n.trustHash, OnTrustVersion: n.net.caState.noteAgent, Log: n.log.With("component", "agent"),
	})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle(agent.TargetsPath, agents)
	mux.Handle(agent.ReportPath, n.reports(agents))
	mux.HandleFunc("POST "+appendPath, n.membersOnly(nodeHandler(maxForwarded, n.serveAppend)))
	mux.HandleFunc("POST "+commandPath, n.membersOnly(nodeHandler(maxRequest, n.runCommand)))
	mux.HandleFunc("POST "+registerPath, n.serveRegister)
	mux.HandleFunc("POST "+selfReportPath, n.membersOnly(nodeHandler(maxRequest, n.takeSelfReport)))
	mux.HandleFunc("POST "+joinPath, nodeHandler(maxRequest, n.serveJoin))
	mux.HandleFunc("POST "+movedPath, n.membersOnly(nodeHandler(maxRequest, n.serveMoved)))
	mux.HandleFunc("POST "+otherClusterPath, nodeHandler(maxRequest, n.serveOtherCluster))
	mux.HandleFunc("GET "+nodePath, nodeHandler(maxRequest, n.describe))
	mux.HandleFunc("GET "+membersPath, nodeHandler(maxRequest, n.serveMembers))
	mux.HandleFunc("GET "+clockPath, n.membersOnly(nodeHandler(maxRequest, n.serveClock)))
	mux.HandleFunc("GET "+abilityPath, n.membersOnly(nodeHandler(maxRequest, n.serveAbility)))
	mux.HandleFunc("GET "+dnsReachPath, n.membersOnly(nodeHandler(maxRequest, n.tryDNS)))
	if n.net.ownCA {
		mux.HandleFunc("POST "+apiCertificatePath, n.membersOnly(nodeHandler(maxRequest, n.serveAPICertificate)))
		mux.Handle("POST "+renewPath, n.renewalHandler())
		mux.HandleFunc("GET "+caStatusPath, n.membersOnly(nodeHandler(maxRequest, n.caStatus)))
		mux.HandleFunc("POST "+caKeyPath, n.membersOnly(nodeHandler(maxRequest, n.serveCAKey)))
		mux.HandleFunc("POST "+tokenPath, n.membersOnly(nodeHandler(maxRequest, n.serveToken)))
		mux.HandleFunc("GET "+trustPath, n.serveTrust)
	}
	var h http.Handler = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if from, _ := link.PeerOf(r.Context()); from.Role == link.Node && r.URL.Path != nodePath && r.URL.Path != otherClusterPath {
			if err := n.net.checkRemoved(n.raft.State(), from); err != nil {
				writeAnswer(rw, http.StatusForbidden, nil, err)
				return
			}
		}
		mux.ServeHTTP(rw, r)
	})
	n.net.handler.Store(&h)
	return nil
}

// agentTargets returns the targets for agents. It is nil while there is no configuration, and empty if there are no
// checks.
func (n *Node) agentTargets() []rota.Target {
	st := n.raft.State()
	if ts := n.listedTargets.get(st.TargetSet()); len(ts) > 0 || st.CountServices() == 0 {
		return ts
	}
	return []rota.Target{}
}

// agentName returns the name of the agent that sent a request, or why it must ask another node.
func (n *Node) agentName(r *http.Request) (string, error) {
	who, ok := link.PeerOf(r.Context())
	if !ok || who.Role != link.Agent {
		return "", errors.New("only agents may send this request")
	}
	return who.Name, n.refusesAgents()
}

// refusesAgents returns why agents must ask another node, or nil. If this node knows no leader, that is no reason:
// there may be none, and otherwise the agent finds it when it reports.
func (n *Node) refusesAgents() error {
	if n.wasRemoved(n.raft.Status()) {
		return errors.New("this node was removed from the cluster: use another node")
	}
	if text := n.whyYields(); text != "" {
		return errors.New(text)
	}
	select {
	case <-n.raft.CaughtUp():
		return nil
	default:
		return errStateIncomplete
	}
}

// serveAppend orders an event that another node forwards. It refuses events that only the leader may make. A node may
// only report about itself.
func (n *Node) serveAppend(ctx context.Context, from link.Identity, e rota.Event) (appendResult, error) {
	if len(e.Keys) > 0 {
		return appendResult{}, fmt.Errorf("%s may not forward keys of nodes: only the leader stores them", from)
	}
	switch e.Kind {
	case rota.EventVerdicts, rota.EventTick, rota.EventLead, rota.EventPublished, rota.EventVantages, rota.EventAuthority, rota.EventTold:
		return appendResult{}, fmt.Errorf("%s may not forward %s: only the leader makes such events", from, e.Kind)
	case rota.EventNodes:
		if slices.ContainsFunc(e.Nodes, func(x rota.Node) bool {
			return x.Gone || from.ID != "" && x.ID != from.ID || from.ID == "" && x.Name != from.Name
		}) {
			return appendResult{}, fmt.Errorf("%s may not change the entries of other nodes", from)
		}
	}
	if text := n.whyYields(); text != "" && isPersonsOrder(e.Kind) { // the other node may not know it yet
		return appendResult{}, errors.New(text)
	}
	e, err := n.raft.AppendLocal(ctx, e)
	if errors.Is(err, cluster.ErrNoAnswer) { // in a remote error this kind must stay first: the event may be ordered although this node no longer leads
		err = fmt.Errorf("%w: %v", cluster.ErrNoAnswer, err)
	}
	return appendResult{e.Index}, err
}

func (n *Node) serveAbility(ctx context.Context, _ link.Identity, _ struct{}) (cluster.Ability, error) {
	return n.raft.Ability(ctx), nil
}

// ability asks a member whether it could lead.
func (w *network) ability(ctx context.Context, m cluster.Member) (a cluster.Ability, err error) {
	err = w.call(ctx, m.ID, http.MethodGet, abilityPath, nil, &a)
	return a, err
}

// clockReading is the time of a node, with its health.
type clockReading struct {
	Now    time.Time `json:"now"`
	Format int       `json:"format"`           // rota.NewestFormat; missing in the first version, which has 1
	Health *health   `json:"health,omitempty"` // nil: an older version
	Node   string    `json:"node,omitempty"`   // id of the node: its certificate may not have it, and another machine may have the same name
}

func (n *Node) serveClock(context.Context, link.Identity, struct{}) (clockReading, error) {
	return clockReading{n.raft.Clock().UTC(), rota.NewestFormat, n.health(), n.raft.Status().NodeID}, nil
}

// clock asks a member for its time, and records its health.
func (w *network) clock(ctx context.Context, m cluster.Member) (time.Time, error) {
	var c clockReading
	ctx, answered := answeredBy(ctx)
	err := w.call(ctx, m.ID, http.MethodGet, clockPath, nil, &c)
	if err == nil {
		w.formats.Store(m.ID, max(c.Format, 1))
		if who := answered(); who.Key != "" && c.Node == m.ID {
			w.certificateKeys.Store(m.ID, who.Key)
		}
	}
	w.otherNodes.record(ctx, m.ID, c.Health, err)
	return c.Now, err
}

// format returns the newest format of events that a node supports, or 0 if it has not answered yet.
func (w *network) format(id string) int {
	f, _ := w.formats.Load(id)
	n, _ := f.(int)
	return n
}

// description is what a node answers about itself.
type description struct {
	ID       string         `json:"id"`
	Name     string         `json:"name"`
	Site     string         `json:"site"`
	Version  string         `json:"version"`
	Format   int            `json:"format"` // as in clockReading
	Now      time.Time      `json:"now"`
	Expires  time.Time      `json:"expires"`        // end of its certificate
	Valid    time.Time      `json:"valid,omitzero"` // begin of its certificate; older versions do not send it
	Index    uint64         `json:"index"`          // of the state with this Digest
	Digest   string         `json:"digest"`
	Status   cluster.Status `json:"status"`
	Failing  []string       `json:"failing,omitempty"`  // publishers, if the node leads
	Standing *clusterRank   `json:"standing,omitempty"` // of its cluster
	Offset   time.Duration  `json:"-"`                  // of its clock; set by whoever asked
}

func (n *Node) describe(ctx context.Context, _ link.Identity, _ struct{}) (description, error) {
	id := n.net.creds.Identity()
	st := n.raft.Status()
	st.Trouble = n.trouble(st)
	if f := n.nodeFreeze(); f != nil {
		st.Trouble = append(st.Trouble, "FROZEN: it writes to no DNS, and the answers of its name server do not change, "+f.String()+"; `rota thaw` on this node ends the freeze")
	}
	from, until := n.net.creds.Validity()
	d := description{
		ID: st.NodeID, Name: st.Node, Site: n.net.site, Version: Version(), Format: rota.NewestFormat, Now: time.Now(), Expires: until, Valid: from, Status: st,
	}
	if st.Leading {
		d.Failing = n.failingPublishers()
	}
	d.ID, d.Standing = cmp.Or(d.ID, id.ID), n.ownRank().Standing
	var err error
	d.Index, d.Digest, err = n.raft.Digest(ctx, 0)
	return d, err
}
