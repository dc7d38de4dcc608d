package provider

import "context"

// Many APIs limit the requests per hour or day. Most requests of rota are routine: they check that the records have not changed. Backends with
// such limits reserve a part of them for the other requests, which follow a change of health or an instruction.

type routineKey struct{}

// WithRoutine marks the requests with this context as routine.
func WithRoutine(ctx context.Context) context.Context {
	return context.WithValue(ctx, routineKey{}, true)
}

// IsRoutine reports whether the context has the mark of WithRoutine.
func IsRoutine(ctx context.Context) bool { return ctx.Value(routineKey{}) != nil }

// WithoutRoutine removes the mark of WithRoutine.
func WithoutRoutine(ctx context.Context) context.Context {
	return context.WithValue(ctx, routineKey{}, nil)
}

type thoroughKey struct{}

// WithThorough marks routine requests for which no failover waits, such as those of `rota doctor`. A backend then
// examines all names, however long that takes, and also reports the questions that got no answer.
func WithThorough(ctx context.Context) context.Context {
	return context.WithValue(WithRoutine(ctx), thoroughKey{}, true)
}

// IsThorough reports whether the context has the mark of WithThorough.
func IsThorough(ctx context.Context) bool { return ctx.Value(thoroughKey{}) != nil }
