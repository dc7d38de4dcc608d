package api

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// The numbers that people see are those by which the leader decides.
func TestVotesOfThoseThatCanVote(t *testing.T) {
	for dynamic, want := range map[bool]string{
		true:  "1 of 3 vote, 1 needed; endpoint 1/1; check 1 of 1",
		false: "1 of 3 vote, 2 needed; endpoint 1/3; check 2 of 3",
	} {
		x := newTroubled(t)
		x.remembers()
		spec := x.spec()
		spec.Quorum.Dynamic = dynamic
		x.must(t, rota.Event{At: x.o.Now(), Kind: rota.EventSpec, Spec: spec})
		reports := x.o.Reports()
		reports[1].Abstain, reports[2] = "no uplink", &rota.Report{Vantage: reports[2].Vantage, OutOfContact: true}
		x.o.Reports = func() []*rota.Report { return reports }
		v := x.o.view()
		e := v.detail(x.State().Service(spec.Services[0].Name)).Members[0]
		all, c := v.vantages(nil), v.check(x.State().Targets()[0], false)
		got := fmt.Sprintf("%d of %d vote, %d needed; endpoint %d/%d; check %d of %d", all.Voting, all.Voices, all.Need, e.Votes.For, e.Votes.Of, c.Need, c.Voices)
		if got != want || all.Items[2].Reason != rota.OutOfContactReason {
			t.Errorf("%s, want %s; %+v", got, want, all.Items[2])
		}
	}
}
