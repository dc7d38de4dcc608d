package providertest

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
)

// dayWithoutLine lets two voters write alone for a day, while each finds only its own server up. Then one dies.
func (x Account) dayWithoutLine(t *testing.T) {
	api := &strictAPI{counted: x.Limits, taken: map[string][]time.Time{}, by: map[int]int{}}
	f, connect := x.Start(t)
	servers := []string{"192.0.2.1", "192.0.2.2"}
	standby := Service("standby.example.test", servers...)
	standby.Endpoints[1].Priority++
	w := publishtest.NewestState(t, Service("app.example.test", servers...), standby).Up(servers...)
	var running sync.WaitGroup
	defer running.Wait()
	var kill context.CancelFunc
	for i, own := range servers {
		b, err := connect(api.transport(i, f.(interface{ front() *Front }).front()))
		if err != nil {
			t.Fatal(err)
		}
		o := DefaultOptions(w, b)
		local, report := w.SeenAlone(servers[1-i])
		o.ReadEvery, o.MinGap, o.Pair = x.Kind.ReadEvery, x.Kind.MinGap, &publish.Pair{
			Node: own, ReadGap: x.Kind.AloneReadGap, Unsettled: func() bool { return false },
			Permit:   func() provider.Permit { return provider.Permit{Voters: "both"} },
			Findings: func() (publish.Findings, bool) { return publish.Findings{State: local, Report: report}, true },
		}
		if i == 0 {
			leader := Run(t, o, 1)
			time.Sleep(time.Minute)
			leader.Stop()
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		kill = cancel
		running.Go(func() { _ = publish.New(o).RunAlone(ctx, new(publish.AlonePeriod)) }) // an error shows in the records
	}
	count := func(text string) (n int) {
		for _, line := range f.Records("example.test.") {
			if strings.HasPrefix(line, "app.") || strings.HasPrefix(line, "standby.") {
				n += strings.Count(line, text)
			}
		}
		return n
	}
	const step = 23 * time.Second
	day, other := cmp.Or(x.Idle, 2*time.Hour), time.Duration(0) // shorter limits need no whole day
	for range day / step {
		if time.Sleep(step); count("app.") == 0 || count("standby.") == 0 {
			t.Fatalf("a name is empty: %v", f.Records("example.test."))
		}
		if count(servers[0]) != 2 || count(servers[1]) != 1 {
			other += step
		}
	}
	total, _, refused := api.seen(0)
	t.Logf("%d requests in %v without the line; for %v the answer was not the best", total, day, other)
	if refused > 0 || other > day/6 { // in each longest wait, which is 16 reads or more, each node may try once
		t.Errorf("%d requests were refused, and for %v the answer was not the best", refused, other)
	}
	kill()
	if time.Sleep(time.Hour); count(servers[1]) > 0 {
		t.Errorf("the dead server stays: %v", f.Records("example.test."))
	}
}
