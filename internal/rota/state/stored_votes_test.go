package state_test

import (
	"bytes"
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
	expect := func(when string, want rota.VoteCause, wantStored bool) {
		t.Helper()
		restored, err := state.Restore(x.State().Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []*state.State{x.State(), restored} {
			isStored := bytes.Contains(asJSON(t, s.Snapshot().Verdicts), []byte(`"cause"`))
			if got := s.Verdict(verdict.Target).Votes[0].Cause; got != want || isStored != wantStored {
				t.Errorf("%s: the cause is %b (stored: %v), want %b (%v)", when, got, isStored, want, wantStored)
			}
		}
	}
	lead(12)
	x.Must(t, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
	expect("in format 12", rota.CauseAbstains, false)
	lead(13)
	expect("after the upgrade", rota.CauseAbstains, true)
	x.Must(t, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
	expect("in format 13", 0, false)
}
