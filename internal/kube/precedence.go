package kube

import (
	"cmp"
	"math"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// This file finds the backends that an ordinary request for a host reaches. An ordinary request is GET / without
// special headers or a query. It uses HTTPS if it can, and follows redirects that stay on the host.

// maxRedirects ends a loop of redirects.
const maxRedirects = 5

// hostRule is one match of a rule of a route, at one listener.
type hostRule struct {
	attachment
	match    routeMatch
	services []objectKey // a key without a name stands for a backend that is no Service
	redirect *redirect   // nil unless the rule redirects to the same host
}

// application is what serves a host behind a Gateway.
type application struct {
	route    *gatewayRoute // nil if no route has a backend
	backends []backend     // one of them must have a ready pod
}

// hostRules returns the rules of the routes for a host, in the order in which a request tries them.
func hostRules(attachments []attachment, host string) (out []hostRule) {
	for _, a := range attachments {
		for _, rule := range a.route.Spec.Rules {
			r := hostRule{attachment: a, services: rule.services(a.route.Namespace)}
			for _, f := range rule.Filters {
				if to := f.RequestRedirect; to != nil && cmp.Or(to.Hostname, host) == host {
					r.redirect = to
				}
			}
			if len(rule.Matches) == 0 {
				out = append(out, r)
			}
			for _, r.match = range rule.Matches {
				out = append(out, r)
			}
		}
	}
	slices.SortStableFunc(out, byPrecedence) // within a route, the first of equal rules wins
	return out
}

// services returns the backends that get requests from a rule of a route in this namespace.
func (r *routeRule) services(namespace string) (out []objectKey) {
	for _, b := range r.BackendRefs {
		if b.Group != "" || cmp.Or(b.Kind, serviceType) != serviceType {
			b.Name = ""
		}
		if b.Weight == nil || *b.Weight > 0 {
			out = append(out, objectKey{serviceLabel, cmp.Or(b.Namespace, namespace), b.Name})
		}
	}
	return out
}

// byPrecedence sorts by the port that a client prefers, and then as the Gateway API specifies for listeners and
// HTTPRouteRule. The specification leaves the rank of regular expressions open. Here they rank like the prefix /.
func byPrecedence(a, b hostRule) int {
	prefer := func(inA, inB bool) int { return rota.OneIf(inB) - rota.OneIf(inA) }
	return cmp.Or(
		prefer(isWebPort(a.port), isWebPort(b.port)),
		prefer(a.listener.usesTLS(), b.listener.usesTLS()),
		cmp.Compare(specificity(b.listener.Hostname), specificity(a.listener.Hostname)),
		cmp.Compare(specificity(b.host), specificity(a.host)),
		prefer(a.match.Path.Type == exactPath, b.match.Path.Type == exactPath),
		cmp.Compare(len(b.match.prefix()), len(a.match.prefix())),
		prefer(a.match.Method != nil, b.match.Method != nil),
		olderRoute(a, b),
	)
}

// olderRoute differs from older in that the Gateway API compares NAMESPACE/NAME as one string.
func olderRoute(a, b hostRule) int {
	if order := a.route.CreationTimestamp.Compare(b.route.CreationTimestamp.Time); order != 0 {
		return order
	}
	return cmp.Compare(a.route.Namespace+"/"+a.route.Name, b.route.Namespace+"/"+b.route.Name)
}

// specificity ranks host names that match the same request: an exact name is highest, and then the longest wildcard.
func specificity(host string) int {
	if host == "" || strings.HasPrefix(host, "*") {
		return len(host)
	}
	return math.MaxInt
}

// prefix returns the path of a match without a slash at its end.
func (m *routeMatch) prefix() string {
	if m.Path.Type == regexpPath {
		return ""
	}
	return strings.TrimSuffix(m.Path.Value, "/")
}

// isSpecial reports whether a match needs a header or a query, as that of a canary does.
func (m *routeMatch) isSpecial() bool { return len(m.Headers)+len(m.QueryParams) > 0 }

// takes reports whether an ordinary request for a path fulfils a match.
func (m *routeMatch) takes(requested string) bool {
	if m.isSpecial() || m.Method != nil && m.Method != http.MethodGet {
		return false
	}
	switch m.Path.Type {
	case exactPath:
		return requested == m.Path.Value
	case regexpPath:
		ok, _ := regexp.MatchString("^(?:"+m.Path.Value+")$", requested) // another dialect matches nothing
		return ok
	}
	return strings.HasPrefix(requested+"/", m.prefix()+"/")
}

// changesListener reports whether a rule only sends the same request to another scheme or port.
func (r *hostRule) changesListener() bool { return r.redirect != nil && r.redirect.Path == nil }

func onlyChangeListener(rules []hostRule) bool {
	return len(rules) > 0 && !slices.ContainsFunc(rules, func(r hostRule) bool { return !r.changesListener() })
}

// servesApplication leaves out the solvers of ACME challenges, whose routes exist before their pods are ready.
func (r *hostRule) servesApplication() bool {
	return len(r.services) > 0 && !strings.HasPrefix(r.match.Path.Value, "/.well-known/acme-challenge")
}

func (r *hostRule) backends(root bool) (out []backend) {
	for _, s := range r.services {
		out = append(out, backend{s, root})
	}
	return out
}

// reachedBackend returns the rule that passes an ordinary request to a backend, or nil.
func reachedBackend(rules []hostRule) *hostRule {
	requested := "/"
	for range maxRedirects {
		i := slices.IndexFunc(rules, func(r hostRule) bool { return r.match.takes(requested) && !r.changesListener() })
		if i < 0 {
			return nil
		}
		r := &rules[i]
		if r.servesApplication() {
			return r
		}
		if r.redirect == nil {
			return nil
		}
		rest := strings.TrimPrefix(requested, r.match.prefix())
		requested = cmp.Or(r.redirect.Path.ReplaceFullPath, path.Join("/", r.redirect.Path.ReplacePrefixMatch, rest))
	}
	return nil
}

// withoutCatchAlls removes the rules for wider host names if the host has backends or an answer of its own. A
// Gateway's default page says nothing about an application that serves only /api.
func withoutCatchAlls(rules []hostRule) []hostRule {
	rank := func(r hostRule) int { return specificity(commonHost(r.listener.Hostname, r.host)) }
	best := 0
	for _, r := range rules {
		answersRoot := r.redirect == nil && r.match.takes("/")
		if answersRoot || r.servesApplication() && !r.match.isSpecial() {
			best = max(best, rank(r))
		}
	}
	return slices.DeleteFunc(slices.Clone(rules), func(r hostRule) bool { return rank(r) < best })
}

// applicationOf returns what serves a host with these rules. owner is the namespace that owns the DNS name.
//
// The application is in the first namespace whose own rules serve the ordinary request. If a route of another namespace
// takes that request away, both backends count, so that this route alone cannot take the name down.
func applicationOf(rules []hostRule, owner string) application {
	rules = withoutCatchAlls(rules)
	senior := slices.Clone(rules)
	slices.SortStableFunc(senior, func(a, b hostRule) int {
		return cmp.Or(rota.OneIf(b.route.Namespace == owner)-rota.OneIf(a.route.Namespace == owner), olderRoute(a, b))
	})
	byNamespace := map[string][]hostRule{}
	for _, r := range rules {
		byNamespace[r.route.Namespace] = append(byNamespace[r.route.Namespace], r)
	}
	reached := reachedBackend(rules)
	if reached == nil {
		return applicationWithoutRoot(senior)
	}
	for _, r := range senior {
		if own := reachedBackend(byNamespace[r.route.Namespace]); own != nil {
			return application{own.route, append(own.backends(true), reached.backends(true)...)}
		}
		delete(byNamespace, r.route.Namespace)
	}
	return application{reached.route, reached.backends(true)} // a redirect of another namespace leads to it
}

// applicationWithoutRoot is for a host at which the ordinary request reaches no backend, such as an API. Any backend of
// the host is enough. Rules for special requests count only if there are no others.
func applicationWithoutRoot(rules []hostRule) application {
	var plain, special application
	for _, r := range rules {
		if !r.servesApplication() {
			continue
		}
		to := &plain
		if r.match.isSpecial() {
			to = &special
		}
		to.route = cmp.Or(to.route, r.route)
		to.backends = append(to.backends, r.backends(false)...)
	}
	if plain.route == nil {
		return special
	}
	return plain
}
