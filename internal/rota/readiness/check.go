package readiness

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// judgeChecks asks whether rota would notice the failure of the application at the endpoints that clients get. A
// blind check of a standby counts too, because its verdict "up" is the only evidence that the standby would serve.
func (s *service) judgeChecks() {
	if s.judgeFailingChecks() {
		return
	}
	if len(s.machines) == 0 {
		for _, c := range []rota.FailoverCondition{rota.ConditionCheck, rota.ConditionNode, rota.ConditionDNS} {
			s.add(notTried(c, "", "clients get none of the endpoints now"))
		}
	}
	follows := func(e *endpoint) bool { return followsItsTarget(s.Service, e.Endpoint) }
	if targets := s.labelsWhere(follows); len(targets) > 0 {
		s.add(notTried(rota.ConditionCheck, "", "the CNAME depends on the checks of "+listed(targets)+", which is judged separately"))
	}
	unwatched := s.labelsWhere(func(e *endpoint) bool { return e.answered && !e.noticesDeath() && !follows(e) })
	if len(unwatched) > 0 {
		subject := listed(unwatched)
		s.add(risk(NoCheck, subject, "no required check would fail if "+subject+" stopped answering", NoCheck.row().Cure))
	}
	isInDoubt := func(e endpoint) bool { return MayLackRoot(*e.Endpoint) && (e.answered || !e.isDrained()) }
	if slices.ContainsFunc(s.endpoints, isInDoubt) {
		s.add(risk(OnlyMachine, "", "a cluster has no route for /, and its check would pass even if all requests failed", CureForRoot))
	}
	// The endpoints of a service usually share their checks, so the first finding of each cause stands for all of them.
	for i := range s.endpoints {
		e := &s.endpoints[i]
		if !e.isWatched() {
			continue
		}
		for _, f := range []Finding{e.blindness(), s.idlePattern(e), e.unexamined()} {
			if f.Result == NotTried || f.Result == Fails && !s.has(f.Cause) {
				s.add(s.withRedirectingEndpoints(f))
			}
		}
	}
}

// MayLackRoot reports whether package kube has marked an address that has no route for /, although another address has
// such a route, and that no HTTP check asks. It needs both labels, because users choose the labels of other endpoints.
func MayLackRoot(e rota.Endpoint) bool {
	return e.Labels["doubt"] == "root" && e.Labels["paths"] == "some"
}

// CureForRoot ends the doubt of MayLackRoot. An outage page would fail the check, and could then not take over.
const CureForRoot = "add an HTTP check of a path that this cluster must serve, with the annotation `rota-dns.org/check` " +
	"on every Ingress or route of the host, in every cluster that is meant to serve that path, but not for an outage page"

// isDrained reports whether a person or the endpoint itself has asked rota to send clients elsewhere.
func (e *endpoint) isDrained() bool {
	return e.health == rota.Draining || e.override != nil && e.override.Action != rota.ActionForceUp
}

// isWatched reports whether an endpoint is not down, and has a check that would notice its death.
func (e *endpoint) isWatched() bool { return e.health != rota.Down && e.noticesDeath() }

// withRedirectingEndpoints names the endpoints in a finding about a redirect, unless all of them redirect. In that case
// it names none, so that services on different servers share one entry.
func (s *service) withRedirectingEndpoints(f Finding) Finding {
	if f.Cause != OnlyRedirect {
		return f
	}
	redirecting := s.labelsWhere(func(e *endpoint) bool { return e.isWatched() && e.blindness().Cause == OnlyRedirect })
	if len(redirecting) < len(s.labelsWhere((*endpoint).isWatched)) {
		f.Subject = listed(redirecting)
		f.Evidence = "at " + f.Subject + ", " + f.Evidence
	}
	return f
}

// judgeFailingChecks reports whether all endpoints with a check are down, so that the check tells rota nothing.
func (s *service) judgeFailingChecks() bool {
	var checked, refused int
	planned := true
	for _, e := range s.endpoints {
		if len(e.checks) == 0 {
			continue
		}
		if e.health != rota.Down {
			return false
		}
		checked++
		planned = planned && s.isPlanned(&e)
		refused += rota.OneIf(slices.ContainsFunc(e.checks, check.isRefused))
	}
	switch {
	case checked == 0:
		return false
	case refused == checked && checked > 1:
		s.add(defect(CheckNeverPasses, "", "every endpoint answers, but none passes the check, so rota cannot tell a failed "+
			"server from a working server", "correct the check; `rota check NAME -v` has details").neverIf(true).plannedIf(planned))
	default:
		repair := "start the servers"
		if s.Policy.ExpectUp > 0 { // The first server that starts as a primary can get the clients, whatever its data.
			repair = "let only a server with the current data run as a primary, and make the others replicas before they start"
		}
		s.add(defect(CheckNeverPasses, "", "no endpoint passes its checks now",
			repair+", or correct the check or the firewall; `rota check NAME -v` has details").plannedIf(planned))
	}
	return true
}

// isRefused reports whether a server runs and does not accept the request of the check. Any other failure may end when
// the server or its application is started.
func (c check) isRefused() bool {
	last := c.probe.Last
	isClientError := last.Class == rota.ClassStatus && c.probe.HTTPStatus/100 == 4
	return last.Status == rota.Down && (last.Class == rota.ClassRedirect || isClientError)
}

// noticesDeath reports whether a check fails when the endpoint's machine stops.
func (e *endpoint) noticesDeath() bool {
	return slices.ContainsFunc(e.checks, func(c check) bool { return !e.IsDependency(c.Use) && c.failsOnSilence() })
}

// failsOnSilence reports whether no answer means "down". Checks that ask an agent may have no result in that case.
func (c check) failsOnSilence() bool {
	switch c.Check.Kind {
	case rota.KindAgent:
		return c.downIfSilent
	case rota.KindAgentCheck:
		return c.Check.FailsOnError()
	case rota.KindNodeExporter:
		return !c.Check.NoPing || c.Check.FailsOnError()
	}
	return !c.Check.UnknownIfSilent
}

// reach says how close a check gets to the application. A higher value is closer.
type reach int

const (
	reachesMachine     reach = iota
	reachesRedirect          // which a proxy may send while the application is dead
	reachesPort              // which a proxy may hold open, but the application may also listen there itself
	reachesOwnRedirect       // or a login page; applications send both, but so do some proxies
	reachesHTTPSPage         // behind a redirect, where only 502, 504 and a hung page fail the check
	reachUnknown             // no probe has succeeded
	reachesApplication
)

func (c check) reach() reach {
	kind := c.Check.Kind
	saysNothing := c.Check.Greeting+c.Check.Expect+c.Check.ExpectHex+c.Check.StartTLS == ""
	switch {
	case kind == rota.KindICMP, kind == rota.KindNodeExporter, c.Check.AcceptRefused:
		return reachesMachine
	case (kind == rota.KindTCP || kind == rota.KindTLS) && saysNothing:
		return reachesPort
	case kind != rota.KindHTTP && kind != rota.KindHTTPS:
		return reachesApplication
	case c.probe.Redirect != "" && c.mayBeRedirectedByApplication():
		return reachesOwnRedirect
	case c.probe.Redirect != "":
		return reachesRedirect
	case c.probe.SawHTTPS:
		return reachesHTTPSPage
	case c.probe.Last.Status != rota.Up:
		return reachUnknown
	}
	return reachesApplication
}

// proxyLogins are paths that only an authenticating proxy serves: oauth2-proxy, and the outpost of authentik.
var proxyLogins = []string{"oauth2/start", "oauth2/sign_in", "outpost.goauthentik.io/"}

// mayBeRedirectedByApplication reports whether the redirect stays at the host that the check has asked. Redirects to
// another host or to https are the usual work of a proxy.
func (c check) mayBeRedirectedByApplication() bool {
	scheme, rest, _ := strings.Cut(c.probe.Redirect, "://")
	authority, path, _ := strings.Cut(rest, "/")
	if slices.ContainsFunc(proxyLogins, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
		return false
	}
	if c.Check.Follow { // it follows only redirects that stay at the endpoint
		return true
	}
	toHTTPS := scheme == "https" && c.Check.Kind == rota.KindHTTP && !c.probe.SawHTTPS
	return !toHTTPS && strings.EqualFold(withoutPort(authority), withoutPort(c.askedHost()))
}

// askedHost returns the host of the check's request.
func (c check) askedHost() string {
	for _, h := range c.Check.Header {
		if strings.EqualFold(h.Name, "Host") {
			return h.Value
		}
	}
	if c.Check.Host != "" {
		return c.Check.Host
	}
	return c.address.String()
}

// withoutPort returns the host name or the bare address in the authority of a URL.
func withoutPort(authority string) string {
	if address, isBracketed := strings.CutPrefix(authority, "["); isBracketed {
		address, _, _ = strings.Cut(address, "]")
		return address
	}
	if strings.Count(authority, ":") == 1 {
		authority, _, _ = strings.Cut(authority, ":")
	}
	return authority
}

// blindness judges the check that gets closest to the application. It returns the zero value if that check reaches it.
func (e *endpoint) blindness() Finding {
	own := slices.DeleteFunc(slices.Clone(e.checks), func(c check) bool { return e.IsDependency(c.Use) })
	best := slices.MaxFunc(own, func(a, b check) int { return int(a.reach() - b.reach()) })
	redirected := slices.IndexFunc(own, func(c check) bool { return c.reach() == reachesRedirect })
	switch reach := best.reach(); {
	case reach == reachesMachine:
		return risk(OnlyMachine, "", "the check asks only the machine, so it would pass even if the application were down",
			OnlyMachine.row().Cure)
	case reach <= reachesPort && redirected >= 0: // an open port beside it belongs to the same proxy
		return redirectFinding(own[redirected])
	case reach == reachesPort:
		return notTried(rota.ConditionCheck, "", "the check only opens a connection, which a proxy would also accept "+
			"while the application is down")
	case reach == reachesOwnRedirect && best.Check.Follow:
		return notTried(rota.ConditionCheck, "", "the check sees only a login page, and rota cannot tell whether "+
			"the application or a proxy serves that page")
	case reach == reachesHTTPSPage, reach == reachesOwnRedirect && best.probe.SawHTTPS:
		return notTried(rota.ConditionCheck, "", "behind the redirect to https, only a hung page or status 502 or 504 "+
			"fails the check, and rota cannot tell whether the proxy sends such a status while the application is down")
	case reach == reachesOwnRedirect:
		return notTried(rota.ConditionCheck, "", "the check sees only a redirect to another path, and rota cannot tell "+
			"whether the application or a proxy sends it; with `follow: same`, the check would ask for that page")
	case reach == reachUnknown:
		return notTried(rota.ConditionCheck, "", "no successful probe from this machine shows what the check receives")
	}
	return Finding{}
}

var loginWord = regexp.MustCompile(`(?i)(^|[^a-z])(log[-_]?[io]n|sign[-_]?in|sso|saml2?|oidc|idp|` +
	`o?auth(2|orize|enticate|elia|entik)?|goauthentik|keycloak)($|[^a-z])`)

// NamesLogin reports whether a path or a label of a host name has a word that is typical of a login, as in /oauth2/start.
func NamesLogin(text string) bool { return loginWord.MatchString(text) }

func redirectFinding(c check) Finding {
	const effect = ", and would pass even if the application were down"
	afterHost, toSameHost := strings.CutPrefix(c.probe.Redirect, "https://"+c.Check.Host)
	if toSameHost && c.Check.Kind == rota.KindHTTP && !c.probe.SawHTTPS && !strings.HasPrefix(afterHost, ".") {
		return risk(OnlyRedirect, "", "the check sees only the redirect to https"+effect, "check https instead")
	}
	target := c.probe.Redirect
	if c.Check.Host != "" { // so that 500 names that each redirect to their own www are one entry
		target = strings.Replace(target, c.Check.Host, "NAME", 1)
	}
	return risk(OnlyRedirect, "", "the check sees only the redirect to "+target+effect,
		"check a URL that the application itself answers with a page, and set `host` if that URL has another host name")
}

// unexamined returns the zero value if the last probes could apply all rules of their checks.
func (e *endpoint) unexamined() Finding {
	for _, c := range e.checks {
		if c.probe.Unexamined != "" && c.reach() != reachesRedirect { // such a redirect has a finding of its own
			return risk(PartlyExamined, "", "the check passes, but "+c.probe.Unexamined, "`rota check NAME -v` has details")
		}
	}
	return Finding{}
}

// idlePattern returns the zero value unless the configuration has switched off a pattern in a check of the endpoint.
func (s *service) idlePattern(e *endpoint) Finding {
	if s.facts.IdlePattern == nil {
		return Finding{}
	}
	for _, c := range e.checks {
		if why := s.facts.IdlePattern(s.Name, c.Check); why != "" {
			return risk(PartlyExamined, "", "in the check, "+why, "`rota validate` shows the line")
		}
	}
	return Finding{}
}
