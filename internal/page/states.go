package page

import (
	"fmt"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// look is how a state is shown: by a word, a shape and a color, so that none of the three is needed to understand it.
type look struct {
	Word  string
	Icon  string // id of a symbol in layout.templ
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
	case l == lookUp && s.Status == selection.ServiceDisabled:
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
	if l != lookUp && (s.Served.Gets == problem.GetsPlanned || s.Status == selection.ServiceDisabled) {
		return l
	}
	if l == lookUp && s.Status == selection.ServiceDisabled {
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
func levelLook(l problem.Level) look {
	switch l {
	case problem.LevelOutage:
		return lookDown.as(string(l))
	case problem.LevelWarning:
		return lookPart.as(string(l))
	case problem.LevelUnknown:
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

// icons has the shapes of states as paths in a square of 16 × 16 units, by name.
var icons = []struct{ Name, Path string }{
	{"up", "M8 2.5a5.5 5.5 0 1 0 .01 0z"},
	{"part", "M8 1.5a6.5 6.5 0 1 0 6.5 6.5H8z"},
	{"down", "M1 1h14v14H1zM4.6 3.2 3.2 4.6 6.6 8l-3.4 3.4 1.4 1.4L8 9.4l3.4 3.4 1.4-1.4L9.4 8l3.4-3.4-1.4-1.4L8 6.6z"},
	{"panic", "M8 0l8 8-8 8-8-8zM7 3.5h2v5.5H7zM7 10.5h2v2H7z"},
	{"drain", "M1 2h2v5h10V2h2v12H1z"},
	{"unknown", "M8 1a7 7 0 1 0 .01 0zM8 3a5 5 0 1 1-.01 0z"},
	{"held", "M2 1h4.5v14H2zM9.5 1H14v14H9.5z"},
	{"person", "M8 0a3.8 3.8 0 1 0 .01 0zM1 16a7 7 0 0 1 14 0z"},
	{"fail", "M8 0l8 15H0zM7 5h2v5H7zM7 11.2h2v2H7z"},
}

// iconColors are the colors of the icons in the browser's tab, which no style sheet reaches. They can be seen on light and dark tabs.
var iconColors = map[string]string{
	"up": "#1d9384", "part": "#c07f10", "down": "#d9480f", "panic": "#a94bb8", "drain": "#3b7dd8", "unknown": "#7a8892", "held": "#c07f10", "fail": "#d9480f",
}

// iconFile returns the icon for the browser's tab as an SVG file, or "" if there is none with this name.
func iconFile(name string) string {
	for _, i := range icons {
		if i.Name == name {
			return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path fill="%s" fill-rule="evenodd" d="%s"/></svg>`, iconColors[name], i.Path)
		}
	}
	return ""
}
