package providertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Target is a backend under test with its DNS.
type Target struct {
	Kind    settings.PublisherKind
	Real    bool // it has a real server or program, so it uses real time
	Start   func(*testing.T) *DNS
	Without map[string]string // cases that cannot apply, and why
}

// DNS is a DNS with the zone example.test. Records are lines as in API.
type DNS struct {
	Backend func() provider.Backend
	Records func() []string
	Edit    func(add, remove []string)
	// Watch has a function called after each request that may change records, before rota gets the answer.
	Watch func(func())
	// AddUnknown gives the zone records of types that rota does not know. Nil: it has only known ones.
	AddUnknown func()
	// Refuse makes the DNS refuse all changes of the names that have a text, in the way that the real one does. The empty text ends that. others are
	// the names that the case writes besides, for a DNS that lists what it allows.
	Refuse func(text string, others []string)
	// AddWithoutTTL adds an address for which the DNS chooses the TTL. Records shows the TTL that resolvers get.
	AddWithoutTTL func(name, address string)
	// Front gets the requests, after ServeTLS. Nil: the backend does not use HTTP.
	Front *Front
}

// EachHasTTL is the Target.Without of a DNS that has no default TTL, or that lists each record with the TTL that it has chosen.
func EachHasTTL() map[string]string {
	const why = "it lists each record with its TTL, and has no automatic one"
	return map[string]string{DefaultTTL: why, ReplacedTTL: why}
}

// UnknownRecord has a type for private use (RFC 6895 §3.1).
const UnknownRecord = `private.example.test. 300 IN TYPE65280 \# 2 abcd`

// RareRecord stands in for UnknownRecord at PowerDNS, which refuses an update with that.
const RareRecord = `private.example.test. 300 IN SSHFP 1 1 123456789abcdef67890123456789abcdef67890`

// OnAPI returns the Target.Start for a fake API. The fake may have the methods Protect, IDsOf and AddWithoutTTL, for DNS.Refuse and DNS.AddWithoutTTL.
func OnAPI(start func(testing.TB) API) func(*testing.T) *DNS {
	return func(t *testing.T) *DNS {
		f := start(t)
		d := &DNS{
			Backend: func() provider.Backend { return f.Backend(t) },
			Records: func() []string { return f.Records("example.test.") },
			Edit:    func(add, remove []string) { f.Edit("example.test.", add, remove) },
			Watch:   f.Watch,
		}
		if with, ok := f.(interface{ front() *Front }); ok {
			d.Front = with.front()
			d.Front.ServeTLS(t)
		}
		d.AddUnknown = func() {
			if !f.Fail(FaultAlien, -1) {
				t.Fatalf("the fake cannot play %q", FaultAlien)
			}
		}
		if p, ok := f.(interface{ Protect(...string) }); ok {
			d.Refuse = func(text string, _ []string) {
				var texts []string
				if text != "" {
					texts = []string{text}
					if z, ok := f.(interface{ IDsOf(string) []string }); ok { // a deletion by id does not have the name
						texts = append(texts, z.IDsOf(text)...)
					}
				}
				p.Protect(texts...)
			}
		}
		if z, ok := f.(interface{ AddWithoutTTL(name, address string) }); ok {
			d.AddWithoutTTL = z.AddWithoutTTL
		}
		return d
	}
}

// OnStore returns the Target.Start for a Store.
func OnStore(start func(*testing.T) *Store) func(*testing.T) *DNS {
	return func(t *testing.T) *DNS {
		s := start(t)
		d := &DNS{
			Backend: s.Backend, Records: s.Records, Edit: func(add, remove []string) { s.Edit(remove, add) },
			Watch: func(look func()) { s.after = look }, Refuse: s.Refuse, AddWithoutTTL: s.AddWithoutTTL, Front: s.Front,
		}
		if !s.OnlyKnownTypes {
			d.AddUnknown = func() { s.Edit(nil, []string{UnknownRecord}) }
		}
		return d
	}
}

// WritesInOneStep is for a store that gets no requests: its Write replaces a file or a value.
func WritesInOneStep(start func(*testing.T) *Store) func(*testing.T) *Store {
	return func(t *testing.T) *Store {
		s := start(t)
		open := s.Backend
		s.Backend = func() provider.Backend { return afterWrite{open(), s.Changed} }
		return s
	}
}

// afterWrite is a Backend that calls do after each Write.
type afterWrite struct {
	provider.Backend
	do func()
}

func (a afterWrite) Write(ctx context.Context, b provider.Batch) (int, error) {
	defer a.do()
	return a.Backend.Write(ctx, b)
}

// lockedWrites is a Backend that holds a lock during each Write.
type lockedWrites struct {
	provider.Backend
	lock sync.Locker
}

func (l lockedWrites) Write(ctx context.Context, b provider.Batch) (int, error) {
	l.lock.Lock()
	defer l.lock.Unlock()
	return l.Backend.Write(ctx, b)
}

// writeSRVAndHTTPS takes over SRV and HTTPS records that a person has written, and changes and removes them. The backend
// has to read exactly what it has written.
func (target Target) writeSRVAndHTTPS(t *testing.T) {
	const zone, name, srvName = "example.test.", "app.example.test.", "_sip._tcp.app.example.test."
	const one, two = "0 1 5060 192-0-2-9." + name, "2 300 5060 2001-db8--1." + name
	d := target.Start(t)
	b := d.Backend()
	kind := target.Kind
	for typ, byHand := range map[rota.Type]string{
		rota.TypeSRV:   srvName + " 3600 IN SRV 5 5 5060 Old.example.net.",
		rota.TypeHTTPS: name + " 3600 IN HTTPS 1 . alpn=h2 ipv4hint=192.0.2.2,192.0.2.1",
	} {
		switch takes := b.Capabilities().Takes(typ); {
		case takes == slices.Contains(kind.Lacks, typ):
			t.Fatalf("the backend takes %v, but its kind lacks %v", b.Capabilities().Types, kind.Lacks)
		case takes:
			d.Edit([]string{byHand}, nil)
		}
	}
	if !b.Capabilities().Takes(rota.TypeSRV) {
		return
	}
	read := func(sets []rota.RRset) []rota.RRset {
		keys := []rota.Key{provider.FenceKey(zone)}
		for _, s := range sets {
			keys = append(keys, s.Key())
		}
		have, err := b.Read(t.Context(), zone, keys)
		if err != nil || len(have.Blocked) > 0 {
			t.Fatalf("read: %v, blocked: %v", err, have.Blocked)
		}
		return have.Sets
	}
	fence := provider.Fence{Owner: "test", Epoch: 1, By: "00"}
	all := []string{"1 . alpn=h3,http/1.1 port=8443 ipv4hint=192.0.2.9,192.0.2.10 ipv6hint=2001:db8::1"}
	for _, step := range []struct {
		what                 string
		ttl                  uint32
		a, cname, https, srv []string
	}{
		{what: "take over", ttl: 3600, a: []string{Addr1}, https: all, srv: []string{one, two}},
		{what: "another TTL and one target less", ttl: 7200, a: []string{Addr1}, https: all, srv: []string{one}},
		{what: "a CNAME", ttl: 7200, cname: []string{"sorry.example.net."}},
		{what: "no parameters and no target", ttl: 7200, a: []string{Addr1}, https: []string{"1 ."}, srv: []string{"0 0 5060 ."}},
		{what: "other parameters and another TTL", ttl: 3600, a: []string{Addr1}, https: []string{"1 . alpn=h2"}, srv: []string{"0 0 5060 ."}},
	} {
		want := slices.DeleteFunc([]rota.RRset{
			{Name: name, Type: rota.TypeA, TTL: step.ttl, Data: step.a},
			{Name: name, Type: rota.TypeCNAME, TTL: step.ttl, Data: step.cname},
			{Name: name, Type: rota.TypeHTTPS, TTL: step.ttl, Data: step.https},
			{Name: srvName, Type: rota.TypeSRV, TTL: step.ttl, Data: step.srv},
		}, func(s rota.RRset) bool { return slices.Contains(kind.Lacks, s.Type) })
		have := read(want)
		fence = fence.Next()
		batch := provider.Batch{Zone: zone, Fence: rota.Diff(have, []rota.RRset{fence.RRset(zone)})[0], Changes: rota.Diff(have, want)}
		if n, err := b.Write(t.Context(), batch); err != nil || n != len(batch.Changes) {
			t.Fatalf("%s: wrote %d of %v: %v", step.what, n, batch.Changes, err)
		}
		if left := rota.Diff(read(want), want); len(left) > 0 {
			t.Fatalf("%s: rota would write again: %v", step.what, left)
		}
		var stored, lines []string
		for _, line := range d.Records() {
			if strings.HasSuffix(strings.Fields(line)[0], name) {
				stored = append(stored, CanonicalLine(t, line))
			}
		}
		for _, s := range want {
			for _, data := range s.Data {
				lines = append(lines, fmt.Sprintf("%s %d IN %s %s", s.Name, s.TTL, s.Type, data))
			}
		}
		if len(immutable.Except(stored, lines))+len(immutable.Except(lines, stored)) > 0 {
			t.Fatalf("%s: the zone has %q, want %q", step.what, stored, lines)
		}
	}
}
