package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Each zone has 50 names with two addresses, so max_change allows 30 removals.
func TestExemptionsOfTheDefaultLimit(t *testing.T) {
	shared := func(int) []string { return []string{"192.0.2.1", "198.51.100.1"} }
	own := func(i int) []string { return []string{fmt.Sprint("192.0.2.", i+1), fmt.Sprint("198.51.100.", i+1)} }
	fail := func(unreachable bool, endpoints ...int) func(*publishtest.Source) {
		return func(w *publishtest.Source) {
			e := state.Event{Kind: state.EventVerdicts}
			for _, v := range w.State().ServiceList().Services() {
				for _, i := range endpoints {
					x := publishtest.Verdict(rota.Down, v.Endpoints[i].Address.String())
					x.Unreachable = unreachable
					e.Verdicts = append(e.Verdicts, x)
				}
			}
			w.Apply(e)
		}
	}
	keep := func(n int) func(*publishtest.Source) {
		return func(w *publishtest.Source) {
			w.ChangeSpec(func(s *rota.Spec) {
				for i := range s.Services {
					s.Services[i].Endpoints = s.Services[i].Endpoints[:n]
				}
			})
		}
	}
	for _, c := range []struct {
		name          string
		addresses     func(int) []string
		safety        func(*rota.Safety)
		happens       func(*publishtest.Source)
		removed, held int
	}{
		{"one host", shared, nil, fail(false, 0), 50, 0},
		{"one host, and max_change is written", shared, func(s *rota.Safety) { s.MaxChangeSet = true }, fail(true, 0), 30, 20},
		{"one site", own, nil, fail(true, 0), 50, 0},
		{"errors at one site", own, nil, fail(false, 0), 50, 0},
		{"errors in all pools, and no site is lost", func(i int) []string { return append(own(i), fmt.Sprint("203.0.113.", i+1)) }, nil, fail(false, 0), 50, 0},
		{"many hosts, and max_change is written", own, func(s *rota.Safety) { s.MaxChangeSet = true }, fail(true, 0), 30, 20},
		{"all probes are blocked, and names would be empty", own, func(s *rota.Safety) { s.OnAllDown = rota.OnAllDownNone }, fail(true, 0, 1), 30, 70},
		{"an edit removes one host", shared, nil, keep(1), 50, 0},
		{"an edit removes many hosts", own, nil, keep(1), 30, 20},
		{"an edit removes the only host", func(int) []string { return []string{"192.0.2.1"} }, nil, keep(0), 15, 35},
	} {
		t.Run(c.name, func(t *testing.T) {
			var services []rota.Service
			var all []string
			for i := range 50 {
				v := publishtest.Service(fmt.Sprintf("s%02d.example.test", i), c.addresses(i)...)
				if v.Safety = rota.DefaultSafety(); c.safety != nil {
					c.safety(&v.Safety)
				}
				for j := range v.Endpoints {
					v.Endpoints[j].Site = []string{"ams", "fra"}[j%2]
				}
				services, all = append(services, v), append(all, c.addresses(i)...)
			}
			w := publishtest.NewSource(t, services...)
			w.Apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
			have := publishtest.Wanted(w.Up(all...))
			c.happens(w)
			if p := planned(w, have, removals{}); gone(p.Changes) != c.removed || heldOf(p) != c.held {
				t.Errorf("%d removed and %d held, want %d and %d", gone(p.Changes), heldOf(p), c.removed, c.held)
			}
		})
	}
}

func TestMoveToAnAliasIsNotHeld(t *testing.T) {
	for _, byEdit := range []bool{false, true} {
		z := newPlannedZone(publishtest.NewestState(t, fleet(20, nil, publishtest.IP1, publishtest.IP2)...).Up(publishtest.IP1, publishtest.IP2))
		z.Edit(publishtest.WithAliases)
		z.AliasesUp()
		z.write()
		if byEdit {
			z.Edit(func(v *rota.Service) { v.Endpoints = nil })
		} else {
			z.Down(publishtest.IP1, publishtest.IP2)
		}
		if p := z.write(); gone(p.Changes) != 40 {
			t.Errorf("by an edit: %v: %v", byEdit, p.Reasons)
		}
	}
}

// Records over the maximum of an RRset are removed at once and do not count for max_change.
func TestCrowdedOutIsFree(t *testing.T) {
	var addrs []string
	for i := range 150 {
		addrs = append(addrs, fmt.Sprint("192.0.2.", i+1))
	}
	v := publishtest.Service("www.example.test", addrs...)
	v.Safety.MaxChange = third
	w := publishtest.NewSource(t, v).Up(addrs...)
	have := publishtest.Wanted(w)
	have[0].Data = slices.Sorted(slices.Values(addrs))
	if p := planned(w, have, removals{}); gone(p.Changes) != 50 || heldOf(p) != 0 {
		t.Errorf("%d leave and %d are held, want 50 and none", gone(p.Changes), heldOf(p))
	}
}

// The zone has 50 names with one address each, so max_change allows 15 removals.
func TestNamesReturnWhenTheStandbyDiesToo(t *testing.T) {
	const main, standby = "192.0.2.1", "192.0.2.2"
	for _, c := range []struct {
		name          string
		safety        func(*rota.Safety)
		removed, held int
	}{
		{"the default limit", func(*rota.Safety) {}, 50, 0},
		{"max_change is written", func(s *rota.Safety) { s.MaxChangeSet = true }, 15, 35},
		{"the names would be empty", func(s *rota.Safety) { s.OnAllDown = rota.OnAllDownNone }, 15, 35},
	} {
		t.Run(c.name, func(t *testing.T) {
			var services []rota.Service
			for i := range 50 {
				v := publishtest.Service(fmt.Sprintf("s%02d.example.test", i), main, standby)
				v.Endpoints[0].Priority, v.Endpoints[1].Priority = 1, 2
				v.Safety = rota.DefaultSafety()
				c.safety(&v.Safety)
				services = append(services, v)
			}
			w := publishtest.NewestState(t, services...).Up(main, standby)
			atStandby := publishtest.Wanted(w.Down(main))
			if p := planned(w.Down(standby), atStandby, removals{}); gone(p.Changes) != c.removed || heldOf(p) != c.held {
				t.Errorf("%d removed and %d held, want %d and %d", gone(p.Changes), heldOf(p), c.removed, c.held)
			}
		})
	}
}

// replacementZone has ten names, each with machines of its own. A machine is a letter: a capital letter is a standby,
// and z has an IPv6 address.
type replacementZone struct {
	source  *publishtest.Source
	tune    func(*rota.Service)
	planner *Planner
	past    []PastWrite
	last    ZonePlan
}

const replacementNames = 10

func machineAddress(name int, machine rune) string {
	if machine == 'z' {
		return fmt.Sprintf("2001:db8::%d", name+1)
	}
	return fmt.Sprintf("10.0.%d.%d", name, machine)
}

func machineAddresses(machines string) (out []string) {
	for name := range replacementNames {
		for _, machine := range machines {
			out = append(out, machineAddress(name, machine))
		}
	}
	return out
}

func (z *replacementZone) configure(machines string) {
	var services []rota.Service
	for name := range replacementNames {
		var addresses []string
		for _, machine := range machines {
			addresses = append(addresses, machineAddress(name, machine))
		}
		v := publishtest.Service(fmt.Sprintf("s%d.example.test", name), addresses...)
		v.Safety.MaxChange = rota.DefaultMaxChange()
		for i, machine := range machines {
			v.Endpoints[i].Priority = uint16(1 + rota.OneIf(machine < 'a'))
		}
		if z.tune != nil {
			z.tune(&v)
		}
		services = append(services, v)
	}
	z.source.ChangeSpec(func(s *rota.Spec) { s.Services = services })
}

// drain drains machines for two hours.
func (z *replacementZone) drain(machines string) {
	var drains []rota.Override
	for i, address := range machineAddresses(machines) {
		name := rota.Name(fmt.Sprintf("s%d.example.test.", i/len(machines)))
		drains = append(drains, rota.Override{
			Endpoint: rota.EndpointID{Service: name, Address: netip.MustParseAddr(address)},
			Action:   rota.ActionDrain, Author: "operator", Reason: "new disks",
			Set: time.Now(), Expires: time.Now().Add(2 * time.Hour),
		})
	}
	z.source.Apply(state.Event{Kind: state.EventOverride, Overrides: drains})
}

// do makes a step: "=abc" configures these machines, "+a" and "-a" are verdicts, "~a" is a drain, "leader" changes the
// leader, and a duration lets time pass.
func (z *replacementZone) do(t *testing.T, step string) {
	time.Sleep(time.Second)
	switch {
	case step[0] == '=':
		z.configure(step[1:])
	case step[0] == '+':
		z.source.Up(machineAddresses(step[1:])...)
	case step[0] == '-':
		z.source.Down(machineAddresses(step[1:])...)
	case step[0] == '~':
		z.drain(step[1:])
	case step == "leader":
		var records []rota.RRset
		for _, set := range z.planner.records {
			records = append(records, set)
		}
		z.planner = &Planner{Publisher: publishtest.Publisher}
		z.planner.Load(records, z.past)
	default:
		pause, err := time.ParseDuration(step)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(pause)
		z.source.Apply(state.Event{Kind: state.EventTick})
	}
	for z.write() { // a rule that releases a little more with each plan must show
		time.Sleep(time.Millisecond)
	}
}

// write makes one plan, and reports whether it has changed the DNS.
func (z *replacementZone) write() bool {
	plans, _ := z.planner.Plan(z.source.State(), func(rota.Name) []netip.Addr { return nil }, time.Now())
	z.planner.Written(plans, time.Now())
	z.last = ZonePlan{}
	if len(plans) > 0 {
		z.last = plans[0]
	}
	written := state.Published{Publisher: publishtest.Publisher, Zone: z.last.Zone, Changes: z.last.Changes}
	z.past = append(z.past, PastWrite{time.Now(), written})
	return len(z.last.Changes) > 0
}

func TestHealthIsNeitherHeldNorCounted(t *testing.T) {
	written := func(v *rota.Service) { v.Safety.MaxChangeSet = true }
	mayBeEmpty := func(v *rota.Service) { v.Safety.OnAllDown = rota.OnAllDownNone }
	withoutWeight := func(v *rota.Service) { v.Endpoints[1].Weight = 0 }
	for _, c := range []struct {
		what, first, steps string
		tune               func(*rota.Service)
		held               bool
	}{
		{what: "all main servers die", first: "aB", steps: "-a"},
		{what: "a failback", first: "aB", steps: "-a 20m +a"},
		{what: "a failback from a standby of weight 0", first: "ab", steps: "-a 20m +a", tune: withoutWeight},
		{what: "a deploy and its rollback", first: "aB", steps: "-a +a -a +a"},
		{what: "a rolling deploy", first: "abc", steps: "-a +a -b +b -c +c"},
		{what: "all servers reboot", first: "aB", steps: "-a -B 1m +B +a"},
		{what: "rota loses its line", first: "aB", steps: "-aB 5m +aB"},
		{what: "an edit after failures", first: "abcd", steps: "-ab =abc"},
		{what: "another leader finds the failures", first: "abcd", steps: "-ab leader =abc"},

		{what: "a written limit", first: "aB", steps: "-a", tune: written, held: true},
		{what: "no endpoint works", first: "aB", steps: "-aB", tune: mayBeEmpty, held: true},
		{what: "a file loses endpoints after failures", first: "abcde", steps: "-a =ab", held: true},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				z := &replacementZone{source: publishtest.NewestState(t), tune: c.tune}
				z.planner = &Planner{Publisher: publishtest.Publisher}
				z.planner.Load(nil, nil)
				wasHeld := false
				for _, step := range slices.Concat([]string{"=" + c.first, "+" + c.first, "1m"}, strings.Fields(c.steps)) {
					z.do(t, step)
					wasHeld = wasHeld || len(z.last.Held) > 0
				}
				if wasHeld != c.held {
					t.Errorf("a change was held: %v, want %v; now held: %v", wasHeld, c.held, z.last.Held)
				}
			})
		})
	}
}

func TestReplacementIsNoRemoval(t *testing.T) {
	written := func(v *rota.Service) { v.Safety.MaxChangeSet = true }
	twoAnswers := func(v *rota.Service) { v.Policy.Answers = 2 }
	for _, c := range []struct {
		what, first, steps string
		tune               func(*rota.Service)
		held               bool
		waits              bool // all that is held is marked as a wait for new endpoints
	}{
		{what: "all at once", first: "abc", steps: "=def -def 45s +def"},
		{what: "one boots after the other", first: "abc", steps: "=def -def +d 10s +e 10s +f"},
		{what: "the new machines come first", first: "abc", steps: "=abcdef +def 20m =def"},
		{what: "a rolling replacement", first: "abc", steps: "=abcd +d =bcd =bcde +e =cde =cdef +f =def"},
		{what: "another leader removes", first: "abc", steps: "=abcdef +def leader =def"},
		{what: "twice in a row", first: "abc", steps: "=def +def =ghi +ghi"},
		{what: "back and forth", first: "abc", steps: "=def +def =abc +abc =abcdef +def =def"},
		{what: "back on the next day", first: "abc", steps: "=def +def 20h =abc +abc"},
		{what: "back on the next day, step by step", first: "abc", steps: "=def +def 20h =abcdef +abc 20m =abc"},
		{what: "after an earlier loss", first: "abcd", steps: "=abc 15m =def +def"},
		{what: "while another machine is down", first: "abc", steps: "-c 15m =cde +de"},
		{what: "an old machine fails, and then is replaced", first: "abc", steps: "-c =def +def"},
		{what: "a main server and its standby", first: "aB", steps: "=cD -cD 45s +D +c"},
		{what: "only the main server", first: "aB", steps: "=cB -c 45s +c"},
		{what: "two active servers by a main server and a standby", first: "ab", steps: "=cD +cD"},
		{what: "more endpoints than answers", first: "abcd", steps: "=efgh +efgh", tune: twoAnswers},

		{what: "some are still booting", first: "abcd", steps: "=efgh -efgh +e", held: true, waits: true},
		{what: "all are dead", first: "abc", steps: "=def -def 20m", held: true, waits: true},
		{what: "a written limit", first: "abc", steps: "=def +def", tune: written, held: true},
		{what: "a file loses endpoints", first: "abcd", steps: "=a", held: true},
		{what: "one new machine for many", first: "abcd", steps: "=e +e", held: true},
		{what: "a file loses the main servers", first: "abCD", steps: "=CD", held: true},
		{what: "a file loses those in the answer", first: "abcdefghijklmnop", steps: "=op", tune: twoAnswers, held: true},
		{what: "a file loses the machines that were just added", first: "a", steps: "=abcd +bcd =a", held: true},
		{what: "a file loses the newest machines", first: "a", steps: "=abcd +bcd =abcdefg +efg =abcd", held: true},
		{what: "a loss after a replacement", first: "abcd", steps: "=efgh +efgh =ef", held: true},
		{what: "a loss long after a replacement", first: "abcd", steps: "=abef +ef 15m =ef", held: true},
		{what: "a loss long after an addition", first: "abc", steps: "=abcdef +def 2h =def", held: true},
		{what: "a loss after reboots", first: "abcd", steps: "-a +a -b +b =ab", held: true},
		{what: "a loss after a long repair", first: "abcd", steps: "-a 15m -b 2h +a +b =ab", held: true},
		{what: "a loss after a long drain", first: "abcd", steps: "~ab 2h =ab", held: true},
		{what: "another leader finds that loss", first: "abcd", steps: "~ab 2h leader =ab", held: true},
		{what: "the rest flaps after a loss", first: "abcd", steps: "=ab -a +a -b +b -a +a", held: true},
		{what: "a loss after the standby's reboot", first: "aB", steps: "-B +B =B", held: true},
		{what: "the new machines have failed", first: "abcd", steps: "=abcdef +ef -ef 15m =ab", held: true},
		{what: "the new machines have failed, and stay", first: "abcd", steps: "=abcdef +ef -ef 15m =abef", held: true},
		{what: "another address family", first: "a", steps: "=z +z", held: true},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				z := &replacementZone{source: publishtest.NewestState(t), tune: c.tune}
				z.planner = &Planner{Publisher: publishtest.Publisher}
				z.planner.Load(nil, nil)
				for _, step := range slices.Concat([]string{"=" + c.first, "+" + c.first, "1m"}, strings.Fields(c.steps)) {
					z.do(t, step)
				}
				held := len(z.last.Held)
				waits := held > 0 && len(z.last.Unproven) == held
				if (held > 0) != c.held || waits != c.waits {
					t.Errorf("%d changes are held, and %d of them are waits: %v", held, len(z.last.Unproven), z.last.Held)
				}
			})
		})
	}
}
