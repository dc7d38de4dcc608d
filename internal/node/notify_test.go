package node

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Every kind of problem can be told, except that a service has no verdicts yet, and that somebody removed it from the configuration.
func TestEveryKindCanBeTold(t *testing.T) {
	kinds, _ := problem.Kind("").Enum()
	c := parsed(t, `node: {data_dir: %q}
services: {}
notify: [{type: command, command: [cat], on: [service_down, service_panic, service_degraded, too_many_up, failover, failback_waits, failover_not_ready, publish_failed, change_held, dns_differs, undecided, frozen, vantage_silent, node_trouble]}]
`, t.TempDir())
	told := status.KindsOn(c.Receivers[0].Words())
	for _, word := range (&config.Receiver{On: []string{"all"}}).Words() {
		if len(status.KindsOn([]string{word})) == 0 {
			t.Errorf("%s stands for no kind", word)
		}
	}
	for _, kind := range kinds {
		if kind != "warmup" && kind != "removed" && !slices.Contains(told, kind) {
			t.Errorf("no word of notify.on stands for %s", kind)
		}
	}
}

func TestOwnLine(t *testing.T) {
	const own, main, standby = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	source := publishtest.NewestState(t, publishtest.Service("www.example.test", own, main, standby))
	source.Up(own, standby)
	source.Down(main)
	fell := time.Now()
	probed := func(status rota.Status, class rota.Class, after time.Duration) rota.Streak {
		last := rota.Observation{Status: rota.Down, Class: class, At: fell.Add(after)}
		if class == rota.ClassOK {
			last.Status = rota.Up
		}
		return rota.Streak{Status: status, Since: fell, Last: last}
	}
	silent, answers := probed(rota.Down, rota.ClassTimeout, time.Minute), probed(rota.Up, rota.ClassOK, time.Minute)
	for name, c := range map[string]struct {
		main, standby             rota.Streak
		reachesNobody, mayRecover bool
	}{
		"all other machines are silent":   {silent, silent, true, false},
		"the standby is not probed since": {silent, probed(rota.Up, rota.ClassOK, -time.Second), true, false},
		"the standby answers":             {silent, answers, false, false},
		"the standby refuses":             {silent, probed(rota.Down, rota.ClassRefused, time.Minute), false, false},
		"main answers again":              {probed(rota.Down, rota.ClassOK, time.Minute), silent, false, true},
		"main is not probed since":        {probed(rota.Down, rota.ClassTimeout, 0), answers, false, true},
		"only this node votes down":       {silent, probed(rota.Down, rota.ClassTimeout, 0), true, true},
	} {
		streaks := map[string]rota.Streak{own: answers, main: c.main, standby: c.standby}
		line := ownLine{
			state:        source.State,
			ownAddresses: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(own)} },
			lastProbes: func(id rota.TargetID) (probe.LastProbes, bool) {
				target, _ := source.State().Target(id)
				return probe.LastProbes{Streak: streaks[target.Address.String()]}, true
			},
		}
		reachesNobody := line.Silence().From.Equal(fell)
		if reachesNobody != c.reachesNobody || line.MayRecover(fell) != c.mayRecover {
			t.Errorf("%s: reaches nobody: %v, may recover: %v", name, reachesNobody, line.MayRecover(fell))
		}
	}
}

func TestLastContactFindsTheLocationsOnce(t *testing.T) {
	now, lookups := time.Now(), 0
	zones := []status.PublishedZone{{Written: now.Add(-time.Hour)}, {Written: now}}
	line := ownLine{
		now: time.Now, lastQuorum: func() time.Time { return time.Time{} },
		publishers: func() []status.PublisherStatus {
			return []status.PublisherStatus{{Publisher: "command", Zones: zones}, {Publisher: "cf", Zones: zones}}
		},
		locations: func() []readiness.Publisher {
			lookups++
			return []readiness.Publisher{{Name: "cf", Kind: readiness.Hosted}}
		},
	}
	if last := line.LastContact(); last.Before(now.Add(-time.Minute)) || lookups != 1 {
		t.Errorf("the last contact is at %v, after %d lookups", last, lookups)
	}
}
