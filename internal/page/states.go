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

// serviceLook returns the look of a service's status, as status.ServiceView has it.
func serviceLook(status string) look {
	switch status {
	case "up":
		return lookUp
	case "degraded":
		return lookPart
	case "down":
		return lookDown
	case "empty":
		return lookDown.as("empty")
	case "panic":
		return lookPanic
	case "draining":
		return lookDraining
	case "warmup":
		return lookUnknown.as("warmup")
	case "disabled":
		return lookUnknown.as("disabled")
	}
	return lookUnknown
}

// summaryLook shows a service in a row or a badge, in the color of its level. The word is the status, or the level if the status would sound better.
func summaryLook(s *status.ServiceView) look {
	l, own := levelLook(s.Level), serviceLook(s.Status)
	switch {
	case l == lookUp && s.Status == "disabled":
		return own
	case l != lookUp && (s.Status == "up" || s.Status == "disabled"), s.Level == status.LevelOutage && s.Status == "degraded":
		return l
	}
	return l.as(own.Word)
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
