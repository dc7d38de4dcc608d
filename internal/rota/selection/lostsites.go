package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// fail_open_below protects against a check that fails although the endpoints work. But if one site fails while the same
// check passes at another site, the check is right, and the site is "lost". Its dead endpoints leave the answer, and do
// not count for fail_open_below.

// A siteKey identifies the endpoints of one priority at one site.
type siteKey struct {
	priority uint16
	site     string
}

func (f *family) siteKey(i int) siteKey {
	return siteKey{f.candidates[i].Priority, f.endpoints[i].Endpoint.Site}
}

// siteState counts the endpoints of a siteKey.
type siteState struct {
	up, down    int
	unreachable int  // These endpoints are down because of a timeout or a failed connection.
	errors      int  // These endpoints answer with errors, while the same checks pass elsewhere.
	draining    int  // These endpoints are drained or draining, and still work.
	wasLost     bool // The site was lost in the previous selection.
}

// isLost reports whether the loss of its site explains a failure of candidate i.
func (f *family) isLost(i int, lost map[siteKey]bool) bool {
	return len(lost) > 0 && lost[f.siteKey(i)]
}

// lostSites returns the sites that are lost. If they are more than max_sites allows, no site counts as lost.
func (f *family) lostSites(health healthView) map[siteKey]bool {
	if !f.mayHaveLostSites() {
		return nil
	}
	sites := f.countSites(health)
	alive := survivors{sites: map[string]bool{}, working: map[uint16]bool{}, faultless: map[uint16]bool{}}
	for key, site := range sites {
		alive.addIfWorking(key, site, &f.safety)
	}
	// A site has one key for each of its priorities, but counts only once for max_sites.
	lost, lostNames := map[siteKey]bool{}, map[string]bool{}
	for key, site := range sites {
		if alive.confirmLoss(key, site) {
			lost[key] = true
			lostNames[key.site] = true
		}
	}
	if f.safety.MaxSites > 0 && len(lostNames) > f.safety.MaxSites {
		return nil
	}
	return lost
}

// mayHaveLostSites is a quick test that saves counting the sites of a healthy service.
func (f *family) mayHaveLostSites() bool {
	if !f.safety.ExceptsLostSites() {
		return false
	}
	return slices.ContainsFunc(f.candidates, func(m Candidate) bool {
		return m.Unreachable || m.isDownOrReturning()
	})
}

// isDownOrReturning reports whether the endpoint is down, or has not returned to the answer since its last failure.
func (m Candidate) isDownOrReturning() bool { return m.Health == rota.Down || !m.Left.IsZero() }

// survivors describes the sites that still work. They show that the check is right.
type survivors struct {
	sites     map[string]bool // These sites reach fail_open_below, if their draining endpoints count as up.
	working   map[uint16]bool // These priorities have a site that reaches fail_open_below.
	faultless map[uint16]bool // These priorities have a site without any failure.
}

func (s survivors) addIfWorking(key siteKey, site siteState, safety *rota.Safety) {
	if safety.EnoughUp(site.up+site.draining, site.down) {
		s.sites[key.site] = true
	}
	if safety.EnoughUp(site.up, site.down) {
		s.working[key.priority] = true
	}
	if site.up > 0 && site.down == 0 {
		s.faultless[key.priority] = true
	}
}

// confirmLoss reports whether a site counts as lost.
func (s survivors) confirmLoss(key siteKey, site siteState) bool {
	otherSurvivors := len(s.sites) - rota.OneIf(s.sites[key.site])
	if otherSurvivors == 0 {
		return false // No other site shows that the check is right.
	}
	total := site.up + site.down
	failed := site.unreachable + site.errors
	allFailed := failed > 0 && failed == total && site.draining == 0
	switch {
	case allFailed:
		return true
	case site.unreachable > total/2:
		// A site that dies or returns host by host must not cause a panic on the way.
		return site.wasLost || s.faultless[key.priority]
	case failed > total/2:
		// Errors are weaker evidence, so they only keep a site lost that was already lost.
		return site.wasLost && s.working[key.priority]
	}
	return false
}

// countSites counts the candidates of each site. Endpoints without a site are left out.
func (f *family) countSites(health healthView) map[siteKey]siteState {
	sites := map[siteKey]siteState{}
	var passing checkSet // The set is computed only when it is first needed.
	for i := range f.candidates {
		m, key := &f.candidates[i], f.siteKey(i)
		if key.site == "" {
			continue
		}
		site := sites[key]
		status := f.statusAtSite(i, health)
		site.add(status, m.Unreachable)
		hasErrors := status == rota.Down && !m.Unreachable
		if hasErrors {
			if passing == nil {
				passing = f.passingChecks(health)
			}
			// An error counts against the site only if other endpoints pass the same checks.
			site.errors += rota.OneIf(passing.hasAllOf(f.endpoints[i].Endpoint))
		}
		if old := f.previous(i); old != nil && old.SiteLost {
			site.wasLost = true
		}
		sites[key] = site
	}
	return sites
}

// statusAtSite returns how candidate i counts for its site. Unknown means that the candidate does not count.
func (f *family) statusAtSite(i int, health healthView) rota.Status {
	switch {
	case f.isDrainedAndUp(i):
		return rota.Draining
	case f.takenOut(i):
		return rota.Unknown
	}
	return health(&f.candidates[i])
}

func (s *siteState) add(status rota.Status, unreachable bool) {
	switch status {
	case rota.Up:
		s.up++
	case rota.Draining:
		s.draining++
	case rota.Down:
		s.down++
		s.unreachable += rota.OneIf(unreachable)
	}
}

type checkSet map[checkOutline]bool

// A checkOutline identifies a check. It omits the settings that differ from host to host, such as the Host header.
type checkOutline struct {
	name, path string
	kind       rota.Kind
}

func outlineOf(c *rota.Check) checkOutline { return checkOutline{c.Name, c.Path, c.Kind} }

// hasAllOf reports whether the set contains all required checks of an endpoint.
func (s checkSet) hasAllOf(e *rota.Endpoint) bool {
	for _, use := range e.Checks {
		if !use.Observe && !s[outlineOf(use.Check)] {
			return false
		}
	}
	return true
}

// passingChecks returns the required checks of the endpoints that are really up.
func (f *family) passingChecks(health healthView) checkSet {
	passing := checkSet{}
	for i := range f.candidates {
		m := &f.candidates[i]
		isOnlyForcedUp := m.Cause == CauseForcedUp && m.Health != rota.Up
		if health(m) != rota.Up || isOnlyForcedUp {
			continue
		}
		for _, use := range f.endpoints[i].Endpoint.Checks {
			if !use.Observe {
				passing[outlineOf(use.Check)] = true
			}
		}
	}
	return passing
}

// LostSites returns the sorted names of the sites that are lost in one address family of the service.
func LostSites(v *rota.Service, p *FamilyPick) []string {
	var out []string
	endpoints := v.Indexed().ByAddress
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.SiteLost {
			if e := endpoints.FindAt(i, m.Address); e != nil {
				out = append(out, e.Site)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
