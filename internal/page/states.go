package page

import (
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// look is how a state is shown: by a word, a shape and a color, so that none of the three is needed to understand it.
type look struct {
	Word  string
	Icon  string // id of a symbol in icons.templ
	Class string // of the style sheet, which gives the color
}

var (
	lookUp       = look{"up", "up", "up"}
	lookPart     = look{"degraded", "part", "part"}
	lookDown     = look{"down", "down", "down"}
	lookPanic    = look{"panic", "panic", "panic"}
	lookDraining = look{"draining", "drain", "drain"}
	lookUnknown  = look{"unknown", "unknown", "unknown"}
	lookHeld     = look{"held", "held", "held"}
	lookFailing  = look{"failing", "fail", "fail"}
	lookAction   = look{"action", "person", "drain"}
)

// as returns the look with another word.
func (l look) as(word string) look {
	l.Word = word
	return l
}

// harmless returns the look for something that makes no client fail: red becomes amber.
func (l look) harmless() look {
	if l.Class == lookDown.Class || l.Class == lookFailing.Class {
		l.Class = lookPart.Class
	}
	return l
}

// rowLook shows a service with its word for people, in the color of its level.
func rowLook(s *status.ServiceView) look {
	l := levelLook(s.Level)
	switch {
	case l == lookUp && s.Status == "disabled":
		l = lookUnknown
	case l == lookUp && s.Held+s.Draining > 0: // nothing has failed
		l = lookDraining
	}
	return l.as(s.Label())
}

// badgeLook is rowLook for a badge, which has no room for a problem beside it. If the word would sound better than the
// level, the badge shows the level.
func badgeLook(s *status.ServiceView) look {
	l := levelLook(s.Level)
	if l != lookUp && (s.Served.Gets == status.GetsPlanned || s.Status == "disabled") {
		return l
	}
	if l == lookUp && s.Status == "disabled" {
		l = lookUnknown
	}
	return l.as(s.Label())
}

// healthLook returns the look of a verdict or a vote.
func healthLook(s rota.Status) look {
	switch s {
	case rota.Up:
		return lookUp
	case rota.Down:
		return lookDown
	case rota.Draining:
		return lookDraining
	}
	return lookUnknown
}

// levelLook returns the look of a level.
func levelLook(l status.Level) look {
	switch l {
	case status.LevelOutage:
		return lookDown.as(string(l))
	case status.LevelWarning:
		return lookPart.as(string(l))
	case status.LevelUnknown:
		return lookUnknown
	}
	return lookUp
}

// actionLook returns the look of what a person said of an endpoint.
func actionLook(a rota.Action) look {
	switch a {
	case rota.ActionDrain:
		return lookDraining
	case rota.ActionMaintenance:
		return lookDraining.as("maintenance")
	case rota.ActionForceUp:
		return lookUp.as("forced up")
	case rota.ActionForceDown:
		return lookDown.as("forced down")
	}
	return lookUnknown
}
