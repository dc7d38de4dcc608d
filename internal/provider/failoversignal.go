package provider

import "context"

type failoverSignalKey struct{}

// WithFailoverSignal returns a context for requests that a failover may come to wait for. signal ends as soon as a failover
// does wait, which may be before the first request. A backend that makes requests wait for their turn then lets these
// requests go first.
func WithFailoverSignal(ctx, signal context.Context) context.Context {
	return context.WithValue(ctx, failoverSignalKey{}, signal)
}

// FailoverSignal returns the signal of WithFailoverSignal, or a signal that never ends.
func FailoverSignal(ctx context.Context) context.Context {
	if signal, ok := ctx.Value(failoverSignalKey{}).(context.Context); ok {
		return signal
	}
	return context.Background()
}
