package api

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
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

// ClusterVerification is the result of asking all members for their state.
type ClusterVerification struct {
	OK       bool                 `json:"ok" doc:"There is no problem."`
	Problems []string             `json:"problems" nullable:"false"`
	Findings []ClusterFinding     `json:"findings" nullable:"false" doc:"The same problems, for programs that compare two verifications."`
	Members  []MemberVerification `json:"members" nullable:"false"`
}

// ClusterFinding is one problem that a verification has found.
type ClusterFinding struct {
	ID      string `json:"id" doc:"It stays the same while the problem lasts, even if the text changes or the node restarts. All findings about a DNS that the leader finds down have the same id."`
	Node    string `json:"node" doc:"The member that has the problem; empty: the cluster as a whole."`
	Kind    string `json:"kind" doc:"Such as silent, cannot_write or config_differs."`
	Subject string `json:"subject,omitempty" doc:"Such as a publisher, if a node can have several problems of this kind."`
	Text    string `json:"text" doc:"The entry of problems."`
}

// AddProblem adds a problem to both lists. The trouble identifies the problem, and the text describes it.
func (v *ClusterVerification) AddProblem(t rota.Trouble, text string) {
	finding := ClusterFinding{ID: findingID(t), Node: t.Node, Kind: string(t.Kind), Subject: t.Subject, Text: text}
	v.Findings = append(v.Findings, finding)
	v.Problems = append(v.Problems, text)
	v.OK = false
}

// outageCodes are the errors of a DNS that is down, as opposed to a DNS that refuses a key or a zone.
var outageCodes = []provider.Code{provider.CodeUnreachable, provider.CodeServfail}

func findingID(t rota.Trouble) string {
	if t.Kind == rota.TroubleLeaderCannotWrite {
		if slices.Contains(outageCodes, provider.Code(t.Facts.Code)) {
			return outageID(t.Facts.Publisher) // After a reload, the leader cannot even find the zones.
		}
		t.Node = "" // The next leader inherits a zone that refuses updates.
	}
	return strings.Join([]string{t.Node, string(t.Kind), t.Subject, t.Facts.Code}, "/")
}

func outageID(publisher string) string {
	return findingID(rota.Trouble{Kind: rota.TroubleLeaderCannotWrite, Subject: publisher, Facts: rota.TroubleFacts{Code: "down"}})
}

// JoinOutagesOfDNS gives the leader's id to each node that finds the same DNS down. The other nodes notice such an
// outage only at their next test, which a reload causes, so the outage would otherwise look like a result of the edit.
func (v *ClusterVerification) JoinOutagesOfDNS() {
	for i, f := range v.Findings {
		hasCode := func(code provider.Code) bool {
			facts := rota.TroubleFacts{Code: string(code)}
			return f.ID == findingID(rota.Trouble{Node: f.Node, Kind: rota.TroubleCannotWrite, Subject: f.Subject, Facts: facts})
		}
		isLeadersOutage := func(other ClusterFinding) bool { return other.ID == outageID(f.Subject) }
		if slices.ContainsFunc(outageCodes, hasCode) && slices.ContainsFunc(v.Findings, isLeadersOutage) {
			v.Findings[i].ID = outageID(f.Subject)
		}
	}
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

	TroubleKinds []rota.TroubleKind `json:"trouble_kinds,omitempty" doc:"The kind of each trouble that the node reports about itself. Each is also an entry of problems."`
	Testing      []string           `json:"testing,omitempty" doc:"The publishers whose test for the node's last start or reload has no result yet, so their problems may be missing."`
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
		return statusError(http.StatusNotImplemented, "this node runs alone: set cluster.election to raft, and cluster.listen, in its configuration; "+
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
	for i := range out.Findings {
		out.Findings[i].Text = text.ReplaceUnsafe(out.Findings[i].Text, "\n")
	}
	for i := range out.Members {
		out.Members[i].Error = text.CleanReason("%s", out.Members[i].Error)
	}
	return &out, nil
}
