package page

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestHeadline(t *testing.T) {
	const fine = status.ImpactNone
	for _, c := range []struct {
		a, b           status.Impact
		kinds, blocked string
		tone           tone
		want           string
	}{
		{fine, fine, "removed", "", toneCalm, "Both names work"},
		{fine, status.ImpactUnchecked, "", "", toneCalm, "All checked names work"},
		{fine, fine, "", "standby", toneCalm, "All servers pass their checks / Only the leader knows whether the DNS is in sync."},
		{fine, fine, "degraded silent", "", toneWarn, "Both names work; 192.0.2.1 is down"},
		{fine, fine, "failing", "", toneWarn, "DNS updates fail / No outage is known."},
		{fine, fine, "frozen", "", toneWarn, "Failover is frozen / No outage is known."},
		{status.ImpactFallback, fine, "down", "", toneAlarm, "a uses its fallback"},
		{fine, fine, "undecided degraded", "", toneWarn, "State unknown: failover has stopped / No outage is known."},
		{fine, status.ImpactUnknown, "", "", toneUnsure, "b is not known to work"},
		{status.ImpactDead, status.ImpactDown, "down panic", "", toneAlarm, "b is down / a fails for some clients."},
		{status.ImpactDead, status.ImpactDead, "dead failing", "", toneAlarm, "2 names fail for some clients / DNS updates fail."},
		{fine, fine, "dead", "standby", toneAlarm, "Some clients get a dead address"},
	} {
		s := summaryOf(strings.Fields(c.kinds)...)
		s.Impacts, s.HostsDown = map[string]status.Impact{"a": c.a, "b": c.b}, []string{"192.0.2.1"}
		for _, name := range []string{"a", "b"} {
			s.Services = append(s.Services, status.ServiceView{Service: name, Level: s.Level, Blocked: status.ZoneState(c.blocked), Publish: []string{"bind"}})
		}
		if h := summaryHeading(s); h.Tone != c.tone || strings.TrimSuffix(h.Title+" / "+h.Text, " / ") != c.want {
			t.Errorf("%+v, want %q %q", h, c.tone, c.want)
		}
	}
}

// A new kind of problem must not leave the headline calm.
func TestHeadlineKnowsAllKinds(t *testing.T) {
	kinds, _ := problem.Kind("").Enum()
	for _, kind := range kinds {
		s := summaryOf(kind)
		s.Services, s.Impacts = []status.ServiceView{{Service: "a", Publish: []string{"bind"}}}, map[string]status.Impact{"a": status.ImpactNone}
		h := summaryHeading(s)
		if h.Tone == toneCalm && kind != "removed" { // a note
			t.Errorf("%s: %+v", kind, h)
		}
	}
}

func TestNotesLeaveThePageCalm(t *testing.T) {
	for _, kind := range []string{"held", "node", "undecided", "failing"} {
		note := problem.Problem{Kind: problem.Kind(kind), Level: problem.LevelNote}
		s := &status.Summary{
			Level: problem.LevelNote, Problems: []problem.Problem{note}, Incidents: []status.Incident{{Effects: []problem.Problem{note}}},
			Services: []status.ServiceView{{Service: "a", Publish: []string{"bind"}}}, Impacts: map[string]status.Impact{"a": status.ImpactNone},
		}
		if h, list := summaryHeading(s), newProblemList(s); h.Title != "a works" || h.Tone != toneCalm || list.heading() != "Notes" {
			t.Errorf("%s: %+v above %q", kind, h, list.heading())
		}
	}
}

func TestTotalsCountNothingThatIsAbsent(t *testing.T) {
	_, h := siteWith(t, 1)
	statustest.Mentions(t, load(h, "/"), "works; ", " is down</h1>", "<dd>1 degraded</dd>", "!0 up")
}

func TestFailoverIsTheHeadlineOfANodeThatIsLeftAlone(t *testing.T) {
	s := summaryOf("undecided", "degraded")
	s.Problems[0].Alone = true
	s.Services = []status.ServiceView{{Service: "a", Publish: []string{"bind"}, FailedOver: true}}
	s.Impacts, s.HostsDown = map[string]status.Impact{"a": status.ImpactNone}, []string{"192.0.2.1"}
	statustest.Mentions(t, summaryHeading(s).Title, "This node decides alone")

	s.Incidents = []status.Incident{{Cause: "The other server is down.", Effects: s.Problems}}
	h := summaryHeading(s)
	if h.Title != "a works; 192.0.2.1 is down" || h.Text != "a failed over to the standby. This node decides alone." {
		t.Errorf("%+v", h)
	}
	s.Impacts["a"] = status.ImpactDead
	statustest.Mentions(t, summaryHeading(s).Title, "a fails for some clients")
}
