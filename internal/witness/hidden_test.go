package witness

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

const officeResolver = "192.0.2.99:53"

// responder returns the reply to a query, or an error. With neither, the query is lost.
type responder func(*dns.Msg) (*dns.Msg, error)

// office is a machine whose queries to ns1 and ns2 may be intercepted, with a resolver.
type office struct {
	world *fakeNetwork

	mu       sync.Mutex // guards what follows
	router   responder  // nil: queries reach the name servers
	resolver responder
	names    []string // that the resolver was asked for
}

func newOffice(t *testing.T, router, resolver responder) *office {
	o := &office{world: newWorld(t), router: router, resolver: resolver}
	pair(o.world, before()...)
	return o
}

func (o *office) set(router, resolver responder) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.router, o.resolver = router, resolver
}

func (o *office) exchange(ctx context.Context, network string, at netip.AddrPort, m *dns.Msg) (*dns.Msg, error) {
	o.mu.Lock()
	respond := o.router
	if at.String() == officeResolver {
		respond = o.resolver
		if isFirstTry := network == "udp" && m.IsEdns0() != nil; isFirstTry {
			o.names = append(o.names, m.Question[0].Name)
		}
	}
	o.mu.Unlock()
	if respond == nil {
		return o.world.exchange(ctx, network, at, m)
	}
	time.Sleep(time.Millisecond)
	if reply, err := respond(m); reply != nil || err != nil {
		return reply, err
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (o *office) witness() *Witness {
	return New(Options{Exchange: o.exchange, System: func() []string { return []string{officeResolver} }})
}

// watch runs a witness until the test ends.
func (o *office) watch(t *testing.T, s Subject) *Witness {
	w := o.witness()
	w.Set([]Subject{s})
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return w
}

func officeSubject() Subject {
	s := subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2")))
	s.Fence = rota.Key{Name: "_rota.example.test.", Type: rota.TypeTXT}
	return s
}

// resolves answers as a resolver that reaches the servers of a zone.
func resolves(zone string) responder {
	return func(q *dns.Msg) (*dns.Msg, error) {
		reply := (&fakeServer{zone: zone, serial: 1, notAA: true, records: before()}).answer(UDP, q)
		reply.RecursionAvailable = true
		return reply, nil
	}
}

func repliesWith(rcode int) responder {
	return func(q *dns.Msg) (*dns.Msg, error) { return new(dns.Msg).SetRcode(q, rcode), nil }
}

func failsWith(err error) responder { return func(*dns.Msg) (*dns.Msg, error) { return nil, err } }

var (
	fresh    = resolves(testZone.String())
	servfail = repliesWith(dns.RcodeServerFailure)
	refuses  = repliesWith(dns.RcodeRefused)
	drops    = failsWith(nil)
)

// hasOwnCopy answers as a resolver that is itself a server of the zone.
func hasOwnCopy(q *dns.Msg) (*dns.Msg, error) {
	return (&fakeServer{zone: testZone.String(), serial: 1}).answer(UDP, q), nil
}

// hasOnlyCache answers as a resolver whose cache still has the records of a dead zone.
func hasOnlyCache(q *dns.Msg) (*dns.Msg, error) {
	if reply, _ := fresh(q); len(reply.Answer) > 0 {
		return reply, nil
	}
	return servfail(q)
}

// hasWildcard answers as the resolver of a zone whose wildcard is an alias.
func hasWildcard(q *dns.Msg) (*dns.Msg, error) {
	name := q.Question[0].Name
	if strings.HasSuffix(name, "._rota.example.test.") {
		return fresh(q)
	}
	reply := new(dns.Msg).SetReply(q)
	reply.Answer = []dns.RR{rr(name + " 60 IN CNAME app.example.net.")}
	return reply, nil
}

// isBroken reports whether the findings say that neither server has the zone.
func isBroken(w *Witness) bool {
	found := codes(w)
	return slices.Contains(found, "lame "+ns1) && slices.Contains(found, "lame "+ns2)
}

// wantCalm fails if the witness has a finding at any time within a period.
func wantCalm(t *testing.T, w *Witness, period time.Duration) {
	t.Helper()
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		if found := codes(w); len(found) > 0 {
			t.Fatalf("%v before the end, the findings are %q", time.Until(end), found)
		}
	}
}

func TestHiddenZoneIsNoOutage(t *testing.T) {
	slow := func(q *dns.Msg) (*dns.Msg, error) {
		time.Sleep(2500 * time.Millisecond)
		return fresh(q)
	}
	for name, c := range map[string]struct{ router, resolver responder }{
		"the router answers as a resolver": {fresh, fresh},
		"the router refuses":               {refuses, fresh},
		"a firewall drops the queries":     {drops, fresh},
		"a firewall rejects the queries":   {failsWith(syscall.ECONNREFUSED), fresh},
		"the resolver is slow":             {refuses, slow},
		"the zone has a wildcard":          {refuses, hasWildcard},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := newOffice(t, c.router, c.resolver)
				w := o.watch(t, officeSubject())
				wantCalm(t, w, time.Minute)
				w.Follow([]Change{moved(7, time.Now())})
				wantCalm(t, w, 6*time.Minute)
				z := w.Status()[0]
				if !z.Hidden || z.Pending > 0 || !z.Oldest.IsZero() || len(z.Blind) != 1 {
					t.Errorf("the zone is %+v", z.ProofZone)
				}
				for i, s := range z.Servers {
					if s.State != "blind" || z.Reach.Servers[i].Refusal != "" {
						t.Errorf("%s is %s, with the refusal %q", s.Server, s.State, z.Reach.Servers[i].Refusal)
					}
				}
				if _, err := o.witness().Await(t.Context(), officeSubject(), Expect{}); !isHiddenError(err) {
					t.Errorf("Await returns %v", err)
				}
			})
		})
	}
}

func isHiddenError(err error) bool {
	_, is := errors.AsType[*HiddenError](err)
	return is
}

func TestZoneWithoutFreshAnswersIsBroken(t *testing.T) {
	for name, resolver := range map[string]responder{
		"the resolver fails":                 servfail,
		"the resolver is silent":             drops,
		"the resolver has only its cache":    hasOnlyCache,
		"the resolver has a copy of its own": hasOwnCopy,
		"the parent denies the name":         resolves("test."),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := newOffice(t, refuses, resolver)
				w := o.watch(t, officeSubject())
				time.Sleep(15 * time.Second)
				if !isBroken(w) || !slices.Contains(codes(w), CodeMissingZone) || w.Status()[0].Hidden {
					t.Errorf("the findings are %q", codes(w))
				}
				if _, err := o.witness().Await(t.Context(), officeSubject(), Expect{}); err == nil || isHiddenError(err) {
					t.Errorf("Await returns %v", err)
				}
			})
		})
	}
}

// The resolver may still get answers, for example from a forwarder with a copy of the zone.
func TestServersThatStopRemainAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		stopped  responder
		reloaded bool
	}{
		"they refuse":              {stopped: refuses},
		"they close their port":    {stopped: failsWith(syscall.ECONNREFUSED)},
		"they become resolvers":    {stopped: fresh},
		"the zone is watched anew": {stopped: refuses, reloaded: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := newOffice(t, nil, fresh)
				w := o.watch(t, officeSubject())
				wantCalm(t, w, time.Minute)
				o.set(c.stopped, fresh)
				if c.reloaded {
					w.Set(nil)
					w.Set([]Subject{officeSubject()})
				}
				time.Sleep(DefaultEvery)
				if !isBroken(w) || w.Status()[0].Hidden || len(o.names) > 0 {
					t.Errorf("the findings are %q, and the resolver was asked for %q", codes(w), o.names)
				}
			})
		})
	}
}

func TestOneServerThatAnswersShowsThatAnotherIsLame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, nil, fresh)
		o.world.servers[netip.MustParseAddrPort(ns1)].rcode = dns.RcodeRefused
		o.world.servers[netip.MustParseAddrPort(ns2)].rtt = 2 * time.Second
		w := o.watch(t, officeSubject())
		time.Sleep(time.Minute)
		if got := codes(w); !slices.Equal(got, []string{"lame " + ns1}) || w.Status()[0].Hidden {
			t.Errorf("the findings are %q", got)
		}
	})
}

func TestHiddenZoneFailsAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, refuses, fresh)
		w := o.watch(t, officeSubject())
		failNow := func() {
			o.set(refuses, servfail)
			w.Follow([]Change{moved(7, time.Now())})
		}
		wantCalm(t, w, time.Minute)
		failNow()
		wantCalm(t, w, 20*time.Second)
		o.set(refuses, fresh)
		wantCalm(t, w, time.Minute)

		failNow()
		time.Sleep(resolverPatience + 15*time.Second)
		if !isBroken(w) {
			t.Fatalf("the resolver keeps failing, and the findings are %q", codes(w))
		}
		o.set(refuses, fresh)
		time.Sleep(10 * time.Second)
		wantCalm(t, w, time.Minute)

		o.set(nil, fresh)
		time.Sleep(2 * DefaultEvery)
		if z := w.Status()[0]; z.Hidden || z.Servers[0].State != "in-step" {
			t.Errorf("the router lets queries pass, and the zone is %+v", z.ProofZone)
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		if names := slices.Sorted(slices.Values(o.names)); len(slices.Compact(names)) != len(o.names) {
			t.Errorf("a cache could have answered one of %q", o.names)
		}
	})
}

func TestRemovalInAHiddenZoneCountsFromTheWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOffice(t, fresh, fresh).watch(t, officeSubject())
		wantUntil := func(gone string, want time.Time) {
			t.Helper()
			seen, err := w.Ask(t.Context(), "www.example.test.", gone)
			if err != nil || !seen[0].Hidden || seen[0].Everywhere || Differs(seen[0]) || seen[0].Views[0].Trouble != string(Blind) {
				t.Fatalf("got %+v, %v", seen, err)
			}
			i := slices.IndexFunc(seen[0].Leaving, func(l LeavingData) bool { return l.Data == gone })
			if l := seen[0].Leaving[i]; l.Proven || !l.AssumedUntil.Equal(want) {
				t.Errorf("got %+v, want the end at %v", l, want)
			}
		}
		time.Sleep(time.Minute)
		written := time.Now()
		w.Follow([]Change{moved(7, written)})
		time.Sleep(time.Minute)
		wantUntil("192.0.2.2", written.Add(300*time.Second)) // with its old TTL

		asked := time.Now()
		wantUntil("192.0.2.3", asked.Add(30*time.Second)) // nobody has watched it leave
		time.Sleep(time.Minute)
		wantUntil("192.0.2.3", asked.Add(30*time.Second))

		late := moved(8, time.Now())
		late.Old = set("www.example.test", 30, "192.0.2.1", "192.0.2.3")
		w.Follow([]Change{late})
		wantUntil("192.0.2.3", late.At.Add(30*time.Second))
	})
}

func TestDeadServersStayAnOutageAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, nil, fresh)
		before := o.watch(t, officeSubject())
		<-before.NewAnswerer()
		time.Sleep(time.Minute)
		o.set(refuses, fresh)

		forgetful, restarted := o.watch(t, officeSubject()), o.watch(t, officeSubject())
		restarted.SetAnswered(before.Answered())
		time.Sleep(time.Minute)
		if !isBroken(restarted) || isBroken(forgetful) {
			t.Errorf("the findings are %q with the stored servers, and %q without them", codes(restarted), codes(forgetful))
		}
	})
}
