package foundservices

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// readFilesEvery is how often files with targets are looked at. A change counts when two looks have seen the same, so that half of a file is not used.
const readFilesEvery = 2 * time.Second

// readTargetFiles applies the targets of a source, and again after each change. It calls applied after the first time, and at the end.
func (ds *Sources) readTargetFiles(ctx context.Context, from rota.FileSource, applied func()) {
	defer applied()
	defer ds.fileTroubles.set(from.Name, "")
	block, read := ds.block(from.Name), ds.targetReader(ctx, &from)
	for ctx.Err() == nil {
		now := read()
		st := ds.o.Raft.State()
		changes, faults := build.ChangesOf(st, &from, now.files, now.own)
		if inputs := newInputs(st, append([]rota.SourceInput{block}, now.own...)...); len(inputs) > 0 {
			if len(changes) == 0 {
				changes = []rota.Discovered{{Source: from.Name}}
			}
			changes[len(changes)-1].Inputs = inputs // in force when all changes are
		}
		troubles := faults.All()
		if now.missing != nil {
			troubles = append(strings.Split(now.missing.Error(), "\n"), troubles...)
		}
		var err error
		for i := 0; i < len(changes) && err == nil; i++ {
			e := state.Event{Kind: state.EventDiscover, Actor: ds.o.Name, Discovered: &changes[i]}
			_, err = ds.o.Raft.Append(ctx, st.WithSecretTexts(e, secretTextsOf(&from)))
		}
		if err != nil && !errors.Is(err, state.ErrFrozen) {
			troubles = append(troubles, "not applied yet: "+err.Error())
		}
		if text := humanize.Listed(troubles); ds.fileTroubles.set(from.Name, text) && ctx.Err() == nil {
			if text == "" {
				ds.o.Log.Info("all discovered targets can be used", "source", from.Name)
			} else {
				ds.o.Log.Warn("discovered targets cannot be used as they are", "source", from.Name, "err", text)
			}
		}
		if err != nil {
			if clock.Pause(ctx, 10*time.Second, nil) != nil {
				return
			}
			continue
		}
		applied()
		now.await()
	}
}

// secretTextsOf returns the secret texts in the checks of one source. With those of the whole configuration, the state
// would keep a secret that was removed elsewhere until the targets of this source change.
func secretTextsOf(from *rota.FileSource) text.SecretTexts {
	texts := text.SecretTexts{}
	for _, use := range from.Endpoint.Checks {
		for _, whole := range use.Check.Texts() {
			if secrets := text.VariablesIn(*whole); len(secrets) > 0 {
				texts[*whole] = secrets
			}
		}
	}
	return texts
}

// targetReading is what a source names at one time.
type targetReading struct {
	files   []rota.TargetFile
	own     []rota.SourceInput // their versions
	missing error              // a line for each pattern that finds no file
	await   func()             // returns when it is time to read again
}

// targetReader returns the function that reads the files or the SRV records of a source.
func (ds *Sources) targetReader(ctx context.Context, from *rota.FileSource) func() targetReading {
	if !from.SRV {
		return func() targetReading {
			files, sources, missing := config.ReadTargets(from.Paths, config.Options{})
			return targetReading{files, ds.noteFiles(from, files), missing, func() { awaitFiles(ctx, sources) }}
		}
	}
	records := discover.NewSRVReader(from, ds.hostNames.Lookup)
	return func() targetReading {
		files, again := records.Read(ctx, ds.o.Raft.State())
		return targetReading{files: files, await: func() { _ = clock.Pause(ctx, again, nil) }} // the caller looks at ctx
	}
}

// awaitFiles returns when files have changed, or when ctx ends.
func awaitFiles(ctx context.Context, sources source.Files) {
	looking, changed := context.WithCancel(ctx)
	defer changed()
	_ = source.Watch(looking, readFilesEvery, source.Disk{}, func() (source.Files, bool) { return sources, false }, changed) // only the error of looking
}

// targetTroubles says what is wrong with the files that the leader reads.
func (ds *Sources) targetTroubles() []rota.Trouble {
	if !ds.o.Leads() {
		return nil
	}
	out := ds.fileTroubles.all()
	if unused := build.UnusedTargets(ds.o.Raft.State(), ds.o.Current().Config.TargetFiles); len(unused) > 0 {
		out = append(out, rota.Troublef(rota.TroubleUnusedTargets, "discovered endpoints are not used: %s", humanize.Listed(unused)))
	}
	return out
}

// fileTroubles has what is wrong with the files of each source, while this node leads and reads them.
type fileTroubles struct {
	mu   sync.Mutex // guards text
	text map[string]string
}

func (f *fileTroubles) set(source, text string) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed = f.text[source] != text
	if f.text == nil {
		f.text = map[string]string{}
	}
	f.text[source] = text
	return changed
}

// all returns the troubles, sorted by source.
func (f *fileTroubles) all() []rota.Trouble {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []rota.Trouble
	for _, source := range slices.Sorted(maps.Keys(f.text)) {
		if text := f.text[source]; text != "" {
			out = append(out, rota.Trouble{
				Kind: rota.TroubleTargetFiles, Subject: source, Concerns: &rota.Concerned{Source: source},
				Cause: fmt.Sprintf("discover %q: %s", source, text),
			})
		}
	}
	return out
}
