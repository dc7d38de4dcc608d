package api

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/text"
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
		Transformers:                 []huma.Transformer{shortenFaults},
	}
	return humago.New(s.mux, config)
}

// document returns the OpenAPI document. It is made once, because huma's own route would make it for each request.
func document(a huma.API) ([]byte, error) { return json.MarshalIndent(a.OpenAPI(), "", "  ") }

// route describes an operation.
type route struct {
	method, path string
	id           string
	access       auth.Access
	summary      string
	errors       []int
}

func (s *Server) operation(r route) huma.Operation {
	s.access[r.method+" "+r.path] = r.access
	op := huma.Operation{
		OperationID: r.id, Method: r.method, Path: r.path, Summary: r.summary, Errors: r.errors, MaxBodyBytes: maxBody,
		Description: "Access: " + r.access.String() + ".",
	}
	if takesHere(r.method + " " + r.path) {
		op.BodyReadTimeout = -1 // readHere has read the body, and after its end a deadline would cancel the request
	}
	if slices.Contains(limitedOperations, r.id) {
		s.limited[r.method+" "+r.path] = true
		op.Description += " Also for a token that is limited to names."
	}
	// Without this, generated clients send no token. An empty requirement means that a caller may also have none.
	op.Security = []map[string][]string{{"token": {}}}
	if r.access.Allows(auth.RoleAnonymous) {
		op.Security = append(op.Security, map[string][]string{})
	}
	return op
}

func register[I, O any](s *Server, a huma.API, r route, h func(context.Context, *I) (*O, error)) {
	huma.Register(a, s.operation(r), withBody(h))
}

// withBody makes the result of a handler the body of the response.
func withBody[I, O any](h func(context.Context, *I) (*O, error)) func(context.Context, *I) (*body[*O], error) {
	return func(ctx context.Context, in *I) (*body[*O], error) {
		out, err := h(ctx, in)
		return &body[*O]{out}, err
	}
}

// plain adds a route that is not a huma operation.
func (s *Server) plain(pattern string, access auth.Access, h http.HandlerFunc) {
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
		Client string `query:"client" maxLength:"60" doc:"Address or prefix of a client: explain what this one gets."`
	}
)

// routesFor returns a function that makes routes with one method.
func routesFor(method string) func(path, id string, access auth.Access, summary string, errors ...int) route {
	return func(path, id string, access auth.Access, summary string, errors ...int) route {
		return route{method, "/api/v1/" + path, id, access, summary, errors}
	}
}

func (s *Server) routes(a huma.API) {
	get, post, remove := routesFor(http.MethodGet), routesFor(http.MethodPost), routesFor(http.MethodDelete)
	register(s, a, get("services", "list-services", auth.AccessRead, "Services and what they answer"), s.Reader.listServices)
	register(s, a, get("services/{name}", "get-service", auth.AccessRead, "One service with its endpoints"), s.Reader.Service)
	register(s, a, get("endpoints", "list-endpoints", auth.AccessRead, "Endpoints, their verdicts and where they are published"), s.Reader.listEndpoints)
	register(s, a, get("checks", "list-checks", auth.AccessRead, "Targets: who is asked what, and what each vantage holds"), s.Reader.listChecks)
	register(s, a, get("traces", "list-traces", auth.AccessKnown, "Targets with whole traces of this node's last probes: heads sent and received, certificates. At most 100"), s.Reader.listTraces)
	register(s, a, get("vantages", "list-vantages", auth.AccessRead, "Who votes"), s.Reader.Vantages)
	register(s, a, get("zones", "list-zones", auth.AccessRead, "Zones and who keeps them"), s.Reader.Zones)
	register(s, a, get("publishers", "list-publishers", auth.AccessRead, "Publishers and how their DNS stands"), s.Reader.Publishers)
	register(s, a, get("changes", "list-changes", auth.AccessRead, "Changes of answers and of DNS, oldest first"), s.Reader.Changes)
	register(s, a, get("overrides", "list-overrides", auth.AccessRead, "What people said"), s.Reader.Overrides)
	register(s, a, get("cluster", "get-cluster", auth.AccessRead, "This node and the cluster"), s.Reader.Cluster)
	register(s, a, get("nameserver", "get-nameserver", auth.AccessRead, "rota's own name server"), s.Reader.getNameServer)
	register(s, a, get("answers", "get-answers", auth.AccessRead, "How many answers began with each endpoint of a service; asks all nodes", 404, 503), s.Diagnostics.Answers)
	register(s, a, get("explain", "explain", auth.AccessRead, "Why a name answers as it does"), s.Reader.Explain)
	register(s, a, get("freeze", "get-freeze", auth.AccessRead, "Whether everything automatic is stopped, and by whom"), s.Reader.FreezeState)
	register(s, a, get("instructions", "list-instructions", auth.AccessRead, "What people ask of publishers"), s.Reader.listInstructions)
	register(s, a, get("removed-services", "list-removed-services", auth.AccessRead, "Services that do not exist any more and left records in another DNS"), s.Reader.removedServices)
	register(s, a, get("plan", "plan", auth.AccessKnown, "What publishers would write now; asks their DNS"), s.Diagnostics.plan)
	register(s, a, get("records", "list-records", auth.AccessKnown, "The records that rota keeps, as they stand; asks their DNS"), s.Diagnostics.records)
	register(s, a, get("drift", "list-drift", auth.AccessKnown, "The records that are not as they should be; asks their DNS"), s.Diagnostics.drift)
	register(s, a, get("proof", "get-proof", auth.AccessRead, "What the DNS is seen to say from outside"), s.Reader.Proof)
	register(s, a, get("propagation", "propagation", auth.AccessKnown, "What every server says of a name now, and until when caches may hold what left; asks them", 404, 503), s.Diagnostics.propagation)
	register(s, a, get("dnssec", "list-signed-zones", auth.AccessKnown, "Signed zones, their public keys, and the DS records at their parents", 404, 503), s.Diagnostics.signedZones)
	register(s, a, get("incidents", "list-incidents", auth.AccessRead, "What went wrong, by cause and with time lines: those that last, then the newest", 404), s.Reader.Incidents)
	register(s, a, get("problems", "list-problems", auth.AccessRead, "What is wrong, the worst first"), s.Reader.listProblems)
	register(s, a, get("readiness", "get-readiness", auth.AccessRead, "Whether the next failover of each service would work, by cause"), s.Reader.Readiness)
	register(s, a, get("overview", "get-overview", auth.AccessRead, "What is wrong, and a short list of all services"), s.Reader.overview)
	register(s, a, get("maintenance", "list-maintenance", auth.AccessRead, "Planned maintenance, as configured"), s.Reader.Maintenance)
	register(s, a, get("history", "get-history", auth.AccessRead, "The past states of a service, its endpoints and the votes on them", 404), s.Reader.getHistory)
	register(s, a, get("replay", "get-replay", auth.AccessKnown, "The history of a time as a test file, with a configuration", 404, 422, 503), s.Diagnostics.replay)
	register(s, a, get("registrations", "list-registrations", auth.AccessRead, "Hosts that registered"), s.Hosts.listRegistrations)
	register(s, a, get("whoami", "whoami", auth.AccessPublic, "The caller, its rights, and this node"), s.Reader.whoAmI)
	huma.Register(a, s.operation(get("config", "get-config", auth.AccessKnown, "The configuration in force, as YAML, secrets hidden")), s.Reader.getConfig)
	s.registerEvents(a)

	register(s, a, post("overrides", "set-override", auth.AccessOperator, "Drain, maintain or force endpoints", 403, 404, 409, 415, 503), fromBody(s.Writer.SetOverride))
	register(s, a, remove("overrides", "lift-override", auth.AccessOperator, "Take overrides back", 403, 404, 409, 503), fromQuery(s.Writer.LiftOverride))
	register(s, a, post("instructions", "instruct", auth.AccessOperator, "Ask something of publishers", 403, 404, 409, 415, 503), fromBody(s.Writer.Instruct))
	register(s, a, post("freeze", "freeze", auth.AccessOperator, "Stop everything automatic: this node at once, then the cluster", 403, 409, 415, 503), fromBody(s.Writer.Freeze))
	register(s, a, remove("freeze", "thaw", auth.AccessOperator, "Let it go on", 403, 409), fromQuery(s.Writer.Thaw))
	register(s, a, post("failover", "failover", auth.AccessOperator, "Move services or a site to the standby, if that is up", 403, 404, 409, 415, 503), fromBody(s.Writer.Failover))
	register(s, a, remove("failover", "end-failover", auth.AccessOperator, "End the drains of a failover", 403, 404, 409, 503), fromQuery(s.Writer.EndFailover))
	register(s, a, post("failback", "failback", auth.AccessOperator, "Let services with manual failback return to their best priority", 403, 404, 409, 422, 503), fromBody(s.Writer.Failback))
	register(s, a, post("shift", "shift", auth.AccessOperator, "Send a share of a service's clients to a site or an endpoint",
		403, 404, 409, 415, 422, 503), fromBody(s.Writer.Shift))
	register(s, a, remove("shift", "end-shift", auth.AccessOperator, "End the shift of a service",
		403, 404, 409, 422, 503), fromQuery(s.Writer.EndShift))
	register(s, a, post("dnssec/roll", "roll-key", auth.AccessAdmin, "Begin to replace the key of a zone", 403, 404, 409, 415, 422, 503), fromBody(s.Writer.rollKey))
	register(s, a, post("dnssec/start", "start-signing", auth.AccessAdmin, "Sign and transfer a zone without the key that resolvers may expect", 403, 404, 409, 415, 422, 503), fromBody(s.Writer.startSigning))
	register(s, a, post("dnssec/confirm", "confirm-parent", auth.AccessAdmin, "Say that DS record, trust anchors or delegated servers are ready", 403, 404, 409, 415, 422, 503), fromBody(s.Writer.confirmParent))
	s.registerReload(a, post("reload", "reload", auth.AccessAdmin, "Read the configuration again; a bad one changes nothing", 403, 422))
	register(s, a, post("registrations", "register", auth.AccessAgent, "Put a host into the DNS, or say that it is still there", 403, 409, 415, 429, 503), fromBody(s.Hosts.registerCaller))
	register(s, a, remove("registrations", "deregister", auth.AccessAgent, "Take a host out of the DNS", 403, 404, 409, 429, 503), s.Hosts.deregister)
	register(s, a, post("opinions", "say", auth.AccessAgent, "Say how an endpoint is, where a check of type agent asks nobody", 403, 404, 409, 415, 422, 429, 503), s.Hosts.say)
	register(s, a, post("logins", "login", auth.AccessOperator, "Get an address that signs a browser in", 403, 404, 415, 429, 503), s.login)
	register(s, a, post("probes", "probe-now", auth.AccessOperator, "Probe endpoints once from this node; it changes no verdict", 403, 404, 422, 503), s.Diagnostics.ProbeNow)
	register(s, a, post("notify/test", "test-receivers", auth.AccessOperator, "Send a test message to receivers of notifications from this node", 403, 404, 415, 503), fromBody(s.Diagnostics.TestReceivers))
	register(s, a, post("what-if", "what-if", auth.AccessKnown, "Simulate failures, an override or a reload on the present state; it changes nothing", 403, 404, 409, 415, 422, 503), fromBody(s.Forecaster.WhatIf))
	s.definitionRoutes(a)
	s.clusterRoutes(a)

	s.plain("GET /openapi.json", auth.AccessPublic, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(s.openapi)
	})
	for _, p := range []string{"/livez", "/health", "/healthz", "/-/healthy"} {
		s.plain("GET "+p, auth.AccessPublic, livez)
	}
	for _, p := range []string{"/readyz", "/-/ready"} {
		s.plain("GET "+p, auth.AccessPublic, s.readyz)
	}
	s.plain("GET /startupz", auth.AccessPublic, s.startupz)
	if s.o.Registry != nil {
		h := promhttp.HandlerFor(s.o.Registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: readTimeout})
		s.plain("GET "+s.o.MetricsPath, auth.AccessRead, h.ServeHTTP)
	}
}

// livez answers that the process is alive. It checks nothing, so that a problem elsewhere does not restart the node.
func livez(w http.ResponseWriter, _ *http.Request) { say(w, http.StatusOK, "ok") }

func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	err := s.ready()
	switch {
	case err == nil && s.o.Cluster != nil && s.o.Cluster().TwoClusters:
		say(w, http.StatusOK, "ok, but there are two clusters with the id of this one: `rota status` says which yields")
	case err == nil && s.o.Cluster != nil && !s.o.Cluster().Decides: // all nodes still answer DNS queries, so none should be taken out of use
		say(w, http.StatusOK, "ok, but nothing new can be decided: `rota status` says why")
	case err == nil:
		say(w, http.StatusOK, "ok")
	case auth.AccessRead.Allows(auth.CallerOf(r.Context()).Role):
		say(w, http.StatusServiceUnavailable, "not ready: "+text.CleanReason("%s", err.Error()))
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
