package kube

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// hub has the services of the source as rota's state has them.
type hub struct {
	mu       sync.Mutex
	services []rota.Service
	applied  int
	refuse   error

	namespaces []string  // that the source watches; none: all
	judge      NameJudge // not nil: the Service asks for the name shop
}

func (h *hub) before() []rota.Service {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.services)
}

func (h *hub) apply(_ context.Context, d rota.Discovered) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refuse != nil {
		return h.refuse
	}
	h.applied++
	h.services = slices.DeleteFunc(h.services, func(v rota.Service) bool {
		return slices.Contains(d.Gone, v.Name) || slices.ContainsFunc(d.Services, func(n rota.Service) bool { return n.Name == v.Name })
	})
	h.services = append(h.services, d.Services...)
	return nil
}

func (h *hub) set(refuse error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refuse = refuse
}

// addresses returns the addresses of a service, and how often something was applied.
func (h *hub) addresses(n rota.Name) (string, int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := "no service"
	for _, v := range h.services {
		if v.Name == n {
			var all []string
			for _, e := range v.Endpoints {
				all = append(all, e.Address.String())
			}
			out = strings.Join(all, " ")
		}
	}
	return out, h.applied
}

const web rota.Name = "web.default.kubernetes."

func (h *hub) want(t *testing.T, when, addresses string, applied int) {
	t.Helper()
	if got, n := h.addresses(web); got != addresses || n != applied {
		t.Errorf("%s: %q after %d changes, want %q after %d", when, got, n, addresses, applied)
	}
}

// follow runs a source in virtual time, with a Service that has pods on n1 and n2.
func follow(t *testing.T, h *hub, prepare func(*kubetest.Client), test func(*kubetest.Client, *Source)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		source, object := testSource(), service("web", 8000)
		if h.judge != nil {
			source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
			named(object)
		}
		client := kubetest.NewServer(object, n1, n2, n3, pods("web", "n1", "n2")).Client()
		if prepare != nil {
			prepare(client)
		}
		source.Resync, source.Namespaces = 5*time.Minute, h.namespaces
		s, err := New(Options{Source: source, Client: client, Before: h.before, Apply: h.apply, ParseCheck: parseCheck})
		if err != nil {
			t.Fatal(err)
		}
		s.SetNameJudge(h.judge)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- s.Run(ctx, slog.New(slog.DiscardHandler)) }()
		test(client, s)
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
		if s.Status().Connected {
			t.Error("it says that it is connected after its end")
		}
	})
}

func TestFollowsChanges(t *testing.T) {
	h := &hub{}
	follow(t, h, nil, func(c *kubetest.Client, s *Source) {
		time.Sleep(time.Second)
		h.want(t, "at the start", "10.0.0.1 10.0.0.2", 1)
		if got := s.Status(); !got.Connected || got.Services != 1 || got.Nodes != 3 || got.Error != "" {
			t.Errorf("status: %+v", got)
		}
		c.Server.Put(pods("web", "n2", "n3"))
		time.Sleep(time.Second)
		h.want(t, "a pod moved", "10.0.0.2 10.0.0.3", 2)
		beat := n1.DeepCopy()
		beat.Status.Conditions[0].LastHeartbeatTime = metav1.NewTime(start)
		c.Server.Put(beat)
		time.Sleep(12 * time.Minute) // between two resyncs, so that a watch sees the deletion
		h.want(t, "without a change", "10.0.0.2 10.0.0.3", 2)
		c.Server.Delete("services", "default", "web")
		time.Sleep(time.Second)
		h.want(t, "deleted", "no service", 3)
	})
	h = &hub{}
	follow(t, h, nil, func(*kubetest.Client, *Source) { time.Sleep(time.Second) })
	h.services = stored(t, h.services)
	follow(t, h, nil, func(*kubetest.Client, *Source) { time.Sleep(time.Second) })
	h.want(t, "by the next leader", "10.0.0.1 10.0.0.2", 1)
}

func TestRepeatsWhatWasRefused(t *testing.T) {
	h := &hub{refuse: state.ErrFrozen}
	follow(t, h, nil, func(c *kubetest.Client, _ *Source) {
		time.Sleep(10 * time.Minute)
		c.Server.Put(pods("web", "n2"))
		time.Sleep(time.Second)
		h.set(nil)
		time.Sleep(lastRetry + time.Second)
		h.want(t, "allowed again", "10.0.0.2", 1)
	})
}

// failRequests makes some requests fail with an error.
func failRequests(c *kubetest.Client, err error, fails func(kubetest.Request) bool) {
	c.Intercept(func(r kubetest.Request) error {
		if fails(r) {
			return err
		}
		return nil
	})
}

// Nothing is applied before everything was read, whatever the API server says for an hour.
func TestWaitsUntilAllIsRead(t *testing.T) {
	resource := schema.GroupResource{Resource: "x"}
	for _, broken := range []string{"services", "endpointslices", "nodes"} {
		for _, e := range []error{
			apierrors.NewForbidden(resource, "", errors.New("no rights yet")), apierrors.NewUnauthorized("token expired"), apierrors.NewInternalError(errors.New("etcd")),
			apierrors.NewResourceExpired("compacted"), errors.New("connection refused"),
		} {
			h := &hub{services: []rota.Service{{Name: web}, {Name: "old.default.kubernetes."}}}
			var until time.Time
			follow(t, h, func(c *kubetest.Client) {
				until = time.Now().Add(time.Hour)
				failRequests(c, e, func(r kubetest.Request) bool {
					return r.Verb == "list" && r.Resource == broken && time.Now().Before(until)
				})
			}, func(_ *kubetest.Client, s *Source) {
				time.Sleep(time.Hour - time.Second)
				h.want(t, broken+" "+e.Error(), "", 0)
				if got := s.Status(); got.Connected || !strings.Contains(got.Error, e.Error()) || got.Errors == 0 {
					t.Errorf("status: %+v", got)
				}
				time.Sleep(2 * time.Minute)
				h.want(t, broken+" after "+e.Error(), "10.0.0.1 10.0.0.2", 1)
				if got := s.Status(); !got.Connected || got.ErrorAt.IsZero() {
					t.Errorf("status: %+v", got)
				}
			})
		}
	}
}

// After a restart of the API server, changes count again within seconds.
func TestReconnectsSoon(t *testing.T) {
	h := &hub{}
	var until time.Time
	follow(t, h, func(c *kubetest.Client) {
		until = time.Now().Add(10 * time.Minute)
		failRequests(c, errors.New("connection refused"), func(r kubetest.Request) bool { return r.Verb == "watch" && time.Now().Before(until) })
	}, func(c *kubetest.Client, _ *Source) {
		time.Sleep(time.Until(until) - time.Second)
		h.want(t, "without watches", "10.0.0.1 10.0.0.2", 1)
		time.Sleep(time.Second + reconnectTime)
		c.Server.Put(pods("web", "n3"))
		time.Sleep(time.Second)
		h.want(t, "after the restart", "10.0.0.3", 2)
	})
}

// An API server that has lost its data, or has not read them yet, takes no service away at once.
func TestShortListIsNotBelievedAtOnce(t *testing.T) {
	h := &hub{}
	follow(t, h, nil, func(c *kubetest.Client, s *Source) {
		time.Sleep(time.Second)
		c.SetConnection(kubetest.Refused)
		c.Server.Delete("services", "default", "web")
		c.Server.Compact() // no watch sees the deletion
		c.SetConnection(kubetest.Connected)
		time.Sleep(40 * time.Second)
		h.want(t, "empty lists", "10.0.0.1 10.0.0.2", 1)
		if got := s.Status(); got.Connected || !strings.Contains(got.Error, "lists 0 Services") {
			t.Errorf("status: %+v", got)
		}
		time.Sleep(2 * time.Minute)
		h.want(t, "lists that stay empty", "no service", 2)
	})
}

// A watch that says nothing, while things change, is noticed.
func TestSilentWatch(t *testing.T) {
	h := &hub{}
	follow(t, h, func(c *kubetest.Client) {
		c.SetConnection(kubetest.SilentWatches)
	}, func(c *kubetest.Client, _ *Source) {
		time.Sleep(time.Second)
		c.Server.Put(pods("web", "n3"))
		time.Sleep(5*time.Minute + watchTime + watchOver + 10*time.Second)
		h.want(t, "after everything was listed again", "10.0.0.3", 2)
	})
}

func TestEvents(t *testing.T) {
	h := &hub{}
	follow(t, h, nil, func(c *kubetest.Client, s *Source) {
		time.Sleep(time.Second)
		bad := n1.DeepCopy()
		bad.Annotations["rota-dns.org/address"] = "not-an-ip"
		c.Server.Put(bad)
		s.Event(web, "ChangeHeld", "a change waits")
		s.Event("www.example.org.", "ChangeHeld", "of nobody")
		time.Sleep(20 * time.Minute)
		all, err := c.Events("").List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range all.Items {
			got = append(got, e.InvolvedObject.Kind+"/"+e.InvolvedObject.Name+" "+e.Type+" "+e.Reason)
		}
		slices.Sort(got)
		if want := []string{"Node/n1 Warning BadAddress", "Service/web Normal ChangeHeld"}; !slices.Equal(got, want) {
			t.Errorf("Events: %v, want %v", got, want)
		}
		h.want(t, "with a bad annotation", "10.0.0.1 10.0.0.2", 1)
	})
}

// An answer for one namespace does not hide that another cannot be read.
func TestOneNamespaceCannotBeRead(t *testing.T) {
	h := &hub{namespaces: []string{"default", "shop"}}
	follow(t, h, func(c *kubetest.Client) {
		from := time.Now().Add(time.Second)
		e := apierrors.NewForbidden(schema.GroupResource{Resource: "services"}, "", errors.New("no rights"))
		failRequests(c, e, func(r kubetest.Request) bool {
			return r.Resource == "services" && r.Namespace == "shop" && time.Now().After(from)
		})
	}, func(_ *kubetest.Client, s *Source) {
		time.Sleep(time.Second)
		if got := s.Status(); !got.Connected {
			t.Fatalf("status: %+v", got)
		}
		time.Sleep(watchTime + watchOver + time.Second)
		for range 300 {
			if got := s.Status(); got.Connected {
				t.Fatalf("status: %+v", got)
			}
			time.Sleep(time.Second)
		}
	})
}

// Without the right to write Events, everything else works, and the status says so.
func TestForbiddenEvents(t *testing.T) {
	h := &hub{}
	follow(t, h, func(c *kubetest.Client) {
		c.Intercept(kubetest.ForbidWrites("events"))
	}, func(_ *kubetest.Client, s *Source) {
		time.Sleep(time.Second)
		s.Event(web, "ChangeHeld", "a change waits")
		time.Sleep(time.Second)
		h.want(t, "without Events", "10.0.0.1 10.0.0.2", 1)
		if got := s.Status(); !got.Connected || !strings.HasPrefix(got.Error, "Events: ") {
			t.Errorf("status: %+v", got)
		}
	})
}

// kube-proxy's mode decides which port clients use.
func TestIPVS(t *testing.T) {
	h := &hub{}
	follow(t, h, func(c *kubetest.Client) {
		m := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-proxy"}, Data: map[string]string{"config.conf": "kind: X\nmode: \"ipvs\"\n"}}
		c.Server.Put(m)
	}, func(_ *kubetest.Client, s *Source) {
		time.Sleep(time.Second)
		if got := s.IPMode(); got != rota.IPModeProxy || h.before()[0].Endpoints[0].Checks[0].Check.Port != 30080 {
			t.Errorf("mode %s, %+v", got, h.before())
		}
	})
}

// A namespace that cannot be read at the start keeps its services, and the others are followed.
func TestStartWithoutOneNamespace(t *testing.T) {
	const kept rota.Name = "web.shop.kubernetes."
	h := &hub{namespaces: []string{"default", "shop"}, services: []rota.Service{{Name: kept}}}
	follow(t, h, func(c *kubetest.Client) {
		e := apierrors.NewForbidden(schema.GroupResource{Resource: "services"}, "", errors.New("no rights"))
		failRequests(c, e, func(r kubetest.Request) bool { return r.Verb == "list" && r.Namespace == "shop" })
	}, func(_ *kubetest.Client, s *Source) {
		time.Sleep(time.Second)
		h.want(t, "at the start", "10.0.0.1 10.0.0.2", 1)
		if got, _ := h.addresses(kept); got == "no service" || s.CheckAccess(context.Background()) != nil || !strings.Contains(s.Status().Error, "namespace shop") {
			t.Errorf("%s: %q; status %+v", kept, got, s.Status())
		}
		if all, err := NewStatuses(s, "").Read(context.Background(), []rota.Name{web, kept}); err != nil || len(all) != 2 {
			t.Errorf("statuses: %+v, %v", all, err)
		}
	})
}

const twoNodesWithPods = `
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Node, metadata: {name: n1, annotations: {rota-dns.org/address: 192.0.2.1}}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2, annotations: {rota-dns.org/address: 192.0.2.2}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {type: LoadBalancer, ports: [{port: 8000}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
endpoints: [{addresses: [10.244.1.1], nodeName: n1}, {addresses: [10.244.2.1], nodeName: n2}]
`

// Nothing is lost while the API server is dead, has lost its history, or hangs, and changes count again after that.
func sourceWithAPIServer(t *testing.T, k *peers.KubernetesAPI, config string) {
	const shop rota.Name = "web.shop.kubernetes."
	k.Kubectl(twoNodesWithPods, "apply", "-f", "-")
	h := &hub{}
	o := Options{Source: testSource(), Before: h.before, Apply: h.apply, ParseCheck: parseCheck}
	o.Source.Kubeconfig, o.Source.Namespaces = config, []string{"shop"}
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); s.Run(ctx, slog.New(slog.DiscardHandler)) }()
	defer func() { cancel(); <-ended }()
	annotate := func(address string) {
		t.Helper()
		k.Kubectl("", "annotate", "node", "n2", "--overwrite", "rota-dns.org/address="+address)
		testhelp.Until(t, "the address "+address, func() bool {
			got, _ := h.addresses(shop)
			return got == "192.0.2.1 "+address
		})
	}
	annotate("192.0.2.3")
	keeps := func(when string) {
		t.Helper()
		for range 20 {
			if got, _ := h.addresses(shop); !strings.HasPrefix(got, "192.0.2.1 192.0.2.") {
				t.Fatalf("%s: the addresses are %q", when, got)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	k.Kill()
	keeps("the API server is dead")
	k.Compact()
	k.Restart()
	keeps("it has lost its history")
	annotate("192.0.2.4")
	k.Signal(syscall.SIGSTOP)
	keeps("it hangs")
	k.Signal(syscall.SIGCONT)
	annotate("192.0.2.5")
}
