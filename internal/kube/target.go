package kube

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// targets are what a name points to, if that is not the nodes of a Service.
type targets struct {
	addresses []serving   // sorted
	hosts     []rota.Name // whose addresses are looked up
}

// maxTargets limits the targets of one name. An annotation has no room for more.
const maxTargets = maxAnnotation / len("1.1.1.1,")

// parseTargets reads addresses and host names. After an error there are none.
func (t *translation) parseTargets(texts []string) (targets, error) {
	if len(texts) == 0 || len(texts) > maxTargets {
		return targets{}, fmt.Errorf("want 1 to %d addresses or host names", maxTargets)
	}
	var out targets
	for _, s := range texts {
		a, err := parseAddress(s)
		if err == nil {
			out.addresses = append(out.addresses, serving{address: a, labels: t.source.Endpoint.Labels})
			continue
		}
		n, bad := parseHostname(s)
		if bad != nil || strings.HasPrefix(s, "*") || strings.Trim(s, "0123456789.") == "" {
			return targets{}, err
		}
		out.hosts = append(out.hosts, n)
	}
	slices.Sort(out.hosts)
	return targets{sorted(out.addresses), slices.Compact(out.hosts)}, nil
}

// annotatedTargets returns what an object names instead of its own addresses, and whether it names anything. What is refused gives no targets: the
// annotation may be there to hide the addresses of the nodes.
func (t *translation) annotatedTargets(o object) (targets, bool) {
	key, value := t.annotation(o, AnnotationTarget)
	if value == "" {
		return targets{}, false
	}
	out, err := t.parseTargets(words(value))
	if len(o.GetAnnotations()[key]) > maxAnnotation {
		out, err = targets{}, fmt.Errorf("it is longer than %d bytes", maxAnnotation)
	}
	if err != nil {
		t.notice(o, "BadTarget", "annotation %s is refused: %v. The addresses stay as they were.", key, err)
	}
	return out, true
}

// statusTargets returns the usable addresses in a status, or if there are none, its host names.
func (t *translation) statusTargets(texts []string) targets {
	out, _ := t.parseTargets(slices.DeleteFunc(texts, func(s string) bool {
		_, err := t.parseTargets([]string{s})
		return err != nil
	}))
	if len(out.addresses) > 0 {
		out.hosts = nil
	}
	return out
}

// claimOfTargets returns a claim for a name with these targets.
func (t *translation) claimOfTargets(to targets, checks []rota.Use) claim {
	c := claim{service: t.source.Service, unknown: len(to.addresses)+len(to.hosts) == 0}
	c.service.Endpoints = t.endpoints(to.addresses, checks)
	for _, n := range to.hosts {
		e := t.source.Endpoint
		e.Name, e.Checks = n, checks
		c.service.ByName = append(c.service.ByName, e)
	}
	return c
}
