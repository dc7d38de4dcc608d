package build

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestReasonOfRequest(t *testing.T) {
	if err := reasonOfRequest("kubernetes.", nil); err != nil {
		t.Error(err)
	}
	if err := reasonOfRequest("kubernetes.", kube.ErrChanged); err != provider.ErrChanged {
		t.Error(err)
	}
	for want, e := range map[provider.Code]*kube.RequestError{
		provider.CodeDenied: {Status: 403, Denied: true, Transient: true}, provider.CodeRefused: {Status: 422},
		provider.CodeRateLimited: {Status: 429, Transient: true}, provider.CodeServfail: {Status: 500, Transient: true, InDoubt: true},
		provider.CodeUnreachable: {Transient: true, InDoubt: true},
	} {
		got := provider.ReasonOf(reasonOfRequest("kubernetes.", e))
		if got.Code != want || got.Transient != e.Transient || got.InDoubt != e.InDoubt {
			t.Errorf("%+v is %+v, want %s", e, got, want)
		}
	}
}

// fixedState is a publish.Source whose state does not change.
type fixedState struct{ state *state.State }

func (s fixedState) State() *state.State      { return s.state }
func (s fixedState) Changed() <-chan struct{} { return nil }

// upState returns a state in which all endpoints of these services are up.
func upState(t *testing.T, services ...rota.Service) *state.State {
	t.Helper()
	check := rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}
	up := state.Event{Index: 2, At: time.Now(), Kind: state.EventVerdicts}
	for i := range services {
		services[i].TTL, services[i].Safety = 30, rota.DefaultSafety()
		for j := range services[i].Endpoints {
			e := &services[i].Endpoints[j]
			e.Weight, e.Checks = 1, []rota.Use{{Check: &check}}
			up.Verdicts = append(up.Verdicts, rota.Verdict{Target: rota.NewTarget(e.Address, check).ID, Status: rota.Up, Since: up.At, Need: 1})
		}
	}
	st := &state.State{}
	for _, e := range []state.Event{{Index: 1, At: up.At, Kind: state.EventSpec, Spec: &rota.Spec{Services: services, Vantages: []rota.Vantage{{Name: "v", Site: "s"}}}}, up} {
		next, err := st.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		st = next
	}
	return st
}

// Two leaders, one after the other, write the status of Services of a real API server with the rights that docs/reference/providers.md names.
func TestServiceStatusesWithAPIServer(t *testing.T) {
	t.Parallel()
	const count = 120 // more than one Write
	k := peers.StartKubernetesAPI(t, peers.Place{})
	kubeconfig := k.User("rota",
		peers.KubernetesRule{Groups: []string{""}, Resources: []string{"services"}, Verbs: []string{"list", "watch"}},
		peers.KubernetesRule{Groups: []string{""}, Resources: []string{"services/status"}, Verbs: []string{"patch"}},
		peers.KubernetesRule{Groups: []string{"coordination.k8s.io"}, Resources: []string{"leases"}, Verbs: []string{"get", "create", "update"}},
	)
	var manifest strings.Builder
	var services []rota.Service
	for i := range count {
		fmt.Fprintf(&manifest, "{apiVersion: v1, kind: Service, metadata: {name: s%d}, spec: {type: LoadBalancer, ports: [{port: 8000}]}}\n---\n", i)
		services = append(services, rota.Service{
			Name: rota.Name(fmt.Sprintf("s%d.default.kubernetes.", i)), Publish: []string{"k8s"},
			Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1")}, {Address: netip.MustParseAddr("192.0.2.2")}},
		})
	}
	k.Kubectl(manifest.String(), "apply", "-f", "-")
	text := fmt.Appendf(nil, "discover: [{type: kubernetes, kubeconfig: %s, publish: k8s}]\npublish: {k8s: {type: kubernetes-service}}\n", kubeconfig)
	cfg, err := config.Parse(filepath.Join(t.TempDir(), "rota.yaml"), text, WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	written := func() []string {
		return strings.Fields(k.Kubectl("", "get", "services", "-o", `jsonpath={range .items[*]}{.status.loadBalancer.ingress[*].ip}{"\n"}{end}`))
	}
	for term := uint64(1); term <= 2; term++ {
		built, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		state := upState(t, services...)
		p := publish.New(publish.Options{Name: "k8s", Backend: built.Backends[0], Source: fixedState{state}, Owner: func() string { return "test" }})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- p.Run(ctx, term) }()
		testhelp.Until(t, "the status is written", func() bool {
			z := p.Status().Zones
			return len(z) == 1 && !z[0].LastSuccess.IsZero()
		})
		if got := written(); len(got) != 2*count || slices.Contains(got, "") {
			t.Errorf("term %d: %d addresses, want %d", term, len(got), 2*count)
		}
		if changes := p.Status().Zones[0].Changes; term == 1 && changes != count || term == 2 && changes != 0 {
			t.Errorf("term %d: %d changes", term, changes)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// A check in an annotation asks for the name of its Service, not for one of rota's own.
func TestAnnotatedCheckAsksForTheService(t *testing.T) {
	for text, want := range map[string]rota.Check{
		"https://{}:8443/health": {Host: rota.NameOfService},
		"tls://{}:8443":          {ServerName: rota.NameOfService},
		"tcp://{}:8443":          {},
	} {
		c, err := parseAnnotatedCheck(text, rota.Timing{Interval: 1})
		if err != nil || c.Host != want.Host || c.ServerName != want.ServerName || c.Timing.Interval != 1 || c.Name != c.Describe() {
			t.Errorf("%s: %+v, %v", text, c, err)
		}
	}
}
