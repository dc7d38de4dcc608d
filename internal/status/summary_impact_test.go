package status

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
)

func TestImpact(t *testing.T) {
	a, ab := []string{"a"}, []string{"a", "b"}
	nothing := Served{Gets: problem.GetsNothing}
	for name, c := range map[string]struct {
		s     ServiceView
		stale bool
		want  Impact
	}{
		"handled":                {s: ServiceView{Status: "degraded", Down: 1, Clients: a}, want: ImpactNone},
		"not written yet":        {s: ServiceView{Status: "degraded", Down: 1, Clients: ab, Blocked: "pending"}, want: ImpactUpdating},
		"a dead one is held":     {s: ServiceView{Status: "degraded", Clients: ab, Dead: a, Blocked: "held", Served: Served{Gets: problem.GetsSomeDead}}, want: ImpactDead},
		"a healthy one is held":  {s: ServiceView{Status: "up", Clients: ab, Blocked: "held"}, want: ImpactNotInSync},
		"standby not written":    {s: ServiceView{Status: "degraded", Clients: a, Dead: a, Blocked: "failing", Served: nothing}, want: ImpactDown},
		"the DNS cannot be read": {s: ServiceView{Status: "degraded", Down: 1, Answer: a, Blocked: "failing"}, want: ImpactMaybeDead},
		"a stuck secondary":      {s: ServiceView{Status: "degraded", Down: 1, Clients: a, Servers: 2, Agreeing: 1}, stale: true, want: ImpactMaybeDead},
		"fallback":               {s: ServiceView{Status: "down", Clients: a, ModeA: selection.ModeFallback, Served: nothing}, want: ImpactFallback},
		"all drained":            {s: ServiceView{Status: "panic", Clients: a}, want: ImpactPanic},
		"all drained, no answer": {s: ServiceView{Status: "panic", Served: nothing}, want: ImpactDown},
		"no IPv6":                {s: ServiceView{Status: "degraded", Clients: a, Served: Served{Gets: problem.GetsNothing, Family: "IPv6"}}, want: ImpactFamilyDown},
		"starting":               {s: ServiceView{Status: "warmup"}, want: ImpactUnknown},
		"on trial":               {s: ServiceView{Status: "up", Clients: a, Trials: a}, want: ImpactUnknown},
	} {
		if got := impactOf(&c.s, ImpactNone, c.stale); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
