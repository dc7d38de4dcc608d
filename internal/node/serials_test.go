package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestSecondaryThatIsAlwaysAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()
		st := new(state.State)
		order := func(_ context.Context, e state.Event) (_ state.Event, err error) {
			e.Index, e.At = st.Index()+1, time.Now()
			st, err = st.Apply(e)
			return e, err
		}
		_, _ = order(ctx, state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}})
		_ = raiseSerials(ctx, func() *state.State { return st }, func() []nameserver.SecondaryStatus {
			return []nameserver.SecondaryStatus{{Serial: st.Serial() + 1, Ahead: true}}
		}, order)
		if got := st.Index() - 1; got != 2 {
			t.Errorf("%d new serials in 90 minutes, want 2", got)
		}
	})
}
