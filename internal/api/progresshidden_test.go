package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

// If this node cannot query the name servers, a wait ends only after the read-back and the TTL, and says so.
func TestProgressInAHiddenZone(t *testing.T) {
	const drained, answered = "&goal=drained&endpoint=192.0.2.20", "&goal=answered"
	old := statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21")
	wanted := statustest.Addresses(statustest.API, "192.0.2.21")
	written := Plan{Unchanged: []rota.RRset{wanted}}
	unwritten := Plan{Changes: []rota.Change{{Old: old, New: wanted}}}
	for _, c := range []struct {
		goal   string
		plan   Plan
		cached time.Duration
		waits  string // empty: it is done
	}{
		{goal: drained, plan: written},
		{goal: drained, plan: written, cached: time.Second, waits: "the name servers were not checked; caches may have it"},
		{goal: drained, plan: unwritten, waits: "does not have the change"},
		{goal: drained, plan: Plan{Unchanged: []rota.RRset{old}}, waits: "does not have the change"},
		{goal: drained, plan: Plan{Error: "timeout"}, waits: "does not have the change"},
		{goal: answered, plan: written},
		{goal: answered, plan: unwritten, waits: "does not have the change"},
	} {
		x := statustest.WithPolicy(t, rota.Policy{})
		x.Override(0, "mira", "deploy", rota.ActionDrain, statustest.API, "192.0.2.20")
		o := optionsOf(x)
		o.Publishers = func() []status.PublisherStatus { return []status.PublisherStatus{{Publisher: "cf"}} }
		o.Plan = func(context.Context, string) ([]Plan, error) {
			c.plan.Zone = "example.org."
			return []Plan{c.plan}, nil
		}
		o.Proof = func() status.Proof {
			return status.Proof{Zones: []witness.ProofZone{{Publisher: "cf", Zone: "example.org", Hidden: true}}}
		}
		o.Propagation = func(context.Context, rota.Name, string) ([]witness.Propagation, error) {
			return []witness.Propagation{{
				Publisher: "cf", Zone: "example.org", Hidden: true, At: o.Now(), Want: []witness.Wanted{{Type: rota.TypeA, Data: wanted.Data}},
				Leaving: []witness.LeavingData{{Data: "192.0.2.20", TTL: 30, AssumedUntil: o.Now().Add(c.cached)}},
			}}, nil
		}
		got := decode[Progress](t, callAsViewer(server(t, o), "GET", ProgressPath+"?name="+statustest.API+c.goal))
		saysSo := strings.Contains(got.NotTried, "read back")
		if got.Done != (c.waits == "") || saysSo != got.Done || !strings.Contains(got.Text, c.waits) {
			t.Errorf("%+v: got %+v", c, got.Step)
		}
		if got.Done && c.goal == drained && !strings.Contains(got.Detail, got.NotTried) {
			t.Errorf("the command would print only %q", got.Text+got.Detail)
		}
		if got.Done && c.goal == answered && got.CachedFor != 30*time.Second {
			t.Errorf("Terraform would wait for %v", got.CachedFor)
		}
	}
}
