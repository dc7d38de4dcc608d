package providertest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// acceptFailoverInRound lets a host fail after the first of several writes of a round. The next write has the failover.
func acceptFailoverInRound(x *acceptance) {
	growing := onHosts("a%d", 3*smallBatch, Addr3, addr4)
	x.prepare(growing, withStandby("z%d", 1))
	goOn, before := make(chan struct{}), -1
	x.options.Backend = afterWrite{smallBatches{x.options.Backend}, func() {
		now := x.Records()
		grown := len(namesWith(now, "A "+addr4))
		if before < 0 && len(namesWith(now, "A "+mainHost)) == 0 {
			before = grown
		}
		if grown > 0 {
			select {
			case <-goOn:
			case <-x.t.Context().Done():
			}
		}
	}}
	x.lead(1)
	x.has("A "+addr4, namesOf(growing[:smallBatch]))
	steps := func() uint64 { return x.p.Loops()[0].Steps }
	testhelp.Until(x.t, "the publisher waits", func() bool { return steps()%2 == 0 })
	was := steps()
	x.w.Down(mainHost)
	testhelp.Until(x.t, "the zone knows of the failure", func() bool { return steps() > was && steps()%2 == 0 })
	close(goOn)
	testhelp.Until(x.t, "the end of the round", func() bool { return !x.status().LastSuccess.IsZero() })
	x.has("A "+addr4, namesOf(growing))
	x.has("A "+mainHost, nil)
	x.p.Stop()
	want := smallBatch
	if x.options.Backend.Capabilities().Atomic {
		want += smallBatch - 1 // they fill the transaction of the failover
	}
	if before != want {
		x.t.Errorf("the dead address was removed after %d other changes, want %d", before, want)
	}
}

// failoverAmongTTLs lets hosts fail one after the other while 300 names get a new TTL, with the limits and the write time of the provider.
func (x Account) failoverAmongTTLs(t *testing.T) {
	api, connect := x.Start(t)
	front := api.(interface{ front() *Front }).front()
	strict := &strictAPI{counted: x.Limits, taken: map[string][]time.Time{}, by: map[int]int{}}
	b, err := connect(strict.transport(0, front))
	if err != nil {
		t.Fatal(err)
	}
	hosts := []string{"192.0.2.11", "192.0.2.12", "192.0.2.13"}
	failing, others := withStandby("z%d", len(hosts)), onHosts("s%03d", 300, Addr3)
	var lines []string
	for i, host := range hosts {
		failing[i].Endpoints[0] = Service("example.test", host).Endpoints[0]
	}
	for _, v := range slices.Concat(failing, others) {
		lines = append(lines, fmt.Sprintf("%s %d IN A %s", v.Name, 2*v.TTL, v.Endpoints[0].Address))
	}
	api.Edit("example.test.", lines, nil)
	front.SlowWrites(x.WriteTime)
	w := publishtest.NewSource(t, slices.Concat(others, failing)...).Up(append(hosts, standbyHost, Addr3)...)
	o := DefaultOptions(w, b)
	o.ReadEvery = time.Hour
	defer time.Sleep(max(x.Idle, 2*time.Hour)) // until the limits are free for the next test
	p := Run(t, o, 1)
	defer p.Stop()
	within := 4*time.Second + 8*x.WriteTime // for the end of the running write, and for that of the failover
	for _, host := range hosts {
		time.Sleep(11 * time.Second)
		w.Down(host)
		start := time.Now()
		for len(namesWith(api.Records("example.test."), "A "+host)) > 0 {
			if time.Sleep(time.Second); time.Since(start) > within {
				t.Fatalf("%s is still published after %v: %v", host, within, p.Status().Zones[0].Reasons)
			}
		}
		t.Logf("a failover among new TTLs: %v", time.Since(start))
	}
	time.Sleep(5 * time.Minute)
	if _, _, refused := strict.seen(0); refused > 0 || len(immutable.Except(lines, api.Records("example.test."))) < len(lines) {
		t.Errorf("%d requests were refused, or names still have their old TTL: %v", refused, p.Status().Zones[0].Reasons)
	}
}
