package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Each address of a host name or of a flattened alias is a candidate. But the configuration has only one endpoint for
// the name, so a name with many addresses must not outvote the other endpoints.

// A writtenEndpoint groups the candidates that come from one endpoint of the configuration.
type writtenEndpoint struct {
	priority  uint16
	flattened bool
	up, down  []int // These are positions in family.candidates.
}

// writtenEndpoints groups the candidates. It relies on the addresses of a name being adjacent.
func (f *family) writtenEndpoints(health healthView, lost map[siteKey]bool) (all []writtenEndpoint) {
	for i, s := range f.endpoints {
		if i == 0 || !s.isWrittenWith(f.endpoints[i-1]) {
			all = append(all, writtenEndpoint{priority: s.Priority, flattened: s.Endpoint.Flattened})
		}
		current := &all[len(all)-1]
		switch f.countsAs(i, health, lost) {
		case rota.Up:
			current.up = append(current.up, i)
		case rota.Down:
			current.down = append(current.down, i)
		}
	}
	return all
}

// isWrittenWith reports whether two addresses come from the same endpoint of the configuration.
func (s *EndpointState) isWrittenWith(other *EndpointState) bool {
	return s.Endpoint.Name != "" && s.Endpoint.Name == other.Endpoint.Name && s.Priority == other.Priority
}

// uncounted returns the positions of the candidates that fail_open_below ignores, so that a failed name counts only once.
func (f *family) uncounted(health healthView, lost map[siteKey]bool) positionSet {
	if !f.hasHostNames() {
		return nil
	}
	all := f.writtenEndpoints(health, lost)
	// These priorities have a configured endpoint that works, and has no failed address.
	hasFaultless := map[uint16]bool{}
	for _, w := range all {
		if len(w.up) > 0 && len(w.down) == 0 {
			hasFaultless[w.priority] = true
		}
	}
	ignored := positionSet{}
	for _, w := range all {
		if w.flattened {
			f.countAliasOnce(w, ignored)
			continue
		}
		// If only some addresses fail, and no other endpoint is healthy, the name may be a pool with a broken check.
		// Each failed address then counts.
		failsAsOne := len(w.up) == 0 || hasFaultless[w.priority]
		if failsAsOne && f.safety.ExceptsLostSites() {
			ignored.addAllButFirst(w.down)
		}
	}
	return ignored
}

// countAliasOnce ignores all addresses of a flattened alias except its healthiest address. By default, a dead alias is
// ignored completely, like a lost site.
func (f *family) countAliasOnce(alias writtenEndpoint, ignored positionSet) {
	ignored.addAllButFirst(alias.up)
	if len(alias.up) > 0 || f.safety.ExceptsLostSites() {
		ignored.addAll(alias.down)
	} else {
		ignored.addAllButFirst(alias.down)
	}
}

type positionSet map[int]bool

func (s positionSet) addAll(positions []int) {
	for _, i := range positions {
		s[i] = true
	}
}

func (s positionSet) addAllButFirst(positions []int) {
	if len(positions) > 0 {
		s.addAll(positions[1:])
	}
}

// FollowIPv4 handles the IPv6 addresses of a flattened alias that have no verdict. They get the health of the alias's
// IPv4 addresses. Otherwise, if the vantages lack IPv6, clients would never leave a dead alias.
func FollowIPv4(endpoints []EndpointState) {
	ipv4 := map[rota.Name][]EndpointState{}
	// One pass is enough, because the IPv4 addresses of a name come before its IPv6 addresses.
	for i := range endpoints {
		s := &endpoints[i]
		if !s.Endpoint.Flattened {
			continue
		}
		name := s.Endpoint.Name
		if s.Family == rota.TypeA {
			ipv4[name] = append(ipv4[name], *s)
		} else if s.Health == rota.Unknown {
			alias := joinAddresses(s.Endpoint, ipv4[name])
			s.Health, s.Since = alias.Health, alias.Since
			s.Unreachable, s.Closed, s.Disputed = alias.Unreachable, alias.Closed, alias.Disputed
		}
	}
}

// failedByMoving reports whether candidate i is a dead address to which a flattened alias has just moved. The new
// address never had clients, but the alias had clients at its former address.
func (f *family) failedByMoving(i int) bool {
	m := &f.candidates[i]
	isDeadAlias := f.endpoints[i].Endpoint.Flattened && !f.takenOut(i) && m.EffectiveHealth() == rota.Down
	if !isDeadAlias || f.prev.Mode != ModeNormal {
		return false
	}
	configured := indexOf(f.candidates)
	isFormerAddress := func(old Candidate) bool {
		return old.Priority == m.Priority && old.Serves() && configured.Find(old.Address) == nil
	}
	return slices.ContainsFunc(f.prev.Candidates, isFormerAddress)
}

// hostsWithinLimit returns the host names that still have an address in the answer after the step "limit".
func (f *family) hostsWithinLimit() map[rota.Name]bool {
	if !f.hasHostNames() || f.policy.Answers == 0 {
		return nil
	}
	out := map[rota.Name]bool{}
	for i, s := range f.endpoints {
		if f.candidates[i].Step == StepKept && s.Endpoint.Name != "" {
			out[s.Endpoint.Name] = true
		}
	}
	return out
}
