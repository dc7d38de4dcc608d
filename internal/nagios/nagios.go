// Package nagios describes the status of services in the format of a plugin for Nagios and Icinga: one line and an
// exit code. The code is the level that internal/status gives; docs/guides/monitoring.md has the cases.
package nagios

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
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

var codes = map[problem.Level]Code{
	problem.LevelOutage: Critical, problem.LevelWarning: Warning, problem.LevelUnknown: Unknown,
	problem.LevelNote: OK, problem.LevelOK: OK,
}

// All returns the status of the whole installation with the worst services first, and the number of those that are OK.
func All(services []status.ServiceView, problems []problem.Problem) (code Code, line string, good int) {
	if len(services) == 0 {
		return Warning, "no service is configured", 0
	}
	describe := describer(problems)
	texts, described := map[Code][]string{}, map[Code][]*status.ServiceView{}
	for i := range services {
		s := &services[i]
		if c := codes[s.Level]; c == OK {
			good += 1 + s.Similar
		} else {
			texts[c], described[c] = append(texts[c], describe(s)), append(described[c], s)
		}
	}
	out := []string{fmt.Sprintf("%d of %s OK", good, humanize.Count(status.CountServices(services), "service"))}
	for _, c := range []Code{Critical, Warning, Unknown} {
		for _, same := range humanize.ByCause(len(texts[c]), func(i int) string { return texts[c][i] }) {
			who, more := described[c][same[0]].Service, len(same)-1
			for _, i := range same {
				more += described[c][i].Similar
			}
			if more > 0 {
				who += fmt.Sprintf(" and %d more", more)
			}
			out = append(out, fmt.Sprintf("%v for %s: %s", c, who, texts[c][same[0]]))
		}
		for _, p := range problems {
			if codes[p.Level] == c && !isShownWithServices(&p, services) {
				out = append(out, fmt.Sprintf("%v for %s: %s", c, p.Subject, p.Brief()))
			}
		}
	}
	return codes[status.WorstLevel(services, problems)], strings.Join(out, "; "), good
}

// isShownWithServices reports whether a problem affects a service whose level is as bad as its own.
func isShownWithServices(p *problem.Problem, services []status.ServiceView) bool {
	affects := status.Affects(p)
	return slices.ContainsFunc(services, func(s status.ServiceView) bool { return s.Level.Compare(p.Level) <= 0 && affects(&s) })
}

// Service returns the status of one service.
func Service(s *status.ServiceView, problems []problem.Problem) (Code, string) {
	return codes[s.Level], describer(problems)(s)
}

// describer returns a function that says how many endpoints of a service are up, and which problems affect it.
func describer(problems []problem.Problem) func(*status.ServiceView) string {
	affects := make([]func(*status.ServiceView) bool, len(problems))
	for i := range problems {
		affects[i] = status.Affects(&problems[i])
	}
	return func(s *status.ServiceView) string {
		var why []string
		if s.Similar > 0 { // they have the same problem, but perhaps other addresses
			s = new(*s)
			s.Failing, s.Notes = nil, nil
		}
		if len(s.Dead) > 0 && len(s.Notes) > 0 {
			why = append(why, s.Notes[0])
		}
		remembered := len(s.Dead) > s.Down
		for i := range problems {
			p := &problems[i]
			if !affects[i](s) {
				continue
			}
			remembered = remembered || p.StopsVerdicts() && !p.Alone
			ofEndpoints := p.Scope == problem.ScopeServices && problem.TraitsOf(p.Kind).Rank > 0 && p.Node == "" // not the leader's report
			if !ofEndpoints || len(s.Failing) == 0 {                                                             // Failing says more, and the API lists only the worst problems
				why = append(why, p.Brief())
			}
		}
		why = append(why, remarks(s)...)
		if warning := s.Served.LastResortWarning(); warning != "" {
			why = slices.Insert(why, 0, warning) // the end of a long line is cut off
		}
		count := fmt.Sprintf("%d of %s up", s.Up, humanize.Count(s.Endpoints, "endpoint"))
		if remembered { // the verdicts are old, or do not count
			return strings.Join(append(why, "last known: "+count), "; ")
		}
		return strings.Join(append([]string{count}, why...), "; ")
	}
}

// remarks returns what a service itself says of its state.
func remarks(s *status.ServiceView) []string {
	var out []string
	add := func(applies bool, format string, args ...any) {
		if applies {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	add(s.Lost != "", "no %s endpoint is up", s.Lost)
	add(len(s.Failing) > 0, "%s", strings.Join(s.Failing, ", "))
	add(s.AwaitsFailback, "to end the failover: `rota failback %s`, but %s", text.ShellWord(s.Service), status.FailbackCondition)
	add(len(s.Trials) > 0, "no endpoint has passed %s yet, so this check is not used", strings.Join(s.Trials, ", "))
	add(len(s.Publish) == 0, "it is published nowhere")
	add(s.Status == selection.ServiceDisabled, "it is disabled in the configuration")
	add(s.ExpectedDown > 0, "%d down, as expected", s.ExpectedDown)
	add(s.Held > 0, "%d with an override", s.Held)
	add(s.Blocked.Traits().IsIntended, "%s", s.Obstacle)
	return out
}

// maxText limits the text in bytes, because NRPE before version 3 accepts only 1 KiB.
const maxText = 600

// Line returns the output of a plugin: the code, the text, and numbers for graphs.
func Line(c Code, s, numbers string) string {
	// In the output of a plugin, | separates the text from the numbers.
	s = strings.NewReplacer("|", "/", "\n", "; ").Replace(strings.TrimSpace(s))
	s = text.Truncate(text.EscapeUnsafe(text.Hide(s), ""), maxText)
	if numbers != "" {
		s += " | " + numbers
	}
	return fmt.Sprintf("%v: %s", c, s)
}
