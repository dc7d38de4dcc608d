package providertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// Tests in which many names fail over at once.

const mainHost, standbyHost = "192.0.2.1", "192.0.2.2"

// withStandby returns services that move from mainHost to standbyHost.
func withStandby(format string, n int) (out []rota.Service) {
	for i := range n {
		v := Service(fmt.Sprintf(format, i), mainHost, standbyHost)
		v.Endpoints[1].Priority = v.Endpoints[0].Priority + 1
		out = append(out, v)
	}
	return out
}

// countAddress returns how many names have an address.
func countAddress(api API, address string) (n int) {
	for _, line := range api.Records("example.test.") {
		n += rota.OneIf(strings.HasSuffix(line, " A "+address))
	}
	return n
}

// frontOf returns the Front of a fake in virtual time, or skips the test.
func frontOf(t *testing.T, api API) *Front {
	f, ok := api.(interface{ front() *Front })
	if !ok || !apiVirtual(t) {
		t.Skip("it needs a fake that gets HTTP requests")
	}
	return f.front()
}

// timeUntil returns how long it takes until something is true.
func timeUntil(t *testing.T, what string, done func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	for !done() {
		if time.Sleep(500 * time.Millisecond); time.Since(start) > time.Hour {
			t.Fatalf("never came true: %s", what)
		}
	}
	return time.Since(start)
}

// startOnMainHost publishes services, and waits until the request limits are free again.
func startOnMainHost(t *testing.T, api API, b provider.Backend, services []rota.Service) (*publishtest.Source, *Running) {
	w := publishtest.NewSource(t, services...).Up(mainHost, standbyHost)
	o := DefaultOptions(w, b)
	o.ReadEvery = time.Hour
	p := Run(t, o, 1)
	timeUntil(t, "the first records", func() bool { return countAddress(api, mainHost) == len(services) })
	time.Sleep(90 * time.Minute)
	return w, p
}

func apiProtectedName(t *testing.T, x *apiTarget) {
	f := frontOf(t, x.API)
	w, p := startOnMainHost(t, x.API, x.Backend(t), slices.Concat(withStandby("a%d-locked.example.test", 2), withStandby("host%02d.example.test", 60)))
	f.Protect("-locked")
	w.Down(mainHost)
	if took := timeUntil(t, "the others", func() bool { return countAddress(x, mainHost) == 2 }); took > time.Minute {
		t.Errorf("the others took %v", took)
	}
	timeUntil(t, "a reason", func() bool { return ReasonCode(p.Publisher) != "" })
	if all := p.Status().Zones[0].Reasons; len(all) != 2 || slices.ContainsFunc(all, func(r *provider.Reason) bool { return !strings.Contains(r.Name.Short(), "-locked") }) {
		t.Errorf("the reasons are %v", all)
	}
	f.Protect("")
	timeUntil(t, "the last ones", func() bool { return countAddress(x, mainHost) == 0 && ReasonCode(p.Publisher) == "" })
}

// A name whose record of ownership is refused gets no address, because rota could not change that later.
func apiRefusedOwner(t *testing.T, x *apiTarget) {
	frontOf(t, x.API).Protect("a-s0")
	o := DefaultOptions(publishtest.NewSource(t, withStandby("s%d.example.test", 3)...).Up(mainHost, standbyHost), x.Backend(t))
	o.Registry = &publish.Registry{}
	Run(t, o, 1)
	if time.Sleep(5 * time.Minute); countAddress(x, mainHost) != 2 || len(x.data("s0.example.test.", "A")) > 0 {
		t.Errorf("the zone has %q", x.ours())
	}
}

func apiDeadFirst(t *testing.T, x *apiTarget) {
	if frontOf(t, x.API).SlowWrites(time.Second); x.atomic || x.Backend(t).Capabilities().Unordered {
		t.Skip("one request has all changes")
	}
	w, p := startOnMainHost(t, x.API, x.Backend(t), withStandby("z%d.example.test", 1))
	p.Stop() // so that one round has all changes
	w.ChangeSpec(func(s *rota.Spec) {
		for i := range 100 {
			s.Services = append(s.Services, Service(fmt.Sprintf("a%02d.example.test", i), "192.0.2.3"))
		}
	})
	w.Up("192.0.2.3").Down(mainHost)
	Run(t, DefaultOptions(w, x.Backend(t)), 2)
	if timeUntil(t, "the failover", func() bool { return countAddress(x, mainHost) == 0 }); countAddress(x, "192.0.2.3") > 50 {
		t.Error("most new names came before it")
	}
}

// failoverTime checks how long 200 names need to move to their standby.
func (x Account) failoverTime(t *testing.T) {
	api, connect := x.Start(t)
	strict := &strictAPI{counted: x.Limits, taken: map[string][]time.Time{}, by: map[int]int{}}
	b, err := connect(strict.transport(0, frontOf(t, api)))
	if err != nil {
		t.Fatal(err)
	}
	w, p := startOnMainHost(t, api, b, withStandby("s%03d.example.test", 200))
	defer time.Sleep(2 * time.Hour)
	defer p.Stop()
	frontOf(t, api).SlowWrites(x.WriteTime)
	before := api.Requests()
	w.Down(mainHost)
	took := timeUntil(t, "the failover", func() bool { return countAddress(api, mainHost) == 0 })
	t.Logf("200 names: %v and %d requests", took, api.Requests()-before)
	if _, _, refused := strict.seen(0); took > x.Failover || refused > 0 {
		t.Errorf("want at most %v; %d requests were refused", x.Failover, refused)
	}
}
