package page

import (
	"context"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

// fakeServers confirm after a delay that an address has left them and all caches, unless they still have it.
type fakeServers struct {
	delay   time.Duration
	queries atomic.Int32
	haveIt  atomic.Bool
}

func (n *fakeServers) connect(o *api.Options) {
	opened := time.Now()
	o.Now = func() time.Time { return start.Add(time.Minute + time.Since(opened)) }
	o.Propagation = func(_ context.Context, _ rota.Name, gone string) ([]witness.Propagation, error) {
		n.queries.Add(1)
		time.Sleep(n.delay)
		leaving := witness.LeavingData{Data: gone, Proven: !n.haveIt.Load(), Until: start, Unseen: []string{"ns2"}}
		return []witness.Propagation{{Publisher: rota.Embedded, At: o.Now(), Leaving: []witness.LeavingData{leaving}}}, nil
	}
}

// drain gives an order for the address active in some services.
func drain(t *testing.T, src *source, at time.Time, services ...rota.Name) {
	t.Helper()
	e := state.Event{At: at, Kind: state.EventOverride, Author: "ann"}
	for _, name := range services {
		e.Overrides = append(e.Overrides, rota.Override{
			Endpoint: rota.EndpointID{Service: name, Address: netip.MustParseAddr(active)},
			Action:   rota.ActionDrain, Author: "ann", Set: at, Expires: at.Add(time.Hour),
		})
	}
	if _, err := src.Append(t.Context(), e); err != nil {
		t.Fatal(err)
	}
}

// With 102 services, these two have the address active.
const firstUser, secondUser rota.Name = "s00001.example.org.", "s00101.example.org."

func TestSafeToStopNeedsAllNamesOfAHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var servers fakeServers
		src, h := siteWith(t, 102, servers.connect)
		spec := src.State().Spec()
		spec.Services[1].Endpoints[0].Name = "web.example.org."
		if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventSpec, Spec: &spec}); err != nil {
			t.Fatal(err)
		}
		look := func() string { return textOf(load(h, hostPath("web.example.org"))) + load(h, "/api/v1/drains") }
		statustest.Mentions(t, look(), "!safe to stop", `"items":[]`)
		drain(t, src, start, firstUser)
		statustest.Mentions(t, look(), "web.example.org is still in use for 1 name", `"safe_to_stop":false,"in_use":1`)
		if n := servers.queries.Load(); n != 0 {
			t.Errorf("%d queries although no host is drained everywhere", n)
		}
		drain(t, src, start, secondUser)
		statustest.Mentions(t, look(), "web.example.org is safe to stop", `!"safe_to_stop":false`)
	})
}

func TestReadersShareTheQueriesOfADrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := fakeServers{delay: 3 * time.Second}
		src, h := siteWith(t, 102, servers.connect)
		drain(t, src, start, firstUser, secondUser)
		want := func(queries int32, says ...string) {
			t.Helper()
			began := time.Now()
			statustest.Mentions(t, textOf(load(h, hostPath(active))), says...)
			if took, n := time.Since(began), servers.queries.Load(); took > time.Second || n != queries {
				t.Errorf("the page has taken %v, after %d queries; want %d", took, n, queries)
			}
		}
		want(1, "rota wants "+active+" out of the DNS", "still asking")
		want(1, "still asking")
		time.Sleep(5 * time.Second)
		want(2, "is safe to stop")

		drain(t, src, start.Add(time.Second), firstUser) // the address may have been back in between
		servers.haveIt.Store(true)
		want(3, "!safe to stop")
		time.Sleep(20 * time.Second)
		want(4, "s00001.example.org: removed from the answer; not confirmed by ns2")
		time.Sleep(20 * time.Second)
		if n := servers.queries.Load(); n != 4 {
			t.Errorf("%d queries, although one name is unconfirmed and nobody looks", n)
		}
	})
}

func TestSafeToStopEndsWhenANameServerHasTheAddressAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var servers fakeServers
		src, h := siteWith(t, 2, servers.connect)
		drain(t, src, start, firstUser)
		statustest.Mentions(t, textOf(load(h, hostPath(active))), "is safe to stop")
		servers.haveIt.Store(true)
		time.Sleep(10 * time.Second)
		statustest.Mentions(t, textOf(load(h, hostPath(active))), "!safe to stop", "not confirmed by ns2")
	})
}

func TestAnonymousReadersCauseNoQueries(t *testing.T) {
	var servers fakeServers
	src, h := siteWith(t, 2, servers.connect, func(o *api.Options) { o.LocalRole = auth.RoleAnonymous })
	drain(t, src, start, firstUser)
	statustest.Mentions(t, textOf(load(h, hostPath(active))), "sign in, so that rota asks", "!safe to stop")
	if n := servers.queries.Load(); n != 0 {
		t.Errorf("%d queries", n)
	}
}

func TestFailoverEndsOnThePageOfItsSiteOrHost(t *testing.T) {
	for _, path := range []string{sitePath(words), hostPath(active)} {
		src, h := siteWithStandby(t, nil)
		form := formWith(t, ask(h, http.MethodPost, standbyPath, filledForm(t, h, "do=preview-failover&why=x&match=site:WORDS")).Body.String(), "Fail over")
		form.Set("partial", "1")
		ask(h, http.MethodPost, standbyPath, form)
		page := load(h, path)
		statustest.Mentions(t, page, "!Bring this")
		preview := ask(h, http.MethodPost, path, formWith(t, page, "Preview the end of the failover")).Body.String()
		statustest.Mentions(t, preview, "!other people")
		ask(h, http.MethodPost, path, formWith(t, preview, "End the failover"))
		if left := src.State().Overrides(); len(left) > 0 {
			t.Errorf("%s: %v", path, left)
		}
	}
}
