package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Each address of a host name or of a flattened alias is a candidate. But a person wrote one endpoint, and its owner chooses how many addresses it has.

// writtenEndpoint has the positions of the candidates that one endpoint of the configuration has become.
type writtenEndpoint struct {
	priority  uint16
	flattened bool
	up, down  []int
}

func (f *family) writtenEndpoints(health healthView, lost map[siteKey]bool) (out []writtenEndpoint) {
	for i, s := range f.endpoints {
		if e := s.Endpoint; i == 0 || e.Name == "" || e.Name != f.endpoints[i-1].Endpoint.Name || s.Priority != f.endpoints[i-1].Priority { // those of a name follow each other
			out = append(out, writtenEndpoint{priority: s.Priority, flattened: e.Flattened})
		}
		switch w := &out[len(out)-1]; f.countsAs(i, health, lost) {
		case rota.Up:
			w.up = append(w.up, i)
		case rota.Down:
			w.down = append(w.down, i)
		}
	}
	return out
}

// uncounted returns the positions of the candidates that count on neither side of fail_open_below because of their names:
//   - A flattened alias counts once, by its best address. If all fail, it is lost like a site: a panic would give clients its dead addresses, but no dead CNAME.
//   - The failed addresses of a host name count once if all fail, or if another endpoint of their priority has no failure. Otherwise the name may be a
//     whole pool with a broken check.
func (f *family) uncounted(health healthView, lost map[siteKey]bool) map[int]bool {
	if !f.hasHostNames() || !f.rules.namesFailAsOne {
		return nil
	}
	all, hasFaultless := f.writtenEndpoints(health, lost), map[uint16]bool{}
	for _, w := range all {
		hasFaultless[w.priority] = hasFaultless[w.priority] || len(w.up) > 0 && len(w.down) == 0
	}
	out := map[int]bool{}
	countOnly := func(n int, positions []int) {
		for _, i := range positions[min(n, len(positions)):] {
			out[i] = true
		}
	}
	for _, w := range all {
		switch excepts := f.safety.ExceptsLostSites(); {
		case w.flattened:
			countOnly(1, w.up)
			countOnly(rota.OneIf(len(w.up) == 0 && !excepts), w.down)
		case excepts && (len(w.up) == 0 || hasFaultless[w.priority]):
			countOnly(1, w.down)
		}
	}
	return out
}

// FollowIPv4 gives those IPv6 addresses of flattened aliases that have no verdict the health of their alias. Otherwise, with vantages that lack IPv6,
// clients would never leave a dead alias.
func FollowIPv4(endpoints []EndpointState) {
	ipv4 := map[rota.Name][]EndpointState{}
	for i := range endpoints { // of each name, IPv4 comes first
		switch s := &endpoints[i]; {
		case !s.Endpoint.Flattened:
		case s.Family == rota.TypeA:
			ipv4[s.Endpoint.Name] = append(ipv4[s.Endpoint.Name], *s)
		case s.Health == rota.Unknown:
			alias := joinAddresses(s.Endpoint, ipv4[s.Endpoint.Name])
			s.Health, s.Since, s.Unreachable = alias.Health, alias.Since, alias.Unreachable
			s.Disputed = alias.Disputed
		}
	}
}

// failedByMoving reports whether the candidate at a position is a dead address of a flattened alias whose priority has served, perhaps with former addresses.
func (f *family) failedByMoving(i int) bool {
	m := &f.candidates[i]
	return f.endpoints[i].Endpoint.Flattened && !f.takenOut(i) && m.EffectiveHealth() == rota.Down && f.prev.Mode == ModeNormal &&
		slices.ContainsFunc(f.prev.Candidates, func(old Candidate) bool {
			return old.Priority == m.Priority && old.Serves() && !slices.ContainsFunc(f.candidates, func(now Candidate) bool { return now.Address == old.Address })
		})
}

// hostsWithinLimit returns the host names of which Policy.Answers has kept an address, after run.
func (f *family) hostsWithinLimit() map[rota.Name]bool {
	if !f.hasHostNames() || f.policy.Answers == 0 || !f.rules.sameHostsInFamilies {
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
