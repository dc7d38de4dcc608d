package provider

import (
	"context"

	"github.com/rota-dns/rota/internal/rota"
)

// Urgency tells a backend whether a failover waits for its requests. It travels in the context, because the code that
// counts and queues requests lies below the providers' libraries, which pass on nothing else.
type Urgency struct {
	Purpose Purpose

	// Failover ends as soon as a failover waits for the requests, which may be before the first request. A backend
	// that makes requests wait for their turn then lets these requests go first. Nil: no failover will wait.
	Failover context.Context

	// Interruption is set for a Write whose changes can wait for a failover.
	Interruption *Interruption
}

// Purpose says why requests are sent. Many APIs limit the requests per hour or day, and a backend uses the purpose to
// reserve a part of such a limit for failovers.
type Purpose int

const (
	// PurposeChange is for requests that follow a change of health or an instruction. They may use the whole limit.
	PurposeChange Purpose = iota

	// PurposeBulk is for the beginning of a write that has many changes and no failover.
	PurposeBulk

	// PurposeRoutine is for requests that check that the records have not changed, as most requests do.
	PurposeRoutine

	// PurposeThorough is for routine requests for which no failover waits, such as those of `rota doctor`. A backend
	// then examines all names, however long that takes, and also reports the questions that got no answer.
	PurposeThorough
)

// IsRoutine reports whether the requests must leave the reserve for changes untouched.
func (u Urgency) IsRoutine() bool { return u.Purpose == PurposeRoutine || u.IsThorough() }

// IsThorough reports whether the purpose is PurposeThorough.
func (u Urgency) IsThorough() bool { return u.Purpose == PurposeThorough }

type urgencyKey struct{}

// WithUrgency returns a context for requests of this urgency.
func WithUrgency(ctx context.Context, u Urgency) context.Context {
	return context.WithValue(ctx, urgencyKey{}, u)
}

// WithPurpose changes only the purpose in the urgency of a context.
func WithPurpose(ctx context.Context, p Purpose) context.Context {
	u := UrgencyOf(ctx)
	u.Purpose = p
	return WithUrgency(ctx, u)
}

// UrgencyOf returns the urgency of a context. Its Failover is never nil.
func UrgencyOf(ctx context.Context) Urgency {
	u, _ := ctx.Value(urgencyKey{}).(Urgency)
	if u.Failover == nil {
		u.Failover = context.Background()
	}
	return u
}

// Interruption lets a Write that takes name by name end early, because more urgent changes wait. A backend may ignore
// it. It is for one Write and one goroutine. A nil Interruption never interrupts.
type Interruption struct {
	Due func() bool

	begun    int // changes
	happened bool
}

// Begin reports whether the next group of Batch.BySubject is still to be written. The first one always is, so each Write makes progress.
func (i *Interruption) Begin(group []rota.Change) bool {
	if i == nil {
		return true
	}
	if i.happened = i.happened || i.begun > 0 && i.Due(); i.happened {
		return false
	}
	i.begun += len(group)
	return true
}

// Begun returns the changes of a batch without those that the interruption has left out.
func (i *Interruption) Begun(changes []rota.Change) []rota.Change {
	if i != nil && i.happened {
		return changes[:i.begun]
	}
	return changes
}
