package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// DefinitionsPath is where requests define services. Their state has another path, because it changes without a new ETag.
const DefinitionsPath = "/api/v1/config/services"

// ErrNotStored says that a change is in force, but would be lost with this holder of the Lease.
var ErrNotStored = errors.New("this was done, but the next leader may not know it: it could not be stored")

var definitionTypes = []string{"application/json", "application/yaml"}

// definitions reads and changes the services and endpoints of requests.
type definitions struct {
	log            *slog.Logger
	source         Source
	awaitConfirmed func(context.Context) error
	takesOrders    func() error
	apply          func(context.Context, state.ServiceRequest) (state.ServiceResult, error)
	text           func(a *state.Added, endpoint string) json.RawMessage
}

// DefinitionReply says what a request has done to a service or an endpoint.
type DefinitionReply struct {
	Result   string   `json:"result" enum:"created,changed,deleted,unchanged" doc:"In a dry run: what it would be. A viewer never gets unchanged for a definition with a secret."`
	ETag     string   `json:"etag,omitempty" doc:"For the next If-Match; absent in a dry run. It is no header, since the body is stored in another form (RFC 9110, 9.3.4)."`
	Warnings []string `json:"warnings,omitempty"`

	WarningDetails []state.Warning `json:"warning_details,omitempty" doc:"The same warnings with their codes."`
}

// addedView returns nil if nothing was added to the name.
func addedView(st *state.State, n rota.Name) *status.AddedView {
	a := st.Catalog().Added().Named(n)
	if a == nil {
		return nil
	}
	last := func(s state.Stamp) status.LastChange {
		return status.LastChange{Author: s.Author, At: s.At, ETag: etag(s.Version)}
	}
	out := &status.AddedView{Service: n.Short(), OnlyEndpoints: a.OnlyEndpoints(), Unused: st.Catalog().WhyUnused(a), LastChange: last(a.Stamp), Endpoints: map[string]status.LastChange{}}
	for _, e := range a.Endpoints {
		out.Endpoints[e.Key] = last(e.Stamp)
	}
	return out
}

// DefinitionInput names a service, or one of its endpoints.
type DefinitionInput struct {
	NameInput
	RawInput
}

type changeInput struct {
	DefinitionInput
	Reason string `query:"reason" maxLength:"200"`
	Author string `query:"author" maxLength:"64" doc:"Who says so; believed only over the unix socket."`
	DryRun bool   `query:"dry_run" doc:"Change nothing, and answer what would be. A viewer may send such a PUT."`

	TakeOver bool `query:"take_over" doc:"Only for the PUT of a service: accept it although the configuration file has the name. It counts when the file drops that."`
}

type definitionOutput struct {
	Status int
	ETag   string `header:"ETag"`
	Body   json.RawMessage
}

type changeOutput struct {
	Status int
	Body   DefinitionReply
}

// definitionKind is what the API can define: a service or an endpoint.
type definitionKind struct {
	path, what string
	body       string // describes the body of a PUT
	isEndpoint bool
}

var definitionKinds = []definitionKind{
	{
		path: "/{name}", what: "service",
		body: "The map under services.NAME in the configuration: see `rota schema`. Without endpoints, a service keeps those that it has.",
	},
	{
		path: "/{name}/endpoints/{endpoint}", what: "endpoint", isEndpoint: true,
		body: "The keys of an endpoint in the configuration, such as weight.",
	},
}

func (k definitionKind) route(method string, access auth.Access, verb string, errs ...int) route {
	id := strings.ToLower(method) + "-" + k.what + "-definition"
	summary := verb + " one " + k.what + " of the API"
	return route{method, DefinitionsPath + k.path, id, access, summary, append(errs, 400, 403, 404, 412)}
}

// withParameters adds the parameters that the handlers read from the request themselves.
func (k definitionKind) withParameters(op huma.Operation) huma.Operation {
	text := &huma.Schema{Type: huma.TypeString}
	if k.isEndpoint {
		op.Parameters = []*huma.Param{
			{Name: "endpoint", In: "path", Required: true, Schema: text, Description: "Address or host name."},
		}
	}
	op.Parameters = append(op.Parameters, []*huma.Param{
		{Name: "If-Match", In: "header", Schema: text, Description: "Only if it has one of these ETags; *: only if it exists."},
		{Name: "If-None-Match", In: "header", Schema: text, Description: "Only if it has none of these ETags; *: only if it does not exist."},
	}...)
	op.Responses = map[string]*huma.Response{}
	return op
}

func (s *Server) definitionRoutes() {
	d := &definitions{s.log, s.o.Source, s.o.AwaitConfirmed, s.Writer.takesOrders, s.o.ChangeService, s.o.Definition}
	register(s, route{http.MethodGet, DefinitionsPath, "list-definitions", auth.AccessKnown, "What the API has added, and who did", nil}, d.list)
	s.progressRoutes(d)
	for _, kind := range definitionKinds {
		s.declare(kind.route(http.MethodGet, auth.AccessKnown, "Read", 503), func(a huma.API, op huma.Operation) {
			op = kind.withParameters(op)
			huma.Register(a, op, d.get)
			op.Responses["304"] = &huma.Response{Description: "Not Modified"}
		})
		put := kind.route(http.MethodPut, auth.AccessOperator, "Create or replace", 409, 413, 415, 503)
		s.declare(put, func(a huma.API, op huma.Operation) {
			op = kind.withParameters(op)
			huma.Register(a, op, d.change)
			op.Responses["201"] = &huma.Response{Description: "Created", Content: op.Responses["200"].Content}
			s.describeBody(a, op.Path, kind)
		})
		remove := kind.route(http.MethodDelete, auth.AccessOperator, "Delete", 409, 503)
		s.declare(remove, func(a huma.API, op huma.Operation) {
			huma.Register(a, kind.withParameters(op), d.change)
		})
	}
}

// describeBody adds the body of a PUT to the document. It changes a copy of the registered operation, so that huma does
// not read the body.
func (s *Server) describeBody(a huma.API, path string, kind definitionKind) {
	bodyOf := s.addDefinitionSchemas(a.OpenAPI().Components.Schemas.Map())
	body := &huma.RequestBody{Description: kind.body, Required: !kind.isEndpoint, Content: map[string]*huma.MediaType{}}
	for _, t := range definitionTypes {
		body.Content[t] = &huma.MediaType{Schema: bodyOf("request." + kind.what)}
	}
	item := a.OpenAPI().Paths[path]
	item.Put = new(*item.Put)
	item.Put.RequestBody = body
}

// addDefinitionSchemas adds the schemas of the configuration to those of the API, and returns a function that refers to one.
func (s *Server) addDefinitionSchemas(all map[string]*huma.Schema) func(name string) *huma.Schema {
	const group, prefix = "config.", schemaPrefix + "config."
	if s.o.DefinitionSchemas == nil {
		return func(string) *huma.Schema { return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: true} }
	}
	for name, schema := range s.o.DefinitionSchemas(prefix) {
		var keys map[string]any
		text, _ := json.Marshal(schema) // a test reads the result
		_ = json.Unmarshal(text, &keys)
		all[group+name] = &huma.Schema{Extensions: keys}
	}
	return func(name string) *huma.Schema { return &huma.Schema{Ref: prefix + name} }
}

// parse returns what a request is about, if its caller may use that name.
func (in *DefinitionInput) parse(c auth.Caller) (q state.ServiceRequest, when conditions, err error) {
	if q.Service, err = rota.ParseName(in.Name); err != nil {
		return q, when, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	q.Endpoint, q.Allows = state.EndpointKey(in.request.PathValue("endpoint")), c.Names.Allows
	if q.Endpoint == "" && in.request.PathValue("endpoint") != "" { // it would mean the whole service
		return q, when, statusError(http.StatusUnprocessableEntity, "want an address or a host name after endpoints/")
	}
	if when.match, err = entityTags(in.request.Header, "If-Match"); err == nil {
		when.noneMatch, err = entityTags(in.request.Header, "If-None-Match")
	}
	return q, when, cmp.Or(c.CheckName(q.Service), err)
}

// matchOf returns SERVICE or SERVICE/ENDPOINT.
func matchOf(q state.ServiceRequest) string {
	return strings.TrimSuffix(q.Service.Short()+"/"+q.Endpoint, "/")
}

// confirmWithin limits how long a read waits for the leader.
const confirmWithin = 3 * time.Second

// read returns a state with all confirmed changes, since a client may have sent its last one to another node. Without a leader it returns the state
// at hand, with the reason, and marks the answer.
func (d *definitions) read(ctx context.Context, h http.Header) (st *state.State, unconfirmed error) {
	if d.awaitConfirmed != nil {
		ctx, cancel := context.WithTimeout(ctx, confirmWithin)
		defer cancel()
		unconfirmed = d.awaitConfirmed(ctx)
	}
	st = d.source.State()
	describeState(h, st)
	if unconfirmed != nil && h.Get(staleHeader) == "" {
		h.Set(staleHeader, st.At().UTC().Format(http.TimeFormat))
	}
	return st, unconfirmed
}

func (d *definitions) list(ctx context.Context, in *RawInput) (*List[*status.AddedView], error) {
	st, _ := d.read(ctx, in.writer.Header())
	names := auth.CallerOf(ctx).Names
	var out []*status.AddedView
	for a := range st.Catalog().Added().All() {
		if names.Allows(a.Service.Name) {
			out = append(out, addedView(st, a.Service.Name))
		}
	}
	return list(st, out), nil
}

func (d *definitions) get(ctx context.Context, in *DefinitionInput) (*definitionOutput, error) {
	q, when, err := in.parse(auth.CallerOf(ctx))
	if err != nil {
		return nil, err
	}
	st, unconfirmed := d.read(ctx, in.writer.Header())
	a := st.Catalog().Added().Named(q.Service)
	version := a.VersionOf(q.Endpoint)
	switch {
	case version == 0 && unconfirmed != nil: // clients take 404 for "deleted"
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "%s may exist, so ask again: %v", matchOf(q), unconfirmed))
	case version == 0 || d.text == nil:
		return nil, codedError(http.StatusNotFound, CodeNotAdded, text.CleanReason("%s: %v", matchOf(q), state.ErrNotAdded))
	case !when.matches(version):
		return nil, statusError(http.StatusPreconditionFailed, "%s: %v", matchOf(q), state.ErrPrecondition)
	case when.excludes(version):
		return &definitionOutput{http.StatusNotModified, etag(version), nil}, nil
	}
	return &definitionOutput{http.StatusOK, etag(version), d.text(a, q.Endpoint)}, nil
}

// change answers PUT and DELETE. A client that got no answer sends either again, so it is no error if there is nothing to do.
func (d *definitions) change(ctx context.Context, in *changeInput) (*changeOutput, error) {
	c := auth.CallerOf(ctx)
	if !in.DryRun && !auth.AccessOperator.Allows(c.Role) { // huma and accessTo have different parsers for the query
		return nil, statusError(http.StatusForbidden, "a change needs the role operator; a viewer may only use dry_run=true")
	}
	q, when, err := in.parse(c)
	if err := cmp.Or(err, d.takesOrders()); err != nil {
		return nil, err
	}
	if d.apply == nil {
		return nil, statusError(http.StatusNotFound, "rota runs without a configuration file")
	}
	q.If, q.DryRun, q.Author, q.Reason = when.hold, in.DryRun, c.Author(in.Author), text.CleanReason("%s", strings.TrimSpace(in.Reason))
	if q.Delete = in.request.Method == http.MethodDelete; !q.Delete {
		if q.Body, err = readDefinition(in.request.Body); err != nil {
			return nil, err
		}
	}
	if q.TakeOver = in.TakeOver; q.TakeOver && (q.Delete || q.Endpoint != "") {
		return nil, statusError(http.StatusUnprocessableEntity, "take_over is only for the PUT of a whole service")
	}
	done, err := d.apply(ctx, q)
	if done.Changed && !q.DryRun {
		logDefinition(ctx, d.log, q, done, err)
	}
	if err := definitionProblem(d.source.State(), q, err); err != nil {
		return nil, err
	}
	reply := DefinitionReply{Result: resultOf(q, done), ETag: etag(done.Added.VersionOf(q.Endpoint)), WarningDetails: done.Warnings}
	for _, w := range done.Warnings {
		reply.Warnings = append(reply.Warnings, w.Text)
	}
	out := &changeOutput{http.StatusOK, reply}
	if out.Body.Result == "created" {
		out.Status = http.StatusCreated
	}
	if q.DryRun {
		out.Status, out.Body.ETag = http.StatusOK, ""
	}
	return out, nil
}

// resultOf returns DefinitionReply.Result.
func resultOf(q state.ServiceRequest, done state.ServiceResult) string {
	switch {
	case !done.Changed:
		return "unchanged"
	case q.Delete:
		return "deleted"
	case done.Created:
		return "created"
	}
	return "changed"
}

func readDefinition(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, state.MaxAddedText+1))
	switch {
	case err != nil:
		return nil, statusError(http.StatusBadRequest, "the body cannot be read: %v", err)
	case len(text) > state.MaxAddedText:
		return nil, statusError(http.StatusRequestEntityTooLarge, "a definition may have at most %d KiB", state.MaxAddedText>>10)
	}
	return text, nil
}

// definitionProblem returns the API's error for that of Options.ChangeService, or nil if the request has what it wants.
func definitionProblem(st *state.State, q state.ServiceRequest, err error) error {
	status := http.StatusConflict
	switch {
	case err == nil:
		return nil
	case errors.Is(err, state.ErrNotAdded):
		svc := st.Service(q.Service)
		has := func(e rota.Endpoint) bool { return e.Key() == q.Endpoint || e.Address.String() == q.Endpoint }
		switch {
		case svc == nil && q.Endpoint != "":
			status = http.StatusNotFound
		case q.Delete && (svc == nil || q.Endpoint != "" && !slices.ContainsFunc(svc.Endpoints, has)):
			return nil
		}
		return codedError(status, CodeNotAdded, text.Clean(err.Error()))
	case errors.Is(err, state.ErrNameTaken), errors.Is(err, state.ErrAddedLimit), errors.Is(err, state.ErrFrozen):
	case errors.Is(err, state.ErrNotOffered), errors.Is(err, state.ErrOtherNames):
		status = http.StatusForbidden
	case errors.Is(err, state.ErrPrecondition):
		status = http.StatusPreconditionFailed
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, ErrNoLeader), errors.Is(err, ErrNotStored):
		return retryLater(statusError(http.StatusServiceUnavailable, "no leader has confirmed this, so send it again: %v", err))
	default:
		return operatorProblem(err)
	}
	return huma.NewError(status, text.Clean(err.Error()))
}

// etag returns the entity tag of a version, or "" for 0, which stands for something that does not exist.
func etag(version uint64) string {
	if version == 0 {
		return ""
	}
	return `"` + strconv.FormatUint(version, 10) + `"`
}

// conditions has the entity tags of If-Match and If-None-Match (RFC 9110, 13.1). A list is nil if the request lacks its field.
type conditions struct{ match, noneMatch []string }

var entityTag = regexp.MustCompile(`^((?:W/)?"[^\x00-\x20"\x7f]*")[ \t]*(?:,[ \t,]*|$)`)

// entityTags reads all lines of a field. It refuses an empty one, which a script sends when its variable is not set.
func entityTags(h http.Header, field string) (tags []string, err error) {
	if h.Values(field) == nil {
		return nil, nil
	}
	rest := strings.Trim(strings.Join(h.Values(field), ","), " \t,")
	if rest == "*" {
		return []string{rest}, nil
	}
	for rest != "" || tags == nil {
		m := entityTag.FindStringSubmatch(rest)
		if m == nil {
			return nil, statusError(http.StatusBadRequest, `%s: want * or ETags with their quotes, such as "42"`, field)
		}
		tags, rest = append(tags, m[1]), rest[len(m[0]):]
	}
	return tags, nil
}

// matches evaluates If-Match, for which a weak tag is not enough.
func (c conditions) matches(version uint64) bool {
	return c.match == nil || version != 0 && slices.ContainsFunc(c.match, func(t string) bool { return t == "*" || t == etag(version) })
}

// excludes reports whether If-None-Match names a version.
func (c conditions) excludes(version uint64) bool {
	return version != 0 && slices.ContainsFunc(c.noneMatch, func(t string) bool { return t == "*" || strings.TrimPrefix(t, "W/") == etag(version) })
}

func (c conditions) hold(version uint64) bool { return c.matches(version) && !c.excludes(version) }
