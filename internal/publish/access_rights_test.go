package publish

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// The rounds reach each service of a large zone. A refused service is no fault of the others.
func TestTrialsFindEachRefusedService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var services []rota.Service
		for i := range 2 * servicesPerTrial {
			services = append(services, publishtest.Service(fmt.Sprintf("n%03d.example.test", i), "192.0.2.1", "2001:db8::1"))
		}
		server := &rightsServer{counted: newCounted(t)}
		p := New(defaultOptions(publishtest.NewSource(t, services...), server))
		for _, c := range []struct {
			refused string // the start of the names whose AAAA records are refused
			rounds  int
			want    int
		}{{"none", 2, 0}, {"n999", 2, 1}, {"n12", 3, 10}, {"n7", 12, 100}, {"none", 2, 0}} {
			server.refuses = func(k rota.Key) bool { return k.Type == rota.TypeAAAA && strings.HasPrefix(string(k.Name), c.refused) }
			for range c.rounds {
				if err := p.Try(t.Context(), TrialOptions{Running: true}); err != nil {
					t.Fatal(err)
				}
			}
			if r := p.AccessReport(); len(r.Refused) != c.want || len(r.Faults) > 0 {
				t.Errorf("%s: %d services are refused, want %d; faults: %v", c.refused, len(r.Refused), c.want, r.Faults)
			}
		}
	})
}

// childZoneServer has the zone lab.example.test, which takes no updates as part of its parent.
type childZoneServer struct{ *rightsServer }

func (s childZoneServer) Zone(ctx context.Context, n rota.Name) (rota.Name, error) {
	if n.In("lab.example.test.") {
		return "lab.example.test.", nil
	}
	return s.rightsServer.Zone(ctx, n)
}

func TestNameInChildZoneIsNoRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, child := publishtest.Service("app.example.test", "192.0.2.1"), publishtest.Service("www.lab.example.test", "192.0.2.1")
		child.Zone = ""
		server := &rightsServer{counted: newCounted(t), refuses: func(k rota.Key) bool { return k.Name == child.Name }}
		p := New(defaultOptions(publishtest.NewSource(t, parent, child), childZoneServer{server}))
		if err := p.Try(t.Context(), TrialOptions{Running: true}); err != nil {
			t.Fatal(err)
		}
		if r := p.AccessReport(); len(r.Refused) > 0 || r.Writing != Works {
			t.Errorf("%+v", r)
		}
	})
}

// separateRules is a server with one rule for each name. As in Knot, one rule must allow a whole update.
type separateRules struct{}

func (separateRules) CheckRight(_ context.Context, _ rota.Name, keys ...rota.Key) error {
	if keys[0].Name != keys[len(keys)-1].Name {
		return &provider.Reason{Code: provider.CodeBadKey, Text: "BADKEY"}
	}
	return nil
}

func TestRightsThatHoldOnlyAlone(t *testing.T) {
	v := publishtest.Service("app.example.test", "192.0.2.1")
	refusals, _, err := CheckUpdates(t.Context(), separateRules{}, v.Zone, []Update{UpdateOf(&v, v.Zone, nil)})
	if err != nil || len(refusals) != 1 || !strings.Contains(refusals[0].Reason.Error(), "in one rule") {
		t.Errorf("%+v, %v", refusals, err)
	}
}
