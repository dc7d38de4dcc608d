package notify

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

func TestTitleOfAnEnd(t *testing.T) {
	past := func(name, kind, incident string, h harm) Past {
		return Past{ID: name, Name: name, Kind: problem.Kind(kind), harm: h, alerts: []Alert{{Incident: incident}}}
	}
	a, b := past("a", "degraded", "host", failover), past("b", "degraded", "host", failover)
	for _, c := range []struct {
		over        []Past
		nothingOpen bool
		want        string
	}{
		{[]Past{a}, true, "the failover that affected a"},
		{[]Past{a, b}, true, "the failover that affected 2 services"},
		{[]Past{a, b, past("c", "silent", "node", noHarm)}, true, "the failover that affected 2 services, and 1 other problem"},
		{[]Past{a, past("b", "degraded", "another host", failover)}, true, "the failover that affected a, and 1 other problem"},
		{[]Past{a, b}, false, "2 services were degraded"},
	} {
		if got := pastTitle(c.over, c.nothingOpen); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestEndOfFailoverSaysWhereClientsAre(t *testing.T) {
	for back, want := range map[status.Return][2]string{
		status.ReturnWritten: {"the failover that affected a (clients are back)", "a: clients are back at the preferred endpoints (after 60s)"},
		status.ReturnChosen:  {"the failover that affected a", "a: rota wants the preferred endpoints in the DNS again (after 60s)"},
		status.ReturnUnknown: {"a was degraded", "a was degraded (for 60s)"},
	} {
		n := News{Over: []Past{{ID: "a", Name: "a", Kind: "degraded", harm: failover, Since: t0, Until: t0.Add(time.Minute)}}}
		n.noteReturns(func(string) status.Return { return back })
		if got := [2]string{pastTitle(n.Over, false), overLines(n.Over)[0]}; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
