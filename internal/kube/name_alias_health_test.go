package kube

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

const (
	mainAddress    = "10.0.0.1"
	standbyAddress = "10.0.0.2"
)

func (x *installation) wantAnswer(what, want string) {
	x.t.Helper()
	got := slices.Concat(x.cnames(shop), text.Strings(x.state.Records(shop).Addresses()))
	if strings.Join(got, " ") != want {
		x.t.Fatalf("%s: clients get %v, want %q\n%+v", what, got, want, x.state.Selection(shop))
	}
}

// answersAfter lets seconds pass, and compares the CNAME or the addresses of the shop.
func (x *installation) answersAfter(seconds int, what, want string) {
	x.t.Helper()
	x.pass(seconds)
	x.wantAnswer(what, want)
}

// answersFor is answersAfter, but compares the answer in each second.
func (x *installation) answersFor(seconds int, what, want string) {
	x.t.Helper()
	for range seconds {
		x.answersAfter(1, what, want)
	}
}

// mainBehindProxy returns an installation whose only cluster points the shop to the name of its proxy. The objects are
// those of behindIngress, followed by the proxy.
func mainBehindProxy(t *testing.T, failback rota.Failback) (*installation, *testCluster) {
	x := newInstallation(t)
	ams := x.cluster("ams", 1, append(behindIngress(n1), pointing("proxy", mainAddress))...)
	ams.source.Service.Policy.Failback = failback
	ams.objects[5] = pointing("shop", proxyName)
	x.answersAfter(5, "only the main cluster", proxyName)
	return x, ams
}

func TestStandbyBesideATargetThatRotaPublishes(t *testing.T) {
	for what, standby := range map[string]string{"an address": standbyAddress, "its own target": "edge.lb.test"} {
		t.Run(what, func(t *testing.T) {
			x, ams := mainBehindProxy(t, rota.FailbackAutomatic)
			fra := x.cluster("fra", 2, append(behindIngress(n2), pointing("edge", standbyAddress))...)
			fra.objects[0], fra.objects[5] = pods("app"), pointing("shop", standby)
			x.answersFor(20, "the pods of the standby are starting", proxyName)
			fra.objects[0] = pods("app", "n2")
			x.answersFor(70, "both work", proxyName)
			if refused := slices.Concat(ams.cluster.refusedTargets, fra.cluster.refusedTargets); len(refused) > 0 {
				t.Errorf("refused: %v", refused)
			}

			x.silent[mainAddress] = true
			x.answersAfter(2, "the target is down", standby)
			x.restart()
			x.answersFor(3, "after a restart", standby)
			clear(x.silent)
			x.answersAfter(300, "the target is back", proxyName)

			ams.objects[0] = pods("app")
			x.answersAfter(1, "the target works, but the application has no pod", standby)
			ams.objects[0] = pods("app", "n1")
			x.answersAfter(300, "the pod is back", proxyName)

			annotations := ams.objects[5].(*networkingv1.Ingress).Annotations
			annotations[AnnotationDrain] = "true"
			x.answersAfter(1, "the Ingress is drained", standby)
			delete(annotations, AnnotationDrain)
			x.answersAfter(300, "the drain has ended", proxyName)

			x.silent[standbyAddress] = true
			x.answersFor(10, "the standby is down", proxyName)
			x.silent[mainAddress] = true
			x.answersFor(10, "both are down", proxyName)
			clear(x.silent)
			x.answersAfter(300, "both are back", proxyName)
			x.silent[mainAddress], x.silent[standbyAddress] = true, true
			x.answersFor(10, "rota reaches nothing", proxyName)
			delete(x.silent, standbyAddress)
			x.answersAfter(3, "only the standby is back", standby)
			x.silent[standbyAddress] = true
			x.answersFor(10, "the standby was the last that worked", standby)
			clear(x.silent)
			x.answersAfter(600, "all is back", proxyName)

			ams.objects = slices.Delete(ams.objects, 5, 6)
			x.answersAfter(1, "the main cluster has deleted its Ingress", standby)
			x.answersFor(40, "its part ends", standby)
		})
	}
}

// An alias stays up while all its competitors are down. A competitor without a verdict is not known to be down.
func TestHealthOfCompetitorsWithoutAVerdict(t *testing.T) {
	const unjudged = "10.0.0.3"
	x := newInstallation(t)
	x.cluster("ams", 1, append(behindIngress(n1), pointing("proxy", standbyAddress+","+unjudged))...)
	x.silent[standbyAddress] = true
	x.unjudged = map[string]bool{unjudged: true}
	x.pass(60)
	target := healthQuestion{name: proxyName + "."}
	if got := target.answerIn(x.state); got != rota.Down {
		t.Errorf("as a target, the name is %s", got)
	}
	competitors := healthQuestion{name: proxyName + ".", besides: "other.test."}
	if got := competitors.answerIn(x.state); got != rota.Unknown {
		t.Errorf("as competitors, its endpoints are %s", got)
	}
}

// An answer cannot have both a CNAME and addresses.
func TestAddressesWinOverAnAliasOfTheSamePriority(t *testing.T) {
	x, _ := mainBehindProxy(t, rota.FailbackAutomatic)
	x.cluster("fra", 1, behindIngress(n2)...)
	x.answersAfter(5, "both work", standbyAddress)
	x.silent[standbyAddress] = true
	x.answersAfter(1, "the address is down", proxyName)
}

func TestDrainOfAnAliasOutlastsAnOutageOfItsTarget(t *testing.T) {
	x, _ := mainBehindProxy(t, rota.FailbackAutomatic)
	x.cluster("fra", 2, behindIngress(n2)...)
	x.pass(10)
	x.apply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: shop, Address: rota.Placeholder(proxyName + ".")},
		Action:   rota.ActionDrain, Author: "ops", Reason: "upgrade", Set: x.now, Expires: x.now.Add(time.Hour),
	}}})
	x.silent[mainAddress] = true
	x.answersFor(10, "the target is down", standbyAddress)
	clear(x.silent)
	x.answersFor(300, "the target is back", standbyAddress)
}

func TestAliasWaitsForAManualFailback(t *testing.T) {
	x, _ := mainBehindProxy(t, rota.FailbackManual)
	x.cluster("fra", 2, behindIngress(n2)...)
	x.answersFor(10, "both work", proxyName)
	x.silent[mainAddress] = true
	x.answersAfter(2, "the target is down", standbyAddress)
	clear(x.silent)
	x.answersFor(300, "the target is back", standbyAddress)
}

// Nobody probes an alias, so a new leader must not wait for a probe before it writes the failover to another DNS.
func TestAliasThatIsDownNeedsNoConfirmation(t *testing.T) {
	x, _ := mainBehindProxy(t, rota.FailbackAutomatic)
	x.cluster("fra", 2, behindIngress(n2)...)
	x.silent[mainAddress] = true
	x.answersAfter(5, "the target is down", standbyAddress)
	waiting := leader.Unconfirmed(x.state, shop, x.now, func(rota.TargetID) bool { return false })
	if got := text.Strings(waiting); !slices.Equal(got, []string{standbyAddress}) {
		t.Errorf("a new leader waits for %v, want only the standby", got)
	}
	alias := x.state.Service(shop).Endpoint(rota.Placeholder(proxyName + "."))
	if verdict, _, _ := x.state.DecidingVerdict(shop, alias); !strings.Contains(verdict.Votes[0].Reason, "no endpoint that is up") {
		t.Errorf("the reason does not name the target: %+v", verdict)
	}
}

func TestReadinessOfAnAlias(t *testing.T) {
	for hasStandby, want := range map[bool]bool{true: false, false: true} {
		x, ams := mainBehindProxy(t, rota.FailbackAutomatic)
		ams.source.Service.Safety.OnAllDown, ams.source.Service.Safety.Fallback = rota.OnAllDownFallback, "sorry.test."
		if hasStandby {
			x.cluster("fra", 2, behindIngress(n2)...)
		}
		x.pass(10)
		findings := readiness.NewJudge(&readiness.Facts{Now: x.now, State: x.state}).Service(x.state.Service(shop)).Findings
		for _, cause := range []readiness.Cause{readiness.NoCheck, readiness.NoStandby} {
			if got := slices.ContainsFunc(findings, func(f readiness.Finding) bool { return f.Cause == cause }); got != want {
				t.Errorf("with a standby: %t; the cause %v is reported: %t\n%+v", hasStandby, cause, got, findings)
			}
		}
	}
}

// rota restarts while the API server of the main cluster is dead, so that cluster is never translated.
func TestAliasFollowsItsTargetWhileItsClusterCannotBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, ams := mainBehindProxy(t, rota.FailbackAutomatic)
		x.cluster("fra", 2, behindIngress(n2)...)
		x.pass(10)
		x.restart()
		delete(x.clusters, "ams")

		var mu sync.Mutex // guards x
		current := func() *state.State {
			mu.Lock()
			defer mu.Unlock()
			return x.state
		}
		client := kubetest.NewServer().Client()
		client.SetConnection(kubetest.Silent)
		s, err := New(Options{
			Source: ams.source, Client: client, ParseCheck: parseCheck, State: current,
			Before: func() (out []rota.Service) {
				for _, d := range current().Catalog().Discovered() {
					if d.Source == "ams" {
						out = append(out, d.Service)
					}
				}
				return out
			},
			Apply: func(_ context.Context, d rota.Discovered) error {
				mu.Lock()
				defer mu.Unlock()
				x.apply(state.Event{Kind: state.EventDiscover, Discovered: &d})
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		go s.Run(t.Context(), slog.New(slog.DiscardHandler))

		after := func(seconds int, isDead bool, what, want string) {
			t.Helper()
			for range seconds {
				mu.Lock()
				x.silent[mainAddress] = isDead
				x.pass(1)
				mu.Unlock()
				time.Sleep(time.Second)
			}
			mu.Lock()
			defer mu.Unlock()
			x.wantAnswer(what, want)
		}
		after(30, false, "only the API server is dead", proxyName)
		after(1, true, "the target is down", standbyAddress)
		after(300, false, "the target is back", proxyName)
	})
}

func TestHealthOfATargetWakesItsSource(t *testing.T) {
	for hasStandby, want := range map[bool]int{true: 1, false: 0} {
		x, ams := mainBehindProxy(t, rota.FailbackAutomatic)
		if hasStandby {
			x.cluster("fra", 2, behindIngress(n2)...)
		}
		x.pass(10)
		r := &run{changed: make(chan struct{}, 1)}
		s := &Source{run: r, options: Options{State: func() *state.State { return x.state }}}
		if s.noteTargets(r, &ams.cluster); len(r.changed) > 0 {
			t.Error("the source wakes without a change")
		}
		x.silent[mainAddress] = true
		x.judge()
		if s.ReconsiderTargets(x.state); len(r.changed) != want {
			t.Errorf("with a standby: %t; the source wakes %d times, want %d", hasStandby, len(r.changed), want)
		}
	}
}
