package kube

import (
	"slices"
	"strconv"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// A DNS name becomes a service only after its publishers have found that this destroys no record, and reveals no
// address. The same applies to the first endpoints of its second address family. The publishers read the DNS in the
// background, so a translation never waits for them.

// NewName is a DNS name that objects ask for, and that is no service yet or gets its second address family.
type NewName struct {
	Service *rota.Service // what it would be; valid only during the call
	Status  []string      // the addresses in the status of its Service, which rota may have published before it lost its state
	Targets []string      // the addresses of its targets that rota publishes, and the target of the CNAME that it would get
	Proxied bool          // an object asks for Cloudflare's proxy
	Family  rota.Type     // not 0: the name is a service, and only its addresses of this type are new
}

// HeldName says why a NewName may not become a service yet.
type HeldName struct {
	Reason string // of the Event; empty: the DNS is being read for the first time
	Text   string
}

// NameJudge gets all new names of a source, and returns those that have to wait. It must not block.
type NameJudge func([]NewName) map[rota.Name]HeldName

// The values of HeldName.Reason.
const (
	ReasonNameInUse     = "NameInUse"
	ReasonDNSUnreadable = "DNSUnreadable"
	ReasonNotProxied    = "NotProxied"
)

// proxiedAnnotation is the annotation of external-dns that asks for Cloudflare's proxy, without its prefix.
const proxiedAnnotation = "cloudflare-proxied"

// SetNameJudge sets who judges the new names. Without a judge, all of them become services.
func (s *Source) SetNameJudge(judge NameJudge) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.judge = judge
}

func (s *Source) nameJudge() NameJudge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.judge
}

// ReconsiderNewNames makes the source translate its objects again. Call it when the NameJudge may decide differently.
func (s *Source) ReconsiderNewNames() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run != nil {
		s.run.wake()
	}
}

// holdBackNewNames removes the new names and families that have to wait from t.out, and tells their objects why.
// t.out must be sorted.
func (t *translation) holdBackNewNames() {
	if t.cluster.judge == nil {
		return
	}
	var names []NewName
	for i := range t.out {
		v := &t.out[i]
		if isDNSName := len(t.claims[v.Name]) > 0; !isDNSName {
			continue
		}
		isNew := t.before[v.Name] == nil && !t.cluster.state.ServiceList().Has(v.Name)
		if family := t.newFamily(v); isNew || family != 0 {
			names = append(names, t.newName(v, family))
		}
	}
	held := t.cluster.judge(names)
	omitted := map[rota.Name]bool{}
	for _, n := range names {
		why, isHeld := held[n.Service.Name]
		if !isHeld {
			continue
		}
		t.noticeHeld(n, why)
		if n.Family == 0 || !t.holdBackFamily(n.Service, n.Family) {
			omitted[n.Service.Name] = true
		}
	}
	t.out = slices.DeleteFunc(t.out, func(v rota.Service) bool { return omitted[v.Name] })
}

// newFamily returns the type of addresses with which a service would get its second address family, or 0.
func (t *translation) newFamily(v *rota.Service) rota.Type {
	old := t.before[v.Name]
	for _, family := range rota.AddressTypes {
		hadFamily := old != nil && slices.ContainsFunc(old.Endpoints, isOfFamily(family))
		gainsFamily := !hadFamily && slices.ContainsFunc(v.Endpoints, isOfFamily(family))
		if gainsFamily && t.cluster.state.MissingFamily(v.Name) == family {
			return family
		}
	}
	return 0
}

// holdBackFamily removes the endpoints of a family from a service. If these are all its endpoints, the service keeps its
// previous endpoints, so that the name does not become empty. The result is false if it has no previous version.
func (t *translation) holdBackFamily(v *rota.Service, family rota.Type) bool {
	v.Endpoints = immutable.WithoutFunc(v.Endpoints, isOfFamily(family)) // Other services share the slice.
	if hasEndpoints(v) {
		return true
	}
	old := t.before[v.Name]
	if old == nil {
		return false
	}
	v.Endpoints, v.ByName = old.Endpoints, old.ByName
	return true
}

func isOfFamily(family rota.Type) func(rota.Endpoint) bool {
	return func(e rota.Endpoint) bool { return rota.AddressType(e.Address) == family }
}

func (t *translation) newName(v *rota.Service, family rota.Type) NewName {
	n := NewName{Service: v, Family: family}
	n.Proxied = slices.ContainsFunc(t.claims[v.Name], func(c claim) bool { return t.asksForProxy(&c, v.Name) })
	if s := t.served[v.SameAs]; s != nil {
		for _, a := range statusAddresses(s.service) {
			n.Status = append(n.Status, a.String())
		}
	}
	for _, e := range v.ByName {
		t.cluster.targets.foreign = append(t.cluster.targets.foreign, e.Name) // The judgment changes if rota gets that name.
		n.Targets = append(n.Targets, t.addressesBehind(e.Name, map[rota.Name]bool{v.Name: true})...)
		isService := t.cluster.state.ServiceList().Has(e.Name) // A new target may be held back itself.
		if isService && t.publishes(e.Name) && t.whyNoAlias(v, e.Name) == "" {
			n.Targets = append(n.Targets, e.Name.String())
		}
	}
	return n
}

// addressesBehind returns the addresses of the endpoints that a name of rota has, or that its targets have.
func (t *translation) addressesBehind(n rota.Name, seen map[rota.Name]bool) (out []string) {
	if seen[n] {
		return nil
	}
	seen[n] = true
	for _, v := range t.servicesNamed(n) {
		for _, e := range v.Endpoints {
			out = append(out, e.Address.String())
		}
		for _, e := range v.ByName {
			out = append(out, t.addressesBehind(e.Name, seen)...)
		}
	}
	return out
}

// asksForProxy reports whether the object of a claim asks for Cloudflare's proxy, or an object whose settings it inherits.
func (t *translation) asksForProxy(c *claim, n rota.Name) bool {
	if d, ok := c.object.(*dnsEndpoint); ok && d.asksForProxy(n) {
		return true
	}
	for _, o := range slices.Concat([]object{c.object}, c.settingsFrom) {
		if o == nil {
			continue
		}
		if key, value := externalAnnotation(t.source, o, proxiedAnnotation); key != "" {
			return isTrue(value)
		}
	}
	return false
}

func isTrue(value string) bool {
	b, err := strconv.ParseBool(value)
	return err == nil && b
}

func (t *translation) noticeHeld(n NewName, why HeldName) {
	v := n.Service
	if why.Reason == "" {
		lacksAnswer := n.Family == 0 && slices.Contains(v.Publish, rota.Embedded)
		t.cluster.awaitsDNS = t.cluster.awaitsDNS || lacksAnswer
		return
	}
	for _, c := range t.claims[v.Name] {
		t.notices.warn(c.object, why.Reason, "%s", why.Text)
	}
}
