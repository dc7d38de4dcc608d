package status_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

// wantHarmed compares the first labels of the names that are not OK. The whole node must have a problem in any case.
func wantHarmed(t *testing.T, x *statustest.Cluster, want string) {
	t.Helper()
	services, problems := x.Sources.View().Overview()
	var harmed []string
	for _, s := range services {
		if s.Level != problem.LevelOK {
			harmed = append(harmed, strings.Split(s.Service, ".")[0])
		}
		if alone := x.Sources.View().Summary(x.State().Service(rota.Name(s.Service + "."))); alone.Level != s.Level {
			t.Errorf("%s has the level %s in the list, and %s on its own page", s.Service, s.Level, alone.Level)
		}
	}
	if got := strings.Join(harmed, " "); got != want {
		t.Errorf("the harmed names are %q, want %q:\n%s", got, want, x.List())
	}
	if level := status.WorstLevel(services, problems); level.Compare(problem.LevelWarning) > 0 {
		t.Errorf("the node has the level %s", level)
	}
}

func TestTroubleHarmsOnlySomeNames(t *testing.T) {
	const all = "api cdn db found www"
	inBind := func(zones ...rota.Name) *rota.Concerned { return &rota.Concerned{Publisher: "bind", Zones: zones} }
	for _, c := range []struct {
		kind     rota.TroubleKind
		concerns *rota.Concerned
		want     string
	}{
		{"cannot_write", inBind(), "cdn db www"},
		{"cannot_write", inBind("example.net."), "cdn"},
		{"cannot_write", inBind("example.org."), "www"},
		{"cannot_write", inBind("lab.example.org."), "db"},
		{"cannot_write", inBind("example.org.", "lab.example.org."), "db www"},
		{"cannot_write", nil, all},
		{"publisher_missing", &rota.Concerned{Publisher: "cf"}, "found"},
		{"publisher_differs", inBind(), "cdn db www"},
		{"dns_address_absent", nil, "api"},
		{"dnssec_key_missing", nil, "api"},
		{"transfers_held", &rota.Concerned{Publisher: rota.Embedded, Zones: []rota.Name{"example.org."}}, "api"},
		{"transfers_held", &rota.Concerned{Publisher: rota.Embedded, Zones: []rota.Name{"example.com."}}, ""},
		{"target_files", &rota.Concerned{Source: "hosts"}, "found"},
		{"kubernetes_unreadable", &rota.Concerned{Source: "without services"}, ""},
		{"added_misfits", &rota.Concerned{Services: []rota.Name{"www.example.org."}}, "www"},
		{"aliases_down", &rota.Concerned{Services: []rota.Name{"www.example.org.", "gone.example.org."}}, "www"},
		{"receiver", nil, ""},
		{"log_file", nil, ""},
		{"acme_renewal", nil, ""},
		{"probes_late", nil, all},
		{"event_log", nil, all},
		{"config_refused", nil, all},
		{"a new kind", nil, all},
	} {
		t.Run(string(c.kind), func(t *testing.T) {
			x := mixedNames(t)
			withBind(x)
			x.ChangeStatus(func(s *status.ClusterStatus) {
				s.Troubles = []rota.Trouble{{Kind: c.kind, Cause: "it is broken", Concerns: c.concerns}}
			})
			wantHarmed(t, x, c.want)
		})
	}
}

func TestHostNameHarmsOnlyItsServices(t *testing.T) {
	for host, want := range map[rota.Name]string{"origin.example.com.": "www", "other.example.com.": ""} {
		x := statustest.Newest(t)
		x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
			www := &all.Services[2]
			www.ByName = []rota.Endpoint{{Name: "origin.example.com.", Weight: 1, Checks: www.Endpoints[0].Checks}}
		})
		x.ChangeStatus(func(s *status.ClusterStatus) {
			s.Troubles = []rota.Trouble{{Kind: "lookup_failed", Cause: "no answer", Concerns: &rota.Concerned{HostNames: []rota.Name{host}}}}
		})
		wantHarmed(t, x, want)
	}
}

func TestFailingZoneDoesNotHarmItsSubzone(t *testing.T) {
	x := mixedNames(t)
	withBind(x, "example.org.")
	wantHarmed(t, x, "www")
}

func TestDeadAddressAtTheLeaderHarmsOnlyItsNames(t *testing.T) {
	x := statustest.Newest(t)
	x.InBind(status.PublishedZone{State: "failing", Error: "denied"})
	x.FailAll(time.Minute, "192.0.2.20")
	troubles := x.Sources.View().LeaderTroubles()
	for i := range troubles {
		troubles[i].Node = "fra"
	}
	x.Sources.Publishers = nil
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Leader, c.Leading, c.Troubles = "fra", false, troubles })
	wantHarmed(t, x, "api")

	troubles[0].Facts.NamesAll = false // the leader is older, or has more names than fit
	wantHarmed(t, x, "api cdn www")
}

// A fault of one server is one problem, which must have the names of all its findings.
func TestFaultOfANameServerHarmsAllItsNames(t *testing.T) {
	at := func(publisher, zone, name string) witness.ProofZone {
		finding := witness.ProofFinding{Code: witness.CodeForeign, Server: "ns2", Name: name, Text: "has other records"}
		return witness.ProofZone{Publisher: publisher, Zone: zone, Findings: []witness.ProofFinding{finding}}
	}
	www := at("bind", "example.org", "www.example.org")
	for want, zones := range map[string][]witness.ProofZone{
		"www":                  {www},
		"cdn www":              {at("bind", "example.net", "cdn.example.net"), www},
		"db www":               {www, at("bind", "example.org", "_sip._tcp.example.org")},
		"api cdn db found www": {at("bind", "example.net", ""), at("cf", "example.org", "")},
	} {
		x := mixedNames(t)
		x.Sources.Proof = func() status.Proof { return status.Proof{Zones: zones} }
		wantHarmed(t, x, want)
	}
}

// Only the leader knows what another DNS has, so it tells the other nodes.
func TestFollowerKnowsOfDeadAddress(t *testing.T) {
	x := statustest.Newest(t)
	x.InBind(status.PublishedZone{State: "failing", Error: "denied"})
	if said := x.Sources.View().LeaderTroubles(); len(said) != 1 || said[0].Kind == rota.TroubleDead {
		t.Fatal(said)
	}
	x.FailAll(time.Minute, "192.0.2.20")
	said := x.Sources.View().LeaderTroubles()
	said[0].Node = "fra"
	x.Sources.Publishers = nil
	x.ChangeStatus(func(c *status.ClusterStatus) {
		c.Leader, c.Leading, c.Troubles = "fra", false, said[:1]
	})
	want := "dead the leader fra: api.example.org: Clients get 192.0.2.21, 192.0.2.22 and 192.0.2.23 (up), but also 192.0.2.20, which fails its checks, because rota cannot write to bind: denied; on fra, next: `rota get publishers`."
	if got := x.List(); !strings.HasPrefix(got, want) {
		t.Error(got)
	}
}

// A zone that needs no change does not fail, but its alert must stay open while the DNS refuses updates.
func TestRefusedUpdatesProlongAFailingZone(t *testing.T) {
	x := statustest.Newest(t)
	x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "failing", Error: "denied"})
	failing := findingOf(x, "failing").About

	x.Publisher("bind", status.PublishedZone{Zone: "example.net."}, status.PublishedZone{Zone: "example.org."})
	refused := rota.Trouble{Kind: rota.TroubleCannotWrite, Subject: "bind", Cause: "denied"}
	refused.Concerns = &rota.Concerned{Publisher: "bind", Zones: []rota.Name{"example.org."}}
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Troubles = []rota.Trouble{refused} })
	if got := findingOf(x, "node").Prolongs; got == nil || got.Kind != "failing" || !slices.Equal(got.About, failing) {
		t.Errorf("the trouble prolongs %+v, want the failing zone %q", got, failing)
	}

	refused.Node = "fra"
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Troubles = []rota.Trouble{refused} })
	if got := findingOf(x, "node").Prolongs; got != nil {
		t.Errorf("the wrong key of another node prolongs %+v", got)
	}
}

// Alerts are identified by About. If a follower used other words, the alerts that it has sent alone would seem to be over.
func TestFollowerNamesFailingZonesLikeTheLeader(t *testing.T) {
	x := statustest.Newest(t)
	x.Publisher("bind",
		status.PublishedZone{Zone: "example.net.", State: "failing", Error: "denied"},
		status.PublishedZone{Zone: "example.org.", State: "failing", Error: "denied"})
	atLeader := findingOf(x, "failing").About

	troubles := x.Sources.View().LeaderTroubles()
	troubles[0].Node = "fra"
	x.Publisher("bind", status.PublishedZone{Zone: "example.net."}, status.PublishedZone{Zone: "example.org."})
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Leader, c.Leading, c.Troubles = "fra", false, troubles })

	if got := findingOf(x, "failing"); got.Node != "fra" || len(atLeader) != 2 || !slices.Equal(got.About, atLeader) {
		t.Errorf("the problem of node %q is about %q, and that of the leader about %q", got.Node, got.About, atLeader)
	}
}
