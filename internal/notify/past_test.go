package notify

import "testing"

func TestTitleOfAnEnd(t *testing.T) {
	past := func(name, kind, incident string, h harm) Past {
		return Past{ID: name, Name: name, Kind: kind, harm: h, alerts: []Alert{{Incident: incident}}}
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
		{[]Past{a, b}, false, "a was degraded, and 1 other problem"},
	} {
		if got := pastTitle(c.over, c.nothingOpen); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
