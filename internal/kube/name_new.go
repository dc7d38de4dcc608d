package kube

import (
	"slices"
	"strconv"

	"github.com/rota-dns/rota/internal/rota"
)

// A DNS name becomes a service only after its publishers have found that this destroys no record, and reveals no
// address. They read the DNS in the background, so a translation never waits for them.

// NewName is a DNS name that objects ask for, and that is no service yet.
type NewName struct {
	Service *rota.Service // what it would be; valid only during the call
	Status  []string      // the addresses in the status of its Service, which rota may have published before it lost its state
	Targets []string      // the addresses of its targets that rota publishes, and the target of the CNAME that it would get
	Proxied bool          // an object asks for Cloudflare's proxy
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

// holdBackNewNames removes the new names that have to wait from t.out, and tells their objects why.
// t.out must be sorted.
func (t *translation) holdBackNewNames() {
	if t.cluster.judge == nil {
		return
	}
	var names []NewName
	for i := range t.out {
		v := &t.out[i]
		isDNSName := len(t.claims[v.Name]) > 0
		if isDNSName && t.before[v.Name] == nil && !t.cluster.state.ServiceList().Has(v.Name) {
			names = append(names, t.newName(v))
		}
	}
	held := t.cluster.judge(names)
	t.out = slices.DeleteFunc(t.out, func(v rota.Service) bool {
		why, isHeld := held[v.Name]
		if isHeld {
			t.noticeHeld(&v, why)
		}
		return isHeld
	})
}

func (t *translation) newName(v *rota.Service) NewName {
	n := NewName{Service: v, Proxied: slices.ContainsFunc(t.claims[v.Name], func(c claim) bool { return t.asksForProxy(&c, v.Name) })}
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

func (t *translation) noticeHeld(v *rota.Service, why HeldName) {
	if why.Reason == "" {
		t.cluster.awaitsDNS = t.cluster.awaitsDNS || slices.Contains(v.Publish, rota.Embedded)
		return
	}
	for _, c := range t.claims[v.Name] {
		t.notices.warn(c.object, why.Reason, "%s", why.Text)
	}
}
