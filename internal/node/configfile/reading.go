package configfile

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
)

// Reading is the result of Node.Read.
type Reading struct {
	Config     *config.Config // nil: Err says why the file cannot be read
	Built      *build.Built
	Err        error // with Config: why only its access rules can be used
	LacksRight error // which settings need rights that the process has given up
}

// Access is the result of Node.Admit: the settings that are in force now.
type Access struct {
	API               config.API
	Healthagent       *config.Healthagent
	Unusable          error // why an old certificate stays in use; nil: none does
	AwaitsCertificate bool  // as in Current
}

// request is the wish for a reading.
type request struct {
	caller  context.Context // only its values are used: they name the author
	why     string
	force   bool // see Keeper.Force
	noticed time.Time
	replies []func(error)
	logged  string // the result that was logged last
}

// Reload asks for a reading, and returns its result. The error says why the file is not in force, or which part of it
// needs a restart. The reading begins after the call, and goes on if ctx ends.
func (k *Keeper) Reload(ctx context.Context, why string) error {
	return k.await(ctx, &request{why: why})
}

// Force is Reload, but the file counts as the newest edit even if it has not changed.
func (k *Keeper) Force(ctx context.Context, why string) error {
	return k.await(ctx, &request{why: why, force: true})
}

func (k *Keeper) await(ctx context.Context, r *request) error {
	result := make(chan error, 1)
	k.ask(ctx, r, func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-k.stopped:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Ask is Reload without a wait for the result, which is logged.
func (k *Keeper) Ask(ctx context.Context, why string) { k.ask(ctx, &request{why: why}, func(error) {}) }

func (k *Keeper) ask(ctx context.Context, r *request, reply func(error)) {
	r.caller = context.WithoutCancel(ctx)
	r.noticed = k.eventTime()
	k.call(ctx, func() {
		reloaded := lifecycle.NotifyReloading()
		r.replies = append(r.replies, func(error) { reloaded() }, reply)
		r.force = r.force || k.asked != nil && k.asked.force
		r.takeOver(k.asked)
		k.asked = r
		k.startReading()
	})
}

// takeOver lets the callers of an earlier request, which may be nil, wait for the result of this request.
func (r *request) takeOver(earlier *request) {
	if earlier != nil {
		r.replies = append(r.replies, earlier.replies...)
		earlier.replies = nil
	}
}

// startReading starts the reading that was asked for, unless a reading still runs. Run does not wait for it when the
// node stops, because a file system may hang for ever.
func (k *Keeper) startReading() {
	if k.asked == nil || k.reading {
		return
	}
	r := k.asked
	k.asked = nil
	k.reading = true
	go func() {
		read := k.node.Read()
		k.call(context.Background(), func() {
			k.reading = false
			k.takeReading(r, read)
			k.startReading()
		})
	}()
}

// takeReading replaces the waiting or refused edit by the result of a newer reading.
func (k *Keeper) takeReading(r *request, read Reading) {
	if k.edit != nil && k.edit != k.appending {
		r.force = r.force || k.edit.forced && len(k.edit.request.replies) > 0 // its caller gets this result
		r.takeOver(k.edit.request)
	}
	v, flaw := k.versionOf(read)
	k.edit = v
	if v == nil {
		k.current.Flaw = flaw
		k.finish(r, flaw)
		return
	}
	v.request = r
	v.Noticed = r.noticed
	v.forced = r.force
	v.outdated = k.inUse.outdated && v.Mark == k.inUse.Mark && !r.force
}

// versionOf puts the access rules of a reading in force. Then it returns the version to apply, or why there is none.
func (k *Keeper) versionOf(read Reading) (*version, Flaw) {
	inUse := k.inUse.Config
	k.current.sources = nil
	if read.Config == nil {
		if wrong, ok := errors.AsType[*syntax.Errors](read.Err); ok {
			k.current.sources = &wrong.Sources
		}
		return nil, Flaw{Invalid, read.Err}
	}
	if err := inUse.Sources.Lost(read.Config.Sources); err != nil {
		return nil, Flaw{IncludeMissing, err}
	}
	k.current.sources = new(read.Config.Sources)
	next, held, restart := UntilRestart(inUse, read.Config)
	access, err := k.admit(next)
	switch {
	case read.Err != nil:
		return nil, Flaw{Invalid, read.Err}
	case err != nil:
		return nil, Flaw{Invalid, err}
	case held:
		return nil, Flaw{NeedsRestart, errors.Join(restart, access.Unusable)}
	}
	v := &version{
		File:    File{Config: next},
		built:   read.Built,
		partial: errors.Join(restart, read.LacksRight, access.Unusable),
	}
	if err := k.mark(&v.File); err != nil {
		return nil, Flaw{Invalid, err}
	}
	return v, Flaw{}
}

// admit puts the access rules of next in force, whatever happens to the rest of the file.
func (k *Keeper) admit(next *config.Config) (Access, error) {
	access, err := k.node.Admit(k.inUse.Config, next)
	k.current.AwaitsCertificate = access.AwaitsCertificate
	if err == nil {
		k.inUse.Config = withAccessOf(k.inUse.Config, &config.Config{API: access.API, Healthagent: access.Healthagent})
	}
	return access, err
}

// withAccessOf returns a configuration with the access rules of another. It is cfg itself if they are the same.
func withAccessOf(cfg, other *config.Config) *config.Config {
	if reflect.DeepEqual(cfg.API, other.API) && reflect.DeepEqual(cfg.Healthagent, other.Healthagent) {
		return cfg
	}
	out := *cfg
	out.API = other.API
	out.Healthagent = other.Healthagent
	return &out
}
