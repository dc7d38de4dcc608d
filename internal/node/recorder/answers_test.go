package recorder

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// One of two servers fails. Its clients lose 5 seconds of probing and half the TTL, and any time for which the DNS keeps
// its address. The steps of the test are two minutes long.
func TestAvailabilityFollowsTheDNS(t *testing.T) {
	const prompt, late, never = 10 * time.Second, 70 * time.Second, 123 * time.Second
	bind := func(p *pastTest, addresses ...string) pastDNS {
		zone := status.PublishedZone{Zone: "example.org.", Read: p.at, Written: p.at, Records: []rota.RRset{
			{Name: "api.example.org.", Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.11"}},
			{Name: "www.example.org.", Type: rota.TypeA, TTL: 30, Data: addresses},
		}}
		return pastDNS{publishers: []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{zone}}}}
	}
	writtenIn := func(step int) func(*pastTest, int) {
		return func(p *pastTest, now int) {
			switch now {
			case 0:
				p.dns = bind(p, "192.0.2.10", "192.0.2.11")
			case step:
				p.dns = bind(p, "192.0.2.10")
			}
		}
	}
	// Another writer has put the dead address alone into the answer for a minute, with a TTL of 60 s.
	overwritten := func(p *pastTest, step int) {
		writtenIn(1)(p, step)
		if step == 2 {
			p.dns = bind(p, "192.0.2.10")
			z := &p.dns.publishers[0].Zones[0]
			z.Foreign = []rota.ForeignChange{{
				Key: z.Records[1].Key(), Data: []string{"192.0.2.11"}, TTL: 60, Since: p.at.Add(-time.Minute), Last: p.at,
			}}
		}
	}
	write := func(p *pastTest, old []string, addresses ...string) {
		set := rota.RRset{Name: "www.example.org.", Type: rota.TypeA, TTL: 30}
		c := rota.Change{Old: set, New: set}
		c.Old.Data, c.New.Data = old, addresses
		written := &state.Published{Publisher: "bind", Zone: "example.org.", Changes: []rota.Change{c}}
		p.events = append(p.events, explain.Record{Event: state.Event{Kind: state.EventPublished, At: p.at, Published: written}})
	}
	both, dead := []string{"192.0.2.10", "192.0.2.11"}, []string{"192.0.2.11"}
	leaderWritesIn := func(step int) func(*pastTest, int) {
		return func(p *pastTest, now int) {
			if now == step {
				write(p, both, "192.0.2.10")
			}
		}
	}
	leaderUndoes := func(p *pastTest, step int) {
		leaderWritesIn(1)(p, step)
		if step == 2 {
			write(p, dead, "192.0.2.10")
		}
	}
	leaderReports := func(t rota.Trouble) func(*pastTest, int) {
		return func(p *pastTest, _ int) { p.dns.troubles = []rota.Trouble{t} }
	}
	cannotWrite := rota.Trouble{Kind: rota.TroubleLeaderCannotWrite, Facts: rota.TroubleFacts{Publisher: "bind"}}
	keepsDead := rota.Trouble{Kind: rota.TroubleDead, Subject: "www.example.org", Facts: rota.TroubleFacts{NamesAll: true}}
	keepsOtherDead := keepsDead
	keepsOtherDead.Subject = "api.example.org"
	frozen := func(p *pastTest, step int) {
		if step == 0 {
			p.dns.frozen = p.state
		}
	}
	for _, c := range []struct {
		what, publisher string
		serve           func(p *pastTest, step int)
		want            history.Uptime
	}{
		{"the own name server", rota.Embedded, func(*pastTest, int) {}, history.Uptime{Unavailable: prompt}},
		{"a frozen node", rota.Embedded, frozen, history.Uptime{Unavailable: never}},
		{"BIND", "bind", writtenIn(1), history.Uptime{Unavailable: prompt}},
		{"BIND refuses the update at first", "bind", writtenIn(2), history.Uptime{Unavailable: late}},
		{"another writer", "bind", overwritten, history.Uptime{Unavailable: prompt + (60-30/2+60/2)*time.Second}},
		{"a follower", "bind", leaderWritesIn(1), history.Uptime{Unavailable: prompt}},
		{"a follower, while BIND refuses at first", "bind", leaderWritesIn(2), history.Uptime{Unavailable: late}},
		{"a follower, while the leader cannot write", "bind", leaderReports(cannotWrite), history.Uptime{Unavailable: never}},
		{"a follower, while the leader holds the change", "bind", leaderReports(keepsDead), history.Uptime{Unavailable: never}},
		{"a follower that gets no event", "bind", leaderReports(keepsOtherDead), history.Uptime{Unavailable: prompt, Assumed: true}},
		{"a follower, with another writer", "bind", leaderUndoes, history.Uptime{Unavailable: prompt, Assumed: true}},
	} {
		p := newPastTest(t, true)
		spec := p.state.Spec()
		spec.Services[0].Publish = []string{c.publisher}
		p.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
		for step, votes := range []string{"uu", "ud", "ud"} {
			p.report("ams", votes)
			p.report("fra", votes)
			p.judge(p.reports)
			c.serve(p, step)
			p.next()
		}
		p.next() // all reports are too old now, so only the first second of this step is observed
		c.want.Observed = 361 * time.Second
		got := p.store.Availability("www.example.org.", false, time.Hour)[0].Periods[0]
		if (got.Unavailable-c.want.Unavailable).Abs() >= time.Second || got.Observed != c.want.Observed || got.Assumed != c.want.Assumed {
			t.Errorf("%s: got %+v, want %+v", c.what, got, c.want)
		}
	}
}

// A follower that starts while BIND refuses the leader has never seen the records, so it must not vouch for its figure.
func TestFollowerThatStartsDuringAnOutage(t *testing.T) {
	for _, leaderKeepsDead := range []bool{false, true} {
		p := newPastTest(t, false)
		spec := p.state.Spec()
		spec.Services[0].Publish = []string{"bind"}
		p.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
		p.report("ams", "ud")
		p.report("fra", "ud")
		p.judge(p.reports)
		p.next()
		if leaderKeepsDead {
			p.dns.troubles = []rota.Trouble{{Kind: rota.TroubleDead, Subject: "www.example.org", Facts: rota.TroubleFacts{NamesAll: true}}}
		}
		p.next()
		if got := p.store.Availability("www.example.org.", false, time.Hour)[0].Periods[0]; got.Assumed != leaderKeepsDead {
			t.Errorf("the leader reports a dead address: %t; got %+v", leaderKeepsDead, got)
		}
	}
}

// The steps of the test are two minutes long.
func TestAvailabilityBeforeTheFirstLookup(t *testing.T) {
	const name, host = "new.example.org.", "web1.example.net."
	for _, c := range []struct {
		what     string
		resolves bool
		lost     time.Duration
	}{
		{"the host name resolves", true, 0},
		{"the host name never resolves", false, 4 * time.Minute}, // since the look before the wait ended
	} {
		p := newPastTest(t, false)
		spec := p.state.Spec()
		spec.Services = []rota.Service{{
			Name: name, TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded},
			ByName: []rota.Endpoint{{Name: host, Weight: 1}},
		}}
		p.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
		p.next()
		if c.resolves {
			found := rota.ResolvedNames{{Name: host, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.12")}}}
			p.apply(state.Event{Kind: state.EventResolve, Resolved: found})
		}
		p.next()
		got := p.store.Availability(name, false, time.Hour)[0].Periods[0]
		if (got.Unavailable - c.lost).Abs() > time.Second {
			t.Errorf("%s: lost %v, want %v", c.what, got.Unavailable, c.lost)
		}
	}
}

// A shift gives 5 % of the clients to the second endpoint.
func TestSharesInAnotherDNS(t *testing.T) {
	const usual, canary, deleted = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	svc := publishtest.Service("www.example.org.", usual, canary)
	w := publishtest.NewestState(t, svc).Up(usual, canary)
	w.Apply(state.Event{Kind: state.EventShift, Shift: &rota.ShiftOrder{Service: svc.Name, To: []string{canary}, Percent: 5}})
	publisher := svc.Publish[0]
	read := func(set rota.RRset) servedAnswers {
		set.Name, set.Type = svc.Name, rota.TypeA
		zones := []status.PublishedZone{{Zone: "example.org.", Records: []rota.RRset{set}}}
		return pastDNS{publishers: []status.PublisherStatus{{Publisher: publisher, Zones: zones}}}.served(w.State(), nil, time.Time{})
	}
	weights := []rota.Variant{{Weight: 95, Data: []string{usual}}, {Weight: 5, Data: []string{canary}}}
	follower := pastDNS{}.served(w.State(), nil, time.Time{})
	withRoutes := follower
	withRoutes.routes = map[string]*provider.RouteLimits{publisher: {Variants: 100}}
	for _, c := range []struct {
		what   string
		served servedAnswers
		want   string // the shares of both endpoints and of other records
	}{
		{"the leader reads weights", read(rota.RRset{}.WithVariants(weights)), "0.95 0.05 0.00"},
		{"a follower assumes weights", withRoutes, "0.95 0.05 0.00"},
		{"the DNS has no weights", follower, "1.00 0.00 0.00"},
		{"a deleted endpoint stays", read(rota.RRset{Data: []string{usual, deleted}}), "0.50 0.00 0.50"},
	} {
		c.served.writes = leaderWrites{}
		c.served.writes.follow(c.served, servedAnswers{}, nil, map[rota.Name]bool{svc.Name: true})
		a := c.served.answer(w.State().Service(svc.Name), time.Time{})
		if got := fmt.Sprintf("%.2f %.2f %.2f", a.Endpoints[0].Share, a.Endpoints[1].Share, a.Unlisted); got != c.want {
			t.Errorf("%s: got %s, want %s", c.what, got, c.want)
		}
	}
}
