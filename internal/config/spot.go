package config

import "fmt"

// spot is a place that can be found again when services above it have come or gone.
type spot struct {
	file          string // empty: the part's own
	line          int    // in the part, line 0 is its first; below the services of another file -1 is the last
	column, width int
}

// spot returns the spot of a place, and false if it is among the services of another part.
func (p *textPart) spot(at place) (spot, bool) {
	s := spot{line: at.line, column: at.column, width: at.width}
	switch {
	case at.src == p.src && p.lines.has(at.line):
		s.line -= p.lines.first
		return s, true
	case at.src == nil || at.src.services.has(at.line):
		return s, false
	}
	s.file, s.line = at.src.name, at.fixedLine()
	return s, true
}

// placeAt returns where a spot of a part is.
func (p *parser) placeAt(s spot, part *textPart) place {
	at := place{part.src, s.line + part.lines.first, s.column, s.width}
	if s.file != "" {
		at.src, at.line = p.in.texts[s.file], s.line
		if s.line < 0 {
			at.line += len(at.src.lines) + 1
		}
	}
	return at
}

// fixedLine returns the line of a place that is not among services, counted so that these do not change it: a line below them is counted from the end.
func (p place) fixedLine() int {
	if p.src.services.last > 0 && p.line > p.src.services.last {
		return p.line - len(p.src.lines) - 1
	}
	return p.line
}

// stableName is like String, but does not change when services come or go above a place that is not among them.
func (p place) stableName() string {
	return fmt.Sprintf("%s:%d:%d", p.src.name, p.fixedLine(), p.column)
}
