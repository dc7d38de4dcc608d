package status_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

func TestUrgency(t *testing.T) {
	bothFail := func(x *statustest.Cluster) { x.FailAll(time.Minute, first, second) }
	for _, c := range []struct {
		name   string
		do     func(*statustest.Cluster)
		only   map[string]bool
		untold bool // the receiver has not asked for the problems
		want   status.Urgency
	}{
		{name: "all is well", do: func(*statustest.Cluster) {}, want: status.UrgencyNone},
		{name: "a failover", do: func(x *statustest.Cluster) { x.FailAll(time.Minute, first) }, want: status.UrgencyNone},
		{name: "one vantage is silent", do: func(x *statustest.Cluster) { x.Silence(time.Minute, "nyc") }, want: status.UrgencyNone},
		{name: "too few vantages vote", do: func(x *statustest.Cluster) { x.Silence(time.Minute, "nyc", "fra") }, want: status.UrgencyUnknown},
		{
			name: "only a drained server works", want: status.UrgencySoon,
			do: func(x *statustest.Cluster) {
				x.FailAll(time.Minute, first)
				x.Override(2*time.Minute, "mira", "kernel", rota.ActionDrain, statustest.API, second)
			},
		},
		{
			name: "no name server answers", do: nameServers(witness.ProofServer{State: "blind", Unanswered: true}),
			want: status.UrgencyUnknown,
		},
		{name: "an outage", do: bothFail, want: status.UrgencyNow},
		{name: "an outage that the message does not list", do: bothFail, untold: true, want: status.UrgencyNow},
		{name: "the outage of another team", do: bothFail, untold: true, only: map[string]bool{"www.example.org": true}, want: status.UrgencyNone},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := withLayout(t, withBackup)
			c.do(x)
			v := x.Sources.View()
			var told []*status.Finding
			for _, f := range v.Findings() {
				if !c.untold {
					told = append(told, &f)
				}
			}
			if got := v.Briefing(c.only, told).Urgency; got != c.want {
				t.Errorf("got %q, want %q\n%s", got.Text(), c.want.Text(), x.List())
			}
		})
	}
}

func TestUrgencyAtAStandby(t *testing.T) {
	const sorry = "192.0.2.29"
	withSorryServer := func(s *rota.Service) {
		s.Endpoints = append(s.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(sorry), Priority: 3, Weight: 1})
		s.Safety.FailOpenBelow = 0
	}
	withManualFailback := func(s *rota.Service) {
		withBackup(s)
		s.Policy.Failback = rota.FailbackManual
		s.Safety.MinHold = 0
	}
	drain := func(x *statustest.Cluster, address string) {
		x.Override(time.Minute, "mira", "kernel", rota.ActionMaintenance, statustest.API, address)
	}
	failAndReturn := func(x *statustest.Cluster) {
		x.FailAll(time.Minute, first)
		x.Recover(10*time.Minute, first)
	}
	for _, c := range []struct {
		name   string
		layout func(*rota.Service)
		do     func(*statustest.Cluster)
		want   status.Urgency
	}{
		{"one of two servers fails", withSorryServer, func(x *statustest.Cluster) { x.FailAll(time.Minute, first) }, status.UrgencyNone},
		{"both servers fail", withSorryServer, func(x *statustest.Cluster) { x.FailAll(time.Minute, first, second) }, status.UrgencyUnknown},
		{
			"people take both servers out", withSorryServer,
			func(x *statustest.Cluster) {
				drain(x, first)
				drain(x, second)
				x.FailAll(2*time.Minute, first, second)
			}, status.UrgencyNone,
		},
		{
			"the other server fails during a maintenance", withSorryServer,
			func(x *statustest.Cluster) { drain(x, first); x.FailAll(2*time.Minute, second) }, status.UrgencyUnknown,
		},
		{"the main server is still down", withManualFailback, func(x *statustest.Cluster) { x.FailAll(time.Minute, first) }, status.UrgencyNone},
		{"the name waits for a failback", withManualFailback, failAndReturn, status.UrgencyFailback},
		{
			"the clients wait at a sorry server", func(s *rota.Service) { withManualFailback(s); s.Endpoints[1].Checks = nil },
			failAndReturn, status.UrgencyUnknown,
		},
		{"the clients return by themselves", withBackup, failAndReturn, status.UrgencyNone},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := withLayout(t, c.layout)
			c.do(x)
			x.InStep("cf")
			v := x.Sources.View()
			var told []*status.Finding
			for _, f := range v.Findings() {
				told = append(told, &f)
			}
			if got := v.Briefing(nil, told).Urgency; got != c.want {
				t.Errorf("got %q, want %q\n%s", got.Text(), c.want.Text(), x.List())
			}
		})
	}
}
