package probe

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// onlyServer has names without a second server, so only a background request can show that their pages hang.
type onlyServer struct {
	*redirectingProxies
	prober *Prober
}

// newOnlyServer returns after the names have been probed for a minute, during which their pages gave a reply.
func newOnlyServer(t *testing.T, names int, page string) onlyServer {
	w := newRedirectingProxies(t)
	server := onlyServer{w, New(Options{Network: w})}
	server.setPage(page)
	var targets []rota.Target
	for n := range names {
		targets = append(targets, rota.NewTarget(mainProxy, plainCheck(fmt.Sprint("www", n))))
	}
	server.prober.Set(targets)
	runProber(t, server.prober)
	time.Sleep(time.Minute)
	return server
}

func (s onlyServer) setPage(reply string) {
	s.change(func() { s.reply = redirectTo(func(*http.Request) string { return reply }) })
}

// awaitPageRequest returns just after the next request for the page of the first name.
func (s onlyServer) awaitPageRequest() {
	for before := len(s.timesOf("www0", true)); len(s.timesOf("www0", true)) == before; {
		time.Sleep(100 * time.Millisecond)
	}
}

// namesDown returns the number of names whose vote is not up.
func (s onlyServer) namesDown() (n int) {
	for _, o := range s.prober.Report().Opinions {
		if o.Status != rota.Up {
			n++
		}
	}
	return n
}

// longRequests returns when the requests began that are still open, although a probe would have given up.
func (s onlyServer) longRequests() (began []time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		if r.Context().Err() == nil && time.Since(s.began)-r.at > rota.DefaultTiming().Timeout+100*time.Millisecond {
			began = append(began, r.at)
		}
	}
	return began
}

// The first phase begins with the first silent probe. That probe ends after 3 seconds, and the background request begins.
func TestLateAnswerOfTheOnlyServer(t *testing.T) {
	testhelp.Long(t)
	const staysUp, goesDown, staysDown, goesUp = "[up]", "[up down]", "[down]", "[down up]"
	type phase struct {
		page    string // the reply to the requests that begin in this phase
		seconds int
		want    string // the votes in this phase
	}
	hang := phase{"504/60s", 100, goesDown}
	for name, phases := range map[string][]phase{
		"504":           {{"504/60s", 62, staysUp}, {"504/60s", 35, goesDown}, {"504/60s", 300, staysDown}},
		"an early 504":  {{"504/4s", 40, goesDown}, {"504/4s", 100, staysDown}},
		"no response":   {{"silent", 65, staysUp}, {"silent", 35, goesDown}, {"silent", 300, staysDown}},
		"a second 502":  {{"502/30s", 62, staysUp}, {"502/30s", 35, goesDown}, {"502/30s", 300, staysDown}},
		"502 after 504": {hang, {"502/30s", 200, staysDown}},

		"the page returns":              {hang, {"200", 20, goesUp}},
		"the page returns slowly":       {hang, {"200/8s", 70, goesUp}, {"200/8s", 200, staysUp}},
		"the page returns with 500":     {hang, {"500/8s", 70, goesUp}},
		"the page hangs again":          {hang, {"200", 120, goesUp}, {"silent", 65, staysUp}, {"silent", 55, goesDown}},
		"a slow page begins to hang":    {{"200/8s", 200, staysUp}, {"504/60s", 130, goesDown}},
		"the page is just too slow":     {{"200/64s", 100, goesDown}},
		"the page is just fast enough":  {{"200/62s", 300, staysUp}},
		"a late 500":                    {{"500/30s", 200, staysUp}},
		"a late 503":                    {{"503/30s", 200, staysUp}},
		"a late end of the connection":  {{"close/30s", 200, staysUp}},
		"a restart during a slow page":  {{"502/15s", 5, staysUp}, {"200/50s", 200, staysUp}},
		"two 502s, but not in a row":    {{"502/15s", 5, staysUp}, {"200/15s", 20, staysUp}, {"502/15s", 25, staysUp}, {"200/50s", 200, staysUp}},
		"one 504 within the timeout":    {{"200/50s", 2, staysUp}, {"504", 2, staysUp}, {"200/50s", 200, staysUp}},
		"a 504 from an earlier silence": {{"504/60s", 5, staysUp}, {"200", 30, staysUp}, {"200/55s", 200, staysUp}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newOnlyServer(t, 1, "200")
				server.setPage(phases[0].page)
				server.awaitPageRequest()
				for i, phase := range phases {
					server.setPage(phase.page)
					var votes []rota.Status
					for range phase.seconds {
						votes = append(votes, server.prober.Report().Opinions[0].Status)
						time.Sleep(time.Second)
					}
					if got := fmt.Sprint(slices.Compact(votes)); got != phase.want {
						t.Fatalf("in phase %d, %+v, the votes are %s", i, phase, got)
					}
				}
			})
		})
	}
}

func TestPageThatWasSlowGetsNoBackgroundRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newOnlyServer(t, 1, "200/2s")
		server.setPage("silent")
		for range 200 {
			time.Sleep(time.Second)
			if open, down := server.longRequests(), server.namesDown(); len(open)+down > 0 {
				t.Fatalf("%d names are down, and the requests of %v are open", down, open)
			}
		}
	})
}

func TestFailedBackgroundRequestIsRepeatedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newOnlyServer(t, 1, "200")
		server.setPage("504/25s")
		var began []time.Duration
		for range 100 {
			time.Sleep(time.Second)
			began = slices.Compact(append(began, server.longRequests()...))
		}
		if len(began) < 3 {
			t.Fatalf("the background requests began at %v", began)
		}
		for i := range began[1:] {
			if gap := began[i+1] - began[i]; gap.Round(100*time.Millisecond) != 25*time.Second {
				t.Errorf("the background requests began at %v", began)
			}
		}
	})
}

func TestBackgroundRequestsEnd(t *testing.T) {
	for name, end := range map[string]func(onlyServer){
		"the page answers":      func(s onlyServer) { s.setPage("200") },
		"the target is removed": func(s onlyServer) { s.prober.Set(nil) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newOnlyServer(t, maxBackgroundRequests+1, "200")
				server.setPage("silent")
				time.Sleep(40 * time.Second)
				end(server)
				time.Sleep(70 * time.Second)
				if open := server.longRequests(); len(open) > 0 {
					t.Errorf("the requests of %v are open", open)
				}
				left := make(chan string)
				server.prober.post(func(s *scheduler) {
					left <- fmt.Sprint(len(s.background.of), len(s.background.waiting), s.background.open)
				})
				if got := <-left; got != "0 0 0" {
					t.Errorf("the numbers of known, waiting and open requests are %s", got)
				}
			})
		})
	}
}

func TestHungNamesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const names = 10
		server := newOnlyServer(t, names, "200")
		server.setPage("504/60s")
		mostOpen, down := 0, 0
		for range 300 {
			time.Sleep(time.Second)
			mostOpen = max(mostOpen, len(server.longRequests()))
			if server.namesDown() < down {
				t.Fatal("a name has returned while it waited for its turn")
			}
			down = server.namesDown()
		}
		if mostOpen != 4 || down != names {
			t.Errorf("up to %d requests were open, and %d names are down", mostOpen, down)
		}
	})
}

func TestBackgroundRequestDelaysNoProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newOnlyServer(t, 1, "200")
		server.setPage("200/55s")
		server.awaitPageRequest()
		time.Sleep(5 * time.Second)
		server.change(func() { server.onDial = func(netip.AddrPort) string { return "drop" } })
		time.Sleep(20 * time.Second)
		if open, down := server.longRequests(), server.namesDown(); len(open) != 1 || down != 1 {
			t.Errorf("%d names are down, and the requests of %v are open", down, open)
		}
	})
}

// A probe that fails long after its timeout was delayed, and a probe without a handshake asks port 80.
func TestBackgroundRequestIsNoProbe(t *testing.T) {
	for page, want := range map[string]pageResult{"504/60s": pageBadGateway, "refuse": pageNoHandshake} {
		synctest.Test(t, func(t *testing.T) {
			w := newRedirectingProxies(t)
			w.onDial = func(to netip.AddrPort) string {
				if to.Port() != 443 {
					t.Errorf("%s: a connection to %v", page, to)
				}
				return page
			}
			w.reply = redirectTo(func(r *http.Request) string {
				if r.RequestURI != "/app/" {
					t.Errorf("a request for %s", r.RequestURI)
				}
				return page
			})
			s, j := withBackgroundJob(New(Options{Network: w}))
			trace := s.p.runJob(t.Context(), j, nil, nil, new(run))
			if trace.page != want || trace.Observation.Class == rota.ClassResource {
				t.Errorf("%s: the result is %d, %s", page, trace.page, verdict(*trace))
			}
		})
	}
}

// withBackgroundJob returns a scheduler that does not run, and the request for the page /app/ of its only target.
func withBackgroundJob(p *Prober) (*scheduler, job) {
	target := rota.NewTarget(mainProxy, plainCheck("www"))
	p.Set([]rota.Target{target})
	s := newScheduler(p, nil)
	s.applyTargets()
	s.pagePaths[target.ID] = "/app/"
	return s, s.backgroundJob(target.ID)
}

// If rota was stopped beyond the deadline, the request ends with a timeout even though the page has arrived.
func TestDelayedBackgroundRequestChangesNothing(t *testing.T) {
	for _, last := range []backgroundState{{}, {hasFailed: true, hungAt: 5}} {
		s, j := withBackgroundJob(New(Options{}))
		b := &s.background
		b.of[j.id], b.open = last, 1
		b.end(j, 9, &Trace{page: pageSilent, Observation: rota.Observation{Took: 2 * time.Minute}})
		if b.of[j.id] != last || len(b.waiting) != 1 {
			t.Errorf("after %+v, the requests are %+v", last, b)
		}
	}
}
