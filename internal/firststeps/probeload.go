package firststeps

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Rates of probes a second at one server. Each probe may request a home page, which can be costly.
const (
	maxProbeRate   = 20 // what `rota init` aims at
	heavyProbeRate = 25 // above this, `rota doctor` adds a note
)

// serverLoad is what one vantage sends to one address.
type serverLoad struct {
	checks int
	rate   float64 // probes a second
}

// gentleInterval returns the shortest interval, in whole seconds, at which the checks stay within maxProbeRate.
func (l serverLoad) gentleInterval() time.Duration {
	return time.Duration((l.checks+maxProbeRate-1)/maxProbeRate) * time.Second
}

func (l serverLoad) isHeavy() bool { return math.Round(l.rate) > heavyProbeRate }

type serverLoads map[netip.Addr]serverLoad

func (all serverLoads) add(a netip.Addr, checks int, interval time.Duration) {
	l := all[a]
	l.checks += checks
	l.rate += float64(checks) / cmp.Or(interval, rota.DefaultTiming().Interval).Seconds()
	all[a] = l
}

// loadsOf returns the load of the targets, which must be distinct, and of the new services.
func loadsOf(targets []rota.Target, services []Service) serverLoads {
	all := serverLoads{}
	for _, t := range targets {
		if t.Check.Kind != rota.KindAgent {
			all.add(t.Address, 1, t.Check.Interval)
		}
	}
	for _, s := range services {
		checks := 1
		if strings.HasPrefix(s.Check, "[") { // ports 443 and 80
			checks = 2
		}
		for _, a := range slices.Concat(s.Addresses, s.Standbys) {
			all.add(a, checks, s.Interval)
		}
	}
	return all
}

// distinctTargets returns each target once, because services with the same target share its probes.
func distinctTargets(services []rota.Service) []rota.Target {
	byID := map[rota.TargetID]rota.Target{}
	for _, v := range services {
		for _, e := range v.Endpoints {
			for t := range e.Targets() {
				byID[t.ID] = t
			}
		}
	}
	return slices.Collect(maps.Values(byID))
}

// LimitProbes lengthens the interval of the services on crowded servers, and returns what the user should know. For
// example, 200 names on one server would send it 100 requests a second with fastInterval. existing are the services
// that the file has already. They count for the load, but keep their intervals.
func LimitProbes(services []Service, existing []rota.Service) (notes []string) {
	targets := distinctTargets(existing)
	before := loadsOf(targets, services)
	byChecks := func(a, b netip.Addr) int { return before[a].checks - before[b].checks }
	usual := rota.DefaultTiming().Interval
	var crowded []netip.Addr
	for i := range services {
		s := &services[i]
		busiest := slices.MaxFunc(slices.Concat(s.Addresses, s.Standbys), byChecks)
		needed := before[busiest].gentleInterval()
		if needed <= cmp.Or(s.Interval, usual) {
			continue
		}
		s.Interval = 0 // the default also gives each probe more time
		if needed > usual {
			s.Interval = needed
		}
		if !slices.Contains(crowded, busiest) {
			crowded = append(crowded, busiest)
		}
	}
	after := loadsOf(targets, services)
	for _, a := range crowded {
		load := after[a]
		note := fmt.Sprintf("%s has %d checks. To spare that server, rota checks each new name only every %v, "+
			"so the server gets about %.0f probes a second.", a, load.checks, max(load.gentleInterval(), usual), load.rate)
		if load.isHeavy() {
			note += " To lower this load, give the names that were already in the file the same interval."
		}
		notes = append(notes, note)
	}
	return notes
}

// ProbeLoad notes if a server gets very many probes. It names the server with the highest load, and counts the others.
func ProbeLoad(targets []rota.Target) []Finding {
	heavy := loadsOf(targets, nil)
	maps.DeleteFunc(heavy, func(_ netip.Addr, l serverLoad) bool { return !l.isHeavy() })
	if len(heavy) == 0 {
		return nil
	}
	addresses := slices.SortedFunc(maps.Keys(heavy), netip.Addr.Compare)
	worst := slices.MaxFunc(addresses, func(a, b netip.Addr) int { return cmp.Compare(heavy[a].rate, heavy[b].rate) })
	load := heavy[worst]
	text := fmt.Sprintf("each node sends this server about %.0f probes a second for %s",
		load.rate, humanize.Count(load.checks, "check"))
	if others := len(heavy) - 1; others > 0 {
		text += fmt.Sprintf(", and more than %d a second to %s", heavyProbeRate, humanize.Count(others, "other server"))
	}
	return []Finding{{
		About: "load on " + worst.String(),
		Text:  text,
		Cure:  fmt.Sprintf("if that is too much, set `interval: %.0fs` for these checks", load.gentleInterval().Seconds()),
	}}
}
