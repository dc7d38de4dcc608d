package publish

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func withFallback(v rota.Service) rota.Service {
	v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
	return v
}

// newestState is newTestState for a cluster whose nodes all have this version.
func newestState(t testing.TB, services ...rota.Service) *testState {
	w := newTestState(t)
	w.apply(rota.Event{Kind: rota.EventLead, Lead: &rota.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	w.changeSpec(func(s *rota.Spec) { s.Services = services })
	return w
}

// With a fallback, a dead address family leaves the name, and the other one still fails over.
func TestDeadFamilyLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := newestState(t, withFallback(service("www.example.test", "192.0.2.1", "192.0.2.2", "2001:db8::1"))).up("192.0.2.1", "192.0.2.2", "2001:db8::1")
		run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Second)
		for _, step := range []struct{ dies, want string }{
			{"2001:db8::1", "[www.example.test 30 A 192.0.2.1 192.0.2.2]"},
			{"192.0.2.2", "[www.example.test 30 A 192.0.2.1]"},
			{"192.0.2.1", "[www.example.test 30 CNAME sorry.example.net.]"},
		} {
			w.setVerdicts(rota.Down, step.dies)
			time.Sleep(2 * time.Second)
			if got := f.dump(); got != step.want {
				t.Errorf("after %s has died the zone is %s, want %s", step.dies, got, step.want)
			}
		}
	})
}
