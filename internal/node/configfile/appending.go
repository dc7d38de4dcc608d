package configfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/logging"
)

// notStored returns the reply to a reload whose event has to be tried again.
func notStored(why error) error {
	return fmt.Errorf("the cluster could not store the configuration now; the node tries again: %w", why)
}

// attempt is what the keeper remembers of an event on its way. The event itself may be large, and is not kept.
type attempt struct {
	applies     bool         // see Step.Due
	differences bool         // the event has only what differs from the state before
	before      *state.State // for which the event was made
}

// startAppend appends the event of a step. No other function of a node appends an EventSpec.
func (k *Keeper) startAppend(ctx context.Context, v *version, s Step, before *state.State) {
	e := before.WithSecretTexts(*s.Event, v.Config.SecretTexts)
	a := attempt{applies: s.Due, before: before}
	if a.applies {
		e.Actor = cmp.Or(api.CallerName(v.request.caller), v.Config.Node.Name)
		a.differences = !v.sendWhole && (e.Edit != nil || e.Zones != nil)
	}
	if !v.InUse {
		k.node.Stage(k.inUse.Config, v.Config)
	}
	k.appending = v
	go func() {
		err := k.node.Append(ctx, e)
		k.call(ctx, func() { k.takeResult(v, a, err) })
	}()
}

// startCatchUp fetches the events that the node has missed. It takes the place of an append, so the version waits for
// a leader in the same way.
func (k *Keeper) startCatchUp(ctx context.Context, v *version) {
	k.appending = v
	go func() {
		err := k.node.CatchUp(ctx)
		k.call(ctx, func() {
			k.appending = nil
			k.caughtUp = err == nil
			if err != nil {
				k.report(v, Flaw{NotStored, notStored(err)})
				v.pause(time.Now())
			}
		})
	}()
}

// takeResult goes on after an append has ended.
func (k *Keeper) takeResult(v *version, a attempt, err error) {
	began := time.Now()
	k.appending = nil
	v.sendWhole = false
	if err != nil && !v.InUse {
		k.node.Unstage(k.inUse.Config)
	}
	st := k.node.Facts(v.Config).State
	stillWanted := v == k.edit || v == k.inUse
	switch {
	case !a.applies:
		k.endUpkeep(v, st, err)
	case err == nil:
		k.logApplied(v, a.before)
		k.endEdit(v, st, false)
	case errors.Is(err, state.ErrOutdated):
		k.log.Warn("the services and zones of the edited file are not applied, because a later edit on another node has come first")
		k.endEdit(v, st, true)
	case a.differences && stillWanted && errors.Is(err, state.ErrSpecChanged):
		// Another node was faster.
		v.sendWhole = true
		return
	default:
		k.failEdit(v, st, err)
	}
	v.pause(began)
}

// endUpkeep handles the result of an event that was no edit.
func (k *Keeper) endUpkeep(v *version, st *state.State, err error) {
	if err != nil {
		k.log.Warn("the cluster could not store the zones or the written keys of this node's file yet",
			"again_in", retryAfter, "err", err)
		return
	}
	k.pack(v, st)
}

// endEdit accepts a version whose event is not tried again.
func (k *Keeper) endEdit(v *version, st *state.State, outdated bool) {
	k.termBegins = false
	v.Applied = true
	v.outdated = outdated
	v.step = Step{}
	k.marks.set(Marks{Mark: v.Mark})
	k.accept(v, st)
}

// failEdit refuses a version if the state would never take its event. Otherwise the event is tried again.
func (k *Keeper) failEdit(v *version, st *state.State, err error) {
	if errors.Is(err, cluster.ErrTooLarge) {
		v.refusal = err
		v.unsendable = new(revisionOf(st))
	} else {
		// The error of an append does not tell a refusal from a failed disk. But all nodes refuse the same events.
		_, v.refusal = StateWith(st, v.Config)
	}
	if v.refusal == nil {
		k.report(v, Flaw{NotStored, notStored(err)})
		return
	}
	v.refusedAt = st.Index()
	k.report(v, Flaw{Contradicts, v.refusal})
}

// logApplied logs what the event of a version has changed. For a reload, Keeper.finish logs the changed keys.
func (k *Keeper) logApplied(v *version, before *state.State) {
	warnAboutRemoved(k.log, before.Catalog(), v.Config.Services)
	if !v.InUse || !IsConfigured(before) {
		return
	}
	// Without a reload, only the state knows what the file had before.
	const why = "the file differs from the stored state"
	keys := config.ChangedServiceKeys(before.Catalog().ConfiguredServices(), v.Config.Services, logging.MaxKeys)
	logEdit(context.Background(), k.log, why, keys)
	k.log.Info("configuration in force", "because", why, "services", v.Config.Services.Len())
}
