package api

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/util/logging"
	"github.com/rota-dns/rota/internal/util/text"
)

// Operator administers the cluster. Any node accepts requests and forwards them to the node that must act. Errors that
// wrap ErrNoLeader, ErrNoSuch, ErrConflict or ErrBusy get their own status code. The text of all errors is shown to
// users.
type Operator interface {
	// Change changes the members or the leader.
	Change(ctx context.Context, c ClusterChange) (ClusterChanged, error)

	// Token makes a token with which a node or an agent can join.
	Token(ctx context.Context, r TokenRequest) (TokenReply, error)
	// Tokens returns the tokens that are stored, without their secrets.
	Tokens(ctx context.Context) ([]TokenView, error)
	// Revoke revokes a token.
	Revoke(ctx context.Context, id, author string) error

	// RotateCA begins a change of the certificate authority, or continues one, and returns how far it is.
	RotateCA(ctx context.Context, r AuthorityRequest) (AuthorityView, error)
	// Authority returns how far a change of the authority is.
	Authority(ctx context.Context) (AuthorityView, error)

	// Verify asks all members for their state and compares the answers.
	Verify(ctx context.Context) (ClusterVerification, error)
}

// Backups saves and restores the state, also on a node that runs alone. Its errors are like those of an Operator.
type Backups interface {
	// Save writes a snapshot of the confirmed state. It must check all that can fail at once before its first write.
	Save(ctx context.Context, w io.Writer) error
	// Restore replaces the state by a snapshot and returns the index of the event.
	// It refuses the snapshot of another cluster with ErrConflict, unless foreign is set. It reads r only once; r may
	// fail at any point.
	Restore(ctx context.Context, r io.Reader, foreign bool, author string) (index uint64, err error)
}

// Errors that an Operator wraps, besides ErrNoLeader.
var (
	ErrNoSuch   = errors.New("no such thing")
	ErrConflict = errors.New("refused")
	ErrBusy     = errors.New("busy")
)

// ClusterOp is a change of the cluster.
type ClusterOp string

// The changes of a cluster.
const (
	OpAdd      ClusterOp = "add"      // add a node that waits, or change a member's address
	OpPromote  ClusterOp = "promote"  // give a node a vote
	OpDemote   ClusterOp = "demote"   // take a node's vote
	OpRemove   ClusterOp = "remove"   // remove a node, permanently
	OpTransfer ClusterOp = "transfer" // change the leader, to Node or to any suitable one
	OpLeave    ClusterOp = "leave"    // remove this node
)

// ClusterChange is a change that a user wants.
type ClusterChange struct {
	Op      ClusterOp
	Node    string // name or id; optional for OpTransfer, empty for OpLeave
	Address string // OpAdd: host:port at which the other nodes reach it
	Voter   bool   // OpAdd
	Author  string // the user
}

// ClusterChanged is the result of a change.
type ClusterChanged struct {
	Op      ClusterOp        `json:"op" enum:"add,promote,demote,remove,transfer,leave"`
	Node    string           `json:"node,omitempty" doc:"Name of the node it was about, or its id."`
	Leader  string           `json:"leader,omitempty" doc:"Who leads afterwards, as far as this node knows."`
	Members []cluster.Member `json:"members" nullable:"false" doc:"The members afterwards, as far as this node knows."`
	Notes   []string         `json:"notes,omitempty" doc:"What is left to do, for people."`
}

// MemberRequest adds a node.
type MemberRequest struct {
	Node     string `json:"node" minLength:"1" maxLength:"64" doc:"Name or id of a node that waits, or of a member."`
	Address  string `json:"address" minLength:"1" maxLength:"300" doc:"host:port where the others reach it." example:"fra1.example.org:3648"`
	Nonvoter bool   `json:"nonvoter,omitempty" doc:"It is sent everything and has no vote."`
	Author   string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
}

// TokenRequest asks for a join token.
type TokenRequest struct {
	Role   string `json:"role" enum:"node,agent"`
	Name   string `json:"name,omitempty" maxLength:"63" doc:"Name of the agent; required for one."`
	For    string `json:"for,omitempty" maxLength:"20" doc:"How long it lets somebody in, such as 30m or 2d; default 1h, at most 30d."`
	Uses   int    `json:"uses,omitempty" minimum:"0" maximum:"1000" doc:"How many may come with it; 0: one."`
	Author string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`

	Life time.Duration `json:"-"` // For as a duration; 0: not set
}

// TokenReply has a new token. It cannot be shown again.
type TokenReply struct {
	Token   string    `json:"token"`
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
	Notes   []string  `json:"notes,omitempty" doc:"What to do with it, for people."`
}

// TokenView is a stored token, without its secret.
type TokenView struct {
	ID      string     `json:"id"`
	Role    string     `json:"role" enum:"node,agent"`
	Name    string     `json:"name,omitempty" doc:"Of the agent it is for."`
	State   string     `json:"state" enum:"open,used,expired,revoked" doc:"open: it lets somebody in."`
	Created time.Time  `json:"created"`
	Expires time.Time  `json:"expires"`
	Uses    int        `json:"uses" doc:"How many may come with it."`
	Used    []TokenUse `json:"used" nullable:"false"`
	Revoked bool       `json:"revoked"`
	Note    string     `json:"note,omitempty" doc:"Who asked for it."`
	Node    string     `json:"node,omitempty" doc:"Node that keeps it, which alone takes it."`
}

// TokenUse says which node or agent joined with a token.
type TokenUse struct {
	By string    `json:"by"`
	At time.Time `json:"at"`
}

// ClusterVerification is the result of asking all members for their state.
type ClusterVerification struct {
	OK       bool                 `json:"ok" doc:"There is no problem."`
	Problems []string             `json:"problems" nullable:"false"`
	Members  []MemberVerification `json:"members" nullable:"false"`
}

// MemberVerification is the state of one member.
type MemberVerification struct {
	ID       string        `json:"id"`
	Name     string        `json:"name"`
	Voter    bool          `json:"voter"`
	Answers  bool          `json:"answers" doc:"It answered. If not, what follows is not known, and error says why."`
	Error    string        `json:"error,omitempty"`
	Index    uint64        `json:"index" doc:"Of the last event in its state."`
	Behind   uint64        `json:"behind" doc:"Entries that it lacks."`
	Compared uint64        `json:"compared_index,omitempty" doc:"Index at which its state was compared with the others'; absent: it was not."`
	Same     bool          `json:"same" doc:"At compared_index its state is that of the others."`
	Offset   time.Duration `json:"clock_offset_ns" doc:"How far its clock is ahead of this node's, with the way there."`
	Expires  time.Time     `json:"certificate_expires,omitzero"`
	Version  string        `json:"version,omitempty"`
}

// RestoreReply means that a snapshot was restored.
type RestoreReply struct {
	Event uint64 `json:"event" doc:"Index of the event that brought it."`
}

type (
	nodeInput struct {
		Node   string `path:"node" maxLength:"64" doc:"Name or id."`
		Author string `query:"author" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	}
	transferInput struct {
		To     string `query:"to" maxLength:"64" doc:"Name or id; empty: any that is fit."`
		Author string `query:"author" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	}
	authorInput struct {
		Author string `query:"author" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	}
	tokenInput struct {
		ID     string `path:"id" maxLength:"64"`
		Author string `query:"author" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	}
	restoreInput struct {
		Foreign bool   `query:"foreign" doc:"It is meant that the snapshot is of another cluster."`
		Author  string `query:"author" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
		request *http.Request
		writer  http.ResponseWriter
	}
)

// Resolve keeps the request, because its body is read as a stream.
func (in *restoreInput) Resolve(c huma.Context) []error {
	in.request, in.writer = humago.Unwrap(c)
	return nil
}

const (
	maxSnapshot      = 1 << 30          // bytes of a snapshot to restore
	operationTimeout = 25 * time.Second // for an operation; less than the timeout of clients
	pieceTimeout     = 15 * time.Second // time to send or receive one piece of a snapshot
	octetStream      = "application/octet-stream"
)

// clusterAdmin passes requests to the Operator, and logs them.
type clusterAdmin struct {
	operator Operator // nil: this node runs alone
	backups  Backups
	source   Source
	now      func() time.Time
	log      *slog.Logger
	auth     *auth.Gate
	costly   chan struct{} // has a token while the cluster is verified, saved or restored

	downgrader Downgrader
}

func (s *Server) clusterRoutes() {
	const base = "/api/v1/cluster/"
	failures := []int{403, 404, 409, 422, 501, 503}
	admin := func(method, path, id, summary string) route {
		return route{method, base + path, id, auth.AccessAdmin, summary, failures}
	}
	registerAdmin(s, admin(http.MethodPost, "members", "add-member", "Take a node in, or say that a member has another address"),
		func(ctx context.Context, in *struct{ Body MemberRequest }) (*ClusterChanged, error) {
			b := in.Body
			return s.admin.change(ctx, ClusterChange{
				Op: OpAdd, Node: b.Node, Address: b.Address, Voter: !b.Nonvoter, Author: b.Author,
			})
		})
	for _, x := range []struct {
		op      ClusterOp
		method  string
		path    string
		summary string
	}{
		{OpPromote, http.MethodPost, "members/{node}/promote", "Give a node a vote"},
		{OpDemote, http.MethodPost, "members/{node}/demote", "Take a node's vote"},
		{OpRemove, http.MethodDelete, "members/{node}", "Take a node out of the cluster, permanently"},
	} {
		registerAdmin(s, admin(x.method, x.path, string(x.op)+"-member", x.summary), func(ctx context.Context, in *nodeInput) (*ClusterChanged, error) {
			return s.admin.change(ctx, ClusterChange{Op: x.op, Node: in.Node, Author: in.Author})
		})
	}
	registerAdmin(s, admin(http.MethodPost, "transfer", "transfer", "Hand over leadership"),
		func(ctx context.Context, in *transferInput) (*ClusterChanged, error) {
			return s.admin.change(ctx, ClusterChange{Op: OpTransfer, Node: in.To, Author: in.Author})
		})
	registerAdmin(s, admin(http.MethodPost, "leave", "leave", "Take the node that is asked out of the cluster, permanently"),
		func(ctx context.Context, in *authorInput) (*ClusterChanged, error) {
			return s.admin.change(ctx, ClusterChange{Op: OpLeave, Author: in.Author})
		})
	register(s, admin(http.MethodPost, "downgrade", "downgrade", "Remove from the state what an older version does not know"), s.admin.downgrade)
	registerAdmin(s, admin(http.MethodPost, "tokens", "make-token", "Make a token that lets a newcomer in"), s.admin.makeToken)
	registerAdmin(s, admin(http.MethodGet, "tokens", "list-tokens", "Tokens that are kept"), s.admin.listTokens)
	registerAdmin(s, admin(http.MethodDelete, "tokens/{id}", "revoke-token", "End a token"), s.admin.revokeToken)
	registerAdmin(s, admin(http.MethodPost, "authority", "rotate-ca", "Replace the cluster's CA"), s.admin.rotateCA)
	registerAdmin(s, admin(http.MethodGet, "authority", "authority", "Whose certificates count in the cluster"), s.admin.authority)
	registerAdmin(s, admin(http.MethodGet, "verify", "verify", "Ask every member how it is"), s.admin.verify)

	save := admin(http.MethodGet, "snapshot", "save-snapshot", "The confirmed state, to be kept and restored")
	s.declare(save, func(a huma.API, op huma.Operation) {
		op.Responses = map[string]*huma.Response{"200": {Description: "OK", Content: binaryContent()}}
		huma.Register(a, op, s.admin.saveSnapshot)
	})
	load := admin(http.MethodPost, "snapshot", "restore-snapshot", "Replace the state by a saved one")
	load.errors = append(load.errors, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType)
	s.uploads[load.pattern()] = true
	s.declare(load, func(a huma.API, op huma.Operation) {
		op.RequestBody = &huma.RequestBody{Required: true, Content: binaryContent()}
		huma.Register(a, op, withBody(s.admin.restoreSnapshot))
	})
}

func binaryContent() map[string]*huma.MediaType {
	return map[string]*huma.MediaType{octetStream: {Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}}
}

// available returns an error if this node runs alone.
func (s *clusterAdmin) available() error {
	if s.operator == nil {
		return problem(http.StatusNotImplemented, "this node runs alone: set cluster.election to raft, and cluster.listen, in its configuration; "+
			"see `rota cluster bootstrap --help`")
	}
	return nil
}

// registerAdmin is register for a handler that needs the Operator. Its context ends before the client stops waiting.
func registerAdmin[I, O any](s *Server, r route, h func(context.Context, *I) (*O, error)) {
	register(s, r, func(ctx context.Context, in *I) (*O, error) {
		if err := s.admin.available(); err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, operationTimeout)
		defer cancel()
		return h(ctx, in)
	})
}

// audit logs an operation, its author and its result.
func (s *clusterAdmin) audit(ctx context.Context, what, author string, err error, more ...any) {
	logging.Change{What: what, Author: author, Actor: auth.CallerOf(ctx).Actor}.Log(s.log, err, more...)
}

func (s *clusterAdmin) change(ctx context.Context, c ClusterChange) (*ClusterChanged, error) {
	c.Author = auth.CallerOf(ctx).Author(c.Author)
	out, err := s.operator.Change(ctx, c)
	s.audit(ctx, string(c.Op), c.Author, err, "node", c.Node, "address", c.Address, "voter", c.Voter)
	if err != nil {
		return nil, operatorProblem(err)
	}
	return &out, nil
}

func (s *clusterAdmin) makeToken(ctx context.Context, in *struct{ Body TokenRequest }) (*TokenReply, error) {
	r := in.Body
	if r.For != "" {
		var err error
		if r.Life, err = parseLife(r.For); err != nil {
			return nil, err
		}
	}
	if r.Role == "agent" && strings.TrimSpace(r.Name) == "" {
		return nil, problem(http.StatusUnprocessableEntity, "name the agent that the token is for")
	}
	r.Author = auth.CallerOf(ctx).Author(r.Author)
	out, err := s.operator.Token(ctx, r)
	s.audit(ctx, "token", r.Author, err, "role", r.Role, "name", r.Name, "id", out.ID, "expires", out.Expires)
	if err != nil {
		return nil, operatorProblem(err)
	}
	return &out, nil
}

func (s *clusterAdmin) listTokens(ctx context.Context, _ *noInput) (*List[TokenView], error) {
	st, now := s.source.State(), s.now()
	out, err := s.operator.Tokens(ctx)
	if err != nil {
		return nil, operatorProblem(err)
	}
	for i := range out {
		t := &out[i]
		t.Note = text.CleanReason("%s", t.Note)
		switch {
		case t.Revoked:
			t.State = "revoked"
		case len(t.Used) >= t.Uses:
			t.State = "used"
		case !now.Before(t.Expires):
			t.State = "expired"
		default:
			t.State = "open"
		}
	}
	return list(st, out), nil
}

// RevokeReply names the token that was revoked.
type RevokeReply struct {
	ID string `json:"id"`
}

func (s *clusterAdmin) revokeToken(ctx context.Context, in *tokenInput) (*RevokeReply, error) {
	author := auth.CallerOf(ctx).Author(in.Author)
	err := s.operator.Revoke(ctx, in.ID, author)
	s.audit(ctx, "revoke token", author, err, "id", in.ID)
	if err != nil {
		return nil, operatorProblem(err)
	}
	return &RevokeReply{in.ID}, nil
}

// startCostly allows only one costly operation at a time. The others get an error.
func (s *clusterAdmin) startCostly() (done func(), err error) {
	select {
	case s.costly <- struct{}{}:
		return func() { <-s.costly }, nil
	default:
		return nil, retryLater(huma.NewError(http.StatusServiceUnavailable, "busy: another verification, save or restore is under way; try again"))
	}
}

func (s *clusterAdmin) verify(ctx context.Context, _ *noInput) (*ClusterVerification, error) {
	done, err := s.startCostly()
	if err != nil {
		return nil, err
	}
	defer done()
	out, err := s.operator.Verify(ctx)
	if err != nil {
		return nil, operatorProblem(err)
	}
	for i := range out.Problems {
		out.Problems[i] = text.ReplaceUnsafe(out.Problems[i], "\n")
	}
	for i := range out.Members {
		out.Members[i].Error = text.CleanReason("%s", out.Members[i].Error)
	}
	return &out, nil
}

func (s *clusterAdmin) saveSnapshot(context.Context, *noInput) (*huma.StreamResponse, error) {
	if s.backups == nil {
		return nil, problem(http.StatusNotImplemented, "this server has no backups")
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		r, w := humago.Unwrap(c)
		done, err := s.startCostly()
		if err != nil {
			fail(w, r, err)
			return
		}
		defer done()
		ctx, end := s.auth.WhileAdmitted(r)
		defer end()
		out := &snapshotWriter{ctx: ctx, w: w, rc: http.NewResponseController(w)}
		err = s.backups.Save(ctx, out)
		s.audit(r.Context(), "save snapshot", auth.CallerOf(r.Context()).Actor, err, "bytes", out.n)
		switch {
		case err == nil:
		case out.n > 0:
			panic(http.ErrAbortHandler) // the client must not take the part that it received for the whole snapshot
		default:
			fail(w, r, operatorProblem(err))
		}
	}}, nil
}

// fail answers with an error where huma does not do it.
func fail(w http.ResponseWriter, r *http.Request, err error) {
	status := http.StatusInternalServerError
	if s, ok := errors.AsType[huma.StatusError](err); ok {
		status = s.GetStatus()
	}
	if more, ok := errors.AsType[huma.HeadersError](err); ok {
		maps.Copy(w.Header(), more.GetHeaders())
	}
	refuse(w, r, &auth.Refusal{Status: status, Detail: err.Error()})
}

// snapshotWriter sends a snapshot. It closes the connection of a client that is too slow.
type snapshotWriter struct {
	ctx context.Context // ends when the client loses the right to read it
	w   http.ResponseWriter
	rc  *http.ResponseController
	n   int64
}

func (s *snapshotWriter) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil // a write would send the header
	}
	if s.ctx.Err() != nil {
		return 0, context.Cause(s.ctx)
	}
	if s.n == 0 {
		s.w.Header().Set("Content-Type", octetStream)
		s.w.Header().Set("Content-Disposition", `attachment; filename="rota.snapshot"`)
	}
	_ = s.rc.SetWriteDeadline(time.Now().Add(pieceTimeout))
	n, err := s.w.Write(b)
	s.n += int64(n)
	return n, err
}

func (s *clusterAdmin) restoreSnapshot(ctx context.Context, in *restoreInput) (*RestoreReply, error) {
	if s.backups == nil {
		return nil, problem(http.StatusNotImplemented, "this server has no backups")
	}
	if in.request.ContentLength > maxSnapshot {
		return nil, tooLarge()
	}
	done, err := s.startCostly()
	if err != nil {
		return nil, err
	}
	defer done()
	author := auth.CallerOf(ctx).Author(in.Author)
	ctx, end := s.auth.WhileAdmitted(in.request.WithContext(ctx))
	defer end()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	from := &snapshotReader{ctx: ctx, r: in.request.Body, rc: http.NewResponseController(in.writer), onEnd: func() { time.AfterFunc(operationTimeout, cancel) }}
	index, err := s.backups.Restore(ctx, from, in.Foreign, author)
	s.audit(ctx, "restore snapshot", author, err, "foreign", in.Foreign, "event", index, "bytes", from.n)
	if err != nil {
		return nil, operatorProblem(err)
	}
	return &RestoreReply{index}, nil
}

// snapshotReader receives a snapshot. It closes the connection of a client that is too slow.
type snapshotReader struct {
	ctx   context.Context // ends when the client loses the right to send it
	r     io.Reader
	rc    *http.ResponseController
	onEnd func() // called at the end of the snapshot
	n     int64
}

func (s *snapshotReader) Read(b []byte) (int, error) {
	if s.ctx.Err() != nil {
		return 0, context.Cause(s.ctx)
	}
	now := time.Now()
	_ = s.rc.SetReadDeadline(now.Add(pieceTimeout))
	_ = s.rc.SetWriteDeadline(now.Add(pieceTimeout + writeTimeout))
	n, err := s.r.Read(b)
	s.n += int64(n)
	if err == io.EOF {
		s.onEnd()
	}
	return n, err
}

func tooLarge() error {
	return problem(http.StatusRequestEntityTooLarge, "a snapshot has at most %d bytes", maxSnapshot)
}

// retryLater marks an error after which the client should try again.
func retryLater(err error) error {
	return huma.ErrorWithHeaders(err, http.Header{"Retry-After": {"2"}})
}

// maxDetail limits the text of an Operator's error, in bytes.
const maxDetail = 2000

// operatorProblem returns the API's error for an error of an Operator.
func operatorProblem(err error) error {
	text := text.ReplaceUnsafe(err.Error(), "\n")
	if len(text) > maxDetail {
		text = strings.ToValidUTF8(text[:maxDetail], "") + "…"
	}
	var large *http.MaxBytesError
	switch {
	case errors.Is(err, ErrNoLeader):
		return retryLater(huma.NewError(http.StatusServiceUnavailable, text+"; nothing was changed, try again"))
	case errors.Is(err, ErrBusy):
		return retryLater(huma.NewError(http.StatusServiceUnavailable, text))
	case errors.Is(err, ErrNoSuch):
		return huma.NewError(http.StatusNotFound, text)
	case errors.Is(err, ErrConflict):
		return huma.NewError(http.StatusConflict, text)
	case errors.As(err, &large):
		return tooLarge()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return retryLater(huma.NewError(http.StatusServiceUnavailable, "not confirmed in time ("+text+"); it may still be done: look with `rota cluster status` before trying again"))
	}
	return huma.NewError(http.StatusUnprocessableEntity, text)
}
