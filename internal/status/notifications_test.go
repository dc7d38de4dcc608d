package status_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

func TestBriefing(t *testing.T) {
	lacksServer := readiness.Finding{
		Result: readiness.Fails, Severity: readiness.Risk, Cause: readiness.StandbyDown, Evidence: "too few endpoints are up",
	}
	for _, c := range []struct {
		name string
		only map[string]bool
		told bool // the message lists all problems
		do   func(*statustest.Cluster)
		want []string
	}{
		{
			name: "all is well", do: func(x *statustest.Cluster) { x.Judged(statustest.NodeOnEndpoint) },
			want: []string{"All clients get working servers.", "!down", "no defect"},
		},
		{
			name: "a failover", told: true, do: func(x *statustest.Cluster) { x.FailAll(time.Minute, first); x.Judged(lacksServer) },
			want: []string{
				"Clients of api.example.org get the standby. All other clients get working servers.", "!Also down",
				"The last working server of api.example.org is 192.0.2.21.", "!too few", "!name servers",
			},
		},
		{
			name: "a failover without a known defect", do: func(x *statustest.Cluster) { x.FailAll(time.Minute, first); x.Judged(statustest.NodeOnEndpoint) },
			want: []string{"get the standby.", "!no defect"},
		},
		{
			name: "no server is left", do: func(x *statustest.Cluster) { x.FailAll(time.Minute, first, second); x.Judged(lacksServer) },
			want: []string{"!last working"},
		},
		{
			name: "the name servers lag", do: func(x *statustest.Cluster) { x.FailAll(time.Minute, first); lag(x, 0) },
			want: []string{"get the standby. The name servers still give the old answer. All other clients"},
		},
		{
			name: "one name server has the standby", do: func(x *statustest.Cluster) { x.FailAll(time.Minute, first); lag(x, 1) },
			want: []string{"!old answer"},
		},
		{
			name: "the only name server is silent", do: nameServers(witness.ProofServer{State: "blind", Unanswered: true}),
			want: []string{"rota does not know what clients of api.example.org and www.example.org get", "All other clients"},
		},
		{
			name: "the name server is silent after a failover",
			do: func(x *statustest.Cluster) {
				x.FailAll(time.Minute, first)
				nameServers(witness.ProofServer{State: "silent"})(x)
			},
			want: []string{"rota does not know what clients of api.example.org", "api.example.org failed over to the standby."},
		},
		{
			name: "the name servers of other zones are silent",
			do: func(x *statustest.Cluster) {
				silent := []witness.ProofServer{{State: "silent"}}
				zones := []witness.ProofZone{
					{Publisher: "cf", Zone: "www.example.org", Servers: silent},
					{Publisher: "cf", Zone: "ample.org", Servers: silent},
					{Publisher: "other", Zone: "example.org", Servers: silent},
				}
				x.Sources.Proof = func() status.Proof { return status.Proof{Zones: zones} }
			},
			want: []string{"rota does not know what clients of www.example.org get"},
		},
		{
			name: "one of two name servers is silent",
			do:   nameServers(witness.ProofServer{State: "silent"}, witness.ProofServer{State: "in-step"}),
			want: []string{"All clients get working servers."},
		},
		{
			name: "a firewall hides the name server", do: nameServers(witness.ProofServer{State: "blind"}),
			want: []string{"All clients get working servers."},
		},
		{
			name: "two obstacles of the same name", do: func(x *statustest.Cluster) {
				lacksKey := lacksServer
				lacksKey.Evidence = "the key is refused"
				x.Judged(lacksServer, lacksKey)
			},
			want: []string{"may not work: too few endpoints are up. In addition, the key is refused."},
		},
		{
			name: "only the leader sees a defect", do: func(x *statustest.Cluster) {
				x.FailAll(time.Minute, first)
				x.Judged()
				silent := readiness.Finding{Result: readiness.Fails, Severity: readiness.Defect, Evidence: "two vantages are silent"}
				entry := readiness.Entry{Finding: silent, Count: 1, Names: []rota.Name{statustest.API + "."}}
				report := &status.FailoverReport{Node: "fra"}
				report.NotReady, report.Entries = 1, []readiness.Entry{entry}
				x.Sources.Failover = func() *status.FailoverReport { return report }
			},
			want: []string{"may not work: two vantages are silent.", "!no defect"},
		},
		{
			name: "the other server is in a crash loop", do: func(x *statustest.Cluster) {
				x.FailAll(8*time.Minute, first)
				x.Recover(9*time.Minute, first)
				x.Judged()
				x.Sources.Repeating = func() map[netip.Addr]bool { return map[netip.Addr]bool{netip.MustParseAddr(first): true} }
			},
			want: []string{"the only other choice is 192.0.2.20, which fails again and again.", "!no defect"},
		},
		{
			name: "the DNS was not read", do: func(x *statustest.Cluster) { x.FailAll(time.Minute, first); x.Sources.Publishers = nil },
			want: []string{"probably get the standby", "Also down: 192.0.2.20.", "not known yet"},
		},
		{
			name: "a server does not return from its reboot", told: true, do: func(x *statustest.Cluster) {
				x.Override(time.Minute, rota.RebootAuthor, "", rota.ActionDrain, statustest.API, first)
				x.FailAll(2*time.Minute, first)
			},
			want: []string{"All clients get working servers.", "Also down: 192.0.2.20 (drain by rota reboot)."},
		},
		{
			name: "a receiver for other services", only: map[string]bool{"www.example.org": true},
			do:   func(x *statustest.Cluster) { x.FailAll(time.Minute, first, second); x.Judged(lacksServer) },
			want: []string{"!api.example.org", "!192.0.2.2"},
		},
		{
			name: "too few vantages vote", do: func(x *statustest.Cluster) {
				x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader, s.Leading, s.StaleSince = "", false, statustest.Start })
			},
			want: []string{"at the last verdict", "No failover is possible now"},
		},
		{
			name: "the name servers are dead", do: func(x *statustest.Cluster) {
				z := witness.ProofZone{Publisher: "cf", Zone: "example.org", Findings: []witness.ProofFinding{{Code: "missing-zone", Text: "fails"}}}
				x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{z}} }
				x.FailAll(time.Minute, first)
			},
			want: []string{"Clients cannot resolve api.example.org and www.example.org. All other clients", "!standby"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := withLayout(t, withBackup)
			c.do(x)
			v := x.Sources.View()
			var told []*status.Finding
			for _, f := range v.Findings() {
				if c.told {
					told = append(told, &f)
				}
			}
			statustest.Mentions(t, v.Briefing(c.only, told), c.want...)
		})
	}
}

// lag lets the name servers lack the last change. Some other servers may have it.
func lag(x *statustest.Cluster, agreeing int) {
	x.Sources.Agreement = func(rota.Name) witness.Agreement {
		return witness.Agreement{Servers: 2, Agreeing: agreeing, OnlyOld: true}
	}
}

func nameServers(servers ...witness.ProofServer) func(*statustest.Cluster) {
	return func(x *statustest.Cluster) {
		z := witness.ProofZone{Publisher: "cf", Zone: "example.org", Servers: servers}
		x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{z}} }
	}
}

func TestCommandsCountOnlyForTheirProblems(t *testing.T) {
	x := statustest.Newest(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, statustest.API, "192.0.2.20")
	commands := x.Sources.View().Commands(nil)
	if at := commands.Last("degraded", statustest.API); !at.Equal(statustest.Start.Add(time.Minute)) {
		t.Errorf("the drain was at %v", at)
	}
	if !commands.Last("degraded", "www.example.org").IsZero() || !commands.Last("frozen", "all services").IsZero() {
		t.Error("the drain ends other problems")
	}
}

func TestWaitingOrdersAreCommands(t *testing.T) {
	x := statustest.Newest(t)
	order := state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventFailback, Failback: []rota.Name{statustest.API + "."}}
	if got := x.Sources.View().Commands([]state.Event{order}).Last("failback", statustest.API); !got.Equal(order.At) {
		t.Errorf("the last command was at %v, want %v", got, order.At)
	}
}

func TestSymptomsOfAFailingDNSAreNotSent(t *testing.T) {
	all := []rota.Name{"example.net.", "example.org.", "lab.example.org."}
	for name, c := range map[string]struct {
		failing                 []rota.Name
		isHidden                bool // the lame server
		trialMuted, serverMuted bool
	}{
		"the DNS fails":             {all, true, true, true},
		"a public server fails too": {all, false, true, false},
		"only one zone fails":       {all[1:2], true, false, false},
		"the leader can write":      {nil, true, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := mixedNames(t)
			withBind(x, c.failing...)
			x.ChangeStatus(func(s *status.ClusterStatus) {
				s.Troubles = []rota.Trouble{{Kind: rota.TroubleCannotWrite, Subject: "bind", Cause: "it would be unable to write"}}
			})
			zone := witness.ProofZone{
				Publisher: "bind", Zone: "example.org", Findings: []witness.ProofFinding{{Code: "lame", Server: "ns1", Text: "is lame"}},
				Servers: []witness.ProofServer{{Server: "ns1", Origin: c.isHidden, State: "lame"}, {Server: "ns2", State: "in-step"}},
			}
			x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{zone}} }
			trial, server := findingOf(x, "node"), findingOf(x, "differs")
			if trial.OnlyContinues != c.trialMuted || server.OnlyContinues != c.serverMuted {
				t.Errorf("muted: the trial %v, the server %v", trial.OnlyContinues, server.OnlyContinues)
			}
		})
	}
}
