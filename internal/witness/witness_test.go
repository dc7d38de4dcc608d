package witness

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

const (
	ns1 = "192.0.2.51:53"
	ns2 = "192.0.2.52:53"
	ns6 = "[2001:db8::53]:53"
)

// pair returns two servers with the same zone.
func pair(w *fakeNetwork, records ...string) (a, b *fakeServer) {
	a = w.add(ns1, &fakeServer{zone: testZone.String(), serial: 1, records: records})
	b = w.add(ns2, &fakeServer{zone: testZone.String(), serial: 1, records: records})
	return a, b
}

func subject(expects ...Expect) Subject {
	return Subject{Publisher: "bind", Zone: testZone, Servers: []string{ns1, ns2}, Expects: expects}
}

// moved returns the change that removes 192.0.2.2 from www.
func moved(event uint64, now time.Time) Change {
	return Change{
		Publisher: "bind", Zone: testZone, Event: event, Decided: now.Add(-200 * time.Millisecond), At: now,
		Expect: expect(set("www.example.test", 30, "192.0.2.1"), "192.0.2.1", "192.0.2.2"), Old: set("www.example.test", 300, "192.0.2.1", "192.0.2.2"), Why: "down",
	}
}

func before() []string {
	return []string{"www.example.test. 300 IN A 192.0.2.1", "www.example.test. 300 IN A 192.0.2.2"}
}

func after() []string { return []string{"www.example.test. 30 IN A 192.0.2.1"} }

// A change is visible when the last server shows it. Caches have expired one old TTL later.
func TestVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w, before()...)
		wit, visible, end := watchIn(t, w, subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))))
		defer end()
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := codes(wit); len(got) > 0 {
			t.Fatalf("all is well, and findings are %q", got)
		}
		asked := w.asked[netip.MustParseAddrPort(ns2)]

		start := time.Now()
		w.change(func() { a.records, a.serial = after(), 2 })
		wit.Follow([]Change{moved(7, start)})
		time.Sleep(2900 * time.Millisecond)
		synctest.Wait()
		if got := visible(); len(got) > 0 {
			t.Fatalf("visible although one server does not show it: %+v", got)
		}
		if got := w.asked[netip.MustParseAddrPort(ns2)] - asked; got < 5 || got > 30 {
			t.Errorf("the server that does not show the change was asked %d times in 2.9 s", got)
		}
		w.change(func() { b.records, b.serial = after(), 2 })
		time.Sleep(1100 * time.Millisecond)
		synctest.Wait()
		got := visible()
		if len(got) != 1 || got[0].Event != 7 || len(got[0].Unseen) > 0 || got[0].Took < 3100*time.Millisecond || got[0].Took > 4200*time.Millisecond {
			t.Fatalf("visible: %+v", got)
		}
		h := wit.Status()[0].Visible
		if h.Sum != got[0].Took.Seconds() {
			t.Errorf("the histogram's sum is %v, want %v", h.Sum, got[0].Took.Seconds())
		}

		ps, err := wit.Ask(t.Context(), "www.example.test.", "")
		if err != nil || len(ps) != 1 || !ps[0].Everywhere || len(ps[0].Views) != 4 {
			t.Fatalf("asked: %+v %v", ps, err)
		}
		first := ps[0].Changes[0].First
		if len(first) != 4 || !strings.HasPrefix(first[0].Server, "192.0.2.51") || first[0].After < 200*time.Millisecond || first[0].After > 300*time.Millisecond || first[3].After != got[0].Took {
			t.Errorf("first seen: %+v", first)
		}
		l := ps[0].Leaving
		if len(l) != 1 || l[0].Data != "192.0.2.2" || !l[0].Proven || l[0].Gone.Sub(start) < 2900*time.Millisecond || l[0].Until.Sub(l[0].Gone) != 300*time.Second {
			t.Errorf("leaving: %+v", l)
		}
	})
}

// A dead server does not delay what is known of the others, and nothing is proven for it.
func TestDeadServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w, before()...)
		b.dead = true
		wit, visible, end := watchIn(t, w, subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))))
		defer end()
		time.Sleep(time.Minute)
		w.change(func() { a.records, a.serial = after(), 2 })
		wit.Follow([]Change{moved(7, time.Now())})
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if got := visible(); len(got) != 1 || !slices.Equal(got[0].Unseen, []string{ns2}) || got[0].Took > 300*time.Millisecond {
			t.Fatalf("visible: %+v", got)
		}
		if got := codes(wit); !slices.Equal(got, []string{"lame " + ns2}) {
			t.Errorf("findings are %q", got)
		}
		ps, err := wit.Ask(t.Context(), "www.example.test.", "")
		if err != nil || ps[0].Everywhere {
			t.Fatalf("everywhere, with a server that nobody saw: %v", err)
		}
		if l := ps[0].Leaving; len(l) != 1 || l[0].Proven || !slices.Equal(l[0].Unseen, []string{ns2}) || !l[0].Until.IsZero() {
			t.Errorf("leaving: %+v", l)
		}
		w.change(func() { b.dead, b.records, b.serial = false, after(), 2 })
		time.Sleep(6 * time.Minute)
		synctest.Wait()
		if got := codes(wit); len(got) > 0 {
			t.Errorf("the server is back, and findings are %q", got)
		}
	})
}

// An answer that does not fit in a datagram is checked over TCP.
func TestTruncatedAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w, before()...)
		a.cut, b.cut = true, true
		wit, visible, end := watchIn(t, w, subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))))
		defer end()
		time.Sleep(time.Minute)
		wit.Follow([]Change{moved(7, time.Now())})
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if got := visible(); len(got) > 0 {
			t.Fatalf("visible before it is there: %+v", got)
		}
		w.change(func() { a.records, b.records, a.serial, b.serial = after(), after(), 2, 2 })
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if got := visible(); len(got) != 1 {
			t.Fatalf("visible: %+v", got)
		}
		ps, err := wit.Ask(t.Context(), "www.example.test.", "")
		if err != nil || !ps[0].Everywhere || !ps[0].Leaving[0].Proven {
			t.Errorf("asked: %+v %v", ps, err)
		}
	})
}

// Of ten thousand changes at once only a sample is asked for, at a limited rate.
func TestManyChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 10000
		w := newWorld(t)
		a, b := pair(w)
		var expects []Expect
		var changes []Change
		var records []string
		now := time.Now().Add(time.Minute)
		for i := range n {
			name := fmt.Sprintf("n%d.example.test", i)
			expects = append(expects, expect(set(name, 30, "192.0.2.2")))
			c := Change{Publisher: "bind", Zone: testZone, Event: 9, Decided: now, At: now, Expect: expect(set(name, 30, "192.0.2.1")), Old: set(name, 30, "192.0.2.2")}
			if i == n-1 {
				c.Why = "this one was explained"
			}
			changes = append(changes, c)
			records = append(records, name+". 30 IN A 192.0.2.1")
		}
		for _, f := range []*fakeServer{a, b} {
			f.records = records[:0]
		}
		wit, visible, end := watchIn(t, w, subject(expects...))
		defer end()
		time.Sleep(time.Minute)
		w.change(func() { clear(w.asked); w.most = 0 })
		wit.Follow(changes)
		w.change(func() { a.records, b.records = records[n-sampleSize:], records[n-sampleSize:] }) // the fake server answers all of them slowly
		time.Sleep(time.Minute)
		synctest.Wait()
		if w.most > maxQuestions {
			t.Errorf("%d questions were under way at once", w.most)
		}
		for at, asked := range w.asked {
			if asked > 400 { // two in each round until it shows them
				t.Errorf("%s was asked %d times in a minute", at, asked)
			}
		}
		got := visible()
		if len(got) == 0 || got[0].Key.Name != "n9999.example.test." {
			t.Fatalf("the change that was explained was not proven first: %d", len(got))
		}
		w.change(func() {
			for i := range sampleSize {
				a.records = append(a.records, records[i])
			}
			b.records = a.records
		})
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		if got := visible(); len(got) != sampleSize {
			t.Errorf("%d changes were proven, want the %d that stand for all", len(got), sampleSize)
		}
		if got := wit.Status()[0].Pending; got != 0 {
			t.Errorf("%d changes are waited for", got)
		}
	})
}

// Every kind of problem has its code, names the server, and ends when the problem ends.
func TestFindings(t *testing.T) {
	for _, c := range []struct {
		name string
		set  func(w *fakeNetwork, a, b *fakeServer) // the problem
		want []string
		text string
	}{
		{"stuck", func(_ *fakeNetwork, a, _ *fakeServer) { a.serial = 5 }, []string{"stuck-secondary " + ns2}, "stays at serial 1"},
		{"refused", func(_ *fakeNetwork, _, b *fakeServer) { b.rcode = dns.RcodeRefused }, []string{"lame " + ns2}, "REFUSED"},
		{"not authoritative", func(_ *fakeNetwork, _, b *fakeServer) { b.notAA = true }, []string{"lame " + ns2}, "not authoritative"},
		{"no answer", func(_ *fakeNetwork, _, b *fakeServer) { b.dead = true }, []string{"lame " + ns2}, "does not answer"},
		{"no TCP", func(_ *fakeNetwork, _, b *fakeServer) { b.noTCP = true }, []string{"unreachable-tcp " + ns2}, "not over TCP"},
		{"foreign", func(_ *fakeNetwork, a, b *fakeServer) {
			for _, f := range []*fakeServer{a, b} {
				f.records, f.serial = append(before(), "www.example.test. 30 IN A 203.0.113.9"), 2
			}
		}, []string{"foreign-data " + ns1, "foreign-data " + ns2}, "203.0.113.9"},
		{"split", func(_ *fakeNetwork, _, b *fakeServer) { b.records = after() }, []string{"split-view " + ns2}, "both at serial 1"},
		{"split by transport", func(_ *fakeNetwork, _, b *fakeServer) {
			b.over = map[Transport]func([]string) []string{TCP: func([]string) []string { return after() }}
		}, []string{"split-view " + ns2}, "over tcp"},
		{"back", func(_ *fakeNetwork, a, b *fakeServer) { a.serial, b.serial = 0xffffffff, 0xffffffff }, []string{"serial-back " + ns1, "serial-back " + ns2}, "older version"},
		{"zone above only", func(_ *fakeNetwork, _, b *fakeServer) { b.zone, b.records = "test.", nil }, []string{"missing-zone " + ns2}, "has the parent zone"},
		{"zone nowhere", func(_ *fakeNetwork, a, b *fakeServer) { a.rcode, b.rcode = dns.RcodeRefused, dns.RcodeRefused }, []string{"lame " + ns1, "lame " + ns2, "missing-zone"}, "no server that answers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				a, b := pair(w, before()...)
				s := subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"), "192.0.2.1", "192.0.2.2"))
				wit, _, end := watchIn(t, w, s)
				defer end()
				time.Sleep(time.Minute)
				good := [2]fakeServer{*a, *b}
				w.change(func() { c.set(w, a, b) })
				time.Sleep(DefaultEvery + DefaultWithin + time.Minute)
				synctest.Wait()
				if got := codes(wit); !slices.Equal(got, c.want) {
					t.Fatalf("findings are %q, want %q", got, c.want)
				}
				text, status := "", wit.Status()[0]
				if status.Name != testZone || status.Publisher != "bind" {
					t.Errorf("status: %+v", status)
				}
				for _, f := range status.Findings {
					if f.Advice == "" || f.Since.IsZero() {
						t.Errorf("finding: %+v", f)
					}
					text += f.Text
				}
				if !strings.Contains(text, c.text) {
					t.Errorf("findings say %q, want %q", text, c.text)
				}
				w.change(func() { *a, *b = good[0], good[1] })
				time.Sleep(2*DefaultEvery + time.Minute)
				synctest.Wait()
				if got := codes(wit); len(got) > 0 {
					t.Errorf("it is over, and findings are %q", got)
				}
			})
		})
	}
}

// The advice has the port that the server really uses.
func TestAdviceNamesThePort(t *testing.T) {
	good, bad := &Reply{At: time.Now(), Zone: true}, &Reply{At: time.Now(), Trouble: Closed}
	for _, sight := range []map[Transport]*Reply{{UDP: bad, TCP: bad}, {UDP: good, TCP: bad}, {UDP: bad, TCP: good}} {
		v := view{problems: map[problem]description{}}
		v.checkReachable(&serverState{Server: Server{Addr: netip.MustParseAddrPort("192.0.2.1:5353")}, replies: sight})
		for c, r := range v.problems {
			if !strings.Contains(r.advice, "port 5353") {
				t.Errorf("%s: %s", c.code, r.advice)
			}
		}
		if len(v.problems) != 1 {
			t.Errorf("%d findings", len(v.problems))
		}
	}
}

// Short problems are not reported: a server that follows late, or refuses for a moment.
func TestShortProblemsAreNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w, before()...)
		wit, _, end := watchIn(t, w, subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))))
		defer end()
		quiet := func(d time.Duration) {
			t.Helper()
			for range int(d / time.Second) {
				time.Sleep(time.Second)
				if got := codes(wit); len(got) > 0 {
					t.Fatalf("findings are %q", got)
				}
			}
		}
		quiet(time.Minute)
		w.change(func() { a.records, a.serial = after(), 2 })
		wit.Follow([]Change{moved(7, time.Now())})
		quiet(DefaultWithin - 10*time.Second)
		w.change(func() { b.records, b.serial = after(), 2 })
		quiet(time.Minute)
		w.change(func() { b.rcode = dns.RcodeRefused })
		wit.Follow([]Change{moved(8, time.Now())}) // all servers are asked now
		for range 50 {
			time.Sleep(10 * time.Millisecond)
			if got := codes(wit); len(got) > 0 {
				t.Fatalf("findings are %q", got)
			}
		}
		w.change(func() { b.rcode = 0 })
		quiet(time.Minute)
	})
}

// A zone may change between the query over UDP and the one over TCP. Then the server is not behind.
func TestZoneChangesMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w, before()...)
		a.over = map[Transport]func([]string) []string{UDP: func(records []string) []string {
			a.serial++
			b.serial = a.serial
			return records
		}}
		wit, _, end := watchIn(t, w, subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))))
		defer end()
		for range 600 {
			time.Sleep(time.Second)
			if got := codes(wit); len(got) > 0 {
				t.Fatalf("findings are %q", got)
			}
		}
	})
}

// Without a route, or if no server of an address family answers, no problem is reported.
func TestNoRouteIsNoFinding(t *testing.T) {
	for _, c := range []struct {
		name string
		set  func(w *fakeNetwork)
	}{
		{"no route", func(w *fakeNetwork) { w.networks["6"] = syscall.ENETUNREACH }},
		{"black hole", func(w *fakeNetwork) { w.servers[netip.MustParseAddrPort(ns6)].dead = true }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				pair(w, before()...)
				w.add(ns6, &fakeServer{zone: testZone.String(), serial: 1, records: before()})
				c.set(w)
				s := subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2")))
				s.Servers = append(s.Servers, ns6)
				wit, _, end := watchIn(t, w, s)
				defer end()
				time.Sleep(20 * time.Minute)
				synctest.Wait()
				if got := codes(wit); len(got) > 0 {
					t.Errorf("findings are %q", got)
				}
				if z := wit.Status()[0]; len(z.Blind) != 1 || !strings.Contains(z.Blind[0], ns6) {
					t.Errorf("blind: %q", z.Blind)
				}
			})
		})
	}
}

// After an hour without network no server is reported as lame, neither then nor later.
func TestLocalOutageIsNoFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w, before()...)
		wit, _, end := watchIn(t, w, subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))))
		defer end()
		time.Sleep(time.Minute)
		w.change(func() { a.dead, b.dead = true, true })
		for range 3600 {
			time.Sleep(time.Second)
			if got := codes(wit); len(got) > 0 {
				t.Fatalf("cut off, and findings are %q", got)
			}
		}
		if z := wit.Status()[0]; len(z.Blind) != 2 {
			t.Errorf("blind: %q", z.Blind)
		}
		w.change(func() { a.dead, b.dead = false, false })
		for range 900 {
			time.Sleep(time.Second)
			if got := codes(wit); len(got) > 0 {
				t.Fatalf("back, and findings are %q", got)
			}
		}
		if z := wit.Status()[0]; len(z.Blind) > 0 {
			t.Errorf("blind: %q", z.Blind)
		}
	})
}

// Data that nobody watched counts as removed when it is first seen to be gone, with the longest TTL that it may have
// had.
func TestAskRemovedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, b := pair(w, after()...)
		wit, _, end := watchIn(t, w, subject(expect(set("www.example.test", 60, "192.0.2.1"), "192.0.2.1", "192.0.2.2")))
		defer end()
		time.Sleep(time.Minute)
		w.change(func() { b.records = before() })
		ps, err := wit.Ask(t.Context(), "www.example.test.", "192.0.2.2")
		if err != nil || len(ps[0].Leaving) != 1 || ps[0].Leaving[0].Proven || !slices.Equal(ps[0].Leaving[0].Unseen, []string{ns2}) {
			t.Fatalf("one server still says it: %+v %v", ps, err)
		}
		w.change(func() {
			b.records = after()
			b.over = map[Transport]func([]string) []string{TCP: func([]string) []string { return before() }}
		})
		if ps, err = wit.Ask(t.Context(), "www.example.test.", "192.0.2.2"); err != nil || ps[0].Leaving[0].Proven {
			t.Fatalf("one server still says it over TCP: %+v %v", ps[0].Leaving, err)
		}
		w.change(func() { b.over = nil })
		now := time.Now()
		ps, err = wit.Ask(t.Context(), "www.example.test.", "192.0.2.2")
		l := ps[0].Leaving[0]
		if err != nil || !l.Proven || l.TTL != 300 || l.Until.Sub(now) < 300*time.Second || l.Until.Sub(now) > 301*time.Second {
			t.Fatalf("gone everywhere: %+v %v", l, err)
		}
		w.change(func() { b.records = before() })
		if ps, err = wit.Ask(t.Context(), "www.example.test.", "192.0.2.2"); err != nil || ps[0].Leaving[0].Proven {
			t.Fatalf("it is back: %+v %v", ps[0].Leaving, err)
		}
		if _, err = wit.Ask(t.Context(), "other.example.test.", ""); err == nil {
			t.Error("a name that is not kept has a propagation")
		}
	})
}

// Nothing is proven for servers that this machine cannot ask.
func TestServersThatCannotBeAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		pair(w, after()...)
		s := subject(expect(set("www.example.test", 30, "192.0.2.1")))
		s.Others = []string{"the name server of node b"}
		wit, visible, end := watchIn(t, w, s)
		defer end()
		time.Sleep(time.Minute)
		wit.Follow([]Change{moved(7, time.Now())})
		time.Sleep(time.Second)
		synctest.Wait()
		if got := visible(); len(got) != 1 || !slices.Equal(got[0].Unseen, s.Others) {
			t.Errorf("visible: %+v", got)
		}
		ps, err := wit.Ask(t.Context(), "www.example.test.", "192.0.2.2")
		if err != nil || ps[0].Everywhere || ps[0].Leaving[0].Proven || !slices.Equal(ps[0].Leaving[0].Unseen, s.Others) || len(ps[0].Blind) != 1 {
			t.Errorf("asked: %+v %v", ps, err)
		}
		if z := wit.Status()[0]; len(z.Blind)+len(z.Findings) > 0 {
			t.Errorf("it is an alarm: %+v", z)
		}
	})
}

// Asking for many removed addresses does not fill the memory, and data that really was removed is remembered.
func TestAskIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		pair(w, after()...)
		wit, _, end := watchIn(t, w, subject(expect(set("www.example.test", 30, "192.0.2.1"))))
		defer end()
		wit.Follow([]Change{moved(7, time.Now())})
		var ps []Propagation
		for i := range 3 * maxRemoved {
			var err error
			if ps, err = wit.Ask(t.Context(), "www.example.test.", fmt.Sprintf("198.51.100.%d", i)); err != nil {
				t.Fatal(err)
			}
		}
		all := ps[0].Leaving
		if n := len(all); n > maxRemoved || all[0].Data != "192.0.2.2" || all[n-1].Data != fmt.Sprintf("198.51.100.%d", 3*maxRemoved-1) {
			t.Errorf("%d are remembered, from %s to %s", n, all[0].Data, all[n-1].Data)
		}
	})
}

// If a TTL was lowered before the data was removed, caches may still have the longer one.
func TestLoweredTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w, before()...)
		wit, visible, end := watchIn(t, w, subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))))
		defer end()
		time.Sleep(time.Minute)
		low := set("www.example.test", 30, "192.0.2.1", "192.0.2.2")
		step := func(event uint64, records []string, c Change) {
			c.Publisher, c.Zone, c.Event, c.Decided, c.At = "bind", testZone, event, time.Now(), time.Now()
			already := len(visible())
			wit.Follow([]Change{c})
			time.Sleep(3 * time.Second)
			synctest.Wait()
			if len(visible()) > already {
				t.Errorf("event %d is visible before it is there", event)
			}
			w.change(func() { a.records, b.records, a.serial, b.serial = records, records, uint32(event), uint32(event) })
			time.Sleep(3 * time.Second)
			synctest.Wait()
		}
		lowered := time.Now().Add(3 * time.Second)
		step(2, []string{"www.example.test. 30 IN A 192.0.2.1", "www.example.test. 30 IN A 192.0.2.2"}, Change{Expect: expect(low), Old: set("www.example.test", 300, low.Data...)})
		time.Sleep(time.Minute)
		step(3, after(), Change{Expect: expect(set("www.example.test", 30, "192.0.2.1")), Old: low})
		if got := visible(); len(got) != 2 {
			t.Fatalf("visible: %+v", got)
		}
		ps, err := wit.Ask(t.Context(), "www.example.test.", "192.0.2.2")
		if err != nil || len(ps[0].Leaving) != 1 {
			t.Fatalf("%+v %v", ps, err)
		}
		if l := ps[0].Leaving[0]; !l.Proven || l.Until.Sub(lowered) < 300*time.Second || l.Until.Sub(lowered) > 302*time.Second {
			t.Errorf("caches hold %s until %v after the TTL was lowered from 300 s", l.Data, l.Until.Sub(lowered))
		}
	})
}

func TestAskJudgesSecondaries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, s := newWorld(t), subject(expect(set("www.example.test", 30, "192.0.2.1")))
		pair(w, after()...)
		s.Secondaries = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.77:53")}
		secondary := w.add("192.0.2.77:53", &fakeServer{zone: testZone.String()})
		wit, _, end := watchIn(t, w, s)
		defer end()
		time.Sleep(time.Minute)
		wit.Follow([]Change{moved(7, time.Now())})
		time.Sleep(time.Second)
		for _, c := range []struct {
			records         []string
			rcode           int
			differs, proven bool
		}{{nil, dns.RcodeRefused, false, false}, {before(), 0, true, false}, {after(), 0, false, true}} {
			w.change(func() { secondary.records, secondary.rcode = c.records, c.rcode })
			ps, _ := wit.Ask(t.Context(), "www.example.test.", "")
			if p := ps[0]; Differs(p) != c.differs || p.Changes[0].Visible.IsZero() != c.differs || p.Everywhere != c.proven || p.Leaving[0].Proven != c.proven {
				t.Errorf("%+v: %+v", c, p)
			}
		}
	})
}
