package providertest

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// acceptUnmanaged has an AAAA and an HTTPS record at a service with IPv4 endpoints. They stay, and are reported until a person removes them.
func acceptUnmanaged(x *acceptance) {
	const old = "2001:db8::10"
	before := x.Records()
	x.Edit([]string{x.name + " 3600 IN AAAA " + old}, nil)
	if x.options.Backend.Capabilities().Takes(rota.TypeHTTPS) {
		x.Edit([]string{x.name + " 3600 IN HTTPS 1 . ipv4hint=" + Addr1}, nil)
	}
	beside := immutable.Except(x.Records(), before)
	reported := func(n int) {
		x.t.Helper()
		testhelp.Until(x.t, "the notes say whether there is an AAAA record", func() bool {
			return len(x.status().Unmanaged) == n && n > 0 == slices.ContainsFunc(x.status().Notes, func(note string) bool { return strings.Contains(note, "AAAA "+old) })
		})
		if plan, err := x.p.Plan(x.t.Context()); err != nil || len(plan.Zones[0].Unmanaged) != n {
			x.t.Fatalf("the plan is %+v, want %d unmanaged RRsets; error: %v", plan, n, err)
		}
	}
	x.start(x.ttl, Addr1, Addr2)
	reported(max(1, len(beside)))
	x.keep(Addr2)
	x.w.Down(Addr1)
	x.becomes(Addr2)
	reported(len(beside))
	x.set(func() {
		x.Edit(nil, beside)
		x.others = immutable.Except(x.others, beside)
	})
	x.w.Order(state.Instruction{Verb: state.VerbApply})
	reported(0)
}
