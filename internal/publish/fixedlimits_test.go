package publish

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestAnswerKeepsWithinTheLimitOfTheDNS(t *testing.T) {
	const a, b, c, d = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"
	for name, x := range map[string]struct {
		edit func(*rota.Service)
		down []string
		want []string
	}{
		"all are up":               {want: []string{a, b}},
		"a failure":                {down: []string{a}, want: []string{b, c}},
		"a panic prefers the rest": {edit: func(v *rota.Service) { v.Safety.FailOpenBelow = 0.9 }, down: []string{a, b}, want: []string{c, d}},
		"a removal that is held":   {edit: publishtest.NoRemovals, down: []string{a}, want: []string{b, c}},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := publishtest.Service(lastName, a, b, c, d)
			if x.edit != nil {
				x.edit(&v)
			}
			f, w := newFake(t), publishtest.NewestState(t, v).Up(a, b, c, d)
			o := defaultOptions(w, f)
			o.MaxRecords = 2
			p := run(t, o, 1)
			time.Sleep(5 * time.Second)
			if x.down != nil {
				w.Down(x.down...)
			}
			time.Sleep(5 * time.Second) // less than the time between routine reads
			if got := f.data(lastName, rota.TypeA); !slices.Equal(got, x.want) {
				t.Errorf("%s: the DNS has %v, want %v", name, got, x.want)
			}
			if expected := p.Wants(w.State())[0].Set.Data; !slices.Equal(expected, x.want) {
				t.Errorf("%s: the name servers are expected to have %v, want %v", name, expected, x.want)
			}
			if z := p.Status().Zones[0]; z.Drift != 0 {
				t.Errorf("%s: the zone is not in step: %+v", name, z)
			}
		})
	}
}
