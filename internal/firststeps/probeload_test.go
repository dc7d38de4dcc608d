package firststeps

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// checkedEvery returns services on one server, each with a check of its own.
func checkedEvery(interval time.Duration, names int, address string) (all []rota.Service) {
	for i := range names {
		check := &rota.Check{Kind: rota.KindHTTP, Port: 80, Host: fmt.Sprint("old", i), Timing: rota.Timing{Interval: interval}}
		endpoint := rota.Endpoint{Address: netip.MustParseAddr(address), Checks: []rota.Use{{Check: check}}}
		all = append(all, rota.Service{Endpoints: []rota.Endpoint{endpoint}})
	}
	return all
}

func TestInitSaysTheLoad(t *testing.T) {
	for _, c := range []struct {
		added, existing int
		want            string
	}{
		{200, 0, "only every 10s, so the server gets about 20 probes a second."},
		{50, 0, "only every 10s, so the server gets about 5 probes a second."},
		{160, 40, "about 36 probes a second. To lower this load, give the names that were already in the file the same interval."},
	} {
		notes := LimitProbes(manyServices(c.added), checkedEvery(fastInterval, c.existing, "192.0.2.1"))
		if len(notes) != 1 || !strings.HasSuffix(notes[0], c.want) {
			t.Errorf("%d names beside %d: %q, want %q", c.added, c.existing, notes, c.want)
		}
	}
}

func TestDoctorNotesHeavyLoad(t *testing.T) {
	services := checkedEvery(10*time.Second, 250, "192.0.2.1")
	if got := ProbeLoad(distinctTargets(services)); got != nil {
		t.Errorf("25 probes a second: %v", got)
	}
	services = append(services, checkedEvery(fastInterval, 52, "192.0.2.2")...)
	services = append(services, checkedEvery(fastInterval, 200, "192.0.2.3")...)
	const want = "note: load on 192.0.2.3: each node sends this server about 100 probes a second for 200 checks, " +
		"and more than 25 a second to 1 other server; if that is too much, set `interval: 10s` for these checks"
	if got := ProbeLoad(distinctTargets(services)); len(got) != 1 || got[0].String() != want || Doubtful(got) {
		t.Errorf("%v, want %s", got, want)
	}
}
