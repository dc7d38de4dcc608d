package membership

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

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// Requests of nodes to each other. For those of agents see agent.TargetsPath and agent.ReportPath, too.
const (
	appendPath       = "/v1/append"  // POST an event: the leader orders it
	commandPath      = "/v1/cluster" // POST a command: the leader runs it
	joinPath         = "/v1/join"    // POST a command: any member adds the node that sends it
	nodePath         = "/v1/node"    // GET a description of the node
	DNSReachPath     = "/v1/fit"     // GET a leader.Reach; the query has the zones that the leader has lost, by publisher
	AnswersPath      = "/v1/answers" // POST the index of an event: waits until the name server answers with it
	IndexPath        = "/v1/index"
	TrafficPath      = "/v1/traffic" // POST a traffic.Query
	AlonePath        = "/v1/alone"   // GET: whether the node still decides alone
	membersPath      = "/v1/members" // GET the members that the node knows
	movedPath        = "/v1/moved"   // POST a moveNotice: addresses of nodes that have moved
	otherClusterPath = "/v1/met"     // POST an otherClusterNotice: there is another cluster with the same id
	abilityPath      = "/v1/ability" // GET a cluster.Ability: whether the node could lead
	clockPath        = "/v1/clock"   // GET a clockReading
	RenewPath        = "/v1/renew"   // POST a certificate request, for a new certificate

	StatePath = "/v1/state" // GET the leader's state, if its index is above the parameter after
	StallPath = "/v1/stall" // POST by the leader: a cluster.LeaderStall

	SelfReportPath = "/v1/say"      // POST a state.EndpointReport to the leader: the report of an endpoint about itself
	RegisterPath   = "/v1/register" // POST an api.RegisterRequest: the host of an agent
)

// MaxPeerAnswer limits the size of an answer, in bytes. The largest answer is an incident of 100,000 services.
const MaxPeerAnswer = 4 << 20

// A RequestError is the answer to a request that failed. Its kind tells which error it was, see errorKinds.
type RequestError struct {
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
	{"not-stored", api.ErrNotStored},
	{"said-before", api.ErrSaidBefore},
	{"said-often", api.ErrSaidOften},
	{"no-endpoint", state.ErrNoEndpoint},
	{"no-saying", state.ErrNoAgentCheck},
	{"not-yours", state.ErrNotAllowed},
	{"outdated", state.ErrOutdated},
	{"held", state.ErrHeld},
	{"spec-changed", state.ErrSpecChanged},
	{"added-changed", state.ErrAddedChanged},
	{"added-limit", state.ErrAddedLimit},
	{"bad-service", state.ErrBadService},
	{"name-taken", state.ErrNameTaken},
	{"keys-changed", dnssec.ErrKeysChanged},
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

// Call sends a request to a member and reads the answer. If the connection fails, the error is cluster.ErrNoAnswer:
// the request may have been carried out.
func (w *Network) Call(ctx context.Context, to, method, path string, in, out any) error {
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
	resp, err := w.Port.Client().Do(req)
	if err != nil {
		if r, ok := errors.AsType[*link.Refusal](err); ok && r.Reason == link.NotAllowed && !w.ownCA {
			err = fmt.Errorf("%w (this node's certificate is %s)", r, w.Files.Cert)
		}
		return NoAnswerError(err)
	}
	return ReadAnswer(resp, out)
}

// ReadAnswer reads what WriteAnswer wrote, and closes the body. out may be nil.
func ReadAnswer(resp *http.Response, out any) error {
	defer resp.Body.Close()
	method, to, path := resp.Request.Method, resp.Request.URL.Host, resp.Request.URL.Path
	b, err := io.ReadAll(io.LimitReader(resp.Body, MaxPeerAnswer+1))
	switch {
	case err != nil:
		return NoAnswerError(err)
	case len(b) > MaxPeerAnswer:
		return fmt.Errorf("%s %s: the answer of %s has more than %d bytes", method, path, to, MaxPeerAnswer)
	case resp.StatusCode == http.StatusOK:
		if out == nil {
			return nil
		}
		if err := json.Unmarshal(b, out); err != nil {
			return fmt.Errorf("%s %s: the answer of %s cannot be read; it may have another version: %w", method, path, to, err)
		}
		return nil
	}
	f := RequestError{}
	if json.Unmarshal(b, &f) != nil || f.Text == "" {
		return NoAnswerError(fmt.Errorf("the answer of %s is %s", to, resp.Status))
	}
	return &remoteError{text.CleanReason("%s", f.Text), errorOf(f.Kind)}
}

// NoAnswerError returns an error after which it is not known whether the request was carried out. It leaves out the URL,
// which does not help people.
func NoAnswerError(err error) error {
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
func (w *Network) forward(ctx context.Context, leader cluster.Member, e state.Event) (state.Event, error) {
	var out appendResult
	err := w.Call(ctx, leader.ID, http.MethodPost, appendPath, e, &out)
	e.Index = out.Index
	if errors.Is(err, cluster.ErrNoAnswer) {
		err = fmt.Errorf("%w: %s: %v", cluster.ErrNoAnswer, leader.Label(), err)
	}
	return e, err
}

// WriteAnswer writes the answer to a request, or the error.
func WriteAnswer(rw http.ResponseWriter, status int, out any, err error) {
	rw.Header().Set("Content-Type", "application/json")
	if err == nil {
		_ = json.NewEncoder(rw).Encode(out)
		return
	}
	f := RequestError{Kind: kindOf(err), Text: err.Error()}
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
	MaxRequest    = 64 << 10  // for all other requests
	compressAbove = 4 << 10   // larger requests are compressed
)

// NodeHandler makes a handler for JSON requests of other nodes. Unknown keys are refused: a newer version may have sent
// something that must not be ignored.
func NodeHandler[In, Out any](limit int64, do func(ctx context.Context, from link.Identity, in In) (Out, error)) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		from, ok := link.PeerOf(r.Context())
		if !ok || from.Role != link.Node {
			WriteAnswer(rw, http.StatusForbidden, nil, errors.New("only nodes may send this request"))
			return
		}
		var in In
		if r.Method != http.MethodGet {
			if status, err := ReadRequest(rw, r, limit, &in); err != nil {
				WriteAnswer(rw, status, nil, err)
				return
			}
		}
		out, err := do(r.Context(), from, in)
		WriteAnswer(rw, http.StatusUnprocessableEntity, out, err)
	}
}

// ReadRequest reads the body of a request. With an error it returns the HTTP status.
func ReadRequest(rw http.ResponseWriter, r *http.Request, limit int64, in any) (int, error) {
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

// MembersOnly refuses requests of nodes that are no members yet, before it reads the body.
func (ms *Members) MembersOnly(h http.HandlerFunc) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		if from, ok := link.PeerOf(r.Context()); ok && from.Role == link.Node && !isMember(ms.raft.Members(), from) {
			WriteAnswer(rw, http.StatusForbidden, nil, fmt.Errorf("%s is not a member of the cluster yet", from))
			return
		}
		h(rw, r)
	}
}

// Serve begins to answer on the cluster port. It adds the requests about members and certificates to those that mux has.
func (ms *Members) Serve(mux *http.ServeMux, certificate *APICertificate) {
	mux.HandleFunc("POST "+appendPath, ms.MembersOnly(NodeHandler(maxForwarded, ms.serveAppend)))
	mux.HandleFunc("POST "+commandPath, ms.MembersOnly(NodeHandler(MaxRequest, ms.runCommand)))
	mux.HandleFunc("POST "+joinPath, NodeHandler(MaxRequest, ms.serveJoin))
	mux.HandleFunc("POST "+movedPath, ms.MembersOnly(NodeHandler(MaxRequest, ms.serveMoved)))
	mux.HandleFunc("POST "+otherClusterPath, NodeHandler(MaxRequest, ms.Others.serveOtherCluster))
	mux.HandleFunc("GET "+nodePath, NodeHandler(MaxRequest, ms.describe))
	mux.HandleFunc("GET "+membersPath, NodeHandler(MaxRequest, ms.serveMembers))
	mux.HandleFunc("GET "+clockPath, ms.MembersOnly(NodeHandler(MaxRequest, ms.serveClock)))
	mux.HandleFunc("GET "+abilityPath, ms.MembersOnly(NodeHandler(MaxRequest, ms.serveAbility)))
	if ms.net.ownCA {
		mux.HandleFunc("POST "+apiCertificatePath, ms.MembersOnly(NodeHandler(MaxRequest, certificate.serve)))
		mux.Handle("POST "+RenewPath, ms.CA.renewalHandler())
		mux.HandleFunc("GET "+caStatusPath, ms.MembersOnly(NodeHandler(MaxRequest, ms.CA.caStatus)))
		mux.HandleFunc("POST "+caKeyPath, ms.MembersOnly(NodeHandler(MaxRequest, ms.CA.serveCAKey)))
		mux.HandleFunc("POST "+tokenPath, ms.MembersOnly(NodeHandler(MaxRequest, ms.serveToken)))
		mux.HandleFunc("GET "+TrustPath, ms.CA.serveTrust)
	}
	var h http.Handler = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if from, _ := link.PeerOf(r.Context()); from.Role == link.Node && r.URL.Path != nodePath && r.URL.Path != otherClusterPath {
			if err := ms.net.checkRemoved(ms.raft.State(), from); err != nil {
				WriteAnswer(rw, http.StatusForbidden, nil, err)
				return
			}
		}
		mux.ServeHTTP(rw, r)
	})
	ms.net.node.Store(ms.raft)
	ms.net.handler.Store(&h)
}

// serveAppend orders an event that another node forwards. It refuses events that only the leader may make. A node may
// only report about itself.
func (ms *Members) serveAppend(ctx context.Context, from link.Identity, e state.Event) (appendResult, error) {
	if len(e.Keys) > 0 {
		return appendResult{}, fmt.Errorf("%s may not forward keys of nodes: only the leader stores them", from)
	}
	switch e.Kind {
	case state.EventVerdicts, state.EventTick, state.EventLead, state.EventPublished, state.EventVantages, state.EventAuthority, state.EventTold, state.EventLoad:
		return appendResult{}, fmt.Errorf("%s may not forward %s: only the leader makes such events", from, e.Kind)
	case state.EventSerial:
		if e.Backup != nil {
			return appendResult{}, fmt.Errorf("%s may not forward its state: only the leader makes checkpoints", from)
		}
	case state.EventNodes:
		if slices.ContainsFunc(e.Nodes, func(x state.Node) bool {
			return x.Gone || from.ID != "" && x.ID != from.ID || from.ID == "" && x.Name != from.Name
		}) {
			return appendResult{}, fmt.Errorf("%s may not change the entries of other nodes", from)
		}
	}
	if text := ms.Others.WhyYields(); text != "" && IsPersonsOrder(e.Kind) { // the other node may not know it yet
		return appendResult{}, errors.New(text)
	}
	if err := ms.net.checkVersion(from, link.CallerFormat(ctx)); err != nil { // its configuration would replace what it does not know
		return appendResult{}, err
	}
	e, err := ms.raft.AppendLocal(ctx, e)
	if errors.Is(err, cluster.ErrNoAnswer) { // in a remote error this kind must stay first: the event may be ordered although this node no longer leads
		err = fmt.Errorf("%w: %v", cluster.ErrNoAnswer, err)
	}
	return appendResult{e.Index}, err
}

func (ms *Members) serveAbility(ctx context.Context, _ link.Identity, _ struct{}) (cluster.Ability, error) {
	return ms.raft.Ability(ctx), nil
}

// ability asks a member whether it could lead.
func (w *Network) ability(ctx context.Context, m cluster.Member) (a cluster.Ability, err error) {
	err = w.Call(ctx, m.ID, http.MethodGet, abilityPath, nil, &a)
	return a, err
}

// clockReading is the time of a node, with its health.
type clockReading struct {
	Now    time.Time `json:"now"`
	Format int       `json:"format"` // rota.NewestFormat; missing in the first version, which has 1
	Health *health   `json:"health,omitempty"`
	Node   string    `json:"node,omitempty"` // id of the node: its certificate may not have it, and another machine may have the same name
}

func (ms *Members) serveClock(context.Context, link.Identity, struct{}) (clockReading, error) {
	return clockReading{ms.raft.Clock().UTC(), rota.NewestFormat, ms.health(), ms.raft.Status().NodeID}, nil
}

// clock asks a member for its time, and records its health.
func (w *Network) clock(ctx context.Context, m cluster.Member) (time.Time, error) {
	var c clockReading
	ctx, answered := answeredBy(ctx)
	err := w.Call(ctx, m.ID, http.MethodGet, clockPath, nil, &c)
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
func (w *Network) format(id string) int {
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
	Valid    time.Time      `json:"valid,omitzero"` // begin of its certificate
	Index    uint64         `json:"index"`          // of the state with this Digest
	Digest   string         `json:"digest"`
	Status   cluster.Status `json:"status"`
	Kinds    []troubleKind  `json:"trouble_kinds,omitempty"` // of Status.Trouble
	Failing  []string       `json:"failing,omitempty"`       // publishers, if the node leads
	Standing *clusterRank   `json:"standing,omitempty"`      // of its cluster
	Offset   time.Duration  `json:"-"`                       // of its clock; set by whoever asked

	FailingKinds  []troubleKind `json:"failing_kinds,omitempty"`  // of Failing
	PendingTrials []string      `json:"pending_trials,omitempty"` // see Node
}

func (ms *Members) describe(ctx context.Context, _ link.Identity, _ struct{}) (description, error) {
	id := ms.net.Credentials.Identity()
	st := ms.raft.Status()
	pending := ms.node.PendingTrials() // before the troubles, or a trial that fails in between would be in neither
	troubles := slices.Concat(ms.node.Troubles(), ms.node.FreezeTroubles())
	st.GeoIP = ms.node.GeoIP()
	from, until := ms.net.Credentials.Validity()
	d := description{
		ID: st.NodeID, Name: st.Node, Site: ms.net.site, Version: build.Version(), Format: rota.NewestFormat, Now: time.Now(), Expires: until, Valid: from, Status: st,
	}
	d.Status.Trouble, d.Kinds = troublesToSend(troubles)
	d.PendingTrials = pending
	if st.Leading {
		d.Failing, d.FailingKinds = troublesToSend(ms.node.FailingPublishers())
	}
	d.ID, d.Standing = cmp.Or(d.ID, id.ID), ms.Others.ownRank().Standing
	var err error
	d.Index, d.Digest, err = ms.raft.Digest(ctx, 0)
	return d, err
}

// IsPersonsOrder reports whether an event is an order that is confirmed only after it is stored for the next leader.
func IsPersonsOrder(k state.EventKind) bool {
	switch k {
	case state.EventOverride, state.EventLift, state.EventFreeze, state.EventThaw, state.EventInstruct,
		state.EventRestore, state.EventFailback, state.EventHold, state.EventDNSSEC, state.EventService,
		state.EventShift:
		return true
	}
	return false
}
