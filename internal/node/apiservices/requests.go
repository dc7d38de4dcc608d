// Package apiservices keeps the services and endpoints that are defined through the API. It turns a request into an
// event, and builds these services again when the configuration changes.
//
// It does not serve HTTP, which package api does, and does not parse a definition, which package config does.
//
// # Files
//
//   - Changes and reads of services, on any node: requests.go
//   - What another configuration means for these services: reload.go
package apiservices

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// Options has what Requests needs from its node.
type Options struct {
	Raft    *cluster.Node
	Network *membership.Network // nil: the node runs alone
	Timeout time.Duration       // how long a request waits until its event is stored

	// Config returns the configuration in use.
	Config func() *config.Config
	// WhileInForce calls start with the configuration in use, and after each reload with the new one, until ctx ends.
	WhileInForce func(ctx context.Context, start func(context.Context, *errgroup.Group, *config.Config)) error
	// Frozen returns the freeze of this node, or nil.
	Frozen func() *rota.Freeze
	// Order appends an event for a client that waits.
	Order func(context.Context, state.Event) (state.Event, error)

	// AwaitStored waits until the next leader would know the events up to an index.
	AwaitStored func(ctx context.Context, index uint64) error
	// CheckRoom refuses so many more bytes of added services if they might not fit.
	CheckRoom func(more int) error
	// Held returns an error if this node has lost the Lease.
	Held func() error
}

// Requests changes services and endpoints for the API, and builds them again when the configuration changes.
type Requests struct {
	o    Options
	turn chan struct{} // has a token while a request runs; at the same time, all but one for a name would be refused

	misfits atomic.Pointer[map[rota.Name]misfit] // while this node leads
	report  atomic.Pointer[misfitReport]
}

// New returns the Requests of a node.
func New(o Options) *Requests {
	return &Requests{o: o, turn: make(chan struct{}, 1)}
}

// Change carries out a request. Apply refuses an event that was made from an older state. Then the request and its condition are judged again.
func (r *Requests) Change(ctx context.Context, q state.ServiceRequest) (state.ServiceResult, error) {
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return state.ServiceResult{}, fmt.Errorf("%w: earlier changes of services still wait", api.ErrBusy)
	}
	for current := r.o.Network == nil; ; current = true {
		st := r.o.Raft.State()
		out, e, err := r.plan(st, q, auth.CallerOf(ctx))
		switch {
		case err == nil && out.Changed && !q.DryRun:
			if e, err = r.o.Order(ctx, e); !errors.Is(err, state.ErrAddedChanged) {
				out.Added, out.Event = e.Stamped(out.Added), e.Index
				return out, err
			}
		case current && (err == nil || errors.Is(err, state.ErrNotAdded)) && !q.DryRun: // it may repeat a request that could not be stored
			if unstored := r.o.AwaitStored(ctx, cmp.Or(out.Added.VersionOf(""), st.Index())); unstored != nil {
				err = fmt.Errorf("%w: %v", api.ErrNotStored, unstored)
			}
			return out, err
		case current:
			return out, err
		}
		if err := r.catchUp(ctx); err != nil {
			return state.ServiceResult{}, err
		}
	}
}

// plan returns the result that a request would have, without new stamps, and its event.
func (r *Requests) plan(st *state.State, q state.ServiceRequest, by auth.Caller) (out state.ServiceResult, e state.Event, err error) {
	cfg, was := r.o.Config(), st.Catalog().Added().Named(q.Service)
	// A deletion needs nothing from the file, and it is the way out if the file contradicts the service.
	deletesService := q.Delete && q.Endpoint == ""
	switch {
	case len(st.SpecWithoutServices().Vantages) == 0:
		return out, e, fmt.Errorf("%w: no configuration is in force yet", api.ErrNoLeader)
	case !deletesService && !hasOfferInForce(cfg, st): // as while a new file reaches one node after the other, so clients should try again
		return out, e, fmt.Errorf("%w: the configuration file of this node is not the one in force: ask another node, or edit and reload this file", api.ErrBusy)
	}
	next, warnings, err := cfg.Change(st.Catalog(), q)
	if err == nil && mayGuessSecret(by, q, was) {
		next.Stamp = state.Stamp{} // a correct guess then gets the result and all refusals of a wrong guess
	}
	if err != nil || next.Version != 0 {
		return state.ServiceResult{Added: was, Warnings: warnings}, e, err
	}
	if err := q.CheckNames(was, next); err != nil {
		return out, e, err
	}
	if f := r.o.Frozen(); f != nil {
		return out, e, fmt.Errorf("%w: %v", state.ErrFrozen, f)
	}
	if err := r.o.CheckRoom(next.Size); err != nil && !q.Delete {
		return out, e, err
	}
	e = state.Event{Kind: state.EventService, At: r.o.Raft.Now(), Actor: q.Author, Reason: q.Reason, Added: []state.AddedChange{st.Revision().ChangeTo(next)}}
	if len(next.Endpoints) == 0 {
		next = nil
	}
	after, err := st.Try(e)
	if err != nil { // what is refused stays out of the log
		return out, e, err
	}
	for _, c := range explain.Consequences(st, after) {
		warnings = append(warnings, state.Warning{Code: c.Code, Text: c.Text})
	}
	return state.ServiceResult{Added: next, Created: was.VersionOf(q.Endpoint) == 0, Changed: true, Keys: config.ChangedDefinitionKeys(was, next), Warnings: warnings}, e, nil
}

// mayGuessSecret reports whether a request compares its body with a secret that the caller may neither read nor
// replace. stored may be nil.
func mayGuessSecret(by auth.Caller, q state.ServiceRequest, stored *state.Added) bool {
	comparesBody := stored != nil && q.DryRun && !q.Delete
	mayReplace := auth.AccessOperator.Allows(by.Role)
	if !comparesBody || mayReplace {
		return false
	}
	return strings.Contains(string(config.DefinitionOf(stored, q.Endpoint)), text.Hidden)
}

func hasOfferInForce(cfg *config.Config, st *state.State) bool {
	return cfg.Spec.Offer == st.SpecWithoutServices().Offer
}

// catchUp is AwaitConfirmed for a request. Otherwise the node could say that there is nothing to do, or no such service.
func (r *Requests) catchUp(ctx context.Context) error {
	if err := r.AwaitConfirmed(ctx); err != nil {
		return fmt.Errorf("%w: this node cannot tell whether its services are up to date: %v", api.ErrNoLeader, err)
	}
	return ctx.Err()
}

// BeforeRead is catchUp for a read. A node without other members lacks changes, too: while it applies its log, and when it has lost the Lease.
func (r *Requests) BeforeRead(ctx context.Context) error {
	if !lifecycle.CaughtUp(r.o.Raft) {
		return membership.ErrStateIncomplete
	}
	return cmp.Or(r.catchUp(ctx), r.o.Held())
}

// AwaitConfirmed waits until this node has all events that were confirmed before.
func (r *Requests) AwaitConfirmed(ctx context.Context) error {
	if r.o.Network == nil {
		return ctx.Err()
	}
	var index uint64
	err := cluster.ErrNoLeader
	if leader, ok := r.o.Raft.Leader(); ok && leader.Self {
		index, err = r.ServeIndex(ctx, link.Identity{}, struct{}{})
	} else if ok {
		err = r.o.Network.Call(ctx, leader.ID, http.MethodPost, membership.IndexPath, struct{}{}, &index)
	}
	if err == nil && !lifecycle.AwaitState(ctx, r.o.Raft, func(st *state.State) bool { return st.Index() >= index }) {
		err = ctx.Err()
	}
	return err
}

// ServeIndex returns the index of the newest event, if this node leads.
func (r *Requests) ServeIndex(ctx context.Context, _ link.Identity, _ struct{}) (uint64, error) {
	return r.o.Raft.ReadIndex(ctx)
}
