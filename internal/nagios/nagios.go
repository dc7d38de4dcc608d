// Package nagios describes the status of services in the format of a plugin for Nagios and Icinga: one line and an
// exit code. The rules are in a table in docs/guides/monitoring.md.
package nagios

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Code is the exit code of a plugin.
type Code int

// The exit codes of plugins.
const (
	OK Code = iota
	Warning
	Critical
	Unknown
)

func (c Code) String() string {
	return [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[c]
}

// rank orders codes from good to bad: OK, unknown, warning, critical.
func (c Code) rank() int { return [...]int{0, 2, 3, 1}[c] }

// Situation has the other data that Judge needs.
type Situation struct {
	Cluster    *status.ClusterStatus // nil: no cluster
	Vantages   status.VantageList
	Publishers []status.PublisherStatus
	Freeze     status.FreezeView
	Problems   []status.Problem
}

// JudgeAll returns the status of all services, with the worst ones first, and the number of those that are OK.
func JudgeAll(services []status.ServiceDetail, w *Situation) (code Code, text string, good int) {
	if len(services) == 0 {
		return Warning, "no service is configured", 0
	}
	texts, names := map[Code][]string{}, map[Code][]string{}
	for i := range services {
		c, text := Judge(&services[i], w)
		texts[c], names[c] = append(texts[c], text), append(names[c], services[i].Service.Service)
		if c.rank() > code.rank() {
			code = c
		}
	}
	good = len(texts[OK])
	out := []string{fmt.Sprintf("%d of %s OK", good, humanize.Count(len(services), "service"))}
	for _, c := range []Code{Critical, Warning, Unknown} {
		for _, same := range humanize.ByCause(len(texts[c]), func(i int) string { return texts[c][i] }) {
			who := names[c][same[0]]
			if n := len(same) - 1; n > 0 {
				who += fmt.Sprintf(" and %d more", n)
			}
			out = append(out, fmt.Sprintf("%v for %s: %s", c, who, texts[c][same[0]]))
		}
	}
	return code, strings.Join(out, "; "), good
}

// Judge returns the status of a service. Endpoints that an operator has taken out cause no alarm. A fault that
// prevents changes of the DNS does, even if clients do not notice it yet.
func Judge(s *status.ServiceDetail, w *Situation) (Code, string) {
	v := &s.Service
	code, why := OK, []string{}
	found := func(c Code, format string, args ...any) {
		text := fmt.Sprintf(format, args...)
		if c.rank() > code.rank() { // the worst is told first
			code = c
			why = append([]string{text}, why...)
			return
		}
		why = append(why, text)
	}
	ready, down, unknown, taken := 0, 0, 0, 0 // endpoints
	for _, e := range s.Members {
		switch {
		case e.State != "ready" && e.State != string(rota.ActionForceUp):
			taken++
		case e.Verdict == rota.Up || e.Trial || e.State == string(rota.ActionForceUp):
			ready++
		case e.Expected:
		case e.Verdict == rota.Down:
			down++
		case e.Verdict == rota.Unknown:
			unknown++
		}
	}
	failing := strings.Join(v.Failing, ", ")
	if len(v.Dead) > 0 && len(v.Notes) > 0 {
		found(Critical, "%s", v.Notes[0])
	}
	switch {
	case len(v.Replaced) > 0:
		found(Warning, "no new endpoint is up, so clients still get %s, no longer configured", humanize.Few(v.Replaced, " "))
	case len(s.Members) == 0 && len(v.Answer) == 0:
		found(Critical, "it has no endpoint, and nothing is answered")
	case len(s.Members) == 0:
		found(Warning, "it has no endpoint, and %s is answered instead", humanize.Few(v.Answer, " "))
	case v.Status == "disabled":
		found(OK, "it is disabled in the configuration")
	case ready == 0 && taken == len(s.Members):
		found(Warning, "all endpoints are taken out by hand")
	case ready == 0 && down > 0:
		found(Critical, "no endpoint is up (%s)", failing)
	case v.Lost != "":
		found(Critical, "no %s endpoint is up (%s)", v.Lost, failing)
	case v.PanicFor != "":
		found(Critical, "no site is left for %s (%s)", v.PanicFor, failing)
	case v.Status == "panic":
		found(Critical, "too few endpoints are up, so the answer also has some that are down (%s)", failing)
	case unknown > 0 && ready == 0:
		found(Unknown, "no endpoint has a verdict yet")
	case ready == 0:
		found(Critical, "no endpoint accepts clients (%s)", failing)
	case down > 0 && failing != "": // a service that waits for a person has only a dead address
		found(Warning, "%s", failing)
	}
	if unknown > 0 && ready > 0 && v.Status != "disabled" {
		found(Warning, "%s without a verdict", humanize.Count(unknown, "endpoint"))
	}
	switch {
	case len(v.Unexpected) > 0:
		found(Critical, "more endpoints are up than expect_up: %d, and %s is not answered", v.ExpectUp, humanize.Few(v.Unexpected, " "))
	case v.ExpectUp > v.Endpoints && v.Endpoints > 0:
		found(Warning, "expect_up is %d", v.ExpectUp)
	case v.ExpectedDown > 0:
		found(OK, "%d down, as expected", v.ExpectedDown)
	}
	if v.AwaitsFailback {
		better, _ := v.Failover().Words()
		found(Warning, "%s is up again, and waits for `rota failback %s`", better, text.ShellWord(v.Service))
	}
	for _, text := range v.Unreachable {
		found(Warning, "%s", text)
	}
	if len(v.Trials) > 0 {
		found(Warning, "no endpoint has passed %s yet, so this check is not used", strings.Join(v.Trials, ", "))
	}
	if taken > 0 && taken < len(s.Members) {
		found(OK, "%d taken out by hand", taken)
	}
	if len(v.Publish) == 0 {
		found(Warning, "it is published nowhere")
	}
	for _, p := range w.Publishers {
		if slices.Contains(v.Publish, p.Publisher) {
			judgePublisher(s, p, found)
		}
	}
	if c := w.Cluster; c != nil && !c.Leading && c.Leader != "" && slices.ContainsFunc(v.Publish, func(p string) bool { return p != rota.Embedded }) {
		found(OK, "only the leader %s knows the status of its publishers", c.Leader)
	}
	for _, f := range []*rota.Freeze{w.Freeze.Node, w.Freeze.Cluster} {
		if f != nil {
			found(Warning, "FROZEN: %s", f)
		}
	}
	for _, p := range w.Problems {
		if p.ClientsFail() && p.Node != "" && slices.ContainsFunc(v.Publish, func(p string) bool { return p != rota.Embedded }) {
			found(Warning, "%s: %s", p.Subject, strings.TrimSuffix(p.Text, "."))
		}
	}
	stops := slices.IndexFunc(w.Problems, func(p status.Problem) bool { return p.StopsVerdicts() && !p.Alone })
	switch c := w.Cluster; {
	case c != nil && !c.AloneSince.IsZero():
		found(Warning, "%s", strings.Join(append([]string{"this node decides alone, only for its own name server"}, c.Trouble...), "; "))
	case c != nil && c.Leader == "":
		found(Warning, "no node leads, so that nothing changes")
	case c != nil && !c.StaleSince.IsZero():
		found(Warning, "this node has no contact with the leader since %s", c.StaleSince.UTC().Format("15:04:05Z"))
	case c != nil && len(c.Trouble) > 0:
		found(Warning, "%s", strings.Join(c.Trouble, "; "))
	case w.Vantages.Voting >= 0 && w.Vantages.Voting < w.Vantages.Need:
		found(Warning, "too few vantages report for a verdict, %d of %d needed", w.Vantages.Voting, w.Vantages.Need)
	case stops >= 0:
		found(Warning, "%s", strings.TrimSuffix(w.Problems[stops].Text, "."))
	}
	count := fmt.Sprintf("%d of %s up", v.Up, humanize.Count(v.Endpoints, "endpoint"))
	if stops >= 0 || len(v.Dead) > v.Down { // the verdicts are old, or do not count
		return code, strings.Join(append(why, "last known: "+count), "; ")
	}
	return code, strings.Join(append([]string{count}, why...), "; ")
}

// judgePublisher adds the faults of a publisher that affect a service.
func judgePublisher(s *status.ServiceDetail, p status.PublisherStatus, found func(Code, string, ...any)) {
	name := rota.Name(s.Service.Service + ".")
	zone := zoneWith(p, name)
	if zone == nil {
		return
	}
	switch {
	case zone.State == "failing" || zone.Code == string(provider.CodeConflict):
		code := Warning
		if onlyDown(s, p.Publisher) {
			code = Critical
		}
		found(code, "publisher %s: %s", p.Publisher, zone.Error)
	case len(zone.HeldOf(name)) > 0:
		found(Warning, "publisher %s: a safety limit holds a change, see `rota plan`", p.Publisher)
	case zone.State == "dry-run" || zone.State == "released":
		found(OK, "publisher %s: %s, so that nothing is written", p.Publisher, zone.State)
	}
}

// zoneWith returns the zone of a publisher that has the name, or nil.
func zoneWith(p status.PublisherStatus, name rota.Name) *status.PublishedZone {
	var zone *status.PublishedZone
	for i, z := range p.Zones {
		if z.Zone == "" && zone == nil || name.In(z.Zone) && (zone == nil || z.Zone.Labels() > zone.Zone.Labels()) {
			zone = &p.Zones[i]
		}
	}
	return zone
}

// onlyDown reports whether the DNS of a publisher has only endpoints of the service that are down.
func onlyDown(s *status.ServiceDetail, publisher string) bool {
	n := 0
	for _, e := range s.Members {
		there := slices.ContainsFunc(e.Published, func(p status.PublishedIn) bool {
			return p.Publisher == publisher && (p.State == "in" || p.State == "leaving")
		})
		if there && e.Verdict != rota.Down {
			return false
		}
		if there {
			n++
		}
	}
	return n > 0
}

// maxText limits the text in characters, because NRPE before version 3 accepts only 1 KiB.
const maxText = 600

// Line returns the output of a plugin: the code, the text, and numbers for graphs.
func Line(c Code, s, numbers string) string {
	// In the output of a plugin, | separates the text from the numbers.
	s = strings.NewReplacer("|", "/", "\n", "; ").Replace(strings.TrimSpace(s))
	s = text.EscapeUnsafe(text.Hide(s), "")
	if r := []rune(s); len(r) > maxText {
		s = string(r[:maxText]) + "…"
	}
	if numbers != "" {
		s += " | " + numbers
	}
	return fmt.Sprintf("%v: %s", c, s)
}
