package status_test

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The numbers that people see are those by which the leader decides.
func TestVotesOfThoseThatCanVote(t *testing.T) {
	for dynamic, want := range map[bool]string{
		true:  "1 of 3 vote, 1 needed; endpoint 1/1; check 1 of 1",
		false: "1 of 3 vote, 2 needed; endpoint 1/3; check 2 of 3",
	} {
		x := statustest.NewCluster(t)
		x.Remembers()
		spec := x.Spec()
		spec.Quorum.Dynamic = dynamic
		x.Must(t, state.Event{At: x.Sources.Now(), Kind: state.EventSpec, Spec: spec})
		reports := x.Sources.Reports()
		reports[1].Abstain, reports[2] = "no uplink", &rota.Report{Vantage: reports[2].Vantage, OutOfContact: true}
		x.Sources.Reports = func() []*rota.Report { return reports }
		v := x.Sources.View()
		e := v.Detail(x.State().Service(spec.Services[0].Name)).Members[0]
		all, c := v.Vantages(nil), v.Check(x.State().Targets()[0], false)
		got := fmt.Sprintf("%d of %d vote, %d needed; endpoint %d/%d; check %d of %d", all.Voting, all.Voices, all.Need, e.Votes.For, e.Votes.Of, c.Need, c.Voices)
		if got != want || all.Items[2].Reason != leader.OutOfContactReason {
			t.Errorf("%s, want %s; %+v", got, want, all.Items[2])
		}
	}
}
