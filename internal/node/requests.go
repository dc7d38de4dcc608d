package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// requests changes services and endpoints for the API, and builds them again when the configuration changes.
type requests struct {
	raft    *cluster.Node
	net     *membership.Network // nil: the node runs alone
	storage storage
	current *currentConfig
	freeze  *freezer
	order   func(context.Context, state.Event) (state.Event, error)
	turn    chan struct{} // has a token while a request runs; at the same time, all but one for a name would be refused

	misfits atomic.Pointer[map[rota.Name]misfit] // while this node leads
	report  atomic.Pointer[misfitReport]
}

// misfit is a version of something added that the configuration does not allow.
type misfit struct {
	version uint64
	why     string
}

// change carries out a request. Apply refuses an event that was made from an older state. Then the request and its condition are judged again.
func (r *requests) change(ctx context.Context, q state.ServiceRequest) (state.ServiceResult, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return state.ServiceResult{}, fmt.Errorf("%w: earlier changes of services still wait", api.ErrBusy)
	}
	for current := r.net == nil; ; current = true {
		st := r.raft.State()
		out, e, err := r.plan(st, q, auth.CallerOf(ctx))
		switch {
		case err == nil && out.Changed && !q.DryRun:
			if e, err = r.order(ctx, e); !errors.Is(err, state.ErrAddedChanged) {
				out.Added, out.Event = e.Stamped(out.Added), e.Index
				return out, err
			}
		case current && (err == nil || errors.Is(err, state.ErrNotAdded)) && !q.DryRun: // it may repeat a request that could not be stored
			if unstored := r.storage.awaitStored(ctx, cmp.Or(out.Added.VersionOf(""), st.Index())); unstored != nil {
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
func (r *requests) plan(st *state.State, q state.ServiceRequest, by auth.Caller) (out state.ServiceResult, e state.Event, err error) {
	cfg, was := r.current.config(), st.Catalog().Added().Named(q.Service)
	// A deletion needs nothing from the file, and it is the way out if the file contradicts the service.
	deletesService := q.Delete && q.Endpoint == ""
	switch {
	case len(st.SpecWithoutServices().Vantages) == 0:
		return out, e, fmt.Errorf("%w: no configuration is in force yet", api.ErrNoLeader)
	case beforeRequests(st):
		return out, e, fmt.Errorf("%w: the API changes services only when all nodes have this version of rota: finish the upgrade", api.ErrConflict)
	case q.TakeOver && was == nil && st.Catalog().ConfiguredServices().Has(q.Service) && !feature.TakeOver.In(st.Format()):
		return out, e, fmt.Errorf("%w: the API takes over a service of the file only when all nodes have this version of rota: finish the upgrade", api.ErrConflict)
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
	if f := r.freeze.current(); f != nil {
		return out, e, fmt.Errorf("%w: %v", state.ErrFrozen, f)
	}
	if err := r.storage.checkRoom(next.Size); err != nil && !q.Delete {
		return out, e, err
	}
	e = state.Event{Kind: state.EventService, At: r.raft.Now(), Actor: q.Author, Reason: q.Reason, Added: []state.AddedChange{st.Revision().ChangeTo(next)}}
	if len(next.Endpoints) == 0 {
		next = nil
	}
	after, err := stateAfter(st, e)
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

// stateAfter tries an event. Its error does not name the index.
func stateAfter(st *state.State, e state.Event) (*state.State, error) {
	e.Index, e.At = st.Index()+1, st.At()
	next, err := st.Apply(e)
	return next, errors.Unwrap(err)
}

// catchUp is awaitConfirmed for a request. Otherwise the node could say that there is nothing to do, or no such service.
func (r *requests) catchUp(ctx context.Context) error {
	if err := r.awaitConfirmed(ctx); err != nil && !beforeRequests(r.raft.State()) {
		return fmt.Errorf("%w: this node cannot tell whether its services are up to date: %v", api.ErrNoLeader, err)
	}
	return ctx.Err()
}

// beforeRead is catchUp for a read. A node without other members lacks changes, too: while it applies its log, and when it has lost the Lease.
func (r *requests) beforeRead(ctx context.Context) error {
	if !lifecycle.CaughtUp(r.raft) {
		return membership.ErrStateIncomplete
	}
	return cmp.Or(r.catchUp(ctx), r.storage.Held())
}

// awaitConfirmed waits until this node has all events that were confirmed before.
func (r *requests) awaitConfirmed(ctx context.Context) error {
	if r.net == nil {
		return ctx.Err()
	}
	var index uint64
	err := cluster.ErrNoLeader
	if leader, ok := r.raft.Leader(); ok && leader.Self {
		index, err = r.serveIndex(ctx, link.Identity{}, struct{}{})
	} else if ok {
		err = r.net.Call(ctx, leader.ID, http.MethodPost, membership.IndexPath, struct{}{}, &index)
	}
	if err == nil && !lifecycle.AwaitState(ctx, r.raft, func(st *state.State) bool { return st.Index() >= index }) {
		err = ctx.Err()
	}
	return err
}

// beforeRequests reports whether some node is too old for requests.
func beforeRequests(st *state.State) bool { return !feature.AddedServices.In(st.Format()) }

// serveIndex returns the index of the newest event, if this node leads.
func (r *requests) serveIndex(ctx context.Context, _ link.Identity, _ struct{}) (uint64, error) {
	return r.raft.ReadIndex(ctx)
}

// rebuild is config.Config.RebuildForAllNodes with the rules across services.
func rebuild(cfg *config.Config, st *state.State, a *state.Added) (*state.Added, error) {
	next, err := cfg.RebuildForAllNodes(st, a)
	if err == nil && st.Catalog().WhyUnused(a) == "" {
		err = st.Catalog().CheckAdded(a)
	}
	return next, err
}

// checkAdded refuses a configuration that breaks something that requests have added, as it would if that stood in the file.
func checkAdded(st *state.State, old, next *config.Config) error {
	if st.Catalog().Added().Len() == 0 {
		return nil
	}
	after, err := configfile.StateWith(st, next)
	if err != nil {
		return err
	}
	var broken []string
	for a := range st.Catalog().Added().All() {
		if _, err := rebuild(next, after, a); err != nil {
			if _, before := rebuild(old, st, a); before == nil {
				broken = append(broken, fmt.Sprintf("%s (by %s): %v", a.Service.Name.Short(), a.Author, err))
			}
		}
	}
	if broken != nil {
		return fmt.Errorf("the file contradicts what the API has added; rota applies the file as soon as you change or delete that: %s", listed(broken))
	}
	return nil
}

// follow builds everything again after each change of the configuration or the format, while this node leads and its file is in force.
func (r *requests) follow(ctx context.Context) error {
	defer r.misfits.Store(nil)
	return r.current.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
		g.Go(func() error {
			done, format := uint64(0), 0
			due := func(st *state.State) bool {
				return (st.Revision().Index() != done || st.Format() != format) && st.Frozen() == nil && hasOfferInForce(now.cfg, st)
			}
			for ctx.Err() == nil && lifecycle.AwaitState(ctx, r.raft, due) {
				if st := r.raft.State(); due(st) && r.rebuildAll(ctx, now.cfg, st) == nil {
					done, format = st.Revision().Index(), st.Format()
				} else {
					_ = clock.Pause(ctx, rebuildAgainAfter, nil) // the loop sees the end of ctx
				}
			}
			return nil
		})
	})
}

// rebuildAgainAfter is how long the leader waits after it could not store the services that it has built again.
const rebuildAgainAfter = 2 * time.Second

// rebuiltAtOnce is how many names one event has.
const rebuiltAtOnce = 50

func (r *requests) rebuildAll(ctx context.Context, cfg *config.Config, st *state.State) (failed error) {
	var changes []state.AddedChange
	misfits := map[rota.Name]misfit{}
	for a := range st.Catalog().Added().All() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		next, err := rebuild(cfg, st, a)
		if err != nil {
			misfits[a.Service.Name] = misfit{a.Version, err.Error()}
		}
		if next != a {
			changes = append(changes, st.Revision().ChangeTo(next))
		}
	}
	for some := range slices.Chunk(changes, rebuiltAtOnce) {
		if _, err := r.raft.Append(ctx, state.Event{Kind: state.EventService, Reason: "the configuration has changed", Added: some}); err != nil {
			failed, misfits[some[0].Service.Name] = err, misfit{some[0].Version, err.Error()}
		}
	}
	r.misfits.Store(&misfits)
	return failed
}

// misfitReport is the last result of findTroubles. Each request to the API asks for the troubles, and there may be 50,000 names.
type misfitReport struct {
	misfits  *map[rota.Name]misfit
	in       *state.Catalog
	troubles []rota.Trouble
}

// troubles says what the configuration hides or does not allow.
func (r *requests) troubles() []rota.Trouble {
	misfits, in := r.misfits.Load(), r.raft.State().Catalog()
	if misfits == nil {
		r.report.Store(nil)
		return nil
	}
	last := r.report.Load()
	if last == nil || last.misfits != misfits || last.in != in {
		last = &misfitReport{misfits, in, findTroubles(in, *misfits)}
		r.report.Store(last)
	}
	return slices.Clone(last.troubles)
}

func findTroubles(in *state.Catalog, misfits map[rota.Name]misfit) []rota.Trouble {
	var out []string
	concerns := &rota.Concerned{}
	for a := range in.Added().All() {
		n := a.Service.Name
		if m, ok := misfits[n]; ok && a.Version == m.version {
			out = append(out, n.Short()+" stays as it was, because "+m.why)
		} else if why := in.WhyUnused(a); why != "" {
			out = append(out, n.Short()+": "+why)
		} else {
			continue
		}
		concerns.Services = append(concerns.Services, n)
	}
	if slices.Sort(out); out == nil {
		return nil
	}
	t := rota.Troublef(rota.TroubleAddedMisfits, "what the API has added does not fit the configuration file; edit the file, or change or delete it by the API: %s", listed(out))
	t.Concerns = concerns
	return []rota.Trouble{t}
}
