package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// sight is what the vantages see of endpoints that are down: the same of each.
type sight struct {
	monitor     string // of the check that fails, or of an alias; empty: none
	endpoints   []*rota.Endpoint
	class       rota.Class
	reason      string   // that most votes have
	by, against []string // vantages for which they are down, and up
	since       time.Time
	voices      int // votes that there are
}

// sights groups the failing endpoints of a service by what is seen of them, the largest group first, and of equal ones the newest.
func (v *evidence) sights(n rota.Name, failing []*rota.Endpoint) []sight {
	all := make([]sight, len(failing))
	for i, e := range failing {
		worst, _, _ := v.State.DecidingVerdict(n, e)
		all[i] = v.sight(e, worst, v.votes(worst.Target))
	}
	return groupSights(all)
}

// deadSights is sights for the endpoints that clients get although they fail.
func (v *evidence) deadSights(d *deadAnswer) []sight {
	all := make([]sight, len(d.failures))
	for i, f := range d.failures {
		all[i] = v.sight(f.Endpoint, f.verdict, f.votes)
	}
	return groupSights(all)
}

func groupSights(all []sight) []sight {
	var out []sight
	for _, s := range all {
		i := slices.IndexFunc(out, func(o sight) bool {
			sameFault := o.class == s.class && o.reason == s.reason
			sameMonitor := o.monitor == s.monitor && o.hasOwnMonitors() == s.hasOwnMonitors()
			sameVotes := slices.Equal(o.by, s.by) && slices.Equal(o.against, s.against)
			return sameFault && sameMonitor && sameVotes
		})
		if i < 0 {
			out = append(out, s)
			continue
		}
		out[i].endpoints = append(out[i].endpoints, s.endpoints...)
	}
	slices.SortStableFunc(out, func(a, b sight) int {
		return cmp.Or(cmp.Compare(len(b.endpoints), len(a.endpoints)), b.since.Compare(a.since))
	})
	return out
}

// sight returns what the vantages see of an endpoint that is down: now, or if that has changed already, at the time of the verdict.
func (v *evidence) sight(e *rota.Endpoint, worst rota.Verdict, votes []rota.Vote) sight {
	_, voices := v.State.Catalog().QuorumFor(worst.Target)
	s := sight{endpoints: []*rota.Endpoint{e}, voices: voices, since: worst.Since}
	if at := askedAt(e, worst.Target); e.OnlyMonitored() || at != cmp.Or(e.Monitor, e.Address).String() {
		s.monitor = at
	}
	isDown := func(x rota.Vote) bool { return x.Status == rota.Down || x.Status == rota.Draining }
	stored := !slices.ContainsFunc(votes, isDown)
	if stored {
		votes = worst.Votes
	}
	count := map[string]int{}
	for _, x := range votes {
		switch {
		case isDown(x):
			s.by = append(s.by, x.Vantage)
			reason := explain.FailureOf(x)
			count[reason]++
			if count[reason] > count[s.reason] || s.reason == "" {
				s.class, s.reason = x.Class, reason
			}
		case x.Status == rota.Up && !stored && v.hearsFrom(x.Vantage): // a verdict is often taken before the last vantages notice the fault
			s.against = append(s.against, x.Vantage)
		}
	}
	return s
}

// hasOwnMonitors reports whether each endpoint has a monitor of its own, which is probed in its place.
func (s *sight) hasOwnMonitors() bool { return s.monitor == "" && s.endpoints[0].Monitor.IsValid() }

// monitors returns the hosts that fail in place of the endpoints, or nil if the endpoints themselves fail.
func (s *sight) monitors() []string {
	if s.monitor != "" {
		return []string{s.monitor}
	}
	var out []string
	for _, e := range s.endpoints {
		if e.Monitor.IsValid() && e.Monitor != e.Address {
			out = append(out, e.Monitor.String())
		}
	}
	return humanize.Distinct(out)
}

// monitorsText returns such as "the monitor 192.0.2.5".
func monitorsText(hosts []string) string {
	if len(hosts) == 1 {
		return "the monitor " + hosts[0]
	}
	return "the monitors " + humanize.Names(hosts, maxNamed)
}

// sentence says who sees what, such as "fra1 and nyc1 cannot connect to 192.0.2.10 (refused), but ams1 still reaches it".
func (s *sight) sentence() string {
	names := addressesOf(s.endpoints)
	for i, e := range s.endpoints {
		if e.OnlyMonitored() {
			names[i] = e.Name.Short()
		} else if e.WrittenAsAlias() {
			names[i] = e.Name.Short() + " at " + names[i]
		}
	}
	them, many := humanize.Names(names, maxNamed), len(s.by) > 1
	if monitors := s.monitors(); len(monitors) > 0 {
		them, names = monitorsText(monitors)+" of "+them, monitors
	}
	who := humanize.Names(s.by, maxNamed)
	switch {
	case s.reason == rota.NameFailsReason:
		return them + ": " + s.reason
	case slices.Equal(s.by, []string{rota.OwnAgent}):
		return them + ": reported as down" + humanize.InBrackets(s.reason)
	case len(s.by) == 0 || s.voices == 1:
		who, many = "rota", false
	}
	phase, detail, _ := strings.Cut(s.reason, ": ")
	text, noConnection := "", phase == "connect" && detail != ""
	switch {
	case noConnection:
		text = fmt.Sprintf("%s cannot connect to %s (%s)", who, them, detail)
	case s.class == rota.ClassStatus && strings.HasPrefix(s.reason, "status "):
		status, _, _ := strings.Cut(s.reason, ",")
		text = fmt.Sprintf("%s %s %s from %s", who, verb("get", many), status, them)
	default:
		text = fmt.Sprintf("%s %s %s down%s", who, verb("find", many), them, humanize.InBrackets(s.reason))
	}
	if len(s.against) == 0 {
		return text
	}
	others := humanize.Names(s.against, maxNamed)
	it := "it"
	if len(names) > 1 {
		it = "them"
	}
	switch {
	case noConnection && len(s.against) > 1:
		return text + ", but " + others + " still reach " + it
	case noConnection:
		return text + ", but " + others + " still reaches " + it
	}
	return fmt.Sprintf("%s, but %s %s %s up", text, others, verb("find", len(s.against) > 1), it)
}

func verb(plural string, many bool) string {
	if many {
		return plural
	}
	return plural + "s"
}
