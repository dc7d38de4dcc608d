package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// fakeCluster is a Kubernetes cluster behind HTTP. Like the API server it gives an object a new version with each change, and refuses a request
// that has an old one. Each backend has its own copy of the Services, as by a watch.
type fakeCluster struct {
	*providertest.Front

	mu       sync.Mutex // guards what follows
	version  int
	services map[rota.Name]provider.KubernetesStatus
	fence    string
	denied   string // text in the names of the Services that an admission policy protects
}

const clusterToken = "the token of a service account"

func newFakeCluster(services ...rota.Name) *fakeCluster {
	f := &fakeCluster{services: map[rota.Name]provider.KubernetesStatus{}}
	for _, n := range services {
		f.set(n, func(*provider.KubernetesStatus) {})
	}
	f.Front = &providertest.Front{Handler: f, Changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	return f
}

// set changes a Service or creates it.
func (f *fakeCluster) set(name rota.Name, change func(*provider.KubernetesStatus)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.version++
	s := f.services[name]
	s.Addresses = slices.Clone(s.Addresses)
	change(&s)
	slices.Sort(s.Addresses)
	s.Service, s.Version = name, fmt.Sprint(f.version)
	f.services[name] = s
}

func (f *fakeCluster) get(name rota.Name) provider.KubernetesStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.services[name]
}

func (f *fakeCluster) remove(name rota.Name) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.services, name)
}

func (f *fakeCluster) denies(name rota.Name) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.denied != "" && strings.Contains(string(name), f.denied)
}

// clusterFence is a request for a new fence.
type clusterFence struct{ Old, Next string }

func (f *fakeCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != clusterToken {
		http.Error(w, "{}", http.StatusUnauthorized)
		return
	}
	refuse := func(code int) { http.Error(w, "{}", code) }
	if r.Method == http.MethodPatch {
		var next provider.KubernetesStatus
		name := rota.Name(path.Base(r.URL.Path))
		now := f.get(name)
		switch err := json.NewDecoder(r.Body).Decode(&next); {
		case err != nil:
			refuse(http.StatusBadRequest)
		case now.Service == "":
			refuse(http.StatusNotFound)
		case now.Version != next.Version:
			refuse(http.StatusConflict)
		case slices.Contains(next.Addresses, "192.0.2.99"):
			refuse(http.StatusUnprocessableEntity)
		case slices.Contains(next.Addresses, "192.0.2.98"), f.denies(name):
			refuse(http.StatusForbidden)
		default:
			if now.Writer != next.Writer || !slices.Equal(now.Addresses, next.Addresses) {
				f.set(name, func(s *provider.KubernetesStatus) { *s = next })
			}
			w.Write([]byte("{}"))
		}
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.Method == http.MethodPut {
		var c clusterFence
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil || c.Old != f.fence {
			refuse(http.StatusConflict)
			return
		}
		f.fence = c.Next
	}
	json.NewEncoder(w).Encode(clusterFence{Next: f.fence})
}

func (f *fakeCluster) Backend(t testing.TB) provider.Backend {
	return newKubernetesServices(f.client(t))
}

func (f *fakeCluster) client(t testing.TB) *fakeClusterClient {
	c := &fakeClusterClient{cluster: f, copied: map[rota.Name]provider.KubernetesStatus{}}
	var err error
	c.rest, err = rest.NewClient(rest.Options{
		BaseURL: "https://cluster.test", Transport: f.Front, Auth: func(r *http.Request) { r.Header.Set("Authorization", clusterToken) },
		Explain: func(a *rest.Answer) *provider.Reason {
			if a.Status == http.StatusConflict {
				return &provider.Reason{Code: provider.CodeMoving}
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (f *fakeCluster) Secret() string { return clusterToken }

func (f *fakeCluster) Fail(fault providertest.Fault, n int) bool {
	switch fault {
	case providertest.FaultEmpty, providertest.FaultLoop, providertest.FaultStale, providertest.FaultPartial, providertest.FaultAlien:
		return false // there are no lists
	}
	return f.Front.Fail(fault, n)
}

func (f *fakeCluster) Records(string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := slices.Clone(providertest.Foreign)
	for n, s := range f.services {
		for _, a := range s.Addresses {
			out = append(out, fmt.Sprintf("%s 1 IN %s %s", n, typeOfAddress(a), a))
		}
	}
	if f.fence != "" {
		out = append(out, "_rota.example.test. 60 IN TXT "+parseServiceFence(f.fence).record)
	}
	slices.Sort(out)
	return out
}

func (f *fakeCluster) Edit(_ string, add, remove []string) {
	for _, l := range remove {
		part := strings.Fields(l)
		f.set(rota.Name(part[0]), func(s *provider.KubernetesStatus) {
			s.Addresses = slices.DeleteFunc(s.Addresses, func(a string) bool { return a == part[4] })
		})
	}
	for _, l := range add {
		part := strings.Fields(l)
		f.set(rota.Name(part[0]), func(s *provider.KubernetesStatus) { s.Addresses = append(s.Addresses, part[4]) })
	}
}

// fakeClusterClient implements ServiceStatuses for one process.
type fakeClusterClient struct {
	cluster *fakeCluster
	rest    *rest.Client

	mu     sync.Mutex // guards what follows
	late   bool       // the watch brings nothing new
	copied map[rota.Name]provider.KubernetesStatus
}

func (c *fakeClusterClient) Sources() []rota.Name { return []rota.Name{"example.test."} }

func (c *fakeClusterClient) Read(ctx context.Context, _ rota.Name, services []rota.Name) ([]provider.KubernetesStatus, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []provider.KubernetesStatus
	for _, n := range services {
		s, ok := c.copied[n]
		if !ok || !c.late {
			s = c.cluster.get(n)
			c.copied[n] = s
		}
		if s.Service != "" {
			out = append(out, s)
		}
	}
	return out, ctx.Err()
}

func (c *fakeClusterClient) Write(ctx context.Context, _ rota.Name, old, next provider.KubernetesStatus) error {
	next.Version = old.Version
	err := c.do(ctx, http.MethodPatch, "/services/"+string(old.Service), next)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.copied, old.Service)
	return err
}

func (c *fakeClusterClient) Fence(ctx context.Context, _ rota.Name) (string, error) {
	var f struct{ Next *string }
	if err := c.rest.Get(ctx, "/fence", nil, &f); err != nil {
		return "", err
	}
	if f.Next == nil {
		return "", c.rest.Malformed(false, "the answer is another object")
	}
	return *f.Next, nil
}

func (c *fakeClusterClient) SetFence(ctx context.Context, _ rota.Name, old, next string) error {
	return c.do(ctx, http.MethodPut, "/fence", clusterFence{old, next})
}

func (c *fakeClusterClient) do(ctx context.Context, method, path string, in any) error {
	var out clusterFence
	err := c.rest.Do(ctx, method, path, in, &out)
	if err != nil && provider.ReasonOf(err).Code == provider.CodeMoving {
		return provider.ErrChanged
	}
	return err
}

// A status has no TTLs, no CNAMEs, no names below others, and no name for the zone itself.
var notInAStatus = []string{"lifecycle", "names in the way"}

func TestConformance(t *testing.T) {
	t.Parallel()
	names := []rota.Name{"app.example.test.", "new.example.test.", "low.example.test."}
	t.Run("all requests", func(t *testing.T) {
		providertest.Conformance(t, true, func(testing.TB) providertest.API { return newFakeCluster(names...) }, notInAStatus...)
	})
	// The same with faults, delays and replays only for requests to Services, after the fence was written.
	t.Run("requests to Services", func(t *testing.T) {
		providertest.Conformance(t, true, func(testing.TB) providertest.API {
			f := newFakeCluster(names...)
			f.Changes = func(r *http.Request, _ []byte) bool { return r.Method == http.MethodPatch }
			return f
		}, notInAStatus...)
	})
}

// fakeClusterTest runs a test with virtual time, a cluster and its publisher.
func fakeClusterTest(t *testing.T, services []rota.Service, test func(*testing.T, *fakeCluster, *publishtest.Source, publish.Options)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		for _, v := range services {
			f.set(v.Name, func(*provider.KubernetesStatus) {})
		}
		w := publishtest.NewSource(t, services...)
		o := providertest.FastOptions(w, f.Backend(t))
		o.ReadEvery = Kind.ReadEvery
		test(t, f, w, o)
	})
}

func (f *fakeCluster) has(name rota.Name, want ...string) func() bool {
	return func() bool { return slices.Equal(f.get(name).Addresses, want) }
}

func TestKubernetesServiceLife(t *testing.T) {
	web := publishtest.Service("web.example.test", "192.0.2.1", "192.0.2.2", "2001:db8::1")
	other := publishtest.Service("other.example.test", "192.0.2.1")
	fakeClusterTest(t, []rota.Service{web, other}, func(t *testing.T, f *fakeCluster, w *publishtest.Source, o publish.Options) {
		o.Registry = &publish.Registry{} // there are no TXT records
		w.Up("192.0.2.1", "192.0.2.2", "2001:db8::1")
		p := providertest.Run(t, o, 7)
		testhelp.Until(t, "all addresses", f.has(web.Name, "192.0.2.1", "192.0.2.2", "2001:db8::1"))
		if s := f.get(web.Name); !strings.HasPrefix(s.Writer, "owner=test epoch=7 ") {
			t.Errorf("the writer is %q", s.Writer)
		}
		w.Down("192.0.2.1", "2001:db8::1")
		testhelp.Until(t, "two endpoints left", f.has(web.Name, "192.0.2.2")) // A dead IPv6 address leaves while IPv4 works.
		w.Up("192.0.2.1", "2001:db8::1")
		testhelp.Until(t, "return", f.has(web.Name, "192.0.2.1", "192.0.2.2", "2001:db8::1"))

		f.set(web.Name, func(s *provider.KubernetesStatus) { s.Irregular = true })
		testhelp.Until(t, "a regular list", func() bool { return !f.get(web.Name).Irregular })

		f.remove(web.Name)
		f.set(web.Name, func(*provider.KubernetesStatus) {})
		testhelp.Until(t, "the Service that was created again", f.has(web.Name, "192.0.2.1", "192.0.2.2", "2001:db8::1"))

		f.set(web.Name, func(s *provider.KubernetesStatus) {
			s.Addresses, s.Foreign = []string{"203.0.113.1"}, "another controller wrote it"
		})
		testhelp.Until(t, "a reason", func() bool { return providertest.ReasonCode(p.Publisher) == provider.CodeNotManaged })
		w.Down("192.0.2.1")
		time.Sleep(time.Minute)
		if !f.has(web.Name, "203.0.113.1")() || !strings.Contains(p.Status().Zones[0].Reasons[0].Error(), "another controller wrote it") {
			t.Errorf("%v, %v", f.get(web.Name), p.Status().Zones[0].Reasons)
		}
		f.remove(web.Name)
		testhelp.Until(t, "it is gone", func() bool {
			r := p.Status().Zones[0].Reasons
			return len(r) == 1 && strings.Contains(r[0].Error(), "does not exist any more")
		})
		w.ChangeSpec(func(s *rota.Spec) { s.Services = s.Services[1:] })
		testhelp.Until(t, "no reason", func() bool { return providertest.ReasonCode(p.Publisher) == "" })
		writes := f.Writes()
		time.Sleep(10 * time.Minute)
		if n := f.Writes() - writes; n != 0 {
			t.Errorf("%d requests changed something while nothing changed", n)
		}
	})
}

// The API server refuses two Services: one because of an admission webhook, the other because rota may not write in its namespace. All others get
// their addresses.
func TestKubernetesServiceRefused(t *testing.T) {
	var services []rota.Service
	for i := range 250 {
		services = append(services, publishtest.Service(fmt.Sprintf("s%03d.example.test", i), "192.0.2.1"))
	}
	bad, denied := publishtest.Service("bad.example.test", "192.0.2.99"), publishtest.Service("denied.example.test", "192.0.2.98")
	two := publishtest.Service("two.example.test", "192.0.2.1", "192.0.2.2")
	fakeClusterTest(t, append(services, bad, denied, two), func(t *testing.T, f *fakeCluster, w *publishtest.Source, o publish.Options) {
		w.Up("192.0.2.1", "192.0.2.2", "192.0.2.98", "192.0.2.99")
		o.MinBackoff, o.MaxBackoff = 0, 0 // the normal ones
		p := providertest.Run(t, o, 1)
		testhelp.Until(t, "all others", func() bool {
			return !slices.ContainsFunc(services, func(v rota.Service) bool { return !f.has(v.Name, "192.0.2.1")() })
		})
		testhelp.Until(t, "reasons", func() bool {
			r := p.Status().Zones[0].Reasons
			return len(r) == 2 && r[0].Name == bad.Name && r[0].Code == provider.CodeUnsupported && r[1].Name == denied.Name && r[1].Code == provider.CodeDenied
		})
		writes := f.Writes()
		time.Sleep(10 * time.Minute)
		if n := f.Writes() - writes; n > 200 {
			t.Errorf("%d requests in ten minutes for two Services that are refused", n)
		}
		writes = f.Writes()
		for f.Writes() == writes { // The worst moment for a change is the start of a retry.
			time.Sleep(10 * time.Millisecond)
		}
		changed := time.Now()
		w.Down("192.0.2.2")
		testhelp.Until(t, "a change of another Service", f.has(two.Name, "192.0.2.1"))
		if late := time.Since(changed); late > time.Second {
			t.Errorf("refused Services delay others by %v", late)
		}
	})
}

// A process was stopped just before it wrote to Services, and continues after the next leader has taken the fence. The next leader wants
// what it reads, so it has nothing to write.
func TestKubernetesServiceStoppedLeader(t *testing.T) {
	for _, late := range []bool{false, true} {
		web := publishtest.Service("web.example.test", "192.0.2.1", "192.0.2.2")
		fakeClusterTest(t, []rota.Service{web}, func(t *testing.T, f *fakeCluster, w *publishtest.Source, o publish.Options) {
			w.Up("192.0.2.1", "192.0.2.2")
			first := providertest.Run(t, o, 1)
			testhelp.Until(t, "first write", func() bool {
				return providertest.Settled(first.Publisher, w.State().At()) && f.has(web.Name, "192.0.2.1", "192.0.2.2")()
			})
			first.Stop()

			stopped := f.client(t)
			zone := rota.Name("example.test.")
			begun, err := stopped.Read(t.Context(), zone, []rota.Name{web.Name})
			if err != nil {
				t.Fatal(err)
			}
			held, _ := stopped.Fence(t.Context(), zone)
			next := serviceFence{record: provider.QuoteTXT("owner=test epoch=2 seq=1 by=stopped"), begun: []rota.Name{web.Name}}
			if err := stopped.SetFence(t.Context(), zone, held, next.String()); err != nil {
				t.Fatal(err)
			}
			if late { // the next leader's watch does not know this version yet
				client := f.client(t)
				client.Read(t.Context(), zone, []rota.Name{web.Name})
				client.late = true
				f.set(web.Name, func(*provider.KubernetesStatus) {})
				begun[0] = f.get(web.Name)
				o.Backend = newKubernetesServices(client)
			}

			second := providertest.Run(t, o, 3)
			testhelp.Until(t, "the next leader", func() bool { return providertest.Settled(second.Publisher, w.State().At()) })
			old := begun[0]
			begun[0].Addresses, begun[0].Writer = []string{"192.0.2.1"}, next.writer()
			if err := stopped.Write(t.Context(), zone, old, begun[0]); !errors.Is(err, provider.ErrChanged) {
				t.Errorf("late %v: the write of the former leader: %v, want ErrChanged", late, err)
			}
			if got := f.get(web.Name); !slices.Equal(got.Addresses, []string{"192.0.2.1", "192.0.2.2"}) {
				t.Errorf("late %v: %v", late, got)
			}
		})
	}
}

func TestKubernetesServiceZone(t *testing.T) {
	if _, err := new(Options).Open(provider.Common{}); err == nil || !strings.Contains(err.Error(), "type: kubernetes") {
		t.Errorf("without a source: %v", err)
	}
	b, err := new(Options).Open(provider.Common{Kubernetes: newFakeCluster().client(t)})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[rota.Name]rota.Name{"web.example.test.": "example.test.", "example.test.": "", "www.example.org.": ""} {
		if z, err := b.Zone(t.Context(), name); z != want || (err == nil) != (want != "") || want == "" && provider.ReasonOf(err).Code != provider.CodeNoZone {
			t.Errorf("%s is in %q, %v", name, z, err)
		}
	}
}

func FuzzServiceFence(f *testing.F) {
	f.Add("")
	f.Add("owner=a epoch=1 seq=2 by=00\nweb.default.kubernetes\n..\n")
	f.Add("\"\\\x00\n\n")
	f.Fuzz(func(t *testing.T, text string) {
		got := parseServiceFence(text)
		again := parseServiceFence(got.String())
		if again.record != got.record || !slices.Equal(again.begun, got.begun) {
			t.Errorf("%q becomes %+v and then %+v", text, got, again)
		}
	})
}

func TestAcceptance(t *testing.T) {
	start := func(t *testing.T) *providertest.DNS {
		f := newFakeCluster()
		d := providertest.OnAPI(func(testing.TB) providertest.API { return f })(t)
		d.Refuse = func(text string, _ []string) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.denied = text
		}
		d.AddUnknown = nil // a status has only addresses
		return d
	}
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Start: start, Without: map[string]string{
		"4 a lower TTL": "a status has no TTL", "4 a raised TTL": "a status has no TTL",
		"7 the zone stays as it is": "the fence is no record, and the API server answers a write with the stored object",
		providertest.ReportedTTL:    "a status has no TTL", providertest.DefaultTTL: "a status has no TTL", providertest.ReplacedTTL: "a status has no TTL",
		providertest.RefusedOwner: "a status has no TXT records", providertest.FallbackAtApex: "no Service has the name of its source",
		providertest.UnreadableTXT: "a status has no TXT records", providertest.OtherZones: "its zones are the configured sources",
	}})
}
