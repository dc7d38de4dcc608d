package route53

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestRoute53Shift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"}
		v := publishtest.Service(string(publishtest.AppName), all...)
		v.Endpoints[2].Weight, v.Endpoints[3].Weight = 0, 0
		f, w := newFakeRoute53(t).(*fakeRoute53), publishtest.NewestState(t, v).Up(all...)
		p := runRouting(t, w, f, true)
		time.Sleep(time.Minute)
		shift := func(percent int) func() {
			order := rota.ShiftOrder{Service: v.Name, To: all[2:], Percent: percent, Back: percent == 0}
			return func() { w.Apply(state.Event{Kind: state.EventShift, Shift: &order}) }
		}
		for _, step := range []struct {
			name string
			do   func()
			want string
		}{
			{"5 %", shift(5), "A[5] .3; A[5] .4; A[95] .1; A[95] .2"},
			{"1 %", shift(1), "A[247] .1; A[248] .2; A[2] .3; A[3] .4"},
			{"30 %", shift(30), "A[15] .3; A[15] .4; A[35] .1; A[35] .2"},
			{"the target fails", func() { w.Down(all[2]) }, "A[] .1 .2"},
			{"no limit holds a shift", func() { w.Up(all[2]); w.Edit(publishtest.NoRemovals); shift(100)() }, "A[] .3 .4"},
			{"or its end", shift(0), "A[] .1 .2"},
		} {
			before := f.batches()
			step.do()
			time.Sleep(time.Minute)
			if got := f.routes(); got != step.want || f.batches() != before+1 {
				t.Fatalf("%s: %d batches made\n%s, want\n%s", step.name, f.batches()-before, got, step.want)
			}
			if one, all := p.WantsOf(w.State(), &v), p.Wants(w.State()); !reflect.DeepEqual(one, all) {
				t.Errorf("%s: a deploy would wait for %v, but the publisher writes %v", step.name, one, all)
			}
		}
	})
}
