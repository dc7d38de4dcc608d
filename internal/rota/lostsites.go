package rota

import "slices"

// fail_open_below protects against a check that fails although the endpoints serve. If the same check passes at another site, and one site accepts no
// connections, the check is right: that site is lost. Its endpoints leave the answer and count neither as up nor as down.

// siteKey names the endpoints of one priority at one site.
type siteKey struct {
	priority uint16
	site     string
}

// siteState counts the endpoints of a siteKey that no person took out.
type siteState struct {
	up, down    int
	unreachable int  // of those that are down
	draining    int  // they still work; also those that a person drains
	wasLost     bool // in the last selection
}

func (f *family) siteKey(i int) siteKey {
	return siteKey{f.candidates[i].Priority, f.endpoints[i].endpoint.Site}
}

// isLost reports whether the candidate at a position, if it is down, is down with its site.
func (f *family) isLost(i int, lost map[siteKey]bool) bool {
	return len(lost) > 0 && f.candidates[i].Unreachable && lost[f.siteKey(i)]
}

// lostSites returns the sites that are lost. Most endpoints of such a site are unreachable, another site reaches fail_open_below,
// and one of these is true:
//   - all its endpoints are unreachable;
//   - another site of its priority has no failure at all, so a site that fails host by host causes no panic before its last host is gone;
//   - it was lost before, so it stays lost while its first hosts return.
func (f *family) lostSites(health healthView) map[siteKey]bool {
	if f.format < 7 || !f.safety.ExceptsLostSites() ||
		!slices.ContainsFunc(f.candidates, func(m Candidate) bool { return m.Unreachable }) {
		return nil
	}
	sites := f.countSites(health)
	workingSite, severalWork, hasFaultless := "", false, map[uint16]bool{}
	for k, x := range sites {
		if f.safety.enoughUp(x.up+x.draining, x.down) {
			workingSite, severalWork = k.site, severalWork || workingSite != "" && workingSite != k.site
		}
		if x.up > 0 && x.down == 0 {
			hasFaultless[k.priority] = true
		}
	}
	lost, names := map[siteKey]bool{}, map[string]bool{}
	for k, x := range sites {
		otherWorks := severalWork || workingSite != "" && workingSite != k.site
		whole := x.up+x.draining == 0 && x.unreachable == x.down
		if 2*x.unreachable > x.up+x.down && otherWorks && (whole || hasFaultless[k.priority] || x.wasLost) {
			lost[k], names[k.site] = true, true
		}
	}
	if f.safety.MaxSites > 0 && len(names) > f.safety.MaxSites {
		return nil
	}
	return lost
}

func (f *family) countSites(health healthView) map[siteKey]siteState {
	sites := map[siteKey]siteState{}
	for i := range f.candidates {
		m, k := &f.candidates[i], f.siteKey(i)
		if k.site == "" {
			continue
		}
		x := sites[k]
		switch h := health(m); {
		case f.servesAsLast(i), h == Draining && !f.takenOut(i):
			x.draining++
		case f.takenOut(i):
		case h == Up:
			x.up++
		case h == Down:
			x.down++
			if m.Unreachable {
				x.unreachable++
			}
		}
		if old := f.before.findAt(i, m.Address); old != nil && old.SiteLost {
			x.wasLost = true
		}
		sites[k] = x
	}
	return sites
}

// LostSites returns the sites that are lost in one address family of the service, sorted.
func (v *Service) LostSites(p *FamilyPick) []string {
	var out []string
	endpoints := v.indexed().endpoints
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.SiteLost {
			if e := endpoints.findAt(i, m.Address); e != nil {
				out = append(out, e.Site)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
