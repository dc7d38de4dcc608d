package page

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

// If a monitor fails, its endpoint may be healthy. So the results of the checks name the monitor.
func TestFailedMonitorIsNamed(t *testing.T) {
	src, h := siteWith(t, 1)
	c, monitor := check(), netip.MustParseAddr("192.0.2.2") // which is down
	spec := &rota.Spec{Vantages: []rota.Vantage{{Name: "ams", Site: "ams"}}, Services: []rota.Service{{
		Name: rota.MustParseName("s00000.example.org"), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded},
		Endpoints: []rota.Endpoint{
			{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Checks: []rota.Use{{Check: &c}}},
			{Address: netip.MustParseAddr("192.0.2.9"), Weight: 1, Checks: []rota.Use{{Check: &c, Monitor: monitor}}},
		},
	}}}
	if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventSpec, Spec: spec}); err != nil {
		t.Fatal(err)
	}
	body := ask(h, http.MethodGet, "/services/s00000.example.org", nil).Body.String()
	for _, id := range []string{"chain", "endpoints"} {
		_, section, _ := strings.Cut(body, `id="`+id+`"`)
		section, _, _ = strings.Cut(section, "</section>")
		if !strings.Contains(section, `monitor <span class="m">192.0.2.2</span>`) {
			t.Errorf("the section %s does not name the monitor:\n%s", id, section)
		}
	}
}

// "192.0.2.1 is down" alone would not tell a failover from the loss of one of several equal servers.
func TestHeadlineNamesAFailover(t *testing.T) {
	for _, priority := range []uint16{1, 2} {
		src, h := siteWith(t, 1)
		c := check()
		spec := &rota.Spec{Vantages: []rota.Vantage{{Name: "ams", Site: "ams"}}, Services: []rota.Service{{
			Name: rota.MustParseName("s00000.example.org"), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded},
			Endpoints: []rota.Endpoint{
				{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Priority: priority, Checks: []rota.Use{{Check: &c}}},
				{Address: netip.MustParseAddr("192.0.2.2"), Weight: 1, Priority: 1, Checks: []rota.Use{{Check: &c}}}, // down
			},
		}}}
		if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventSpec, Spec: spec}); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/", "/services/s00000.example.org"} {
			_, headline, _ := strings.Cut(ask(h, http.MethodGet, path, nil).Body.String(), `id="headline"`)
			headline, _, _ = strings.Cut(headline, "</div>")
			if said := strings.Contains(headline, "failed over to the standby"); said != (priority == 2) {
				t.Errorf("%s, with priority %d at the working server:\n%s", path, priority, headline)
			}
		}
	}
}

func TestNameWithoutFailoverSaysSo(t *testing.T) {
	_, h := siteWith(t, 2, func(o *api.Options) {
		o.Judge = func(*state.State, *rota.Service) readiness.Service {
			return readiness.Service{State: readiness.NoFailover}
		}
	})
	statustest.Mentions(t, load(h, standbyPath), "Failover: none")
}

// The serial number of a zone does not prove what a server answers for a name.
func TestNameServerIsInSyncOnlyAfterAQuery(t *testing.T) {
	zone := witness.ProofZone{
		Publisher: rota.Embedded, Zone: "example.org", Servers: []witness.ProofServer{{Server: "ns1", State: "in-step"}},
	}
	for agreement, want := range map[witness.Agreement][]string{
		{}:                        {"ns1", "not asked yet", "!in sync", "!the current answer"},
		{Servers: 1}:              {"ns1", "not confirmed", "!the current answer"},
		{Servers: 1, Agreeing: 1}: {"ns1", "!not asked yet", "1 of 1 in sync", "the current answer"},
	} {
		_, h := siteWith(t, 2, func(o *api.Options) {
			o.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{zone}} }
			o.Agreement = func(rota.Name) witness.Agreement { return agreement }
		})
		statustest.Mentions(t, textOf(load(h, standbyPath)), want...)
	}
}

func TestClientsGetNamesNoUntouchedAddress(t *testing.T) {
	x := &status.ServiceView{
		Publish: []string{"bind"}, Untouched: []string{"AAAA"},
		Answer: []string{"192.0.2.1", "2001:db8::1"}, Clients: []string{"192.0.2.1"},
	}
	if got, want := clientsGet(x), "Clients get 192.0.2.1 and any existing AAAA records."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
