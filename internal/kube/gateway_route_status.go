package kube

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// This file reads what controllers report about routes and listeners.

// Types of conditions.
const (
	acceptedType         = "Accepted"
	programmedType       = "Programmed"
	conflictedType       = "Conflicted"
	resolvedRefsType     = "ResolvedRefs"
	partiallyInvalidType = "PartiallyInvalid"
)

// notProgrammedReason is the reason with which older versions of NGINX Gateway Fabric set Accepted to False in all routes
// after a failed reload.
const notProgrammedReason = "GatewayNotProgrammed"

type condition struct {
	Type               string                 `json:"type"`
	Status             metav1.ConditionStatus `json:"status"`
	Reason             string                 `json:"reason"`
	Message            string                 `json:"message"`
	ObservedGeneration int64                  `json:"observedGeneration"` // 0: the controller does not say
}

type conditions []condition

// get returns a condition, which is empty if the controller has not set it.
func (all conditions) get(conditionType string) condition {
	for _, c := range all {
		if c.Type == conditionType {
			return c
		}
	}
	return condition{}
}

func (c condition) isTrue() bool { return c.Status == metav1.ConditionTrue }

// isFalse leaves out the conditions about which the controller has not decided yet.
func (c condition) isFalse() bool { return c.Status == metav1.ConditionFalse && c.Reason != "Pending" }

func (c condition) String() string {
	out := fmt.Sprintf("%s=%s with the reason %q", c.Type, c.Status, short(c.Reason))
	if c.Message != "" {
		out += text.CleanReason(" (%s)", c.Message)
	}
	return out
}

type listenerStatus struct {
	Name           string     `json:"name"`
	AttachedRoutes *int32     `json:"attachedRoutes"`
	Conditions     conditions `json:"conditions"`
}

// faultOf returns the condition that says that a listener does not work, or nil. The conditions of the Gateway itself
// do not count, because Traefik rejects the whole Gateway for one invalid listener, and still serves the others.
//
// Programmed=False alone is no fault. It says that the latest change was not applied, as after a failed reload of NGINX,
// and the proxy goes on with its previous configuration.
func (p *parent) faultOf(l *listener) *condition {
	status := p.statusOf(l).Conditions
	if status.get(programmedType).isTrue() { // also if one of several certificates or kinds of routes is invalid
		return nil
	}
	if c := status.get(conflictedType); c.isTrue() {
		return &c
	}
	for _, conditionType := range []string{acceptedType, resolvedRefsType} {
		if c := status.get(conditionType); c.isFalse() {
			return &c
		}
	}
	return nil
}

// selectsNoRoute reports whether a listener selects namespaces by their labels, which rota does not read, and has
// no routes. A route that another listener has accepted is then known not to attach to this listener.
func (p *parent) selectsNoRoute(l *listener) bool {
	routes := p.statusOf(l).AttachedRoutes
	return l.AllowedRoutes.Namespaces.From == "Selector" && routes != nil && *routes == 0
}

func (p *parent) statusOf(l *listener) listenerStatus {
	for _, s := range p.statuses {
		if s.Name == l.Name {
			return s
		}
	}
	return listenerStatus{}
}

// statusAt returns what the controller of a parent says about the route at a listener, which may be nil.
//
// An entry need not repeat the parentRef: NGINX Gateway Fabric adds a sectionName, and it and Kong leave out the port.
// So these two fields only choose between several entries. Of equal entries, as after a change of the controller, one
// acceptance is enough.
func (r *gatewayRoute) statusAt(ref parentRef, l *listener) (out conditions) {
	l = cmp.Or(l, &listener{})
	var best []int64
	for _, entry := range r.Status.Parents {
		if entry.ParentRef.Group != ref.Group || entry.ParentRef.key() != ref.key() {
			continue
		}
		section := closeness(entry.ParentRef.SectionName, ref.SectionName, l.Name)
		port := closeness(entry.ParentRef.Port, ref.Port, l.Port)
		accepted := entry.Conditions.get(acceptedType)
		fit := []int64{
			min(section, port, 1),
			section + port,
			int64(rota.OneIf(accepted.isTrue())),
			accepted.ObservedGeneration,
			int64(rota.OneIf(!entry.Conditions.get(resolvedRefsType).isFalse())),
		}
		if slices.Compare(fit, best) > 0 {
			best, out = fit, entry.Conditions
		}
	}
	return out
}

// closeness rates how well a field of an entry in the status fits. 0 means that the entry is about another listener.
func closeness[T comparable](inStatus, inSpec, ofListener T) int64 {
	var unset T
	switch inStatus {
	case inSpec:
		return 3
	case unset:
		return 1
	case ofListener:
		return 2
	}
	return 0
}

// isAccepted reports whether the status of a route says that one of its parents has accepted it.
func (r *gatewayRoute) isAccepted() bool {
	return slices.ContainsFunc(r.Spec.ParentRefs, func(ref parentRef) bool {
		return r.statusAt(ref, nil).get(acceptedType).isTrue()
	})
}

// refusedReferences returns the references of a route that its controller is known to have refused.
//
// ResolvedRefs is one condition for the whole route, although a broken /docs does not harm the other paths. So a
// reference counts as refused only if the message names it, or if no other reference can explain the condition.
func (t *translation) refusedReferences(r *gatewayRoute, status conditions) []reference {
	c := status.get(resolvedRefsType)
	if !c.isFalse() {
		return nil
	}
	candidates := r.references()
	named := immutable.Filter(candidates, func(x reference) bool { return x.isNamedIn(c.Message) })
	isOutdated := c.ObservedGeneration != 0 && c.ObservedGeneration < r.Generation
	switch {
	case len(named) > 0:
		candidates = named
	case isOutdated: // the refused reference may have been removed
		return nil
	}
	likely := immutable.Filter(candidates, func(x reference) bool { return t.mayExplain(x, r, c.Reason) })
	if len(likely) > 0 {
		candidates = likely
	}
	fitMessageAndReason := len(named) > 0 && len(likely) > 0
	if len(candidates) == 1 || fitMessageAndReason {
		return candidates
	}
	return nil
}

// mayExplain reports whether a reference fits a reason of the condition ResolvedRefs.
func (t *translation) mayExplain(x reference, r *gatewayRoute, reason string) bool {
	switch reason {
	case "RefNotPermitted":
		return x.Namespace != r.Namespace
	case "InvalidKind":
		return !x.isService()
	case "BackendNotFound":
		b := x.backend()
		return t.visibleService(b.service) == nil || t.faultOfBackend(b) != ""
	}
	return false
}

// isNamedIn reports whether a message contains NAMESPACE/NAME. A bare name could be any word of the message.
func (x reference) isNamedIn(message string) bool {
	isSeparator := func(c rune) bool { return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789-./", c) }
	return slices.ContainsFunc(strings.FieldsFunc(message, isSeparator), func(word string) bool {
		return strings.HasSuffix("/"+strings.TrimRight(word, "."), "/"+x.Namespace+"/"+x.Name)
	})
}

// warnOfStatus passes on the faults that controllers report for a route with published names. Not every fault moves
// clients, because rota cannot always tell whether it harms the ordinary request.
func (t *translation) warnOfStatus(r *gatewayRoute, attachments []attachment) {
	const reason = "RouteBroken"
	var texts []string
	for _, a := range attachments {
		c := a.parent.statusOf(a.listener).Conditions.get(programmedType)
		if (a.fault != nil || c.isFalse()) && a.overlaps() && !a.parent.selectsNoRoute(a.listener) {
			const form = "requests at the listener %s of %s may fail, because it reports %s; repair that listener"
			texts = append(texts, fmt.Sprintf(form, short(a.listener.Name), a.parentKey, cmp.Or(a.fault, &c)))
		}
	}
	for _, ref := range r.Spec.ParentRefs {
		if t.parentOf(ref).obstacle.kind == notSelected {
			continue
		}
		status := r.statusAt(ref, nil)
		for _, c := range status {
			isRefusal := c.isFalse() && (c.Type == acceptedType || c.Type == resolvedRefsType)
			if isRefusal || c.isTrue() && c.Type == partiallyInvalidType {
				const form = "requests may fail, because %s reports %s; correct the route, or the object to which it refers"
				texts = append(texts, fmt.Sprintf(form, ref.key(), c))
			}
		}
	}
	slices.Sort(texts)
	for _, x := range slices.Compact(texts) {
		t.notices.warn(r, reason, "%s", x)
	}
}
