package providertest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// The cases of Acceptance about what a backend reports: the TTL that resolvers get, and fallbacks that could not be written.

// reportsTTL checks that a read has the TTL that resolvers get, and returns it.
func (x *acceptance) reportsTTL() uint32 {
	x.t.Helper()
	key := rota.Key{Name: rota.Name(x.name), Type: rota.TypeA}
	have, err := x.Backend().Read(x.t.Context(), "example.test.", []rota.Key{key})
	if err != nil {
		x.t.Fatal(err)
	}
	set := provider.FindRRset(have.Sets, key)
	if name, _, _ := x.split(x.Records()); len(name) == 0 || !slices.Equal(name, x.lines(set.TTL, set.Data...)) {
		x.t.Errorf("the backend reports %v, but resolvers get %q", set, name)
	}
	return set.TTL
}

// acceptReportedTTL has a record with a TTL that a person has chosen.
func acceptReportedTTL(x *acceptance) {
	x.Edit(x.lines(7*x.ttl, Addr1), nil)
	x.reportsFormerTTL()
}

// addWithoutTTL gives the name a record without a TTL, or with an automatic one. The service wants a TTL that no DNS has as default.
func (x *acceptance) addWithoutTTL() {
	if x.AddWithoutTTL == nil {
		x.t.Fatal("the DNS of the target needs AddWithoutTTL; if each of its records has a TTL, say so in Target.Without")
	}
	x.AddWithoutTTL(x.name, Addr1)
	x.ttl += 60
}

// replacesTTL checks that rota gives the record the TTL of the service.
func (x *acceptance) replacesTTL() {
	x.t.Helper()
	x.publish(x.service(Addr1))
	x.becomes(Addr1)
	if now := x.reportsTTL(); now != x.ttl {
		x.t.Errorf("the TTL is %d, want %d", now, x.ttl)
	}
}

// reportsFormerTTL checks the TTL before rota replaces it, and that the event has this TTL, because caches still use it.
func (x *acceptance) reportsFormerTTL() {
	x.t.Helper()
	was := x.reportsTTL()
	x.replacesTTL()
	if all := x.w.Recorded(); len(all) != 1 || all[0].Changes[0].Old.TTL != was {
		x.t.Errorf("the events are %+v, want one with the old TTL %d", all, was)
	}
}

// fallbackIsKnown starts a service with a fallback, and checks that a note says now what the outage shows later.
func (x *acceptance) fallbackIsKnown(writable bool) {
	x.t.Helper()
	if !x.virtual {
		x.options.ReadEvery = 50 * time.Millisecond
	}
	x.Edit(x.lines(x.ttl, Addr1), nil)
	x.publish(publishtest.WithFallback(x.service(Addr1)))
	x.becomes(Addr1)
	x.outageIsAsNoted(writable)
}

func (x *acceptance) outageIsAsNoted(writable bool) {
	x.t.Helper()
	for range 2 { // the second round has begun after the last edit
		since := time.Now()
		if x.virtual {
			time.Sleep(2 * time.Minute)
		}
		testhelp.Until(x.t, "another read", func() bool { return Settled(x.p.Publisher, since) })
	}
	testhelp.Until(x.t, fmt.Sprint("the notes say whether the fallback can be written: ", writable), func() bool {
		return writable != slices.ContainsFunc(x.status().Notes, func(note string) bool {
			return strings.Contains(note, "cannot be written when it is needed: "+rota.Name(x.name).Short()+": ")
		})
	})
	if isForeseen := x.status().Foreseen[rota.Name(x.name)] != nil; isForeseen == writable {
		x.t.Errorf("the refusal of the fallback is foreseen: %v", isForeseen)
	}
	x.set(func() { x.stay = nil }) // without transactions the name is empty between its address and its CNAME
	if !writable {
		x.keep(Addr1)
	}
	x.w.Down(Addr1)
	if writable {
		testhelp.Until(x.t, "the fallback", func() bool { return slices.Equal(x.addresses(), []string{"sorry.example.net."}) })
		return
	}
	x.blames([]string{x.name})
	if has := x.addresses(); !slices.Equal(has, []string{Addr1}) {
		x.t.Errorf("the name has %q", has)
	}
	x.w.Up(Addr1)
	x.becomes(Addr1)
}

// acceptFallbackBeside has a TXT record beside the addresses, which a person then removes.
func acceptFallbackBeside(x *acceptance) {
	x.name = "app.example.test."
	takes := x.options.Backend.Capabilities().Takes
	beside := []string{x.name + ` 3600 IN TXT "beside"`}
	if !takes(rota.TypeTXT) {
		beside = nil
	}
	x.Edit(beside, nil)
	x.fallbackIsKnown(false)
	x.set(func() {
		x.Edit(nil, beside)
		x.others = immutable.Except(x.others, beside)
	})
	x.outageIsAsNoted(takes(rota.TypeCNAME))
}

// acceptFallbackAtApex has the rules of the provider decide. The apex has MX and TXT records.
func acceptFallbackAtApex(x *acceptance) {
	x.name = "example.test."
	x.fallbackIsKnown(x.kind.ApexCNAME)
}
