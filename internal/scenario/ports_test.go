package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// crowdedServer has 60 names with the default timing, and one with that of `rota init`, like nodes.TestShortFailures.
func crowdedServer() string {
	const keys = `endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: {type: http}`
	text := "dns: {zones: {example.org: {ns: [ns.example.net]}}}\nservices:\n  www.example.org: {interval: 2s, " + keys + "}\n"
	for i := range 60 {
		text += fmt.Sprintf("  w%d.example.org: {%s}\n", i, keys)
	}
	return text
}

// movedNames lets time pass, and returns the highest and the lowest number of names that were away from the main server.
func movedNames(o *Outage, d time.Duration) (most, fewest int) {
	fewest = 61
	for range d / time.Second {
		o.Advance(time.Second)
		away := 0
		for name := range o.state.ServiceList().Names() {
			records := o.Answer(name, o.Clients(name)[0]).Records
			away += rota.OneIf(records[0].Data != "192.0.2.1")
		}
		most, fewest = max(most, away), min(fewest, away)
	}
	return most, fewest
}

func TestRestartsAndCrashLoops(t *testing.T) {
	crashes := func(n int) string { return strings.Repeat("refuse 192.0.2.1; 4s; up 192.0.2.1; 20s; ", n) }
	for name, c := range map[string]struct {
		story string
		away  int // during the next 20 s
	}{
		"a restart":                 {"refuse 192.0.2.1; 4s; up 192.0.2.1", 0},
		"errors for a moment":       {"error 192.0.2.1; 4s; up 192.0.2.1", 0},
		"the fourth crash":          {crashes(3) + "refuse 192.0.2.1; 4s; up 192.0.2.1", 0},
		"the fifth crash":           {crashes(4) + "refuse 192.0.2.1; 4s; up 192.0.2.1", 61},
		"the ninth crash":           {crashes(8) + "refuse 192.0.2.1; 4s; up 192.0.2.1", 61},
		"a restart of rota":         {crashes(4) + "restart node:n1; 20s; refuse 192.0.2.1; 4s; up 192.0.2.1", 61},
		"the fifth crash, too late": {crashes(4) + "15m; refuse 192.0.2.1; 4s; up 192.0.2.1", 0},
		"a death":                   {"refuse 192.0.2.1; 6s", 61},
	} {
		for _, phase := range []Phase{Earliest, Spread, Latest} {
			o := begin(t, crowdedServer(), Facts{}, phase)
			if err := play(o, c.story); err != nil {
				t.Fatal(err)
			}
			if most, fewest := movedNames(o.Fork(), 20*time.Second); most != c.away || fewest != c.away {
				t.Errorf("%s, phase %d: %d to %d names are away, want %d", name, phase, fewest, most, c.away)
			}
		}
	}
}
