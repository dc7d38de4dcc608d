package probe

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/sockets"
)

var (
	mainProxy    = netip.MustParseAddr("192.0.2.1")
	standbyProxy = netip.MustParseAddr("192.0.2.2")
)

// redirectingProxies is a network in virtual time with two web servers. Their certificates are not trusted.
//
// A reply is a status, which may be followed by a delay as in "200/2s", or one of the words "drain", "close", "silent",
// "refuse" and "drop". Status 301 redirects to https. The last two words act on the connection.
type redirectingProxies struct {
	sockets.Network
	began    time.Time
	location string // of status 301; empty: the same URL with https

	mu       sync.Mutex // guards the fields below, and is held during calls of these functions
	onDial   func(to netip.AddrPort) (reply string)
	reply    func(r *http.Request) string
	requests []proxyRequest
}

type proxyRequest struct {
	*http.Request
	at time.Duration
}

func newRedirectingProxies(t *testing.T) *redirectingProxies {
	network := sim.NewNetwork(1)
	w := &redirectingProxies{Network: network.Process("192.0.2.9"), began: time.Now()}
	w.onDial = func(netip.AddrPort) string { return "" }
	for _, addr := range []netip.Addr{mainProxy, standbyProxy} {
		process := network.Process(addr.String())
		for port, start := range map[string]func(*httptest.Server){
			":80": (*httptest.Server).Start, ":8080": (*httptest.Server).Start, ":443": (*httptest.Server).StartTLS,
		} {
			listener, err := process.Listen(t.Context(), "tcp", port)
			if err != nil {
				t.Fatal(err)
			}
			quiet := slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
			start(&httptest.Server{Listener: listener, Config: &http.Server{Handler: w, ErrorLog: quiet}})
			t.Cleanup(func() {
				process.Kill()
				listener.Close()
				time.Sleep(2 * time.Minute) // lets the handlers end
			})
		}
	}
	return w
}

func (w *redirectingProxies) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	w.mu.Lock()
	reply := w.onDial(netip.MustParseAddrPort(address))
	w.mu.Unlock()
	switch reply {
	case "refuse":
		return nil, syscall.ECONNREFUSED
	case "drop":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return w.Network.DialContext(ctx, network, address)
}

func (w *redirectingProxies) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	w.requests = append(w.requests, proxyRequest{r, time.Since(w.began)})
	reply, delay, _ := strings.Cut(w.reply(r), "/")
	location := w.location
	w.mu.Unlock()
	wait, _ := time.ParseDuration(delay)
	time.Sleep(wait)
	switch reply {
	case "silent":
		<-r.Context().Done()
		fallthrough
	case "close":
		panic(http.ErrAbortHandler)
	case "drain":
		out.Header().Set(rota.DefaultDrainHeader, "1")
		reply = "301"
	}
	status, _ := strconv.Atoi(reply)
	out.Header().Set("Location", cmp.Or(location, "https://"+r.Host+r.RequestURI))
	out.WriteHeader(status)
}

// change replaces the behavior of the servers while a prober runs.
func (w *redirectingProxies) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// timesOf returns when a name was requested at port 80, or with TLS.
func (w *redirectingProxies) timesOf(host string, withTLS bool) (times []time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.requests {
		if r.Host == host && (r.TLS != nil) == withTLS {
			times = append(times, r.at)
		}
	}
	return times
}

// redirectTo returns the replies of servers that redirect port 80, and ask page for their other replies.
func redirectTo(page func(*http.Request) string) func(*http.Request) string {
	return func(r *http.Request) string {
		if r.TLS == nil {
			return "301"
		}
		return page(r)
	}
}

func workingPage(*http.Request) string { return "200" }

func plainCheck(host string) rota.Check {
	return rota.Check{Kind: rota.KindHTTP, Port: 80, Host: host, Timing: rota.DefaultTiming()}
}

// probeScript probes one target until it has caused a number of events. The replies of each port are used in order, and
// the last reply is repeated. An event is the port of a connection, or a vote that has changed before that connection.
//
// The target gets no background requests, as if other targets had taken them all. So each connection is from a probe.
func probeScript(t *testing.T, check rota.Check, port80, port443 string, count int) (events []string, at []time.Duration) {
	w := newRedirectingProxies(t)
	p, target := New(Options{Network: w}), rota.NewTarget(mainProxy, check)
	replies := map[uint16][]string{80: strings.Fields(port80), 443: strings.Fields(port443)}
	reply, vote, done := "", rota.Unknown, make(chan struct{})
	add := func(event string) {
		if len(events) == count {
			return
		}
		events, at = append(events, event), append(at, time.Since(w.began))
		if len(events) == count {
			close(done)
		}
	}
	w.reply = func(*http.Request) string { return reply }
	w.onDial = func(to netip.AddrPort) string {
		p.post(func(s *scheduler) { s.background.open = maxBackgroundRequests })
		if o := p.Report().Opinion(target.ID); o != nil && o.Status != vote {
			vote = o.Status
			add(vote.String())
		}
		add(strconv.Itoa(int(to.Port())))
		left := replies[to.Port()]
		reply, replies[to.Port()] = left[0], left[min(1, len(left)-1):]
		return reply
	}
	p.Set([]rota.Target{target})
	runProber(t, p)
	<-done
	return events, at
}

func TestProbesBehindARedirect(t *testing.T) {
	const six = " 80 80 80 80 80 80 "
	for name, c := range map[string]struct{ port80, port443, want string }{
		"the ports alternate":        {"301", "200", "80 443 up 80 443 80 443"},
		"no redirect, no page":       {"200", "502", "80 up 80 80"},
		"the redirect begins":        {"200 301", "200", "80 up 80 443 80"},
		"the redirect ends":          {"301 200", "200", "80 443 up 80 80 80"},
		"port 80 fails":              {"301 500 refuse 301", "200", "80 443 up 80 down 80 80 443 80 up 443"},
		"port 80 stays dead":         {"301 drop", "200", "80 443 up 80 down 80 80 80"},
		"port 80 drains":             {"301 drain drain 301", "200", "80 443 up 80 draining 80 80 443 80 up"},
		"the page fails":             {"301", "200 502 504 200", "80 443 up 80 443 down 443 443 443 up 80 443"},
		"502 from the start":         {"301", "502", "80 443 down 443 443"},
		"only the proxy returns":     {"301 refuse 301", "200 502", "80 443 up 80 down 80 443 443 443"},
		"3xx passes":                 {"301", "302", "80 443 up 80 443 80"},
		"500 passes":                 {"301", "500", "80 443 up 80 443 80 443"},
		"401 and 404 skip nothing":   {"301", "401 404 502", "80 443 up 80 443 80 443 down"},
		"429 passes":                 {"301", "429", "80 443 up" + six + "443" + six + "443"},
		"503 passes":                 {"301", "200 503 200", "80 443 up 80 443" + six + "443 80 443"},
		"403 passes":                 {"301", "403 502", "80 443 up" + six + "443 down"},
		"a closed connection passes": {"301", "close", "80 443 up" + six + "443"},
		"port 443 is refused":        {"301", "refuse", "80 443 80 up" + six + "443 80"},
		"port 443 is dropped":        {"301", "200 drop", "80 443 up 80 443 80" + six + "443 80 80"},
		"both ports are dropped":     {"301 301 drop", "200 drop", "80 443 up 80 443 80 down 80 80"},
		"a return behind a firewall": {"301 301 refuse 301", "drop", "80 443 80 up 80 down 80 443 80 80 up"},
		"a reboot ends the skips": {
			"301 301 refuse refuse 301", "200 refuse 502", "80 443 up 80 443 80 down 80 80 443 443 443",
		},
		"port 80 needs its whole timeout": {"301/2.5s", "drop", "80 443 80 down 80 80 up"},

		"one 503 between 502s":          {"301", "502 503 502", "80 443 down 443 443 443 443"},
		"one 200 between 502s":          {"301", "502 200 502", "80 443 down 443 443 443 443"},
		"one lost handshake after 502":  {"301", "502 drop 502", "80 443 down 443 80 443 443 443"},
		"only 503 after 502":            {"301", "502 503", "80 443 down 443 443 up" + six + "443"},
		"a firewall after 502":          {"301", "502 drop", "80 443 down 443 80 443 80 up" + six + "443"},
		"a firewall and a slow port 80": {"301/2.5s", "502 drop", "80 443 down 443 80 80 80 up"},
		"an old 502 is forgotten":       {"301 301 500 301", "502 200", "80 443 down 443 443 up 80 443 80 down 80 443 80 up"},

		"the only page hangs":         {"301", "200/1.4s silent", "80 443 up 80 443 443 443 80 443 80"},
		"port 80 dies during a hang":  {"301 301 refuse", "200 silent", "80 443 up 80 443 443 443 80 down"},
		"two silences, twice":         {"301", "200 silent silent 200 silent silent 200", "80 443 up 80 443 443 443 80 443 443 443 80"},
		"a slow page is silent":       {"301", "200 200/1.6s silent", "80 443 up 80 443 80 443 80 443 80 443 80"},
		"a page has never answered":   {"301", "silent", "80 443 up 80 443 80 443 80 443 80"},
		"502 makes no page quick":     {"301", "silent 502 silent", "80 443 up 80 443 down 443 443 up 80 443 80 443 80"},
		"502 leaves a page quick":     {"301", "200 502 silent", "80 443 up 80 443 down 443 443 443 443 up 80 443"},
		"a late 502 fails":            {"301", "200 502/2.5s", "80 443 up 80 443 down"},
		"silence ends in a dead host": {"301 301 drop", "200 silent drop", "80 443 up 80 443 443 80 down"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				check, want := plainCheck("www.example.org"), strings.Fields(c.want)
				check.Fall = 1 // so that every counted failure shows
				if got, _ := probeScript(t, check, c.port80, c.port443, len(want)); !slices.Equal(got, want) {
					t.Errorf("\ngot  %v\nwant %v", got, want)
				}
			})
		})
	}
}

// A page that is too slow for the probes fails only while the other server still sends the page in time.
func TestSilentPageIsComparedWithOtherServers(t *testing.T) {
	type phase struct {
		main, standby string // the replies of their pages
		lasts         time.Duration
		want          string // the votes on main and standby at the end
	}
	const aWhile = 2 * time.Minute
	for name, c := range map[string]struct {
		standbyHost string
		phases      []phase
		staysUp     bool // no vote is ever down
	}{
		"one server hangs and returns": {"www", []phase{
			{"silent", "200", 55 * time.Second, "down up"}, {"silent", "200", aWhile, "down up"}, {"200", "200", aWhile, "up up"},
		}, false},
		"all servers are slow":  {"www", []phase{{"200/4s", "200/4s", aWhile, "up up"}}, true},
		"another name is quick": {"shop", []phase{{"200/20s", "200", aWhile, "up up"}}, true},
		"a slow standby replaces a dead server": {"www", []phase{
			{"200", "200/4s", aWhile, "up down"}, {"200/4s", "200/4s", aWhile, "up down"}, {"502", "200/4s", aWhile, "down up"},
		}, false},
		"the load slows the standby down": {"www", []phase{
			{"silent", "200", aWhile, "down up"}, {"silent", "200/2s", aWhile, "down up"},
		}, false},
		"the standby refuses a request": {"www", []phase{
			{"silent", "200", aWhile, "down up"}, {"silent", "429", aWhile, "down up"},
		}, false},
		"the load silences the standby, and then it dies": {"www", []phase{
			{"200/20s", "200", aWhile, "down up"}, {"200/20s", "200/7s", aWhile, "down up"}, {"200/20s", "502", aWhile, "up down"},
		}, false},
		"only one server recovers": {"www", []phase{
			{"200/20s", "200/20s", aWhile, "up up"}, {"200/20s", "200", aWhile, "down up"},
		}, false},
		"all servers hang, and one recovers": {"www", []phase{
			{"silent", "silent", aWhile, "down down"}, {"silent", "200", aWhile, "down up"},
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, now := newRedirectingProxies(t), phase{main: "200", standby: "200"}
				w.reply = redirectTo(func(r *http.Request) string {
					server := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
					if netip.MustParseAddrPort(server.String()).Addr() == mainProxy {
						return now.main
					}
					return now.standby
				})
				main := rota.NewTarget(mainProxy, plainCheck("www"))
				standby := rota.NewTarget(standbyProxy, plainCheck(c.standbyHost))
				p := New(Options{Network: w})
				p.Set([]rota.Target{main, standby})
				runProber(t, p)
				time.Sleep(time.Minute)
				votes := func() string {
					return fmt.Sprint(p.Report().Opinion(main.ID).Status, " ", p.Report().Opinion(standby.ID).Status)
				}

				for _, next := range c.phases {
					w.change(func() { now = next })
					for range next.lasts / time.Second {
						time.Sleep(time.Second)
						if c.staysUp && votes() != "up up" {
							t.Fatalf("during %+v, the votes are %s", next, votes())
						}
					}
					if votes() != next.want {
						t.Fatalf("after %+v, the votes are %s", next, votes())
					}
				}
				if seen := p.Evidence(main.ID); c.staysUp && (seen.SawHTTPS || seen.Redirect == "") {
					t.Errorf("readiness does not learn that the check sees only the redirect: %+v", seen)
				}
			})
		})
	}
}

// An outage page often has no certificate, and so answers on port 80.
func TestStandbyWithoutRedirectShowsAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, page := newRedirectingProxies(t), "200"
		w.reply = func(r *http.Request) string {
			server := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
			if netip.MustParseAddrPort(server.String()).Addr() == standbyProxy {
				return "200"
			}
			return redirectTo(func(*http.Request) string { return page })(r)
		}
		main := rota.NewTarget(mainProxy, plainCheck("www"))
		p := New(Options{Network: w})
		p.Set([]rota.Target{main, rota.NewTarget(standbyProxy, plainCheck("www"))})
		runProber(t, p)
		time.Sleep(time.Minute)
		w.change(func() { page = "silent" })
		time.Sleep(time.Minute)
		if o := p.Report().Opinion(main.ID); o.Status != rota.Down {
			t.Errorf("the vote on the hung server is %+v", o)
		}
	})
}

// The other server was quick just before the database became slow, which says nothing about the present.
func TestQuickPageBeforeTheSilenceDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, check := newRedirectingProxies(t), plainCheck("www")
		check.Fall = 1
		w.reply = redirectTo(workingPage)
		p := New(Options{Network: w})
		p.Set([]rota.Target{rota.NewTarget(mainProxy, check), rota.NewTarget(standbyProxy, check)})
		runProber(t, p)
		time.Sleep(time.Minute)
		isSlow := false
		w.change(func() {
			w.reply = redirectTo(func(*http.Request) string {
				if isSlow {
					return "200/20s"
				}
				isSlow = true
				return "200"
			})
		})
		for range 120 {
			time.Sleep(time.Second)
			if down := count(p, rota.Down); down > 0 {
				t.Fatalf("%d servers are down", down)
			}
		}
	})
}

func TestPathOfThePage(t *testing.T) {
	for name, c := range map[string]struct{ check, redirect, want string }{
		"no path":            {"", "/app/?a", "/app/?a"},
		"the root":           {"/", "/app/", "/app/"},
		"the usual redirect": {"/", "/", "/"},
		"a path of its own":  {"/health", "/app/", "/health"},
		"a malformed query":  {"/", "/app/?a b", "/"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, check := newRedirectingProxies(t), plainCheck("www")
				w.location, check.Path = "https://www"+c.redirect, c.check
				w.reply = redirectTo(func(r *http.Request) string {
					if r.RequestURI == c.want {
						return "502"
					}
					return "302"
				})
				p, target := New(Options{Network: w}), rota.NewTarget(mainProxy, check)
				if trace := p.Once(t.Context(), target); trace.Observation.Status != rota.Down {
					t.Errorf("a single probe says %s", verdict(trace))
				}
				p.Set([]rota.Target{target})
				runProber(t, p)
				time.Sleep(time.Minute)
				if o := p.Report().Opinion(target.ID); o.Status != rota.Down {
					t.Errorf("the vote is %+v", o)
				}
			})
		})
	}
}

func TestPageFollowsAChangedRedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, asked := newRedirectingProxies(t), ""
		w.reply = redirectTo(func(r *http.Request) string {
			asked = r.RequestURI
			return "200"
		})
		p := New(Options{Network: w})
		p.Set([]rota.Target{rota.NewTarget(mainProxy, plainCheck("www"))})
		runProber(t, p)
		for _, path := range []string{"/app/", "/new/", "/"} {
			w.change(func() { w.location = "https://www" + path })
			time.Sleep(time.Minute)
			w.change(func() {
				if asked != path {
					t.Errorf("the page is %s, want %s", asked, path)
				}
			})
		}
	})
}

func TestFailingPageFollowsAChangedRedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRedirectingProxies(t)
		w.reply = redirectTo(func(r *http.Request) string {
			if r.RequestURI == "/v2/" {
				return "200"
			}
			return "502"
		})
		p, target := New(Options{Network: w}), rota.NewTarget(mainProxy, plainCheck("www"))
		p.Set([]rota.Target{target})
		for i, step := range []struct {
			path string
			want rota.Status
		}{{"/v1/", rota.Down}, {"/v2/", rota.Up}, {"/v3/", rota.Down}, {"/v4/", rota.Down}} {
			w.change(func() { w.location = "https://www" + step.path })
			if i == 0 {
				runProber(t, p)
			}
			time.Sleep(time.Minute)
			for range 60 {
				time.Sleep(time.Second)
				if got := p.Report().Opinion(target.ID).Status; got != step.want {
					t.Fatalf("behind the redirect to %s, the target is %v", step.path, got)
				}
			}
		}
	})
}

func TestTimesBehindARedirect(t *testing.T) {
	for name, c := range map[string]struct {
		port443  string
		from, to int // events
		want     time.Duration
	}{
		"the first page comes after a fast interval":     {"200", 0, 1, time.Second},
		"each interval has one request":                  {"200", 3, 9, time.Minute},
		"the handshake gets a third of the timeout":      {"drop", 1, 2, time.Second},
		"uncounted silences keep the regular interval":   {"200 silent", 4, 6, 20 * time.Second},
		"a failed page is repeated at the fast interval": {"200 502", 4, 6, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				events, at := probeScript(t, plainCheck("www.example.org"), "301", c.port443, c.to+1)
				if got := at[c.to] - at[c.from]; (got - c.want).Abs() > c.want/20 {
					t.Errorf("got %v, want %v: %v at %v", got, c.want, events, at)
				}
			})
		})
	}
}

func TestFirstPageWaitsForTheOtherNames(t *testing.T) {
	for names, want := range map[int]time.Duration{3: 3 * time.Second, 12: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := newRedirectingProxies(t)
			w.reply = redirectTo(workingPage)
			all := []rota.Target{rota.NewTarget(standbyProxy, plainCheck("elsewhere"))}
			for n := range names {
				all = append(all, rota.NewTarget(mainProxy, plainCheck(fmt.Sprint("www", n))))
			}
			p := New(Options{Network: w})
			p.Set(all)
			runProber(t, p)
			time.Sleep(20 * time.Second)
			for host, want := range map[string]time.Duration{"www0": want, "elsewhere": time.Second} {
				got := w.timesOf(host, true)[0] - w.timesOf(host, false)[0]
				if got.Round(100*time.Millisecond) != want {
					t.Errorf("%d names: the page of %s came after %v, want %v", names, host, got, want)
				}
			}
		})
	}
}

// The pages must not use up a rate limit that a configured check needs, and that check must not hide a dead application.
func TestRateLimitPausesThePages(t *testing.T) {
	for name, c := range map[string]struct {
		shop, page string // the replies for the https check from some moment on, and for the page
		change     func(shop *rota.Target)
		isShopDown bool
		skips      bool
	}{
		"403":                  {shop: "403", page: "200", skips: true},
		"429":                  {shop: "429", page: "200", skips: true},
		"503":                  {shop: "503", page: "200", skips: true},
		"another error":        {shop: "500", page: "200"},
		"the check is down":    {shop: "503", page: "200", isShopDown: true},
		"the target fails":     {shop: "503", page: "502"},
		"at another address":   {shop: "503", page: "200", change: func(x *rota.Target) { x.Address = standbyProxy }},
		"at port 80":           {shop: "503", page: "200", change: func(x *rota.Target) { x.Check.Kind, x.Check.Port = rota.KindHTTP, 80 }},
		"the check expects it": {shop: "403", page: "200", change: func(x *rota.Target) { x.Check.Status = []rota.StatusRange{{From: 200, To: 403}} }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				check := plainCheck("www")
				check.Interval = time.Second
				shop := rota.NewTarget(mainProxy, rota.Check{
					Kind: rota.KindHTTPS, Port: 443, Host: "shop", Verify: rota.VerifyNone, Timing: check.Timing,
				})
				if c.change != nil {
					c.change(&shop)
				}
				w, shopReply := newRedirectingProxies(t), "200"
				if c.isShopDown {
					shopReply = "500"
				}
				w.reply = func(r *http.Request) string {
					if r.Host == "shop" {
						return shopReply
					}
					return redirectTo(func(*http.Request) string { return c.page })(r)
				}
				p := New(Options{Network: w})
				p.Set([]rota.Target{rota.NewTarget(mainProxy, check), shop})
				runProber(t, p)
				time.Sleep(10 * time.Second)
				w.change(func() { shopReply = c.shop })
				time.Sleep(1100 * time.Millisecond)
				w.change(func() { shopReply = "200" })
				time.Sleep(20 * time.Second)

				var longestGap time.Duration
				pages := append(w.timesOf("www", true), time.Since(w.began))
				for i := range pages[1:] {
					longestGap = max(longestGap, pages[i+1]-pages[i])
				}
				if skipped := longestGap > 3*time.Second; skipped != c.skips || skipped && longestGap < 10*time.Second {
					t.Errorf("the longest time between two pages is %v", longestGap)
				}
				if longestGap > 14*time.Second {
					t.Errorf("the pages were skipped for %v", longestGap)
				}
			})
		})
	}
}

// A redirect alone gives a new target no vote, so such a target must ask its page despite the rate limit.
func TestNewTargetGetsAVoteDuringARateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, shopRequests := newRedirectingProxies(t), 0
		w.reply = func(r *http.Request) string {
			if r.Host != "shop" {
				return redirectTo(workingPage)(r)
			}
			if shopRequests++; shopRequests%5 == 0 {
				return "429"
			}
			return "200"
		}
		shopCheck := rota.Check{Kind: rota.KindHTTPS, Port: 443, Host: "shop", Verify: rota.VerifyNone, Timing: rota.DefaultTiming()}
		shopCheck.Interval, shopCheck.Fall = time.Second, 100
		shop, www := rota.NewTarget(mainProxy, shopCheck), rota.NewTarget(mainProxy, plainCheck("www"))
		p := New(Options{Network: w})
		p.Set([]rota.Target{shop})
		runProber(t, p)
		time.Sleep(10 * time.Second)
		p.Set([]rota.Target{shop, www})
		time.Sleep(45 * time.Second)
		if o := p.Report().Opinion(www.ID); o == nil || o.Status != rota.Up {
			t.Errorf("the vote is %+v", o)
		}
		if pages := w.timesOf("www", true); len(pages) != 1 {
			t.Errorf("the page was asked at %v, want once", pages)
		}
	})
}

// A name that is down because of the other names has not failed itself, so a single success would turn it up.
func TestPageDoesNotEndASharedFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRedirectingProxies(t)
		w.reply = redirectTo(workingPage)
		var all []rota.Target
		for n := range 20 {
			all = append(all, rota.NewTarget(mainProxy, plainCheck(fmt.Sprint("www", n))))
		}
		p := New(Options{Network: w})
		p.Set(all)
		runProber(t, p)
		time.Sleep(35 * time.Second)
		w.change(func() {
			w.onDial = func(to netip.AddrPort) string { return map[uint16]string{80: "refuse"}[to.Port()] }
		})
		wasDown := map[rota.TargetID]bool{}
		for range 300 {
			time.Sleep(100 * time.Millisecond)
			for _, o := range p.Report().Opinions {
				if o.Status == rota.Down {
					wasDown[o.Target] = true
				} else if wasDown[o.Target] {
					t.Fatalf("%s is %v again, although port 80 is closed", o.Target, o.Status)
				}
			}
		}
		if len(wasDown) != len(all) {
			t.Errorf("only %d targets are down", len(wasDown))
		}
	})
}

// If the standby returned first from an outage of the own line, a service with a manual failback would move there.
func TestRedirectsReturnTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRedirectingProxies(t)
		w.reply = redirectTo(workingPage)
		main, standby := rota.NewTarget(mainProxy, plainCheck("www")), rota.NewTarget(standbyProxy, plainCheck("www"))
		both := func(rota.TargetID) []rota.TargetID { return []rota.TargetID{main.ID, standby.ID} }
		p := New(Options{Network: w, Alternatives: both})
		p.Set([]rota.Target{main, standby})
		runProber(t, p)
		time.Sleep(5 * time.Second)
		for _, phase := range []struct {
			reply string
			want  rota.Status
		}{{"drop", rota.Down}, {"", rota.Up}} {
			w.change(func() { w.onDial = func(netip.AddrPort) string { return phase.reply } })
			for range 300 {
				time.Sleep(100 * time.Millisecond)
				if report := p.Report(); report.Opinion(main.ID).Status != report.Opinion(standby.ID).Status {
					t.Fatalf("only one of the servers is %v", phase.want)
				}
			}
			if got := p.Report().Opinion(main.ID).Status; got != phase.want {
				t.Fatalf("the servers are %v, want %v", got, phase.want)
			}
		}
	})
}

// Readiness must not change with every probe.
func TestEvidenceDoesNotAlternate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, check := newRedirectingProxies(t), plainCheck("www")
		w.reply = redirectTo(workingPage)
		check.BodyNot = "error"
		p, target := New(Options{Network: w}), rota.NewTarget(mainProxy, check)
		p.Set([]rota.Target{target})
		runProber(t, p)
		for page, wantRedirect := range map[string]string{"200": "", "404": "https://www/"} {
			w.change(func() { w.reply = redirectTo(func(*http.Request) string { return page }) })
			time.Sleep(80 * time.Second)
			for range 8 {
				time.Sleep(check.Interval)
				seen := p.Evidence(target.ID)
				if seen.Redirect != wantRedirect || seen.SawHTTPS != (wantRedirect == "") || seen.Unexamined == "" {
					t.Errorf("%s: the evidence is %+v", page, seen)
				}
			}
		}
	})
}

func TestResponseTimeIsThatOfPort80(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRedirectingProxies(t)
		w.reply = redirectTo(workingPage)
		p := New(Options{Network: w})
		p.Set([]rota.Target{rota.NewTarget(mainProxy, plainCheck("www"))})
		runProber(t, p)
		time.Sleep(time.Minute)
		w.change(func() {
			w.reply = func(r *http.Request) string {
				if r.TLS == nil {
					return "301/1s"
				}
				return "200"
			}
		})
		time.Sleep(2 * time.Minute)
		if took := p.Report().Times[0].Duration(); took < 500*time.Millisecond {
			t.Errorf("port 80 needs a second, but the response time is %v", took)
		}
	})
}

// Commands such as doctor and init probe only once, so they ask both ports.
func TestRedirectToHTTPS(t *testing.T) {
	const same, passes = "https://www.example.org/a?b", "up ok: status 301"
	const fails = "down status: status 502 after the redirect to https"
	credentials := rota.Check{Auth: rota.Auth{Secret: "env:A"}, Header: []rota.Header{{Name: "X-Api-Key", Value: "hush-hush"}}}
	for name, c := range map[string]struct {
		location string
		page     string
		check    rota.Check
		want     string
		dials    int
		sawHTTPS bool
	}{
		"a page":           {location: same, page: "200", want: passes, dials: 1, sawHTTPS: true},
		"502":              {location: same, page: "502", want: fails, dials: 1},
		"504":              {location: same, page: "504", want: strings.Replace(fails, "502", "504", 1), dials: 1},
		"a rate limit":     {location: same, page: "503", want: passes, dials: 1},
		"another error":    {location: same, page: "500", want: passes, dials: 1},
		"no permission":    {location: same, page: "403", want: passes, dials: 1},
		"silence":          {location: same, page: "silent", want: passes, dials: 1},
		"a firewall":       {location: same, page: "drop", want: passes, dials: 1},
		"credentials":      {location: same, page: "502", check: credentials, want: fails, dials: 1},
		"another spelling": {location: "https://WWW.example.org:443/a?b", page: "502", want: fails, dials: 1},
		"another path":     {location: "https://www.example.org/c", page: "502", want: fails, dials: 1},
		"another name":     {location: "https://example.org/a?b", page: "502", want: passes},
		"another port":     {location: "https://www.example.org:8443/a?b", page: "502", want: passes},
		"not from port 80": {location: same, page: "502", check: rota.Check{Port: 8080}, want: passes},
		"with status":      {location: same, page: "502", check: rota.Check{Status: []rota.StatusRange{{From: 301, To: 301}}}, want: passes},
		"with follow": {
			location: same, page: "502", check: rota.Check{Follow: true},
			want: "down redirect: redirect off the endpoint (port): " + same,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, dials := newRedirectingProxies(t), 0
				w.location = c.location
				w.onDial = func(to netip.AddrPort) string {
					if to.Port() != 443 {
						return ""
					}
					dials++
					return c.page
				}
				w.reply = redirectTo(func(r *http.Request) string {
					if r.Host != "www.example.org" || r.TLS.ServerName != r.Host || r.RequestURI != "/a?b" {
						t.Errorf("a request for %s%s with SNI %s", r.Host, r.RequestURI, r.TLS.ServerName)
					}
					if r.Header.Get("Authorization")+r.Header.Get("X-Api-Key") != "" {
						t.Errorf("credentials were sent: %v", r.Header)
					}
					return c.page
				})
				check := c.check
				check.Kind, check.Host, check.Port, check.Path = rota.KindHTTP, "www.example.org", cmp.Or(check.Port, 80), "/a?b"
				secret := func(rota.SecretSource) ([]byte, error) { return []byte("opensesame"), nil }
				trace := New(Options{Network: w, Secret: secret}).Once(t.Context(), rota.NewTarget(mainProxy, check))
				if got := verdict(trace); got != c.want || dials != c.dials {
					t.Errorf("got %s with %d connections to port 443, want %s with %d", got, dials, c.want, c.dials)
				}
				seen := trace.Evidence()
				if seen.PageWasSilent != (c.page == "silent") {
					t.Errorf("PageWasSilent is %v", seen.PageWasSilent)
				}
				if isBlind := c.want == passes && !c.sawHTTPS; seen.SawHTTPS != c.sawHTTPS || (seen.Redirect != "") != isBlind {
					t.Errorf("the evidence is %+v", seen)
				}
			})
		})
	}
}

func TestOnlyAnUnusualPathNeedsMemory(t *testing.T) {
	if path := pagePath(httpRequest{path: "/"}, "https://www"); path != "" {
		t.Errorf("the usual redirect stores the path %q", path)
	}

	p, target := New(Options{}), rota.NewTarget(mainProxy, plainCheck("www"))
	p.Set([]rota.Target{target})
	s := newScheduler(p, nil)
	s.applyTargets()
	s.pagePaths[target.ID], s.firstSilences[target.ID] = "/app/", 1
	p.Set(nil)
	s.applyTargets()
	if len(s.pagePaths)+len(s.firstSilences) != 0 {
		t.Errorf("a removed target has left %v and %v", s.pagePaths, s.firstSilences)
	}
}

// After a start, all names of a server ask their pages within a few seconds.
func TestFirstPagesLeaveRoomForAConfiguredCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, lastRequest := newRedirectingProxies(t), time.Time{}
		w.reply = redirectTo(func(*http.Request) string {
			sinceLast := time.Since(lastRequest)
			lastRequest = time.Now()
			if sinceLast < 500*time.Millisecond {
				return "503"
			}
			return "200"
		})
		shopCheck := plainCheck("shop")
		shopCheck.Interval = 3 * time.Second // so that it meets the first pages, whatever its phase is
		shopCheck.Kind, shopCheck.Port, shopCheck.Verify = rota.KindHTTPS, 443, rota.VerifyNone
		all := []rota.Target{rota.NewTarget(mainProxy, shopCheck)}
		for n := range 48 {
			all = append(all, rota.NewTarget(mainProxy, plainCheck(fmt.Sprint("www", n))))
		}
		p := New(Options{Network: w})
		p.Set(all)
		runProber(t, p)
		for range 180 {
			time.Sleep(time.Second)
			if o := p.Report().Opinion(all[0].ID); o != nil && o.Status == rota.Down {
				t.Fatalf("the https check is down: %s", o.Reason)
			}
		}
		for _, o := range p.Report().Opinions {
			if o.Status != rota.Up {
				t.Errorf("%s is %v", o.Target, o.Status)
			}
		}
	})
}
