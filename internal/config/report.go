package config

import (
	"fmt"
	"strings"
)

// report collects the errors and warnings of one reading.
type report struct {
	withoutLines bool                                 // warnings name their place, but do not show its line
	onWarning    func(at place, hint, message string) // is called for each warning that finds room; may be nil

	problems []Problem
	more     int              // errors that are only counted
	said     map[Problem]bool // problems
	warnings []Problem
	notes    []Problem
	warned   int              // calls of warn
	warnedOf map[Problem]bool // warnings
	secrets  []string         // words of secrets that are written in the configuration
}

// problem notes an error, unless it is noted already.
func (r *report) problem(p Problem) {
	if r.said[p] || r.onlyCounted() {
		return
	}
	r.said[p] = true
	r.problems = append(r.problems, p)
}

// onlyCounted counts an error and reports true if the list of errors is full. Its message is not needed then, and a hint may take a search of all names.
func (r *report) onlyCounted() bool {
	if len(r.problems) < maxProblems {
		return false
	}
	r.more++
	return true
}

// fail notes an error at a place.
func (r *report) fail(at place, hint, format string, args ...any) {
	if r.onlyCounted() {
		return
	}
	r.problem(at.problem(fmt.Sprintf(format, args...), hint))
}

// failed reports whether there is an error.
func (r *report) failed() bool { return len(r.problems) > 0 }

// errorCount returns the number of errors, also of those that are only counted.
func (r *report) errorCount() int { return len(r.problems) + r.more }

// warn notes a warning at a place, if there is room for it.
func (r *report) warn(at place, hint, format string, args ...any) {
	if r.warned++; r.warningsFull() { // to show the line without secrets takes long
		return
	}
	message := fmt.Sprintf(format, args...)
	if r.onWarning != nil {
		r.onWarning(at, hint, message)
	}
	p := at.problemWithoutLines(message, hint)
	if !r.withoutLines {
		p = at.problem(message, hint)
	}
	if !r.warnedOf[p] {
		r.warnedOf[p] = true
		r.warnings = append(r.warnings, p)
	}
}

// warningCount returns how often a warning was given, also those that were repeated or found no room.
func (r *report) warningCount() int { return r.warned }

// warningsFull reports whether further warnings are dropped.
func (r *report) warningsFull() bool { return len(r.warnings) >= MaxWarnings }

// withoutWarnings calls f, and drops the warnings that it gives.
func (r *report) withoutWarnings(f func()) {
	before := len(r.warnings)
	f()
	r.warnings = r.warnings[:before]
}

// note notes something that is probably meant, but easy to misread.
func (r *report) note(at place, hint, message string) {
	r.notes = append(r.notes, at.problemWithoutLines(message, hint))
}

// hideSecret keeps the words of a secret out of what is shown.
func (r *report) hideSecret(secret string) {
	for _, part := range strings.Fields(secret) {
		if len(part) > 3 {
			r.secrets = append(r.secrets, part)
		}
	}
}

// secretCount returns how many words of secrets are hidden.
func (r *report) secretCount() int { return len(r.secrets) }

// maxProblems bounds how many problems are listed.
const maxProblems = 200

// MaxWarnings bounds how many warnings are kept. They are counted before they are shown: a template that warns does so for each of its services.
const MaxWarnings = 10_000
