//go:build linux

package outage

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/incident"
)

// toldWithin is how much a time in an incident may differ from what clients saw.
const toldWithin = 3 * time.Second

// judgeIncidents returns what the nodes that clients reach tell wrongly of the outage.
func (l *lab) judgeIncidents() (wrong []string) {
	for i, site := range l.nodes {
		if !l.reached(site) {
			continue
		}
		var list struct{ Items []incident.Incident }
		out, err := l.command(i, "get", "incidents", "-o", "json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &list)
		}
		told := ""
		for _, x := range list.Items {
			told += x.Text() + "\n"
		}
		if *logs {
			fmt.Printf("\n== incidents of n%d: %s\n%s", i, l.name, told)
		}
		switch closed := l.pools[0].hosts[0].address.String(); {
		case err != nil:
		case l.hasFirewall(): // the nodes disagree, so no incident has a verdict or knows what clients reach
			if !strings.Contains(told, closed) {
				err = fmt.Errorf("no incident names %s", closed)
			}
		default:
			err = l.checkIncidents(site, slices.DeleteFunc(list.Items, func(x incident.Incident) bool { return lastStep(&x, "down").IsZero() }))
		}
		if err != nil {
			wrong = append(wrong, fmt.Sprintf("%s, at %s: incidents of n%d: %v\n%s", l.name, l.began.UTC().Format(time.TimeOnly), i, err, told))
		}
	}
	return wrong
}

func lastStep(x *incident.Incident, kind string) (at time.Time) {
	for _, s := range x.Timeline {
		if s.Kind == kind {
			at = s.At
		}
	}
	return at
}

// checkIncidents compares the incidents of endpoints with what a node in a site could see.
func (l *lab) checkIncidents(site string, all []incident.Incident) error {
	if len(all) != 1 {
		return fmt.Errorf("%d incidents of endpoints, want 1", len(all))
	}
	fails := func(h host) bool {
		return h.fate != lives || !l.reached(h.site) || l.line != lineWorks && h.site != site
	}
	x, names, named, impact := &all[0], 0, false, incident.ImpactFailover
	for _, p := range l.pools {
		if names += len(p.names); !slices.ContainsFunc(p.hosts, func(h host) bool { return !fails(h) }) {
			impact = incident.ImpactOutage
		}
		for _, h := range p.hosts {
			blamed := slices.Contains(strings.Fields(strings.ReplaceAll(x.Title, ",", "")), h.address.String()) || slices.Contains(x.Sites, h.site)
			if named = named || blamed; blamed && !fails(h) {
				return fmt.Errorf("%v has not failed", h.address)
			}
		}
	}
	switch after := x.Began.Sub(l.began); {
	case !named || x.ServiceCount != names || x.Failures != 1 || !x.Ended.IsZero():
		return fmt.Errorf("want a failed host or site, %d services, and one failure that lasts", names)
	case l.line != lineFailedBefore && (after < -toldWithin || after > timing.Interval+toldWithin):
		return fmt.Errorf("it begins %v after the outage", after)
	case l.line != lineWorks: // no node knows what clients reach
		return nil
	case x.Impact != impact:
		return fmt.Errorf("the impact is %s, want %s", x.Impact, impact)
	case impact == incident.ImpactFailover:
		if told, seen := after+x.Affected, l.lostUntil(); (told - seen).Abs() > toldWithin {
			return fmt.Errorf("clients were lost until %v after the outage began, not %v", seen, told)
		}
	}
	return nil
}

// lostUntil returns when a name server of rota last gave an address that does not serve.
func (l *lab) lostUntil() (last time.Duration) {
	for _, s := range l.reachedOf(l.rota) {
		for _, x := range s.samples {
			if x.lost > 0 {
				last = max(last, x.at)
			}
		}
	}
	return last
}
