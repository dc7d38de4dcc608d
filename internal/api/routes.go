package api

import (
	"context"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/text"
)

// body is a response with only the usual headers.
type body[T any] struct{ Body T }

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

func (s *Server) routes() {
	get, post, remove := routesFor(http.MethodGet), routesFor(http.MethodPost), routesFor(http.MethodDelete)
	register(s, get("services", "list-services", auth.AccessRead, "Services and what they answer"), s.Reader.listServices)
	register(s, get("services/{name}", "get-service", auth.AccessRead, "One service with its endpoints"), s.Reader.Service)
	register(s, get("endpoints", "list-endpoints", auth.AccessRead, "Endpoints, their verdicts and where they are published"), s.Reader.listEndpoints)
	register(s, get("checks", "list-checks", auth.AccessRead, "Targets: who is asked what, and what each vantage holds"), s.Reader.listChecks)
	register(s, get("traces", "list-traces", auth.AccessKnown, "Targets with whole traces of this node's last probes: heads sent and received, certificates. At most 100"), s.Reader.listTraces)
	register(s, get("vantages", "list-vantages", auth.AccessRead, "Who votes"), s.Reader.Vantages)
	register(s, get("zones", "list-zones", auth.AccessRead, "Zones and who keeps them"), s.Reader.Zones)
	register(s, get("publishers", "list-publishers", auth.AccessRead, "Publishers and how their DNS stands"), s.Reader.Publishers)
	register(s, get("changes", "list-changes", auth.AccessRead, "Changes of answers and of DNS, oldest first"), s.Reader.Changes)
	register(s, get("overrides", "list-overrides", auth.AccessRead, "What people said"), s.Reader.Overrides)
	register(s, get("cluster", "get-cluster", auth.AccessRead, "This node and the cluster"), s.Reader.Cluster)
	register(s, get("nameserver", "get-nameserver", auth.AccessRead, "rota's own name server"), s.Reader.getNameServer)
	register(s, get("answers", "get-answers", auth.AccessRead, "How many answers began with each endpoint of a service; asks all nodes", 404, 503), s.Diagnostics.Answers)
	register(s, get("explain", "explain", auth.AccessRead, "Why a name answers as it does"), s.Reader.Explain)
	register(s, get("freeze", "get-freeze", auth.AccessRead, "Whether everything automatic is stopped, and by whom"), s.Reader.FreezeState)
	register(s, get("instructions", "list-instructions", auth.AccessRead, "What people ask of publishers"), s.Reader.listInstructions)
	register(s, get("removed-services", "list-removed-services", auth.AccessRead, "Services that do not exist any more and left records in another DNS"), s.Reader.removedServices)
	register(s, get("plan", "plan", auth.AccessKnown, "What publishers would write now; asks their DNS"), s.Diagnostics.plan)
	register(s, get("records", "list-records", auth.AccessKnown, "The records that rota keeps, as they stand; asks their DNS"), s.Diagnostics.records)
	register(s, get("drift", "list-drift", auth.AccessKnown, "The records that are not as they should be; asks their DNS"), s.Diagnostics.drift)
	register(s, get("proof", "get-proof", auth.AccessRead, "What the DNS is seen to say from outside"), s.Reader.Proof)
	register(s, get("propagation", "propagation", auth.AccessKnown, "What every server says of a name now, and until when caches may hold what left; asks them", 404, 503), s.Diagnostics.propagation)
	register(s, get("dnssec", "list-signed-zones", auth.AccessKnown, "Signed zones, their public keys, and the DS records at their parents", 404, 503), s.Diagnostics.signedZones)
	register(s, get("incidents", "list-incidents", auth.AccessRead, "What went wrong, by cause and with time lines: those that last, then the newest", 404), s.Reader.Incidents)
	register(s, get("problems", "list-problems", auth.AccessRead, "What is wrong, the worst first"), s.Reader.listProblems)
	register(s, get("readiness", "get-readiness", auth.AccessRead, "Whether the next failover of each service would work, by cause"), s.Reader.Readiness)
	register(s, get("overview", "get-overview", auth.AccessRead, "What is wrong, and a short list of all services"), s.Reader.overview)
	register(s, get("digest", "get-digest", auth.AccessRead, "A headline, each cause once, and the worst services"), s.Reader.digest)
	register(s, get("maintenance", "list-maintenance", auth.AccessRead, "Planned maintenance, as configured"), s.Reader.Maintenance)
	register(s, get("history", "get-history", auth.AccessRead, "The past states of a service, its endpoints and the votes on them", 404), s.Reader.getHistory)
	register(s, get("replay", "get-replay", auth.AccessKnown, "The history of a time as a test file, with a configuration", 404, 422, 503), s.Diagnostics.replay)
	register(s, get("registrations", "list-registrations", auth.AccessRead, "Hosts that registered"), s.Hosts.listRegistrations)
	register(s, get("whoami", "whoami", auth.AccessPublic, "The caller, its rights, and this node"), s.Reader.whoAmI)
	s.declare(get("config", "get-config", auth.AccessKnown, "The configuration in force, as YAML, secrets hidden"),
		func(a huma.API, op huma.Operation) { huma.Register(a, op, s.Reader.getConfig) })
	s.declare(get("events", "list-events", auth.AccessRead, "Events and what came of them: a list, or a stream that goes on", 503), s.defineEvents)

	register(s, post("overrides", "set-override", auth.AccessOperator, "Drain, maintain or force endpoints", 403, 404, 409, 415, 503), fromBody(s.Writer.SetOverride))
	register(s, remove("overrides", "lift-override", auth.AccessOperator, "Take overrides back", 403, 404, 409, 503), fromQuery(s.Writer.LiftOverride))
	register(s, post("instructions", "instruct", auth.AccessOperator, "Ask something of publishers", 403, 404, 409, 415, 503), fromBody(s.Writer.Instruct))
	register(s, post("freeze", "freeze", auth.AccessOperator, "Stop everything automatic: this node at once, then the cluster", 403, 409, 415, 503), fromBody(s.Writer.Freeze))
	register(s, remove("freeze", "thaw", auth.AccessOperator, "Let it go on", 403, 409), fromQuery(s.Writer.Thaw))
	register(s, post("failover", "failover", auth.AccessOperator, "Move services or a site to the standby, if that is up", 403, 404, 409, 415, 503), fromBody(s.Writer.Failover))
	register(s, remove("failover", "end-failover", auth.AccessOperator, "End the drains of a failover", 403, 404, 409, 503), fromQuery(s.Writer.EndFailover))
	register(s, post("failback", "failback", auth.AccessOperator, "Let services with manual failback return to their best priority", 403, 404, 409, 422, 503), fromBody(s.Writer.Failback))
	register(s, post("shift", "shift", auth.AccessOperator, "Send a share of a service's clients to a site or an endpoint",
		403, 404, 409, 415, 422, 503), fromBody(s.Writer.Shift))
	register(s, remove("shift", "end-shift", auth.AccessOperator, "End the shift of a service",
		403, 404, 409, 422, 503), fromQuery(s.Writer.EndShift))
	register(s, post("dnssec/roll", "roll-key", auth.AccessAdmin, "Begin to replace the key of a zone", 403, 404, 409, 415, 422, 503), fromBody(s.Writer.rollKey))
	register(s, post("dnssec/start", "start-signing", auth.AccessAdmin, "Sign and transfer a zone without the key that resolvers may expect", 403, 404, 409, 415, 422, 503), fromBody(s.Writer.startSigning))
	register(s, post("dnssec/confirm", "confirm-parent", auth.AccessAdmin, "Say that DS record, trust anchors or delegated servers are ready", 403, 404, 409, 415, 422, 503), fromBody(s.Writer.confirmParent))
	s.declare(post("reload", "reload", auth.AccessAdmin, "Read the configuration again; a bad one changes nothing", 403, 422), s.defineReload)
	register(s, post("registrations", "register", auth.AccessAgent, "Put a host into the DNS, or say that it is still there", 403, 409, 415, 429, 503), fromBody(s.Hosts.registerCaller))
	register(s, remove("registrations", "deregister", auth.AccessAgent, "Take a host out of the DNS", 403, 404, 409, 429, 503), s.Hosts.deregister)
	register(s, post("opinions", "say", auth.AccessAgent, "Say how an endpoint is, where a check of type agent asks nobody", 403, 404, 409, 415, 422, 429, 503), s.Hosts.say)
	register(s, post("logins", "login", auth.AccessOperator, "Get an address that signs a browser in", 403, 404, 415, 429, 503), s.login)
	register(s, post("probes", "probe-now", auth.AccessOperator, "Probe endpoints once from this node; it changes no verdict", 403, 404, 422, 503), s.Diagnostics.ProbeNow)
	register(s, post("notify/test", "test-receivers", auth.AccessOperator, "Send a test message to receivers of notifications from this node", 403, 404, 415, 503), fromBody(s.Diagnostics.TestReceivers))
	register(s, post("what-if", "what-if", auth.AccessKnown, "Simulate failures, an override or a reload on the present state; it changes nothing", 403, 404, 409, 415, 422, 503), fromBody(s.Forecaster.WhatIf))
	s.definitionRoutes()
	s.clusterRoutes()

	s.plain("GET /openapi.json", auth.AccessPublic, s.serveDocument)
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

func (s *Server) serveDocument(w http.ResponseWriter, _ *http.Request) {
	document, err := s.openapi()
	if err != nil {
		say(w, http.StatusInternalServerError, "rota cannot write its OpenAPI document: "+err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/openapi+json")
	_, _ = w.Write(document)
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
