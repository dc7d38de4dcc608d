package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// discovery finds services and addresses in files with targets, in SRV records, in Kubernetes clusters and by host names. Only the leader applies them.
type discovery struct {
	isFirstStart     bool // the node has begun without a state
	firstReadDone    atomic.Bool
	log              *slog.Logger
	name             string         // of the node
	dir              *damaged.Files // the data directory
	raft             *cluster.Node
	current          *currentConfig
	clustered        bool // the node has a cluster port
	leads            func() bool
	decisionsChanged *lifecycle.Signal

	hostNames     *discover.Names
	fileTroubles  fileTroubles
	editedSources editedSources
}

// run runs the sources of the configuration in use. Services of sources that it no longer has are forgotten, but not
// before the files were read: they may name the same services, as when a block gets another name.
func (ds *discovery) run(ctx context.Context) error {
	return ds.current.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
		begun := ds.raft.State()
		g.Go(func() error { return ds.untilOutdated(ctx, begun) })
		if err := ds.noteBlocks(); err != nil {
			g.Go(func() error { return err })
			return
		}
		plan := ds.planSources(now)
		g.Go(func() error { return ds.untilPlanChanges(ctx, now, plan) })
		g.Go(func() error { ds.logServiceWarnings(ctx, now.cfg); return nil })
		var read sync.WaitGroup
		for _, f := range now.cfg.TargetFiles {
			if slices.Contains(plan.follow, f.Name) {
				read.Add(1)
				g.Go(func() error { ds.readTargetFiles(ctx, f, sync.OnceFunc(read.Done)); return nil })
			}
		}
		for _, name := range plan.end {
			g.Go(func() error {
				read.Wait()
				ds.orderSource(ctx, "it is no longer configured", rota.Discovered{Source: name, Ended: true})
				return nil
			})
		}
		for i, s := range now.kubernetes.All() {
			if name := now.cfg.Kubernetes[i].Name; slices.Contains(plan.follow, name) {
				g.Go(func() error { return s.Run(ctx, ds.log.With("component", "kubernetes")) })
				g.Go(func() error { ds.writeKubernetesEvents(ctx, s, name); return nil })
				if inputs := newInputs(ds.raft.State(), ds.editedSources.block(name)); len(inputs) > 0 {
					g.Go(func() error {
						ds.orderSource(ctx, "it is configured", rota.Discovered{Source: name, Inputs: inputs})
						return nil
					})
				}
			}
		}
	})
}

// untilOutdated returns errReplaced when sources have to send their services again: a backup was restored, or it has changed whether all nodes know
// the marks of written keys.
func (ds *discovery) untilOutdated(ctx context.Context, seen *state.State) error {
	isRestore := func(r explain.Record) bool { return r.Event.Kind == state.EventRestore }
	outdated := func(st *state.State) bool {
		was, is, since := seen.Revision(), st.Revision(), seen.Index()
		seen = st
		return is.KnowsMarks() != was.KnowsMarks() || is.Index() != was.Index() && slices.ContainsFunc(ds.raft.Records(since, 0), isRestore)
	}
	if lifecycle.AwaitState(ctx, ds.raft, outdated) {
		return errReplaced
	}
	return nil
}

// orderSource appends that a source was added to the configuration, or removed from it. During a freeze it waits.
func (ds *discovery) orderSource(ctx context.Context, reason string, d rota.Discovered) {
	for {
		_, err := ds.raft.Append(ctx, state.Event{Kind: state.EventDiscover, Actor: ds.name, Reason: reason, Discovered: &d})
		if err == nil || clock.Pause(ctx, 10*time.Second, nil) != nil {
			return
		}
		ds.log.Warn("a change of the discover blocks is not in force yet", "source", d.Source, "because", reason, "err", err)
	}
}

// orderAddresses appends the addresses that host names have now.
func (ds *discovery) orderAddresses(ctx context.Context, found []rota.ResolvedName) error {
	_, err := ds.raft.Append(ctx, state.Event{Kind: state.EventResolve, Actor: ds.name, Resolved: found})
	return err
}

// hostNameTroubles says which host names of endpoints the leader cannot look up.
func (ds *discovery) hostNameTroubles() []rota.Trouble {
	var down, failed, refused []discover.Trouble
	for _, t := range ds.hostNames.Troubles() {
		switch {
		case t.Failed && ds.raft.State().Resolved().Of(t.Name).Failing:
			down = append(down, t)
		case t.Failed:
			failed = append(failed, t)
		default:
			refused = append(refused, t)
		}
	}
	return slices.Concat(
		troubleOfHostNames(rota.TroubleAliasesDown, "cannot be looked up while others can, so these aliases are down", down),
		troubleOfHostNames(rota.TroubleLookupFailed, "cannot be looked up, so any known addresses stay", failed),
		troubleOfHostNames(rota.TroubleUnusableAddresses, "with addresses that cannot be used", refused),
	)
}

// troubleOfHostNames returns one trouble for some host names, or none if there are no host names.
func troubleOfHostNames(kind rota.TroubleKind, what string, found []discover.Trouble) []rota.Trouble {
	if len(found) == 0 {
		return nil
	}
	var texts []string
	concerns := &rota.Concerned{}
	for _, t := range found {
		texts = append(texts, t.Name.Short()+": "+t.Text)
		concerns.HostNames = append(concerns.HostNames, t.Name)
	}
	trouble := rota.Troublef(kind, "%s %s: %s", humanize.Count(len(found), "host name"), what, humanize.Listed(texts))
	trouble.Concerns = concerns
	return []rota.Trouble{trouble}
}

func (ds *discovery) metrics(m api.MetricWriter) {
	for _, s := range ds.current.Load().kubernetes.All() {
		kubernetesMetrics(m, s.Status())
	}
	failed := 0
	for _, t := range ds.hostNames.Troubles() {
		if t.Failed {
			failed++
		}
	}
	m.Gauge("rota_host_names_failing", "Host names of endpoints that the leader cannot look up, so that their known addresses stay.", float64(failed))
}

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

// targetReading is what a source names at one time.
type targetReading struct {
	files   []rota.TargetFile
	own     []rota.SourceInput // their versions
	missing error              // a line for each pattern that finds no file
	await   func()             // returns when it is time to read again
}

// targetReader returns the function that reads the files or the SRV records of a source.
func (ds *discovery) targetReader(ctx context.Context, from *rota.FileSource) func() targetReading {
	if !from.SRV {
		return func() targetReading {
			files, sources, missing := config.ReadTargets(from.Paths, config.Options{})
			return targetReading{files, ds.noteFiles(from, files), missing, func() { awaitFiles(ctx, sources) }}
		}
	}
	records := discover.NewSRVReader(from, ds.hostNames.Lookup)
	return func() targetReading {
		files, again := records.Read(ctx, ds.raft.State())
		return targetReading{files: files, await: func() { _ = clock.Pause(ctx, again, nil) }} // the caller looks at ctx
	}
}

// readTargetFiles applies the targets of a source, and again after each change. It calls applied after the first time, and at the end.
func (ds *discovery) readTargetFiles(ctx context.Context, from rota.FileSource, applied func()) {
	defer applied()
	defer ds.fileTroubles.set(from.Name, "")
	if upgraded := func(st *state.State) bool { return feature.SourceInputs.In(st.Format()) }; from.SRV && !upgraded(ds.raft.State()) { // an older leader would end the service
		ds.fileTroubles.set(from.Name, "SRV records are not looked up until all nodes are upgraded")
		applied()
		lifecycle.AwaitState(ctx, ds.raft, upgraded)
	}
	block, read := ds.editedSources.block(from.Name), ds.targetReader(ctx, &from)
	for ctx.Err() == nil {
		now := read()
		st := ds.raft.State()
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
			_, err = ds.raft.Append(ctx, state.Event{Kind: state.EventDiscover, Actor: ds.name, Discovered: &changes[i]})
		}
		if err != nil && !errors.Is(err, state.ErrFrozen) {
			troubles = append(troubles, "not applied yet: "+err.Error())
		}
		if text := humanize.Listed(troubles); ds.fileTroubles.set(from.Name, text) && ctx.Err() == nil {
			if text == "" {
				ds.log.Info("all discovered targets can be used", "source", from.Name)
			} else {
				ds.log.Warn("discovered targets cannot be used as they are", "source", from.Name, "err", text)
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

// awaitFiles returns when files have changed, or when ctx ends.
func awaitFiles(ctx context.Context, sources source.Files) {
	looking, changed := context.WithCancel(ctx)
	defer changed()
	_ = source.Watch(looking, readFilesEvery, source.Disk{}, func() (source.Files, bool) { return sources, false }, changed) // only the error of looking
}

// targetTroubles says what is wrong with the files that the leader reads.
func (ds *discovery) targetTroubles() []rota.Trouble {
	if !ds.leads() {
		return nil
	}
	out := ds.fileTroubles.all()
	if unused := build.UnusedTargets(ds.raft.State(), ds.current.config().TargetFiles); len(unused) > 0 {
		out = append(out, rota.Troublef(rota.TroubleUnusedTargets, "discovered endpoints are not used: %s", humanize.Listed(unused)))
	}
	return out
}

// unread returns the first cluster that this node is still reading for the first time, and of which the state has no services; or "". After an error it
// waits on only at a first start without other services. Of several nodes only the leader reads clusters.
func (ds *discovery) unread(k *build.Kubernetes, st *state.State) string {
	if ds.clustered && !ds.leads() {
		return ""
	}
	for _, s := range k.All() {
		if now := s.Status(); !now.Connected && (now.Error == "" || ds.isFirstStart && st.ServiceList().Len() == 0) && !slices.Contains(st.Catalog().Sources(), now.Source) && ds.mayFollow(ds.current.Load(), now.Source) {
			return now.Source
		}
	}
	return ""
}

// wasRead reports whether the state is past the first reading of the Kubernetes clusters. It stays true.
func (ds *discovery) wasRead() bool {
	if !ds.firstReadDone.Load() && (!ds.isFirstStart || ds.unread(ds.current.Load().kubernetes, ds.raft.State()) == "") {
		ds.firstReadDone.Store(true)
	}
	return ds.firstReadDone.Load()
}

// kubernetesTroubles says which clusters the leader cannot read, and which names they do not get.
func kubernetesTroubles(k *build.Kubernetes, state *state.State) []rota.Trouble {
	var out []rota.Trouble
	var taken []string
	for _, s := range k.All() {
		if st := s.Status(); !st.Connected && st.Error != "" {
			out = append(out, rota.Trouble{
				Kind: rota.TroubleKubernetesUnreadable, Subject: st.Source, Concerns: &rota.Concerned{Source: st.Source},
				Cause: fmt.Sprintf("the Kubernetes cluster %q cannot be read, so the services concerned stay as they were: %s", st.Source, st.Error),
			})
		}
		source := s.Status().Source
		for name, owner := range state.Catalog().TakenNames(source) {
			taken = append(taken, fmt.Sprintf("%s of cluster %s belongs to %s", name.Short(), source, owner))
		}
	}
	if slices.Sort(taken); len(taken) > 0 {
		out = append(out, rota.Trouble{
			Kind: rota.TroubleKubernetesNamesTaken, Cause: "Kubernetes objects do not get their names: " + humanize.Listed(taken) + ";",
			Advice: "rename them, or use shared: true and namespaces of the same name",
		})
	}
	return out
}

func kubernetesMetrics(m api.MetricWriter, st kube.Status) {
	m.Bool("rota_kubernetes_connected", "1 while everything in the Kubernetes cluster is watched; only the leader does.", st.Connected, "source", st.Source)
	m.Counter("rota_kubernetes_errors_total", "Failed requests to the API server.", st.Errors, "source", st.Source)
	m.Gauge("rota_kubernetes_services", "Services that have addresses or names from rota.", float64(st.Services), "source", st.Source)
	m.Gauge("rota_kubernetes_notices", "What rota cannot do as the cluster asks; each has an Event.", float64(st.Notices), "source", st.Source)
}

// lookAtHeld is how often writeKubernetesEvents asks the publishers what they hold back.
const lookAtHeld = 10 * time.Second

// writeKubernetesEvents writes a Kubernetes Event for each change of the addresses of a Service, and for each change that a publisher holds back.
func (ds *discovery) writeKubernetesEvents(ctx context.Context, s *kube.Source, source string) {
	last := ds.raft.State().Index()
	held, reasons := map[rota.Name]string{}, map[rota.Name]string{} // reasons: for the present answers
	for {
		changed := ds.decisionsChanged.Wait()
		for _, r := range ds.raft.Records(last, 0) {
			last = max(last, r.Event.Index)
			for _, t := range r.Transitions {
				if ds.raft.State().Catalog().SourceOf(t.Service) == source {
					reasons[t.Service] = strings.Join(t.Why, "; ")
				} else {
					delete(reasons, t.Service)
				}
			}
			if p := r.Event.Published; p != nil && p.Zone == rota.Name(source+".") {
				for _, c := range p.Changes {
					s.Event(c.Key().Name, "AddressesChanged", describeAddresses(c.New.Data, reasons[c.Key().Name]))
				}
			}
		}
		now := ds.heldServices(source)
		for service, why := range now {
			if held[service] != why {
				s.Event(service, "ChangeHeld", why+"; `rota plan` shows the change, and `rota apply` makes it")
			}
		}
		held = now
		if clock.Pause(ctx, lookAtHeld, changed) != nil { // a publisher holds a change back some time after the decision
			return
		}
	}
}

func describeAddresses(addresses []string, why string) string {
	s := "no address"
	if len(addresses) > 0 {
		s = strings.Join(addresses, ", ")
	}
	if why != "" {
		s += ": " + why
	}
	return text.Clean(s)
}

// heldServices returns the Services of a source whose changes are held back, with the reasons.
func (ds *discovery) heldServices(source string) map[rota.Name]string {
	out := map[rota.Name]string{}
	for _, p := range ds.current.Load().publishers {
		addHeld(out, p.Status().Zones, func(name rota.Name) bool {
			return name.In(rota.Name(source+".")) || ds.raft.State().Catalog().SourceOf(name) == source
		})
	}
	return out
}

// addHeld adds the names whose changes are held back, with the reasons.
func addHeld(out map[rota.Name]string, zones []publish.ZoneStatus, ofSource func(rota.Name) bool) {
	for _, z := range zones {
		for _, h := range z.Held {
			if name := h.Change.Key().Name; ofSource(name) {
				out[name] = h.Why
			}
		}
	}
}

func (ds *discovery) troubles() (out []rota.Trouble) {
	if ds.leads() {
		out = kubernetesTroubles(ds.current.Load().kubernetes, ds.raft.State())
	}
	return slices.Concat(out, ds.hostNameTroubles(), ds.targetTroubles(), ds.sourceDifferences(), ds.unfollowedBlocks())
}

// serviceWarningsEvery limits how often all services are examined while the state keeps changing.
const serviceWarningsEvery = 10 * time.Second

// maxServiceWarnings keeps a template that warns for each of its services from flooding the log.
const maxServiceWarnings = 100

// logServiceWarnings logs the warnings of services that discovery or registration has made, until ctx ends.
// It logs a warning once while it lasts.
func (ds *discovery) logServiceWarnings(ctx context.Context, cfg *config.Config) {
	if len(cfg.TargetFiles)+len(cfg.Kubernetes)+len(cfg.Spec.Registers) == 0 {
		return
	}
	logged := map[string]bool{}
	for {
		changed, current := ds.raft.Changed(), map[string]bool{}
		for _, warning := range serviceWarnings(cfg.ServiceWarner(), ds.raft.State()) {
			if !logged[warning] {
				ds.log.Warn("a discovered service does not answer as its settings ask", "warning", warning)
			}
			current[warning] = true
		}
		logged = current
		select {
		case <-ctx.Done():
		case <-changed:
		}
		if clock.Pause(ctx, serviceWarningsEvery, nil) != nil {
			return
		}
	}
}

// serviceWarnings leaves out the services that only the file or the API defines, because both give their own warnings.
func serviceWarnings(warner config.ServiceWarner, st *state.State) (out []string) {
	catalog := st.Catalog()
	for v := range st.ServiceList().Like(warner.MayWarn) {
		isWritten := catalog.ConfiguredServices().Has(v.Name) || catalog.Added().Named(v.Name).With(nil) != nil
		if isWritten && !v.Shared {
			continue
		}
		if out = append(out, warner.Warnings(v)...); len(out) >= maxServiceWarnings {
			break
		}
	}
	return out
}
