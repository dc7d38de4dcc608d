// Package exitcode has the exit codes of the command rota, and an error type with an exit code. Scripts depend on the
// codes.
package exitcode

import (
	"errors"
	"fmt"
)

// The exit codes.
const (
	OK       = 0
	Failed   = 1
	Usage    = 2
	Found    = 3 // --detailed-exitcode: plan found changes, status found something down; migrate lost something
	Held     = 4 // a safety limit delays the change
	NoLeader = 5 // no leader or no quorum
	Denied   = 6 // not allowed
)

// Error is an error with an exit code. If Err is nil, the command prints no error.
type Error struct {
	Code int
	Err  error
}

func (e *Error) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// With adds an exit code to an error.
func With(code int, err error) error { return &Error{code, err} }

// Usagef returns an error for wrong arguments or a missing setting.
func Usagef(format string, args ...any) error { return With(Usage, fmt.Errorf(format, args...)) }

// Of returns the exit code for an error.
func Of(err error) int {
	if err == nil {
		return OK
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return Failed
}
