package config

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// needsChoice returns the settings of a service that need a choice for each query. weights and place say what the DNS in question can choose by.
func needsChoice(v *rota.Service, weights, place bool) (lost []string) {
	add := func(setting string, has bool) {
		if has {
			lost = append(lost, setting)
		}
	}
	lastWeight, differ := map[uint16]uint32{}, false // by priority
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		if e.Weight > 0 {
			differ = differ || lastWeight[e.Priority] != 0 && lastWeight[e.Priority] != e.Weight
			lastWeight[e.Priority] = e.Weight
		}
	}
	add("weights", !weights && differ && v.Policy.Pick != rota.PickRotate)
	add("policy.place", !place && hasPlace(v))
	add("policy.pick: sticky", v.Policy.Pick == rota.PickSticky)
	add("policy.balance", !weights && v.Policy.Balance != "" && (v.Policy.Answers == 0 || !v.PublishesElsewhere()))
	add("policy.slow_start", !weights && v.Policy.SlowStart > 0)
	return lost
}

// LostAtSecondaries returns the settings of a service that have no effect at the secondaries of rota's own name server.
func LostAtSecondaries(v *rota.Service) []string {
	lost := needsChoice(v, false, false)
	if takesTurns(v) {
		lost = append(lost, "the rotation of policy.answers")
	}
	return lost
}

// takesTurns reports whether more endpoints of a service may serve together than one answer has.
func takesTurns(v *rota.Service) bool {
	if v.Policy.Answers == 0 || v.Policy.Pick == rota.PickSticky || v.Policy.ExpectUp > 0 && v.Policy.ExpectUp <= v.Policy.Answers {
		return false
	}
	sizes := map[tier]int{}
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		at := tierOf(v, &e, rota.TypeA)
		if e.Address.Is6() {
			at.t = rota.TypeAAAA
		}
		if sizes[at]++; sizes[at] > v.Policy.Answers {
			return true
		}
	}
	return false
}

// Proxies returns the addresses with which the DNS of the publisher answers for names that it proxies, or nil.
func (p *Publisher) Proxies() []netip.Prefix {
	if s, ok := p.Settings.(settings.Proxying); ok {
		return s.Proxies()
	}
	return nil
}

// Lost returns the settings of a service that have no effect in the DNS of the publisher.
func (p *Publisher) Lost(v *rota.Service) []string {
	return needsChoice(v, p.writesWeights(v) || hasSRV(v), p.routing() != nil || p.Site != "")
}
