package apiservices

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Follow builds everything again after each change of the configuration, while this node leads and its file is in force.
func (r *Requests) Follow(ctx context.Context) error {
	defer r.misfits.Store(nil)
	return r.o.WhileInForce(ctx, func(ctx context.Context, g *errgroup.Group, cfg *config.Config) {
		g.Go(func() error {
			var done uint64
			due := func(st *state.State) bool {
				return st.Revision().Index() != done && st.Frozen() == nil && hasOfferInForce(cfg, st)
			}
			for ctx.Err() == nil && lifecycle.AwaitState(ctx, r.o.Raft, due) {
				if st := r.o.Raft.State(); due(st) && r.rebuildAll(ctx, cfg, st) == nil {
					done = st.Revision().Index()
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

func (r *Requests) rebuildAll(ctx context.Context, cfg *config.Config, st *state.State) (failed error) {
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
		if _, err := r.o.Raft.Append(ctx, state.Event{Kind: state.EventService, Reason: "the configuration has changed", Added: some}); err != nil {
			failed, misfits[some[0].Service.Name] = err, misfit{some[0].Version, err.Error()}
		}
	}
	r.misfits.Store(&misfits)
	return failed
}

// rebuild is config.Config.Rebuild with the rules across services.
func rebuild(cfg *config.Config, st *state.State, a *state.Added) (*state.Added, error) {
	next, err := cfg.Rebuild(a, st.Catalog().ConfiguredServices().Service(a.Service.Name))
	if err == nil && st.Catalog().WhyUnused(a) == "" {
		err = st.Catalog().CheckAdded(a)
	}
	return next, err
}

// CheckAdded refuses a configuration that breaks something that requests have added, as it would if that stood in the file.
func CheckAdded(st *state.State, old, next *config.Config) error {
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
		return fmt.Errorf("the file contradicts what the API has added; rota applies the file as soon as you change or delete that: %s", humanize.Listed(broken))
	}
	return nil
}

// misfit is a version of something added that the configuration does not allow.
type misfit struct {
	version uint64
	why     string
}

// misfitReport is the last result of findTroubles. Each request to the API asks for the troubles, and there may be 50,000 names.
type misfitReport struct {
	misfits  *map[rota.Name]misfit
	in       *state.Catalog
	troubles []rota.Trouble
}

// Troubles says what the configuration hides or does not allow.
func (r *Requests) Troubles() []rota.Trouble {
	misfits, in := r.misfits.Load(), r.o.Raft.State().Catalog()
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
	t := rota.Troublef(rota.TroubleAddedMisfits, "what the API has added does not fit the configuration file; edit the file, or change or delete it by the API: %s", humanize.Listed(out))
	t.Concerns = concerns
	return []rota.Trouble{t}
}
