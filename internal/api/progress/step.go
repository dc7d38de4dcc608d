package progress

import (
	"fmt"
	"time"
)

// Step is the point that a change has reached.
type Step struct {
	Done   bool   `json:"done" doc:"The goal is reached."`
	Failed bool   `json:"failed,omitempty" doc:"The goal cannot be reached until somebody acts, so stop waiting."`
	Text   string `json:"text" doc:"What is still missing, or what was reached, in words for people."`
	Detail string `json:"detail,omitempty" doc:"Continues the text with times, which may differ in each reply."`

	NotTried string `json:"not_tried,omitempty" doc:"With done: what rota could not confirm, and on what it has relied instead."`

	CachedUntil time.Time `json:"cached_until,omitzero" doc:"For drained, if only resolvers may still have the endpoint: until when."`
}

// Waiting returns a step that may end without help.
func Waiting(format string, args ...any) Step { return Step{Text: fmt.Sprintf(format, args...)} }

// Failure returns a step that lasts until somebody acts.
func Failure(format string, args ...any) Step {
	return Step{Failed: true, Text: fmt.Sprintf(format, args...)}
}

// Reached returns the last step.
func Reached(text string) Step { return Step{Done: true, Text: text} }
