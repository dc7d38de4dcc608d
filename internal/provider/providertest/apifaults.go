package providertest

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Zones that the account of each fake lists, too.
const (
	UnicodeZone    = "bücher.test"
	UnreadableZone = "empty..label.test"
)

// Names of cases, for Target.Without.
const (
	OtherZones    = "other zones in the account"
	UnreadableTXT = "a TXT record that cannot be read"
	WordsOfAPI    = "a lasting refusal has the words of the API"
)

// apiCases are for the fakes behind a Front.
var apiCases = []acceptanceCase{
	{"lost connections with HTTP 2", func(x *acceptance) { acceptSilence(x, (*sim.WebServer).LoseConnections) }},
	{"lost connections with HTTP 1", func(x *acceptance) {
		x.Front.client = x.Front.server.Transport(false)
		acceptSilence(x, (*sim.WebServer).LoseConnections)
	}},
	{"an address of the API passes no data", func(x *acceptance) { acceptSilence(x, func(s *sim.WebServer) { s.BreakAddress(sim.NoData) }) }},
	{"an address of the API gives no answer", func(x *acceptance) { acceptSilence(x, func(s *sim.WebServer) { s.BreakAddress(sim.NoAnswer) }) }},
	{"a stray refusal at the start", acceptRefusalAtStart},
	{"a stray refusal of a read", func(x *acceptance) { acceptStrayRefusal(x, Fault403) }},
	{"a stray refusal of a write", func(x *acceptance) { acceptStrayRefusal(x, FaultWrite403) }},
	{WordsOfAPI, acceptLastingRefusal},
	{"the zone gets a new id", acceptNewZoneID},
	{OtherZones, acceptOtherZones},
	{UnreadableTXT, acceptUnreadableTXT},
}

// atOnce has time for the requests of a failover within the limits of an API, but not for the pause after a refusal.
const atOnce = 4 * time.Second

// failsOver takes one of two addresses down, and checks how long it stays in the zone.
func (x *acceptance) failsOver(down, left string, within time.Duration) {
	x.t.Helper()
	x.keep(left)
	verdict := time.Now()
	x.w.Down(down)
	testhelp.Until(x.t, "the failover", func() bool { return slices.Equal(x.addresses(), []string{left}) })
	if took := time.Since(verdict); took > within {
		x.t.Errorf("the failover took %v, want at most %v", took, within)
	}
	x.becomes(left)
}

func acceptSilence(x *acceptance, fault func(*sim.WebServer)) {
	x.start(x.ttl, Addr1, Addr2)
	var reads sync.WaitGroup
	for range 3 { // like further zones, which leave more connections open
		reads.Go(func() { _, _ = x.options.Backend.Read(x.t.Context(), "example.test.", nil) })
	}
	reads.Wait()
	before := x.Front.server.Connections()
	fault(x.Front.server)
	x.failsOver(Addr1, Addr2, 20*time.Second)
	if x.Front.server.Connections() == before {
		x.t.Error("the fault has hit no connection")
	}
}

func acceptRefusalAtStart(x *acceptance) {
	start := time.Now()
	x.Front.Fail(Fault403, 1)
	v := x.service(Addr1, Addr2)
	v.Zone = "" // so that the refusal hits the search for it
	x.Edit(x.lines(x.ttl, Addr1, Addr2), nil)
	x.publish(v)
	if x.becomes(Addr1, Addr2); time.Since(start) > atOnce {
		x.t.Errorf("the first round has ended after %v", time.Since(start))
	}
}

func acceptStrayRefusal(x *acceptance, fault Fault) {
	x.start(x.ttl, Addr1, Addr2)
	for range 2 {
		x.Front.Fail(fault, 1)
		x.failsOver(Addr1, Addr2, atOnce)
		x.w.Up(Addr1)
		x.becomes(Addr1, Addr2)
	}
}

func acceptLastingRefusal(x *acceptance) {
	x.start(x.ttl, Addr1, Addr2)
	x.keep(Addr2)
	x.Front.Fail(Fault403, -1)
	before := x.Front.Requests()
	x.w.Down(Addr1)
	time.Sleep(time.Minute)
	if n := x.Front.Requests() - before; n != 3 {
		x.t.Errorf("%d requests in a minute, want two at once and one after a pause", n)
	}
	if r := x.status().Reasons; len(r) != 1 || !strings.Contains(r[0].Text, refusalWords) {
		x.t.Errorf("the status says %v, want %q", r, refusalWords)
	}
}

func acceptNewZoneID(x *acceptance) {
	if x.Front.ZoneID == "" {
		x.t.Skip("requests have the name of the zone")
	}
	x.start(x.ttl, Addr1, Addr2)
	x.Front.newZoneID.Store(true)
	x.failsOver(Addr1, Addr2, atOnce)
}

// acceptOtherZones needs UnicodeZone and UnreadableZone. If the provider has private zones, the fake has one named www.example.test.
func acceptOtherZones(x *acceptance) {
	for _, want := range []rota.Name{"example.test.", "xn--bcher-kva.test."} {
		if zone, err := x.options.Backend.Zone(x.t.Context(), "www."+want); zone != want || err != nil {
			x.t.Errorf("the zone of www.%s is %q, %v", want, zone, err)
		}
	}
}

func acceptUnreadableTXT(x *acceptance) {
	const text = `"one" "quote is missing`
	x.Edit([]string{x.name + " 3600 IN TXT " + text, x.name + " 3600 IN TXT " + Quoted(text)}, nil) // some APIs list it without the outer quotes
	x.start(x.ttl, Addr1, Addr2)
	x.failsOver(Addr1, Addr2, atOnce)
}
