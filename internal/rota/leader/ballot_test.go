package leader_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// For a reported target, one report is enough, whatever the quorum of the vantages. Such reports do not count for other targets.
func TestQuorumFor(t *testing.T) {
	now := time.Date(2026, 11, 21, 2, 0, 0, 0, time.UTC)
	asked := rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
	own := rota.Check{Name: "own", Kind: rota.KindAgent, MaxAge: time.Minute, Timing: rota.DefaultTiming()}
	e := rota.Endpoint{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Checks: []rota.Use{{Check: &asked}, {Check: &own}}}
	vantages := []rota.Vantage{{Name: "a", Site: "x"}, {Name: "b", Site: "x"}, {Name: "c", Site: "y"}}
	for name, q := range map[string]rota.Quorum{"majority": {}, "sites": {Of: "sites"}, "more than there are": {Need: "5"}} {
		spec := rota.Spec{Vantages: vantages, Quorum: q, Services: []rota.Service{{
			Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded}, Endpoints: []rota.Endpoint{e},
		}}}
		s, err := new(state.State).Apply(state.Event{Index: 1, At: now, Kind: state.EventSpec, Spec: &spec})
		if err != nil {
			t.Fatal(name, err)
		}
		tcp, said := e.Target(e.Checks[0]).ID, e.Target(e.Checks[1]).ID
		opinions := func(status rota.Status) []*rota.Opinion {
			return []*rota.Opinion{{Target: said, Status: status}, {Target: tcp, Status: status}}
		}
		reports := []*rota.Report{{Vantage: rota.OwnAgent, At: now.Add(-24 * time.Hour), Opinions: opinions(rota.Draining)}}
		for _, v := range vantages {
			reports = append(reports, &rota.Report{Vantage: v.Name, At: now, Opinions: opinions(rota.Down)})
		}
		got := map[rota.TargetID]rota.Verdict{}
		for _, v := range leader.NewBallot(s, reports, now).Judge([]rota.TargetID{said, tcp}) {
			got[v.Target] = v
		}
		if v := got[said]; v.Status != rota.Draining || v.Need != 1 || len(v.Votes) != 1 || v.Votes[0].Vantage != rota.OwnAgent {
			t.Errorf("%s: of what nobody asks: %+v", name, v)
		}
		want := rota.Down
		if q.Need == "5" {
			want = rota.Unknown
		}
		if v := got[tcp]; v.Status != want || len(v.Votes) != 0 && len(v.Votes) != 3 {
			t.Errorf("%s: of what is asked: %+v", name, v)
		}
		if _, voices := s.Catalog().QuorumFor(said); voices != 1 {
			t.Errorf("%s: %d voices on what nobody asks", name, voices)
		}
		if votes := leader.NewBallot(s, reports[1:], now).Votes(said); len(votes) != 1 || votes[0].Status != rota.Unknown || votes[0].Reason != "nothing was said" {
			t.Errorf("%s: in silence: %+v", name, votes)
		}
	}
	if err := state.ValidateSpec((rota.Spec{Vantages: []rota.Vantage{{Name: rota.OwnAgent}}})); err == nil {
		t.Error("a vantage may have the name of endpoints' own agents")
	}
}
