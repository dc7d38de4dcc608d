package probe

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// serverMode is how a crowdedServer treats a connection.
type serverMode int32

const (
	serverWorks serverMode = iota
	serverRefuses
	serverIsSilent
	serverAnswers500
	serverHangs        // it accepts the connection, and sends nothing
	serverLosesPackets // 30 % in each direction
	serverLimitsBy503  // above crowdedLimit
	serverLimitsByReset
)

// crowdedServer is a network for real HTTP probes. Its mode applies to crowdedPort, and all other ports work.
type crowdedServer struct {
	sockets.Network
	prober *Prober
	mode   atomic.Int32
	dials  atomic.Int32

	mu     sync.Mutex
	random *rand.Rand
	second int64
	served int // in that second
}

// crowdedLimit is the number of requests in a second that a server with a rate limit allows.
const crowdedLimit = 30

func (s *crowdedServer) exceedsLimit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now().Unix(); now != s.second {
		s.second, s.served = now, 0
	}
	s.served++
	return s.served > crowdedLimit
}

var crowdedPort = netip.MustParseAddrPort("192.0.2.10:80")

// losesHandshake reports whether both attempts that fit into the default timeout lose a packet.
func (s *crowdedServer) losesHandshake() bool {
	const oneAttempt = 1 - 0.7*0.7
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.Float64() < oneAttempt*oneAttempt
}

func (s *crowdedServer) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	s.dials.Add(1)
	mode := serverWorks
	if address == crowdedPort.String() {
		mode = serverMode(s.mode.Load())
	}
	status := 200
	switch {
	case mode == serverRefuses, mode == serverLimitsByReset && s.exceedsLimit():
		return nil, syscall.ECONNREFUSED
	case mode == serverIsSilent, mode == serverLosesPackets && s.losesHandshake():
		<-ctx.Done()
		return nil, ctx.Err()
	case mode == serverAnswers500:
		status = 500
	case mode == serverLimitsBy503 && s.exceedsLimit():
		status = 503
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		if mode == serverHangs {
			_, _ = io.Copy(io.Discard, server)
			return
		}
		_, _ = server.Read(make([]byte, 1024))
		fmt.Fprintf(server, "HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n", status)
	}()
	return client, nil
}

// runs lets some time pass with the server in a mode.
func (s *crowdedServer) runs(mode serverMode, d time.Duration) {
	s.mode.Store(int32(mode))
	time.Sleep(d)
	synctest.Wait()
}

// countDown returns how many targets are down, and how many of these because of other targets.
func (s *crowdedServer) countDown() (all, shared int) {
	for _, o := range s.prober.Report().Opinions {
		if o.Status == rota.Down {
			all++
			shared += rota.OneIf(strings.Contains(o.Reason, "found by other checks"))
		}
	}
	return all, shared
}

func nameCheck(i int) rota.Check {
	c := rota.Check{Kind: rota.KindHTTP, Port: 80, Path: "/", Host: fmt.Sprintf("site%d.example.org", i)}
	c.Timing = rota.DefaultTiming()
	c.Interval = 40 * time.Second
	return c
}

func namesOnServer(n int) (all []rota.Target) {
	for i := range n {
		all = append(all, rota.NewTarget(crowdedPort.Addr(), nameCheck(i)))
	}
	return all
}

// withCrowdedServer calls f when all targets are up.
func withCrowdedServer(t *testing.T, all []rota.Target, f func(*testing.T, *crowdedServer)) {
	synctest.Test(t, func(t *testing.T) {
		s := &crowdedServer{random: rand.New(rand.NewPCG(1, 2))}
		s.prober = New(Options{Network: s, History: 2}) // most targets have only a summary
		s.prober.Set(all)
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { _ = s.prober.Run(t.Context()) })
		s.runs(serverWorks, 5*time.Minute)
		for _, o := range s.prober.Report().Opinions {
			if o.Status != rota.Up {
				t.Fatalf("before the test: %+v", o)
			}
		}
		s.dials.Store(0)
		f(t, s)
	})
}

func TestClosedPortIsDownForAllNames(t *testing.T) {
	testhelp.Long(t)
	for name, c := range map[string]struct {
		names  int
		mode   serverMode
		within time.Duration
		probes int32
	}{
		"refused":              {200, serverRefuses, 6 * time.Second, 130},
		"silent":               {200, serverIsSilent, 6 * time.Second, 70},
		"ten times the names":  {2000, serverRefuses, 6 * time.Second, 1200},
		"four names, refused":  {4, serverRefuses, 15 * time.Second, 14},
		"four names, silent":   {4, serverIsSilent, 21 * time.Second, 14},
		"twenty names, silent": {20, serverIsSilent, 12 * time.Second, 25},
	} {
		t.Run(name, func(t *testing.T) {
			withCrowdedServer(t, namesOnServer(c.names), func(t *testing.T, s *crowdedServer) {
				s.runs(c.mode, c.within)
				if all, _ := s.countDown(); all != c.names || s.dials.Load() > c.probes {
					t.Errorf("%d names are down after %d probes, want all after at most %d", all, s.dials.Load(), c.probes)
				}
			})
		})
	}
}

func TestFailuresThatAreNotShared(t *testing.T) {
	testhelp.Long(t)
	for name, c := range map[string]struct {
		mode  serverMode
		lasts time.Duration
	}{
		"restarts of one second":  {serverRefuses, time.Second},
		"restarts of 4.9 seconds": {serverRefuses, 4900 * time.Millisecond},
		"4.5 silent seconds":      {serverIsSilent, 4500 * time.Millisecond}, // a probe must find the port open before 5 s
		"one silent second":       {serverIsSilent, time.Second},
		"status 500":              {serverAnswers500, 10 * time.Second},
		"a hanging application":   {serverHangs, 10 * time.Second},
		"packet loss":             {serverLosesPackets, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
				const step = 100 * time.Millisecond
				watch := func(mode serverMode, d time.Duration) {
					for range d / step {
						s.runs(mode, step)
						if _, shared := s.countDown(); shared > 0 {
							t.Fatalf("%d names are down because of others", shared)
						}
					}
				}
				for range 5 {
					watch(c.mode, c.lasts)
					watch(serverWorks, 5*time.Second)
				}
			})
		})
	}
}

// A name with a short interval and a low fall falls in every restart. It must not drag other names along by having them probed early.
func TestQuickNameFallsAloneInAShortRestart(t *testing.T) {
	all := namesOnServer(10)
	for i := range all {
		all[i].Check.Interval = 24 * time.Hour
	}
	quick := nameCheck(-1)
	quick.Interval, quick.Fall = time.Second, 2
	withCrowdedServer(t, append(all, rota.NewTarget(crowdedPort.Addr(), quick)), func(t *testing.T, s *crowdedServer) {
		s.runs(serverRefuses, 4900*time.Millisecond)
		if down, _ := s.countDown(); down != 1 {
			t.Errorf("%d names are down during the restart, want only the quick name", down)
		}
		s.runs(serverRefuses, 2*time.Second)
		if down, _ := s.countDown(); down != 11 {
			t.Errorf("%d names are down after 7 seconds, want all", down)
		}
	})
}

func TestFailureIsSharedUntilOwnProbesConfirmIt(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		s.runs(serverRefuses, 6*time.Second)
		_, atFirst := s.countDown()
		s.runs(serverRefuses, 40*time.Second)
		if _, shared := s.countDown(); shared < atFirst-30 || atFirst < 170 {
			t.Errorf("%d failures were shared, and %d still are after one probe of each name", atFirst, shared)
		}
		s.runs(serverRefuses, 10*time.Minute)
		if all, shared := s.countDown(); all != 200 || shared > 0 {
			t.Errorf("%d of %d failures are still shared after each name has failed three probes", shared, all)
		}
	})
}

func TestWhichTargetsShareFailures(t *testing.T) {
	testhelp.Long(t)
	for name, c := range map[string]struct {
		mode   serverMode
		change func(*rota.Target)
		shares bool
	}{
		"another path":              {serverRefuses, func(x *rota.Target) { x.Check.Path = "/health" }, true},
		"another kind":              {serverRefuses, func(x *rota.Target) { x.Check.Kind = rota.KindTCP }, true},
		"a longer timeout, refused": {serverRefuses, func(x *rota.Target) { x.Check.Timeout *= 5 }, true},
		"a longer timeout, silent":  {serverIsSilent, func(x *rota.Target) { x.Check.Timeout *= 5 }, false},
		"a higher fall":             {serverRefuses, func(x *rota.Target) { x.Check.Fall = 12 }, false},
		"another port":              {serverRefuses, func(x *rota.Target) { x.Check.Port++ }, false},
		"another address":           {serverRefuses, func(x *rota.Target) { x.Address = x.Address.Next() }, false},
		"a kept connection":         {serverRefuses, func(x *rota.Target) { x.Check.Reuse = true }, false},
		"accept_refused":            {serverRefuses, func(x *rota.Target) { x.Check.AcceptRefused = true }, false},
		"several attempts":          {serverRefuses, func(x *rota.Target) { x.Check.Count = 3 }, false},
		"on_error: unknown":         {serverRefuses, func(x *rota.Target) { x.Check.UnknownIfSilent = true }, false},
		"own probes":                {serverRefuses, func(x *rota.Target) { x.OwnProbes = true }, false},
	} {
		t.Run(name, func(t *testing.T) {
			special := rota.NewTarget(crowdedPort.Addr(), nameCheck(-1))
			special.Check.Interval = 24 * time.Hour
			c.change(&special)
			withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
				s.prober.Edit(state.TargetEdit{Set: []rota.Target{special}})
				s.runs(serverWorks, 10*time.Second)
				s.runs(c.mode, 9*time.Second)
				if o := s.prober.Report().Opinion(special.ID); (o.Status == rota.Down) != c.shares {
					t.Errorf("the vote is %v (%s)", o.Status, o.Reason)
				}
			})
		})
	}
}

func TestPortsOfDifferentSourcesDiffer(t *testing.T) {
	bound := nameCheck(1)
	bound.Source = []string{"eth1"}
	inBubble(t, Options{}, func(p *Prober, _ *fakeNetwork) {
		p.Set(append(namesOnServer(1), rota.NewTarget(crowdedPort.Addr(), bound)))
		synctest.Wait()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.list.port(0) == p.list.port(1) {
			t.Error("a check with a source shares the failures of a check without one")
		}
	})
}

func TestNamesReturnSoonAndGently(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		s.runs(serverRefuses, 6*time.Second)
		if all, shared := s.countDown(); all != 200 || shared < 150 {
			t.Fatalf("%d names are down, and %d say that other checks found this", all, shared)
		}
		s.prober.Set(namesOnServer(199)) // an edit must not make rota forget the port
		s.dials.Store(0)
		for range 13 {
			before := s.dials.Load()
			s.runs(serverWorks, time.Second)
			if got := s.dials.Load() - before; got > 50 {
				t.Errorf("the server got %d probes in a second", got)
			}
		}
		if all, _ := s.countDown(); all > 0 || s.dials.Load() > 330 {
			t.Errorf("%d names are still down after %d probes", all, s.dials.Load())
		}
	})
}

// crashes lets the server refuse connections for 4 seconds, and then run in a mode for 3 seconds.
func (s *crowdedServer) crashes(times int, between serverMode) {
	for range times {
		s.runs(serverRefuses, 4*time.Second)
		s.runs(between, 3*time.Second)
	}
}

// Only a vote that changes renews the hold of a name.
func TestAllNamesAreFoundUpBetweenCrashes(t *testing.T) {
	withCrowdedServer(t, namesOnServer(450), func(t *testing.T, s *crowdedServer) {
		s.crashes(6, serverWorks)
		began := time.Now()
		s.crashes(2, serverWorks)
		for _, o := range s.prober.Report().Opinions {
			if o.Since.Before(began) {
				t.Fatalf("two crashes have not changed this vote: %+v", o)
			}
		}
	})
}

func TestRepairedServerGetsNoBurstOfProbes(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		s.crashes(6, serverWorks)
		s.runs(serverRefuses, 30*time.Second)
		for range 15 {
			before := s.dials.Load()
			s.runs(serverWorks, time.Second)
			if got := s.dials.Load() - before; got > 100 {
				t.Errorf("the server got %d probes in a second", got)
			}
		}
		if down, _ := s.countDown(); down > 0 {
			t.Errorf("%d names are still down", down)
		}
	})
}

// If the repair has not helped, the probes must again reach all names between two crashes.
func TestCrashLoopThatResumesAfterAPause(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		s.crashes(6, serverWorks)
		s.runs(serverRefuses, 30*time.Second)
		s.crashes(2, serverWorks)
		began := time.Now()
		s.crashes(1, serverWorks)
		for _, o := range s.prober.Report().Opinions {
			if o.Since.Before(began) {
				t.Fatalf("the third crash after the pause has not changed this vote: %+v", o)
			}
		}
	})
}

func TestSeriesOfDeploysGetsNoBurstOfProbes(t *testing.T) {
	withCrowdedServer(t, namesOnServer(100), func(t *testing.T, s *crowdedServer) {
		for deploy := range 8 {
			s.runs(serverRefuses, 4*time.Second)
			for range 12 {
				before := s.dials.Load()
				s.runs(serverWorks, time.Second)
				if got := s.dials.Load() - before; got > 50 {
					t.Errorf("after deploy %d, the server got %d probes in a second", deploy+1, got)
				}
			}
		}
	})
}

func TestServerBehindARateLimitReturnsFromACrashLoop(t *testing.T) {
	testhelp.Long(t)
	for name, mode := range map[string]serverMode{"status 503": serverLimitsBy503, "a firewall": serverLimitsByReset} {
		t.Run(name, func(t *testing.T) {
			withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
				s.crashes(8, mode)
				s.runs(mode, 2*time.Minute)
				for range 60 {
					if down, _ := s.countDown(); down > 0 {
						t.Fatalf("%d names are down", down)
					}
					s.runs(mode, 5*time.Second)
				}
			})
		})
	}
}

func TestOpenPortAloneBringsNoNameBack(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		s.runs(serverRefuses, 6*time.Second)
		for range 100 {
			s.runs(serverAnswers500, 200*time.Millisecond)
			if all, _ := s.countDown(); all != 200 {
				t.Fatalf("%d names are down while the server answers 500", all)
			}
		}
		s.runs(serverWorks, 14*time.Second)
		if all, _ := s.countDown(); all > 0 {
			t.Errorf("%d names wait for their regular probes after the application has started", all)
		}
	})
}

func TestFailuresOfTheVantageAreNotShared(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		s.prober.SetContact(rota.Contact{Lost: true, Last: time.Now()})
		s.runs(serverRefuses, 4*time.Second)
		s.prober.SetContact(rota.Contact{})
		s.runs(serverRefuses, 4*time.Second)
		if _, shared := s.countDown(); shared > 0 {
			t.Errorf("failures from before the return of the contact count for %d names", shared)
		}
		s.runs(serverRefuses, 2*time.Second)
		if all, _ := s.countDown(); all != 200 {
			t.Errorf("%d names are down after new failures, want all", all)
		}
	})
}

func TestSilenceOfAMonitorCanBeUnknown(t *testing.T) {
	for mode, want := range map[serverMode]rota.Status{
		serverRefuses: rota.Unknown, serverIsSilent: rota.Unknown, serverHangs: rota.Unknown,
		serverAnswers500: rota.Down, serverWorks: rota.Up,
	} {
		check := nameCheck(1)
		check.UnknownIfSilent = true
		target := rota.NewTarget(crowdedPort.Addr(), check)
		withCrowdedServer(t, []rota.Target{target}, func(t *testing.T, s *crowdedServer) {
			s.runs(mode, 5*time.Minute)
			if o := s.prober.Report().Opinion(target.ID); o.Status != want {
				t.Errorf("mode %v: the vote is %v (%s), want %v", mode, o.Status, o.Reason, want)
			}
		})
	}
}
