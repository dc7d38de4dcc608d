package syntax

import "fmt"

// Spot is a place that can be found again when services above it have come or gone.
type Spot struct {
	file          string // empty: the part's own
	line          int    // in the part, line 0 is its first; below the services of another file -1 is the last
	column, width int
}

// Spot returns the spot of a place, and false if it is among the services of another part.
func (p *Part) Spot(at Place) (Spot, bool) {
	s := Spot{line: at.Line, column: at.Column, width: at.Width}
	switch {
	case at.File == p.File && p.lines.has(at.Line):
		s.line -= p.lines.first
		return s, true
	case at.File == nil || at.File.services.has(at.Line):
		return s, false
	}
	s.file, s.line = at.File.Name, at.fixedLine()
	return s, true
}

// PlaceOf returns where a spot of a part is.
func (p *Parser) PlaceOf(s Spot, part *Part) Place {
	at := Place{part.File, s.line + part.lines.first, s.column, s.width}
	if s.file != "" {
		at.File, at.Line = p.in.texts[s.file], s.line
		if s.line < 0 {
			at.Line += len(at.File.lines) + 1
		}
	}
	return at
}

// fixedLine returns the line of a place that is not among services, counted so that these do not change it: a line below them is counted from the end.
func (p Place) fixedLine() int {
	if p.File.services.last > 0 && p.Line > p.File.services.last {
		return p.Line - len(p.File.lines) - 1
	}
	return p.Line
}

// StableName is like String, but does not change when services come or go above a place that is not among them.
func (p Place) StableName() string {
	return fmt.Sprintf("%s:%d:%d", p.File.Name, p.fixedLine(), p.Column)
}
