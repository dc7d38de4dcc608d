package configfile

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
)

func TestMismatch(t *testing.T) {
	const otherZone = "dns: {zones: {example.test: {ns: [ns2.example.net]}}}\n"
	inForce := File{Config: parsed(t, ownZone+oneService)}
	st := stateOf(t, inForce, true)
	for name, tt := range map[string]struct{ node, file, want string }{
		"the same file":       {"a", ownZone + oneService, ""},
		"a setting of a node": {"a", ownZone + oneService + "log: {level: debug}\n", ""},
		"another endpoint":    {"a", ownZone + strings.Replace(oneService, ".2]", ".3]", 1), "services"},
		"another quorum":      {"a", ownZone + oneService + "vantage: {quorum: all}\n", "vantage"},
		"other records":       {"a", otherZone + oneService, "dns.zones"},
		"a separate view":     {"b", otherZone + oneService, ""},
	} {
		cfg, zones := parsed(t, tt.file), inputFor(t, inForce).Zones
		zones.NodeID = tt.node
		st := st
		if own := zones.missing(st, cfg, false); own != nil {
			st = applied(t, st, state.Event{Kind: state.EventSpec, Zones: own})
		}
		if got := strings.Join(MismatchOf(st, cfg, zones).Parts(), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
