package client

import (
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
)

// Older nodes send some facts only inside a sentence. This file searches for the words of those releases.

// olderCode returns the code of an error of a node that sends no codes, as far as the commands need it.
func olderCode(p *Problem) string {
	if p.Detail == "no such path; /openapi.json lists them" {
		return api.CodeNoSuchPath
	}
	return ""
}

// deriveLevels adds what a node of an earlier version leaves out: levels, scopes, causes and effects. Such a node does
// not say enough to recognize the outages of name servers, except that of DNSSEC.
func deriveLevels(services []status.ServiceView, problems []status.Problem) {
	byStatus := map[string]status.Level{}
	for i := range services {
		if s := &services[i]; s.Level == "" {
			byStatus[s.Service] = levelByStatus(s)
		}
	}
	for i := range problems {
		p := &problems[i]
		if p.Level != "" {
			continue
		}
		if p.Zone != "" {
			p.Zones = []string{p.Zone}
		}
		first, rest, _ := strings.Cut(p.Text, ". ")
		p.Cause = first
		switch {
		case p.ClientsFail():
			p.Level, p.Effect = status.LevelOutage, first
			p.Cause, _, _ = strings.Cut(rest, ". ")
		case p.Bogus:
			p.Level = status.LevelOutage
		case p.OnlyPlace:
			p.Level = status.LevelNote
		case p.Kind == "node": // it may be the node that answers
			p.Scope = status.ScopeAll
		case p.Kind == "differs" && p.Zone == "" && p.Service == "": // it is about several zones, and names none
			p.Scope = status.ScopePublisher
		case p.Kind == "panic", p.Kind == "warmup":
			for _, name := range p.Named() {
				p.Level = p.Level.Worse(byStatus[name])
			}
			if p.Level == status.LevelOK { // the service has changed between the two requests
				p.Level = ""
			}
		}
		p.SetDefaults()
	}
	levelOf := status.ServiceLevels(problems)
	for i := range services {
		if s := &services[i]; s.Level == "" {
			s.Level = levelOf(s).Worse(byStatus[s.Service])
		}
	}
}

// levelByStatus returns the level that follows from a service of an older node alone. Its problem may not be listed.
func levelByStatus(s *status.ServiceView) status.Level {
	switch {
	case len(s.Dead) > 0:
		return status.LevelOutage
	case s.Status == "disabled":
		return status.LevelOK
	case len(s.Replaced) > 0, s.Status == "panic" && s.Held == s.Endpoints:
		return status.LevelWarning
	case s.Status == "down", s.Status == "panic", s.Status == "empty", s.Lost != "", len(s.Unexpected) > 0:
		return status.LevelOutage
	case s.Status == "warmup" && s.Up == 0:
		return status.LevelUnknown
	case s.Held == 0 && s.Down+s.Unknown > s.ExpectedDown, s.Blocked == "failing", s.Blocked == "held":
		return status.LevelWarning
	}
	return status.LevelOK
}
