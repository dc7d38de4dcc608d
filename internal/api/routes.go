package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rota-dns/rota/internal/api/auth"
)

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
	register(s, get("availability", "get-availability", auth.AccessRead, "The availability and the number of incidents of each name in a period", 404), s.Reader.getAvailability)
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
		s.plain("GET "+s.o.MetricsPath, auth.AccessMetrics, h.ServeHTTP)
	}
}

// routesFor returns a function that makes routes with one method.
func routesFor(method string) func(path, id string, access auth.Access, summary string, errors ...int) route {
	return func(path, id string, access auth.Access, summary string, errors ...int) route {
		return route{method, "/api/v1/" + path, id, access, summary, errors}
	}
}

// plain adds a route that is not a huma operation.
func (s *Server) plain(pattern string, access auth.Access, h http.HandlerFunc) {
	s.access[pattern] = access
	s.mux.HandleFunc(pattern, h)
}

// body is a response with only the usual headers.
type body[T any] struct{ Body T }

// withBody makes the result of a handler the body of the response.
func withBody[I, O any](h func(context.Context, *I) (*O, error)) func(context.Context, *I) (*body[*O], error) {
	return func(ctx context.Context, in *I) (*body[*O], error) {
		out, err := h(ctx, in)
		return &body[*O]{out}, err
	}
}

// fromBody makes a handler of a method that pages call, too. Its input is the body of the request.
func fromBody[I, O any](do func(context.Context, I) (*O, error)) func(context.Context, *struct{ Body I }) (*O, error) {
	return func(ctx context.Context, in *struct{ Body I }) (*O, error) {
		encodeNamesInBody(&in.Body)
		return do(ctx, in.Body)
	}
}

// fromQuery is fromBody for a method whose input is the query of the request.
func fromQuery[I, O any](do func(context.Context, I) (*O, error)) func(context.Context, *I) (*O, error) {
	return func(ctx context.Context, in *I) (*O, error) { return do(ctx, *in) }
}
