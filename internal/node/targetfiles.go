package node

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
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// readFilesEvery is how often files with targets are looked at. A change counts when two looks have seen the same, so that half of a file is not used.
const readFilesEvery = 2 * time.Second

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

// all returns the texts, sorted by source.
func (f *fileTroubles) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for _, source := range slices.Sorted(maps.Keys(f.text)) {
		if text := f.text[source]; text != "" {
			out = append(out, fmt.Sprintf("discover %q: %s", source, text))
		}
	}
	return out
}

// readTargetFiles applies the targets in the files of a source, and again after each change of the files. It calls applied after the first time, and at the end.
func (n *Node) readTargetFiles(ctx context.Context, from rota.FileSource, applied func()) {
	defer applied()
	defer n.fileTroubles.set(from.Name, "")
	block := n.editedSources.block(from.Name)
	for ctx.Err() == nil {
		files, sources, missing := config.ReadTargets(from.Paths, config.Options{})
		own := n.noteFiles(&from, files)
		st := n.raft.State()
		changes, troubles := changesOf(st, &from, files, own)
		if inputs := newInputs(st, append([]rota.SourceInput{block}, own...)...); len(inputs) > 0 {
			if len(changes) == 0 {
				changes = []rota.Discovered{{Source: from.Name}}
			}
			changes[len(changes)-1].Inputs = inputs // in force when all changes are
		}
		if missing != nil {
			troubles = append(strings.Split(missing.Error(), "\n"), troubles...)
		}
		var err error
		for i := 0; i < len(changes) && err == nil; i++ {
			_, err = n.raft.Append(ctx, rota.Event{Kind: rota.EventDiscover, Actor: n.name, Discovered: &changes[i]})
		}
		if err != nil && !errors.Is(err, rota.ErrFrozen) {
			troubles = append(troubles, "not applied yet: "+err.Error())
		}
		if text := listed(troubles); n.fileTroubles.set(from.Name, text) && ctx.Err() == nil {
			if text == "" {
				n.log.Info("all files with targets can be used", "source", from.Name)
			} else {
				n.log.Warn("files with targets cannot be used as they are", "source", from.Name, "err", text)
			}
		}
		if err != nil {
			if clock.Pause(ctx, 10*time.Second, nil) != nil {
				return
			}
			continue
		}
		applied()
		awaitFiles(ctx, sources)
	}
}

// awaitFiles returns when files have changed, or when ctx ends.
func awaitFiles(ctx context.Context, sources config.Sources) {
	looking, changed := context.WithCancel(ctx)
	defer changed()
	_ = config.Watch(looking, readFilesEvery, func() (config.Sources, bool) { return sources, false }, changed) // only the error of looking
}

// changesOf returns what has to be applied so that the state has what the files of a source name, and what is wrong. own are the versions of the files, if
// other nodes may have had newer ones.
func changesOf(st *rota.State, from *rota.FileSource, files []rota.TargetFile, own []rota.SourceInput) ([]rota.Discovered, []string) {
	before := st.AssumeMarks(servicesOf(st, from.Name), from.Service.Safety)
	now, troubles := discover.Services(from, discover.WithoutOlder(st, files, own, before), discover.Parse{Target: config.ParseTarget, Service: config.ParseService}, before)
	changes := rota.Differences(from.Name, before, now)
	for i := range changes {
		changes[i].Leave = true // whoever removes a service from a configuration keeps its records, too
	}
	return changes, troubles
}

// fileTrouble says what is wrong with the files that the leader reads.
func (n *Node) fileTrouble() []string {
	if n.leadingTerm.Load() == 0 {
		return nil
	}
	out := n.fileTroubles.all()
	if unused := unusedTargets(n.raft.State(), n.current.Load().cfg.TargetFiles); len(unused) > 0 {
		out = append(out, "endpoints in files are not used: "+listed(unused))
	}
	return out
}

// unusedTargets says which services of files are not in use, since another part of the configuration has the same.
func unusedTargets(st *rota.State, files []rota.FileSource) []string {
	if len(files) == 0 {
		return nil
	}
	var out []string
	for _, d := range st.Discovered() {
		first := st.SourceOf(d.Service.Name)
		switch {
		case !slices.ContainsFunc(files, func(f rota.FileSource) bool { return f.Name == d.Source }):
		case st.IsConfigured(d.Service.Name):
			out = append(out, d.Service.Name.Short()+" is also configured under services")
		case first != d.Source:
			out = append(out, fmt.Sprintf("%s is also a service of discover %q", d.Service.Name.Short(), first))
		}
	}
	return out
}

// WithTargetFiles returns a state with what the files of a configuration name, and what is wrong with them. missing are the patterns that find no file. It is
// for commands that work without a node.
func WithTargetFiles(cfg *config.Config, st *rota.State) (next *rota.State, missing, troubles []string, err error) {
	for i := range cfg.TargetFiles {
		files, _, none := config.ReadTargets(cfg.TargetFiles[i].Paths, config.Options{})
		if none != nil {
			missing = append(missing, strings.Split(none.Error(), "\n")...)
		}
		changes, wrong := changesOf(st, &cfg.TargetFiles[i], files, nil)
		troubles = append(troubles, wrong...)
		for j := range changes {
			if st, err = st.Apply(rota.Event{Index: st.Index() + 1, At: time.Now(), Kind: rota.EventDiscover, Discovered: &changes[j]}); err != nil {
				return nil, nil, nil, fmt.Errorf("discover %q: %w", cfg.TargetFiles[i].Name, err)
			}
		}
	}
	return st, missing, append(troubles, unusedTargets(st, cfg.TargetFiles)...), nil
}

// servicesOf returns the services that a source has in a state.
func servicesOf(st *rota.State, source string) []rota.Service {
	var out []rota.Service
	for _, d := range st.Discovered() {
		if d.Source == source {
			out = append(out, d.Service)
		}
	}
	return out
}
