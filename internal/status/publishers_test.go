package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// An old AAAA record is named wherever people read of the failover, also if several services share it.
func TestUnmanagedRecordInAnOutage(t *testing.T) {
	for _, names := range [][]string{{"b.example.org"}, {"a.example.org", "b.example.org"}} {
		x, z := statustest.NewCluster(t), status.PublishedZone{Zone: "example.org.", State: "in-step", Read: statustest.Start}
		x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
			all.Services = nil
			for _, name := range names {
				v := statustest.Service(name, "192.0.2.20", "192.0.2.21")
				v.Publish = []string{"bind"}
				all.Services, z.Records = append(all.Services, v), append(z.Records, statustest.Addresses(name, "192.0.2.21"))
			}
		})
		z.Unmanaged = []rota.RRset{
			{Name: "b.example.org.", Type: rota.TypeAAAA, Data: []string{"2001:db8::20"}},
			{Name: "other.example.org.", Type: rota.TypeAAAA, Data: []string{"2001:db8::99"}},
		}
		x.Publisher("bind", z)
		x.FailAll(time.Minute, "192.0.2.20")
		v := x.Sources.View()
		answer, _ := explain.Answer(v.State, "b.example.org.", rota.TypeA)
		for _, said := range []any{v.Findings()[0].Complete().Text, v.Summary(nil).Incidents, v.ExplainForAll(v.State.Service("b.example.org."), answer).Unmanaged} {
			statustest.Mentions(t, said, "also get b.example.org AAAA 2001:db8::20 in bind", "!2001:db8::99")
		}
	}
}
