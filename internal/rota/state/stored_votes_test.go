package state_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestVotesOfFormat12HaveCausesInWords(t *testing.T) {
	x := statustest.NewCluster(t)
	lead := func(format int) {
		x.Must(t, state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: format}})
	}
	verdict := statustest.Verdict(statustest.AtLon, rota.Down, "")
	verdict.Votes = []rota.Vote{{Vantage: "ams", Reason: "abstains: its uplink is down"}}
	expect := func(when string, want rota.VoteCause) {
		t.Helper()
		restored, err := state.Restore(x.State().Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []*state.State{x.State(), restored} {
			if got := s.Verdict(verdict.Target).Votes[0].Cause; got != want {
				t.Errorf("%s: the cause is %b, want %b", when, got, want)
			}
		}
	}
	lead(12)
	x.Must(t, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
	expect("in format 12", rota.CauseAbstains)
	old := x.State().Snapshot()
	old.Verdicts = []rota.Verdict{verdict}
	if s, err := state.Restore(old); err != nil || s.Verdict(verdict.Target).Votes[0].Cause != rota.CauseAbstains {
		t.Errorf("a snapshot of format 12 gives its vote no cause: %v", err)
	}
	lead(13)
	expect("after the upgrade", rota.CauseAbstains)
	x.Must(t, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
	expect("in format 13", 0)
}

func TestOnlyOldRecordedEventsHaveCausesInWords(t *testing.T) {
	inWords := rota.Verdict{Votes: []rota.Vote{{Vantage: "ams", Reason: "silent"}}}
	withCause := rota.Verdict{Votes: []rota.Vote{{Vantage: "fra", Cause: rota.CauseAbstains}}}
	for want, verdicts := range map[rota.VoteCause][]rota.Verdict{
		rota.CauseSilent: {inWords},
		0:                {inWords, withCause},
	} {
		e := state.Event{Kind: state.EventVerdicts, Verdicts: verdicts}
		if got := e.VotesWithCauses(); len(got) != len(verdicts) || got[0].Cause != want {
			t.Errorf("the votes are %+v, want the cause %b for the first vote", got, want)
		}
	}
}
