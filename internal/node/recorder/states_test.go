package recorder

import (
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var pastStart = time.Date(2026, 12, 21, 10, 0, 0, 0, time.UTC)

// pastTest has a service with two endpoints and three vantages, of which ams is this node. Its clock moves only when the test says so.
type pastTest struct {
	t       *testing.T
	at      time.Time
	state   *state.State
	targets []rota.Target
	reports []*rota.Report
	leading bool
	dns     pastDNS
	events  []explain.Record // that the recorder has not seen yet
	*historyRecorder
}

// pastDNS is what a node knows of the records that clients get.
type pastDNS struct {
	frozen     *state.State
	publishers []status.PublisherStatus // none: the node reads no DNS
	troubles   []rota.Trouble
}

func (d pastDNS) served(st *state.State, reports []*rota.Report, now time.Time) servedAnswers {
	sources := status.Sources{
		Node: "ams", Now: func() time.Time { return now }, State: func() *state.State { return st },
		Reports:    func() []*rota.Report { return reports },
		Publishers: func() []status.PublisherStatus { return d.publishers },
		Cluster: func() (c status.ClusterStatus) {
			c.Leading, c.Troubles = d.publishers != nil, d.troubles
			if !c.Leading {
				c.Leader = "fra"
			}
			return c
		},
	}
	if d.frozen != nil {
		sources.Frozen = func() *rota.Freeze { return &rota.Freeze{} }
		sources.Answered = func() *state.State { return d.frozen }
	}
	return servedAnswers{view: sources.View(), frozen: d.frozen}
}

func newPastTest(t *testing.T, leading bool) *pastTest {
	p := &pastTest{t: t, at: pastStart, state: &state.State{}, leading: leading}
	p.historyRecorder = &historyRecorder{node: "ams", store: history.New(func() time.Time { return p.at }), state: &state.State{}, reports: map[string]*rota.Report{}}
	check := &rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}
	svc := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety()}
	for _, a := range []string{"192.0.2.10", "192.0.2.11"} {
		svc.Endpoints = append(svc.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1, Checks: []rota.Use{{Check: check}}})
	}
	p.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{svc}, Vantages: []rota.Vantage{{Name: "ams"}, {Name: "fra"}, {Name: "sto"}}}})
	p.targets = p.state.Targets()
	p.store.Resume()
	return p
}

func (p *pastTest) apply(e state.Event) {
	p.t.Helper()
	e.Index, e.At = p.state.Index()+1, p.at
	next, err := p.state.Apply(e)
	if err != nil {
		p.t.Fatal(err)
	}
	p.state = next
}

// report replaces the report of a vantage. There is a letter for each target: u is up, d is down, - is not probed.
func (p *pastTest) report(vantage, targets string) {
	r := &rota.Report{Vantage: vantage, At: p.at}
	for i, x := range targets {
		o := &rota.Opinion{Target: p.targets[i].ID}
		switch x {
		case '-':
			o = rota.BeforeFirstProbe(o.Target)
		case 'u':
			o.Status, o.Class = rota.Up, rota.ClassOK
		case 'd':
			o.Status, o.Class, o.Since = rota.Down, rota.ClassRefused, p.at
		}
		r.Opinions, r.Times = append(r.Opinions, o), append(r.Times, rota.ProbeTimeOf(10*time.Millisecond))
	}
	p.reports = append(slices.DeleteFunc(p.reports, func(x *rota.Report) bool { return x.Vantage == vantage }), r)
}

// judge applies the verdicts of reports as a leader does.
func (p *pastTest) judge(reports []*rota.Report) {
	var ids []rota.TargetID
	for _, t := range p.targets {
		ids = append(ids, t.ID)
	}
	if vs := leader.NewBallot(p.state, reports, p.at).Judge(ids); len(vs) > 0 {
		p.apply(state.Event{Kind: state.EventVerdicts, Verdicts: vs})
	}
}

// next records, and lets two minutes pass.
func (p *pastTest) next() {
	reports := p.reports
	if !p.leading {
		reports = slices.DeleteFunc(slices.Clone(reports), func(x *rota.Report) bool { return x.Vantage != "ams" })
	}
	p.record(p.dns.served(p.state, reports, p.at), p.events, reports, p.leading)
	p.events = nil
	p.at = p.at.Add(2 * time.Minute)
}

// strips returns the second minute after each call of next. The first one also has the state before.
func (p *pastTest) strips() []history.Strip {
	all := p.store.Strips("www.example.org.", true, pastStart, time.Minute, int(p.at.Sub(pastStart)/time.Minute))
	for i := range all {
		x := &all[i]
		for j := range len(x.States) / 2 {
			x.States[j] = x.States[2*j+1]
			if x.Took != nil {
				x.Took[j] = x.Took[2*j+1]
			}
		}
		x.States, x.Took = x.States[:len(x.States)/2], x.Took[:len(x.Took)/2]
	}
	return all
}

// want compares all strips.
func (p *pastTest) want(want ...string) {
	p.t.Helper()
	var got []string
	for _, x := range p.strips() {
		who := "service"
		if x.Endpoint.IsValid() {
			who = strings.TrimSpace(x.Endpoint.String() + " " + x.Vantage)
		}
		got = append(got, who+": "+strings.Join(x.States, " "))
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestLeaderRecordsAllVotes(t *testing.T) {
	p := newPastTest(t, true)
	step := func(ams, fra, sto string) {
		for vantage, targets := range map[string]string{"ams": ams, "fra": fra, "sto": sto} {
			if targets != "" {
				p.report(vantage, targets)
			}
		}
		p.judge(p.reports)
		p.next()
	}
	step("uu", "uu", "uu")
	step("uu", "uu", "ud") // one vantage contradicts
	step("uu", "ud", "ud")
	step("--", "dd", "dd") // ams has just started: its earlier votes stay
	step("uu", "uu", "")   // sto is silent
	p.want(
		"service: up up degraded down up",
		"192.0.2.10: up up up down up",
		"192.0.2.10 ams: up up up up up",
		"192.0.2.10 fra: up up up down up",
		"192.0.2.10 sto: up up up down unknown",
		"192.0.2.11: up up down down up",
		"192.0.2.11 ams: up up up up up",
		"192.0.2.11 fra: up up down down up",
		"192.0.2.11 sto: up down down down unknown",
	)
}

// Another node knows its own votes, and those of others at the time of the verdicts.
func TestFollowerRecordsWhatItKnows(t *testing.T) {
	p := newPastTest(t, false)
	all := func(ams, fra, sto string) {
		p.report("ams", ams)
		p.report("fra", fra)
		p.report("sto", sto)
		p.judge(p.reports)
		p.next()
	}
	all("uu", "uu", "uu")
	all("du", "ud", "uu") // no verdict changes, so nobody tells what fra has found
	all("du", "uu", "du")
	p.report("ams", "uu")
	p.reports[len(p.reports)-1].Abstain = "cut off"
	p.next()
	p.want(
		"service: up up degraded degraded",
		"192.0.2.10: up up down down",
		"192.0.2.10 ams: up down down unknown",
		"192.0.2.10 fra: up up up up",
		"192.0.2.10 sto: up up down down",
		"192.0.2.11: up up up up",
		"192.0.2.11 ams: up up up unknown",
		"192.0.2.11 fra: up up up up",
		"192.0.2.11 sto: up up up up",
	)
	for _, x := range p.strips() {
		if want := []float64{10, 10, 10, 0}; x.Vantage == "ams" && !slices.Equal(x.Took, want) || x.Vantage == "fra" && slices.Max(x.Took) > 0 {
			t.Errorf("the probes of %s took %v", x.Vantage, x.Took)
		}
	}
}

// A service that is removed from the configuration has no state from then on.
func TestRemovedServiceIsRecorded(t *testing.T) {
	p := newPastTest(t, true)
	p.report("ams", "uu")
	p.report("fra", "uu")
	p.judge(p.reports)
	p.next()
	p.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Vantages: []rota.Vantage{{Name: "ams"}}}})
	p.next()
	if got := p.strips()[0].States; got[0] != "up" || got[1] != "" {
		t.Errorf("got %q", got)
	}
}

// A new service is recorded when all its endpoints have a verdict or one fails, or later if one gets no verdict.
func TestNewServiceIsRecordedAtOnce(t *testing.T) {
	for _, last := range []string{"uu", "d-", "u-"} {
		p := newPastTest(t, true)
		record := func(targets string) {
			p.report("ams", targets)
			p.report("fra", targets)
			p.judge(p.reports)
			p.record(p.dns.served(p.state, p.reports, p.at), nil, p.reports, true)
		}
		record("--")
		record("u-")
		if p.store.Has("www.example.org.") {
			t.Error("it was recorded although an endpoint has no verdict")
		}
		if last == "u-" {
			p.at = p.at.Add(historyPatience)
		}
		record(last)
		if !p.store.Has("www.example.org.") || p.incomplete != nil {
			t.Errorf("%s: it was not recorded", last)
		}
	}
}

// While very many new services get their first verdicts, the list of the others becomes shorter and needs less memory.
func TestMemoryOfIncompleteServices(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	const services = 20_000
	p := newPastTest(t, true)
	spec := rota.Spec{Vantages: []rota.Vantage{{Name: "ams"}}}
	check := []rota.Use{{Check: &rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}}}
	for i := range services {
		address := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
		spec.Services = append(spec.Services, rota.Service{
			Name: rota.Name(fmt.Sprintf("s%05d.example.org.", i)), TTL: 30, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: address, Weight: 1, Checks: check}},
		})
	}
	p.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
	p.targets = p.state.Targets()
	for _, up := range []int{0, services * 9 / 10} {
		p.report("ams", strings.Repeat("u", up)+strings.Repeat("-", services-up))
		p.judge(p.reports)
		p.next()
		if n := len(p.incomplete); n != services-up {
			t.Fatalf("%d services are incomplete, want %d", n, services-up)
		}
	}
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	p.incomplete = nil
	if freed := int64(before) - int64(heap()); freed > services*15 { // a map of all services needs 35 bytes for each
		t.Errorf("the list of %d services needs %d bytes", services/10, freed)
	}
	runtime.KeepAlive(p)
}

// Clients of a service without endpoints get no address, so it is down, and not unknown. That it is disabled is a wish.
func TestServiceWithoutEndpointsIsDown(t *testing.T) {
	for disabled, want := range map[bool]string{false: "down", true: ""} {
		p := newPastTest(t, true)
		svc := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Disabled: disabled}
		p.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Vantages: []rota.Vantage{{Name: "ams"}}, Services: []rota.Service{svc}}})
		p.next()
		if got := p.strips()[0].States; got[0] != want {
			t.Errorf("disabled: %v: got %q, want %q", disabled, got, want)
		}
	}
}

// The first endpoint is the main server, and the second is its standby. In a step with the votes ==, only time passes.
func TestHistoryHasWhatClientsGet(t *testing.T) {
	freeze := func(p *pastTest) { p.apply(state.Event{Kind: state.EventFreeze}) }
	inBind := func(zoneState string) func(*pastTest) {
		return func(p *pastTest) {
			records := []rota.RRset{{Name: "www.example.org.", Type: rota.TypeA, Data: []string{"192.0.2.10"}}}
			zones := []status.PublishedZone{{Zone: "example.org.", State: status.ZoneState(zoneState), Records: records}}
			p.dns.publishers = []status.PublisherStatus{{Publisher: "bind", Zones: zones}}
		}
	}
	troubled := func(t rota.Trouble) func(*pastTest) {
		return func(p *pastTest) { p.dns.troubles = []rota.Trouble{t} }
	}
	frozenPeer := troubled(rota.Trouble{Kind: rota.TroubleFrozen, Node: "fra", Subject: "www.example.org"})
	servfail := troubled(rota.Trouble{
		Kind: rota.TroubleStrictUnknown, Concerns: &rota.Concerned{Services: []rota.Name{"www.example.org."}},
	})
	for _, c := range []struct {
		what, publisher string
		afterFirstStep  func(*pastTest)
		votes, want     string
	}{
		{"a failover", rota.Embedded, func(*pastTest) {}, "uu du du uu", "up degraded degraded up"},
		{"a freeze with healthy servers", rota.Embedded, freeze, "uu uu uu uu", "up up up up"},
		{"a freeze keeps the dead server", rota.Embedded, freeze, "uu du du uu", "up down down up"},
		{"the standby dies during a freeze", rota.Embedded, freeze, "uu ud ud uu", "up degraded degraded up"},
		{"a repair during a freeze", rota.Embedded, freeze, "dd ud uu uu", "down degraded up up"},
		{"a frozen node", rota.Embedded, func(p *pastTest) { p.dns.frozen = p.state }, "uu uu du uu", "up up down up"},
		{"another frozen node", rota.Embedded, frozenPeer, "du == == ==", "degraded down down down"},
		{"SERVFAIL", rota.Embedded, servfail, "uu uu uu uu", "up down down down"},
		{"the DNS refuses the failover", "bind", inBind("failing"), "uu du du uu", "up down down up"},
		{"the write never ends", "bind", inBind("pending"), "uu du == uu", "up degraded down up"},
	} {
		p := newPastTest(t, true)
		spec := p.state.Spec()
		svc := &spec.Services[0]
		svc.Publish, svc.Safety.MinHold, svc.Endpoints = []string{c.publisher}, 0, slices.Clone(svc.Endpoints)
		svc.Endpoints[0].Priority, svc.Endpoints[1].Priority = 1, 2
		p.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
		if first := p.state.Service(svc.Name).Endpoints[0]; p.targets[0].ID != first.Target(first.Checks[0]).ID {
			t.Fatal("the first vote is not about the main server")
		}
		for step, votes := range strings.Fields(c.votes) {
			if votes != "==" {
				p.report("ams", votes)
				p.report("fra", votes)
				p.judge(p.reports)
			}
			p.next()
			if step == 0 {
				c.afterFirstStep(p)
			}
		}
		if got := strings.Join(p.strips()[0].States, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.what, got, c.want)
		}
	}
}
