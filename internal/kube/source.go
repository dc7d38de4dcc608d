package kube

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Options of a Source.
type Options struct {
	Source rota.KubernetesSource

	// Before returns the services of this source that rota's state has. After a restart or on a new leader, only differences are applied.
	Before func() []rota.Service
	// Apply adds the changes to rota's state. If it returns an error, the source reads Before again and repeats what is still missing.
	Apply func(context.Context, rota.Discovered) error
	// State returns rota's state, for the answers of names and for who else has them; nil: an empty one.
	State func() *state.State
	// ParseCheck reads a check as in the configuration: a URL with {} for the address.
	ParseCheck func(text string) (*rota.Check, error)
	// Warnings returns the warnings that a service would get in the configuration file; nil: none.
	Warnings func(*rota.Service) []string

	Client  API               // nil: that of Source.Kubeconfig
	Dynamic dynamic.Interface // for CRDs, together with Client
}

// Source watches a Kubernetes cluster. Its methods may be called at any time, also while Run does not run.
type Source struct {
	options Options
	client  API
	dynamic dynamic.Interface // nil: CRDs are not read
	inside  bool              // the vantages are in the cluster

	mu      sync.Mutex
	run     *run                           // nil while Run does not run
	ipvs    bool                           // kube-proxy runs in IPVS mode, as last seen
	synced  bool                           // everything was read
	failing map[string]metav1.StatusReason // kinds of objects whose last request failed, and how
	status  Status
	judge   NameJudge
}

// New returns a source. It opens no connection.
func New(o Options) (*Source, error) {
	if o.Before == nil || o.Apply == nil || o.ParseCheck == nil {
		return nil, errors.New("kube: Before, Apply and ParseCheck are required")
	}
	if o.Source.Service.Safety.MaxChange == (rota.MaxChange{}) {
		o.Source.Service.Safety.MaxChange = rota.DefaultMaxChange() // as rota's state does, which is compared with
	}
	if o.State == nil {
		o.State = func() *state.State { return &state.State{} }
	}
	if o.Source.Inside == rota.InsideAuto && o.Source.Kubeconfig != "" && o.Source.SharesNames() {
		o.Source.Inside = rota.InsideNo // one of several clusters: most vantages are elsewhere, and do not reach its private addresses
	}
	s := &Source{options: o, client: o.Client, dynamic: o.Dynamic, failing: map[string]metav1.StatusReason{}, status: Status{Source: o.Source.Name}}
	s.inside = o.Source.Inside == rota.InsideYes || o.Source.Inside == rota.InsideAuto && runsInPod()
	if s.client == nil {
		var err error
		if s.client, s.dynamic, err = connect(o.Source.Kubeconfig); err != nil {
			return nil, err
		}
	}
	return s, nil
}

const (
	collectTime = 100 * time.Millisecond // changes within this time are applied together; longer in a large cluster:
	maxShare    = 5                      // at most a fifth of the time is spent on translating
	firstRetry  = time.Second            // after Apply has failed; doubled each time
	lastRetry   = 30 * time.Second
)

// run is what a Source has while Run runs.
type run struct {
	informers []informer
	nodes     cache.Store
	services  []cache.Store // one for each namespace that is watched

	statusTimes statusTimes
	orphans     orphans
	faults      faultTimes
	recheck     <-chan time.Time // when to translate again without a change; nil: never
	taken       map[rota.Name]state.NameOwner
	awaitsDNS   bool // the first services are incomplete; see cluster.awaitsDNS

	// Source.mu guards these two.
	refusedTargets  []RefusedTarget
	targets         hostTargets
	targetsJudgedBy *state.State // nil before the first translation

	changed chan struct{} // gets a value after a change
	ipvs    bool
	events  *events
	log     *slog.Logger

	mu    sync.Mutex
	names map[rota.Name]rota.Name // of the DNS names, the services they belong to
}

// object returns the Service that a service stands for, or nil.
func (r *run) object(source *rota.KubernetesSource, n rota.Name) runtime.Object {
	r.mu.Lock()
	if of, ok := r.names[n]; ok {
		n = of
	}
	r.mu.Unlock()
	namespace, name, ok := objectName(source, n)
	if !ok {
		return nil
	}
	for _, i := range r.services {
		if o, found, err := i.GetByKey(namespace + "/" + name); err == nil && found {
			return o.(*corev1.Service)
		}
	}
	return nil
}

// setNames notes which DNS names belong to which services.
func (r *run) setNames(all []rota.Service) {
	names := map[rota.Name]rota.Name{}
	for i := range all {
		if all[i].SameAs != "" {
			names[all[i].Name] = all[i].SameAs
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = names
}

// Run watches the cluster and applies what it finds until ctx ends. Only the leader runs it. It retries for ever after errors, which Status
// returns.
func (s *Source) Run(ctx context.Context, log *slog.Logger) error {
	ctx, cancel := context.WithCancel(klog.NewContext(ctx, klog.Logger{})) // client-go logs nothing: s.report does
	var informers sync.WaitGroup
	defer informers.Wait()
	defer cancel()
	r := s.newRun(ctx)
	r.log = log.With("source", s.options.Source.Name)
	s.setRun(r)
	defer s.setRun(nil)
	defer r.events.stop()
	for _, i := range r.informers {
		informers.Go(func() { i.RunWithContext(ctx) })
		informers.Go(func() { // an empty list calls no handler
			select {
			case <-i.HasSyncedChecker().Done():
				r.wake()
			case <-ctx.Done():
			}
		})
	}
	isRead := func() bool {
		s.judgeStoredAliases(ctx, r)
		return s.hasReadEnough(r)
	}
	if !cache.WaitForCacheSync(ctx.Done(), isRead) || !s.readProxyMode(ctx, r) {
		return ctx.Err()
	}
	return s.follow(ctx, r)
}

// follow applies the state of the cluster, and again after each change.
func (s *Source) follow(ctx context.Context, r *run) error {
	var resync <-chan time.Time
	if d := s.options.Source.Resync; d > 0 {
		t := time.NewTicker(d)
		defer t.Stop()
		resync = t.C
	}
	before := s.options.Before()
	wait := firstRetry
	for {
		began := time.Now()
		now, err := s.apply(ctx, r, before)
		took := time.Since(began)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !r.awaitsDNS {
			s.setSynced() // only now: a name server that waits for it must know the names
		}
		var again <-chan time.Time
		if err == nil {
			before, wait = now, firstRetry
		} else {
			r.log.Warn("changes of a Kubernetes cluster are not applied yet", "err", err, "again_in", wait)
			again = time.After(wait)
			wait = min(2*wait, lastRetry)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.changed:
			if clock.Pause(ctx, max(collectTime, (maxShare-1)*took), nil) != nil {
				return ctx.Err()
			}
			if again != nil && !sleepUntil(ctx, again) { // changes do not make failures more frequent
				return ctx.Err()
			}
		case <-again:
		case <-r.recheck:
			if r.recheck = nil; again != nil && !sleepUntil(ctx, again) {
				return ctx.Err()
			}
		case <-resync:
			s.readProxyMode(ctx, r)
			before = s.options.Before()
		}
		if err != nil {
			before = s.options.Before() // a part may have been applied
		}
	}
}

func sleepUntil(ctx context.Context, t <-chan time.Time) bool {
	select {
	case <-ctx.Done():
		return false
	case <-t:
		return true
	}
}

// apply translates the objects of the cluster and applies the differences to before. It returns the services as they are now.
func (s *Source) apply(ctx context.Context, r *run, before []rota.Service) ([]rota.Service, error) {
	awaited := s.awaited(r) // first, or a part that arrives in between would look as if its request had failed
	c := r.objects()
	c.awaited, c.judge = awaited, s.nameJudge()
	c.inside, c.ipvs, c.taken, c.state = s.inside, r.ipvs, r.taken, s.options.State()
	c.now, c.warningsOf, c.faults = time.Now(), s.options.Warnings, r.faults
	c.recent = r.statusTimes.update(c.services, c.now)
	now, notices := r.orphans.translate(&s.options.Source, s.options.ParseCheck, c, before)
	r.faults = c.faults
	isFirst := len(before) == 0 || r.awaitsDNS
	if r.awaitsDNS = isFirst && c.awaitsDNS; r.awaitsDNS {
		s.setPartial()
	}
	if r.recheck == nil && (len(c.recent) > 0 || c.waits) {
		r.recheck = time.After(proxySyncTime)
	}
	warnings := 0
	for _, n := range notices {
		if !n.normal {
			warnings++
		}
	}
	s.count(len(now), len(c.nodes), warnings)
	s.noteTargets(r, c)
	r.setNames(now)
	r.events.tell(notices)
	for _, d := range state.Differences(s.options.Source.Name, before, now) {
		if err := s.options.Apply(ctx, d); err != nil {
			return nil, err
		}
		// A port may be free now that another Service waits for, and shared names are judged as the state has them.
		if warnings > 0 || s.options.Source.SharesNames() {
			r.wake()
		}
	}
	if r.taken = s.options.State().Catalog().TakenNames(s.options.Source.Name); !maps.Equal(r.taken, c.taken) {
		r.wake()
	}
	return now, nil
}

// namespaces returns the namespaces whose Services count.
func (s *Source) namespaces() []string {
	if len(s.options.Source.Namespaces) == 0 {
		return []string{metav1.NamespaceAll}
	}
	return s.options.Source.Namespaces
}

// must panics after an error that only a mistake in this package can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func (r *run) wake() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// runsInPod reports whether this process runs in a cluster.
func runsInPod() bool { return os.Getenv("KUBERNETES_SERVICE_HOST") != "" }

// Status says whether a source knows its cluster.
type Status struct {
	Source    string    `json:"source"`
	Connected bool      `json:"connected"`       // all Nodes, Services and EndpointSlices were read, and are being watched
	Since     time.Time `json:"since,omitzero"`  // of Connected
	Error     string    `json:"error,omitempty"` // the last one, also if it is over
	ErrorAt   time.Time `json:"error_at,omitzero"`
	Errors    uint64    `json:"errors"`   // since the start
	Services  int       `json:"services"` // services that rota has for this cluster, with one for each DNS name
	Nodes     int       `json:"nodes"`    // of the cluster
	Notices   int       `json:"notices"`  // what people should know about objects of the cluster, such as refused annotations; each has an Event

	// IsPartial says that the first services still lack a name of rota's own name server, which would deny that name.
	IsPartial bool `json:"-"`
}

// Requests that no informer makes.
const (
	eventKind = "Events"
	proxyKind = "the ConfigMap of kube-proxy"
)

// Status returns whether the source knows its cluster.
func (s *Source) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// Reconsider makes a source with shared names translate its objects again. Its drains and warnings depend on the other
// parts of these names, so call it when another source has changed its services.
func (s *Source) Reconsider() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run != nil && s.options.Source.SharesNames() {
		s.run.wake()
	}
}

// connect sets Status.Connected. The caller holds s.mu.
func (s *Source) connect() {
	broken := s.run != nil && slices.ContainsFunc(s.run.informers, func(i informer) bool {
		_, fails := s.failing[i.watcher.kind]
		return fails && (i.part.kind == nodeLabel || i.part.kind == serviceLabel)
	})
	if now := s.run != nil && s.synced && !broken; now != s.status.Connected {
		s.status.Connected, s.status.Since = now, time.Now()
	}
}

// fails reports whether the last request for a kind of object has failed.
func (s *Source) fails(kind string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, fails := s.failing[kind]
	return fails
}

func (s *Source) setRun(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run, s.synced, s.status.IsPartial = r, false, false
	clear(s.failing)
	s.connect()
}

func (s *Source) setSynced() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.synced, s.status.IsPartial = true, false
	s.connect()
}

func (s *Source) setPartial() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.IsPartial = true
}

func (s *Source) count(services, nodes, notices int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Services, s.status.Nodes, s.status.Notices = services, nodes, notices
}

// report notes the result of a request for a kind of object. It logs when requests begin to fail, fail for another reason, and work again.
func (s *Source) report(kind string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run == nil || errors.Is(err, context.Canceled) { // Run ends
		return
	}
	defer s.connect()
	before, failed := s.failing[kind]
	if err == nil {
		if delete(s.failing, kind); failed {
			s.run.log.Info("requests to a Kubernetes cluster work again", "kind", kind)
		}
		return
	}
	s.failing[kind] = apierrors.ReasonForError(err)
	s.status.Errors++
	s.status.Error, s.status.ErrorAt = fmt.Sprintf("%s: %v", kind, err), time.Now()
	if !failed {
		s.run.wake() // objects that have waited for this kind get their notices now
	}
	if !failed || before != s.failing[kind] {
		s.run.log.Warn("requests to a Kubernetes cluster fail", "kind", kind, "err", err)
	}
}

// CheckAccess returns an error if this process cannot list the objects without which Run finds nothing.
func (s *Source) CheckAccess(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	one := metav1.ListOptions{Limit: 1}
	if _, err := s.client.Nodes().List(ctx, one); err != nil {
		return requestError(err, false, "`list` for `nodes`")
	}
	var failed error
	for _, n := range s.namespaces() {
		if _, err := s.client.Services(n).List(ctx, one); err != nil {
			failed = requestError(err, false, rightToList)
		} else if _, err := s.client.EndpointSlices(n).List(ctx, one); err != nil {
			failed = requestError(err, false, "`list` for `endpointslices`")
		} else {
			return nil // one namespace is enough
		}
	}
	return failed
}

// Event writes an Event about a service of this source, under any of its names. It does nothing while Run does not run.
func (s *Source) Event(service rota.Name, reason, text string) {
	s.event(service, corev1.EventTypeNormal, reason, text)
}

func (s *Source) event(service rota.Name, typ, reason, text string) {
	s.mu.Lock()
	r := s.run
	s.mu.Unlock()
	if r == nil {
		return
	}
	if o := r.object(&s.options.Source, service); o != nil {
		r.events.recorder.Event(o, typ, reason, text)
	}
}
