package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rota-dns/rota/internal/rota"
)

// body is a response with only the usual headers.
type body[T any] struct{ Body T }

// newAPI makes the huma API on the server's mux, without huma's own pages.
func (s *Server) newAPI() huma.API {
	format := huma.Format{Marshal: writeJSON, Unmarshal: unmarshal}
	config := huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info: &huma.Info{
				Title: "rota", Version: s.o.Version,
				Description: "DNS kept true to who is on duty. Over the unix socket the file's permissions decide who may call; over TCP a bearer token does. " +
					"Every answer carries Rota-State-Index and Rota-State-Time: the last event in the state it was read from. " +
					"Rota-State-Since says since when that state may be older than the cluster's; without it the state is current.",
				License: &huma.License{Name: "Apache-2.0", Identifier: "Apache-2.0"},
			},
			Components: &huma.Components{
				Schemas:         huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer),
				SecuritySchemes: map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer"}},
			},
		},
		Formats:                      map[string]huma.Format{"application/json": format, "json": format},
		DefaultFormat:                "application/json",
		RejectUnknownQueryParameters: true,
	}
	return humago.New(s.mux, config)
}

// document returns the OpenAPI document. It is made once, because huma's own route would make it for each request.
func document(a huma.API) ([]byte, error) { return json.MarshalIndent(a.OpenAPI(), "", "  ") }

// route describes an operation.
type route struct {
	method, path string
	id           string
	access       Access
	summary      string
	errors       []int
}

func (s *Server) operation(r route) huma.Operation {
	s.access[r.method+" "+r.path] = r.access
	op := huma.Operation{
		OperationID: r.id, Method: r.method, Path: r.path, Summary: r.summary, Errors: r.errors, MaxBodyBytes: maxBody,
		Description: "Access: " + r.access.String() + ".",
	}
	if r.access > AccessRead {
		op.Security = []map[string][]string{{"token": {}}}
	}
	return op
}

// String returns which callers have the access.
func (a Access) String() string {
	return [...]string{"nobody", "everybody", "anonymous where allowed, else viewer", "viewer", "operator", "admin", "agent, or operator"}[min(int(a), 6)]
}

func register[I, O any](s *Server, a huma.API, r route, h func(context.Context, *I) (*O, error)) {
	huma.Register(a, s.operation(r), func(ctx context.Context, in *I) (*body[*O], error) {
		out, err := h(ctx, in)
		if err != nil {
			return nil, err
		}
		return &body[*O]{out}, nil
	})
}

// plain adds a route that is not a huma operation.
func (s *Server) plain(pattern string, access Access, h http.HandlerFunc) {
	s.access[pattern] = access
	s.mux.HandleFunc(pattern, h)
}

type (
	noInput struct{}

	// NameInput names a service.
	NameInput struct {
		Name string `path:"name" maxLength:"300" doc:"Domain name."`
	}

	// FilterInput selects endpoints.
	FilterInput struct {
		Match string   `query:"match" maxLength:"300" doc:"SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE."`
		Label []string `query:"label,explode" maxItems:"20" doc:"KEY=VALUE; all must hold."`
	}

	// LimitInput selects events by their index.
	LimitInput struct {
		After uint64 `query:"after" doc:"Only what happened after the event with this index."`
		Limit int    `query:"limit" minimum:"1" maximum:"10000" default:"200" doc:"At most this many, the newest."`
	}

	// ExplainInput selects the answer to explain.
	ExplainInput struct {
		Name   string `query:"name" required:"true" minLength:"1" maxLength:"300" doc:"Domain name of a service."`
		Type   string `query:"type" default:"A" enum:"A,AAAA,a,aaaa"`
		Client string `query:"client" maxLength:"60" doc:"Address or prefix of who asks."`
	}
)

func (s *Server) routes(a huma.API) {
	get := func(path, id string, access Access, summary string) route {
		return route{method: http.MethodGet, path: "/api/v1/" + path, id: id, access: access, summary: summary}
	}
	register(s, a, get("services", "list-services", AccessRead, "Services and what they answer"), s.listServices)
	register(s, a, get("services/{name}", "get-service", AccessRead, "One service with its endpoints"), s.Service)
	register(s, a, get("endpoints", "list-endpoints", AccessRead, "Endpoints, their verdicts and where they are published"), s.listEndpoints)
	register(s, a, get("checks", "list-checks", AccessRead, "Targets: who is asked what, and what each vantage holds"), s.listChecks)
	register(s, a, get("traces", "list-traces", AccessKnown, "Targets with whole traces of this node's last probes: heads sent and received, certificates. At most 100"), s.listTraces)
	register(s, a, get("vantages", "list-vantages", AccessRead, "Who votes"), s.Vantages)
	register(s, a, get("zones", "list-zones", AccessRead, "Zones and who keeps them"), s.Zones)
	register(s, a, get("publishers", "list-publishers", AccessRead, "Publishers and how their DNS stands"), s.Publishers)
	register(s, a, get("changes", "list-changes", AccessRead, "Changes of answers and of DNS, oldest first"), s.Changes)
	register(s, a, get("overrides", "list-overrides", AccessRead, "What people said"), s.Overrides)
	register(s, a, get("cluster", "get-cluster", AccessRead, "This node and the cluster"), s.Cluster)
	register(s, a, get("nameserver", "get-nameserver", AccessRead, "rota's own name server"), s.getNameServer)
	register(s, a, get("explain", "explain", AccessRead, "Why a name answers as it does"), s.Explain)
	register(s, a, get("freeze", "get-freeze", AccessRead, "Whether everything automatic is stopped, and by whom"), s.FreezeState)
	register(s, a, get("instructions", "list-instructions", AccessRead, "What people ask of publishers"), s.listInstructions)
	register(s, a, get("removed-services", "list-removed-services", AccessRead, "Services that do not exist any more and left records in another DNS"), s.removedServices)
	register(s, a, get("plan", "plan", AccessKnown, "What publishers would write now; asks their DNS"), s.plan)
	register(s, a, get("records", "list-records", AccessKnown, "The records that rota keeps, as they stand; asks their DNS"), s.records)
	register(s, a, get("drift", "list-drift", AccessKnown, "The records that are not as they should be; asks their DNS"), s.drift)
	huma.Register(a, s.operation(get("config", "get-config", AccessKnown, "The configuration in force, as YAML, secrets hidden")), s.getConfig)
	s.registerEvents(a)

	register(s, a, route{
		http.MethodPost, "/api/v1/overrides", "set-override", AccessOperator,
		"Drain, maintain or force endpoints",
		[]int{403, 404, 409, 415, 503},
	}, fromBody(s.SetOverride))
	register(s, a, route{
		http.MethodDelete, "/api/v1/overrides", "lift-override", AccessOperator,
		"Take overrides back",
		[]int{403, 404, 409, 503},
	}, fromQuery(s.LiftOverride))
	register(s, a, route{
		http.MethodPost, "/api/v1/instructions", "instruct", AccessOperator,
		"Ask something of publishers",
		[]int{403, 404, 409, 415, 503},
	}, fromBody(s.Instruct))
	register(s, a, route{
		http.MethodPost, "/api/v1/freeze", "freeze", AccessOperator,
		"Stop everything automatic: this node at once, then the cluster",
		[]int{403, 409, 415, 503},
	}, fromBody(s.Freeze))
	register(s, a, route{
		http.MethodDelete, "/api/v1/freeze", "thaw", AccessOperator,
		"Let it go on",
		[]int{403, 409},
	}, fromQuery(s.Thaw))
	register(s, a, route{
		http.MethodPost, "/api/v1/reload", "reload", AccessAdmin,
		"Read the configuration again; a bad one changes nothing",
		[]int{403, 422},
	}, s.reload)

	s.registerRoutes(a)
	s.sayRoutes(a)
	s.loginRoutes(a)
	s.witnessRoutes(a)
	s.problemRoutes(a)
	s.maintenanceRoutes(a)
	s.historyRoutes(a)
	s.clusterRoutes(a)
	s.probeRoutes(a)
	s.failbackRoutes(a)
	s.notifyRoutes(a)

	s.plain("GET /openapi.json", AccessPublic, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(s.openapi)
	})
	for _, p := range []string{"/livez", "/health", "/healthz", "/-/healthy"} {
		s.plain("GET "+p, AccessPublic, s.livez)
	}
	for _, p := range []string{"/readyz", "/-/ready"} {
		s.plain("GET "+p, AccessPublic, s.readyz)
	}
	s.plain("GET /startupz", AccessPublic, s.startupz)
	if s.o.Registry != nil {
		h := promhttp.HandlerFor(s.o.Registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: readTimeout})
		s.plain("GET "+s.o.MetricsPath, AccessRead, h.ServeHTTP)
	}
}

// livez answers that the process is alive. It checks nothing, so that a problem elsewhere does not restart the node.
func (s *Server) livez(w http.ResponseWriter, _ *http.Request) { say(w, http.StatusOK, "ok") }

func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	err := s.ready()
	switch {
	case err == nil && s.o.Cluster != nil && s.o.Cluster().TwoClusters:
		say(w, http.StatusOK, "ok, but there are two clusters with the id of this one: `rota status` says which yields")
	case err == nil && s.o.Cluster != nil && !s.o.Cluster().Decides: // all nodes still answer DNS queries, so none should be taken out of use
		say(w, http.StatusOK, "ok, but nothing new can be decided: `rota status` says why")
	case err == nil:
		say(w, http.StatusOK, "ok")
	case AccessRead.Allows(callerOf(r.Context()).role):
		say(w, http.StatusServiceUnavailable, "not ready: "+rota.CleanReason("%s", err.Error()))
	default:
		say(w, http.StatusServiceUnavailable, "not ready")
	}
}

// startupz is readyz until the node was ready once. Then it is always ok.
func (s *Server) startupz(w http.ResponseWriter, r *http.Request) {
	if s.started.Load() {
		say(w, http.StatusOK, "ok")
		return
	}
	s.readyz(w, r)
}

func (s *Server) ready() error {
	if s.o.Ready != nil {
		if err := s.o.Ready(); err != nil {
			return err
		}
	}
	s.started.Store(true)
	return nil
}

func say(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text+"\n")
}

// Services returns services and what they answer.
func (s *Server) Services(_ context.Context, in *FilterInput) (*List[ServiceView], error) {
	return s.listServices(context.Background(), &PageInput{FilterInput: *in})
}

func (in *FilterInput) all() bool { return in.Match == "" && len(in.Label) == 0 }

// filter returns the services that a request may mean, sorted, and whether one of their endpoints matches it.
func (v *view) filter(in *FilterInput) (iter.Seq[*rota.Service], func(*rota.Service, *rota.Endpoint) bool, error) {
	var wanted map[rota.EndpointID]bool
	services := v.AllServices()
	if in.Match != "" {
		ids, err := v.Match(in.Match)
		if err != nil {
			return nil, nil, v.noMatch(in.Match, err)
		}
		wanted = make(map[rota.EndpointID]bool, len(ids))
		var named []*rota.Service
		for i, id := range ids { // sorted by service
			if wanted[id] = true; i == 0 || ids[i-1].Service != id.Service {
				named = append(named, v.Service(id.Service))
			}
		}
		services = slices.Values(named)
	}
	labels := make([][2]string, len(in.Label))
	for i, l := range in.Label {
		k, value, ok := strings.Cut(l, "=")
		if !ok || k == "" {
			return nil, nil, problem(http.StatusUnprocessableEntity, "label %q: want KEY=VALUE", l)
		}
		labels[i] = [2]string{k, value}
	}
	return services, func(svc *rota.Service, e *rota.Endpoint) bool {
		if wanted != nil && !wanted[rota.EndpointID{Service: svc.Name, Address: e.Address}] {
			return false
		}
		for _, l := range labels {
			got, ok := e.Labels[l[0]]
			if !ok {
				got, ok = svc.Labels[l[0]]
			}
			if !ok || got != l[1] {
				return false
			}
		}
		return true
	}, nil
}

// noMatch returns the error for a pattern that matches nothing.
func (v *view) noMatch(pattern string, err error) error {
	name, _, _ := strings.Cut(pattern, "/")
	for svc := range v.AllServices() {
		if full := svc.Name.Short(); strings.HasPrefix(full, name+".") { // the beginning of a name
			return problem(http.StatusNotFound, "%v (did you mean %s?)", err, full)
		}
	}
	if near := v.nearest(strings.ToLower(strings.TrimSuffix(name, "."))); near != "" && near != name {
		return problem(http.StatusNotFound, "%v (did you mean %s?)", err, near)
	}
	return problem(http.StatusNotFound, "%v", err)
}

// named returns the service with a name.
func (v *view) named(s string) (*rota.Service, error) {
	n, err := rota.ParseName(s)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, "%v", err)
	}
	svc := v.ServiceNamed(n)
	if svc == nil {
		return nil, v.noMatch(s, fmt.Errorf("no service %s; `rota get services` lists them", n.Short()))
	}
	return svc, nil
}

// Service returns one service with its endpoints.
func (s *Server) Service(_ context.Context, in *NameInput) (*ServiceDetail, error) {
	v := s.view()
	svc, err := v.named(in.Name)
	if err != nil {
		return nil, err
	}
	out := &ServiceDetail{Index: v.Index(), At: v.At(), Service: v.service(svc), Members: []EndpointView{}}
	for i := range svc.Endpoints {
		out.Members = append(out.Members, v.endpoint(svc, &svc.Endpoints[i]))
	}
	v.why(svc, out.Members)
	return out, nil
}

// Endpoints returns endpoints, their verdicts and where they are published.
func (s *Server) Endpoints(ctx context.Context, in *FilterInput) (*List[EndpointView], error) {
	return s.listEndpoints(ctx, &PageInput{FilterInput: *in})
}

// Checks returns targets, and what each vantage found.
func (s *Server) Checks(_ context.Context, in *FilterInput) (*List[CheckView], error) {
	return s.checks(&PageInput{FilterInput: *in}, false)
}

// maxTraced limits the checks in an answer with traces: each may have a dozen of some kilobytes.
const maxTraced = 100

func (s *Server) listTraces(_ context.Context, in *FilterInput) (*List[CheckView], error) {
	return s.checks(&PageInput{FilterInput: *in}, true)
}

// wantedTargets returns the targets of the endpoints that match a request, sorted.
func (v *view) wantedTargets(in *FilterInput) ([]rota.TargetID, error) {
	services, keep, err := v.filter(in)
	if err != nil {
		return nil, err
	}
	var wanted []rota.TargetID
	for svc := range services {
		for j := range svc.Endpoints {
			e := &svc.Endpoints[j]
			if !keep(svc, e) {
				continue
			}
			for _, u := range e.Checks {
				wanted = append(wanted, e.Target(u).ID)
			}
		}
	}
	slices.Sort(wanted)
	return slices.Compact(wanted), nil
}

// checks returns the targets that match a request, with or without traces of their probes.
func (s *Server) checks(in *PageInput, traces bool) (*List[CheckView], error) {
	v := s.view()
	v.traces = traces
	wanted, err := v.wantedTargets(&in.FilterInput)
	if err != nil {
		return nil, err
	}
	if traces && len(wanted) > maxTraced {
		return nil, problem(http.StatusUnprocessableEntity, "traces of %d checks are too many for one answer: match at most %d", len(wanted), maxTraced)
	}
	from, found := slices.BinarySearch(wanted, rota.TargetID(in.After))
	if found {
		from++
	}
	out, next := []CheckView{}, ""
	for _, id := range wanted[from:] {
		if in.full(len(out)) {
			next = string(out[len(out)-1].Target)
			break
		}
		if t, ok := v.Target(id); ok {
			out = append(out, v.check(t, v.ServicesWith(id)))
		}
	}
	return page(v, out, next), nil
}

// Vantages returns who votes.
func (s *Server) Vantages(context.Context, *noInput) (*VantageList, error) {
	v := s.view()
	out := v.vantages(s.o.VantageStats(), &s.dissents)
	v.countPastVotes(out.Items)
	return &out, nil
}

func (s *Server) nameServer() *NameServer {
	if s.o.NameServer == nil {
		return nil
	}
	ns := s.o.NameServer()
	return &ns
}

// Zones returns zones and who has them.
func (s *Server) Zones(context.Context, *noInput) (*List[ZoneView], error) {
	v := s.view()
	return list(v, v.zones(s.nameServer())), nil
}

func (s *Server) getNameServer(context.Context, *noInput) (*NameServer, error) {
	ns := s.nameServer()
	if ns == nil {
		return nil, problem(http.StatusNotFound, "rota answers no queries itself: dns is not configured")
	}
	return ns, nil
}

// Publishers returns publishers and the state of their DNS.
func (s *Server) Publishers(context.Context, *noInput) (*List[PublisherStatus], error) {
	v := s.view()
	out := slices.Clone(v.publishers)
	for i := range out {
		zones := make([]PublishedZone, len(out[i].Zones))
		for j, z := range out[i].Zones {
			z.Error = rota.CleanText(z.Error)
			if z.Records == nil {
				z.Records = []rota.RRset{}
			}
			zones[j] = z
		}
		out[i].Zones = zones
	}
	return list(v, out), nil
}

// Changes returns changes of answers and of DNS, oldest first.
func (s *Server) Changes(_ context.Context, in *LimitInput) (*List[ChangeView], error) {
	v := s.view()
	out := changes(s.o.Records(in.After, 0))
	return list(v, out[max(0, len(out)-in.Limit):]), nil
}

// Cluster returns the state of this node and the cluster.
func (s *Server) Cluster(context.Context, *noInput) (*ClusterStatus, error) {
	if s.o.Cluster == nil {
		return nil, problem(http.StatusNotFound, "this node is in no cluster")
	}
	out := s.o.Cluster()
	out.Members = orNone(out.Members)
	return &out, nil
}

// Explain returns why a name has its answer.
func (s *Server) Explain(_ context.Context, in *ExplainInput) (*Explained, error) {
	v := s.view()
	svc, err := v.named(in.Name)
	if claimed := v.claimsAt(in.Name); err != nil && claimed != nil {
		return v.explainClaim(claimed, in.Type), nil
	}
	if err != nil {
		return nil, err
	}
	if in.Client != "" {
		_, e1 := netip.ParseAddr(in.Client)
		_, e2 := netip.ParsePrefix(in.Client)
		if e1 != nil && e2 != nil {
			return nil, problem(http.StatusUnprocessableEntity, "client %q: want an address or a prefix such as 203.0.113.0/24", in.Client)
		}
	}
	t, err := rota.ParseType(in.Type)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, "%v", err)
	}
	x, ok := v.Explain(svc.Name, t)
	if !ok {
		return nil, problem(http.StatusNotFound, "service %s has no answer yet", svc.Name.Short())
	}
	out := v.explained(svc, x, s.o.Records(0, 0))
	out.Client = in.Client
	return &out, nil
}

type configOutput struct {
	ContentType string `header:"Content-Type"`
	Body        []byte
}

func (s *Server) getConfig(context.Context, *noInput) (*configOutput, error) {
	if s.o.Config == nil {
		return nil, problem(http.StatusNotFound, "rota runs without a configuration file")
	}
	return &configOutput{"application/yaml", s.o.Config()}, nil
}

// takesOrders returns an error if another cluster with the same id writes to the DNS: orders here would change nothing.
// The error names the nodes of that cluster.
func (s *Server) takesOrders() error {
	if s.o.Cluster == nil {
		return nil
	}
	if to := s.o.Cluster().YieldsTo; len(to) > 0 {
		return huma.NewError(http.StatusConflict, rota.CleanText(fmt.Sprintf("nothing was changed: the DNS belongs to another cluster with the id of this one. "+
			"Type it there: on %s. `rota status` here says how this node joins that one", strings.Join(to, ", or on "))))
	}
	return nil
}

// appendProblem returns the API's error for an event that was not appended.
func (s *Server) appendProblem(err error) error {
	switch {
	case errors.Is(err, ErrNoLeader):
		return retryLater(problem(http.StatusServiceUnavailable, "%v; nothing was changed, try again", err))
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return problem(http.StatusServiceUnavailable, "no leader confirmed this in time; it may still be done: look with `rota events` before trying again")
	}
	return problem(http.StatusUnprocessableEntity, "%v", err)
}

// ReloadReply means that the configuration was read again.
type ReloadReply struct {
	Index uint64 `json:"index" doc:"Index of the state afterwards."`
}

func (s *Server) reload(ctx context.Context, _ *noInput) (*ReloadReply, error) {
	if s.o.Reload == nil {
		return nil, problem(http.StatusNotFound, "rota runs without a configuration file")
	}
	err := s.o.Reload(ctx)
	if errors.Is(err, ErrNoLeader) || errors.Is(err, context.DeadlineExceeded) {
		return nil, s.appendProblem(err)
	}
	if err != nil {
		// Errors of a configuration have several lines that must stay aligned, so only control characters are replaced.
		return nil, huma.NewError(http.StatusUnprocessableEntity, rota.ReplaceUnsafe(err.Error(), "\n"))
	}
	return &ReloadReply{s.o.Source.State().Index()}, nil
}
