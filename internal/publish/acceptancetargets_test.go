package publish

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// acceptanceTarget is a backend under test with its DNS.
type acceptanceTarget struct {
	kind    settings.PublisherKind
	real    bool // it has a real server or program, so it uses real time
	start   func(*testing.T) *watchedDNS
	without map[string]string // cases that cannot apply, and why
}

// watchedDNS is a DNS with the zone example.test. Records are lines as in fakeAPI.
type watchedDNS struct {
	backend func() Backend
	records func() []string
	edit    func(add, remove []string)
	// watch has a function called after each request that may change records, before rota gets the answer.
	watch func(func())
	// addUnknown gives the zone records of types that rota does not know. Nil: it has only known ones.
	addUnknown func()
}

// unknownRecord has a type for private use (RFC 6895 §3.1).
const unknownRecord = `private.example.test. 300 IN TYPE65280 \# 2 abcd`

// rareRecord stands in for unknownRecord at PowerDNS, which refuses an update with that.
const rareRecord = `private.example.test. 300 IN SSHFP 1 1 123456789abcdef67890123456789abcdef67890`

func withForeign[F fakeAPI](start func(testing.TB, ...string) F) func(testing.TB) fakeAPI {
	return func(t testing.TB) fakeAPI { return start(t, apiForeign...) }
}

func onAPI(start func(testing.TB) fakeAPI) func(*testing.T) *watchedDNS {
	return func(t *testing.T) *watchedDNS {
		f := start(t)
		d := &watchedDNS{
			backend: func() Backend { return f.backend(t) },
			records: func() []string { return f.records("example.test.") },
			edit:    func(add, remove []string) { f.edit("example.test.", add, remove) },
			watch:   f.watch,
		}
		d.addUnknown = func() {
			if !f.fail(apiAlien, -1) {
				t.Fatalf("the fake cannot play %q", apiAlien)
			}
		}
		return d
	}
}

// onServer writes to a real server, by the program command if there is one.
func onServer(kind peers.Kind, command string) func(*testing.T) *watchedDNS {
	return func(t *testing.T) *watchedDNS {
		x := newTestServer(t, kind)
		unknown := unknownRecord
		if kind == peers.PowerDNS {
			unknown = rareRecord
		}
		// By TCP, because a message that UDP repeats would be applied again after a case has undone it.
		servers := RFC2136Options{Servers: []string{x.proxy.Addr()}, Key: ours(peers.DefaultKey()), Timeout: time.Minute, Transport: TransportTCP}
		return &watchedDNS{
			backend: func() Backend {
				var b Backend
				b, err := NewRFC2136(servers)
				if command != "" {
					path := peers.Program(t, command, map[string]string{"nsupdate": "bind9-dnsutils", "knsupdate": "knot-dnsutils"}[command])
					b, err = NewNSUpdate(NSUpdateOptions{Command: []string{path}, Timeout: time.Minute, Run: commands, Servers: servers})
				}
				if err != nil {
					t.Fatal(err)
				}
				return b
			},
			records: func() []string {
				return slices.DeleteFunc(x.server.Dump("example.test."), func(rr string) bool { return strings.Contains(rr, " SOA ") })
			},
			edit:       func(add, remove []string) { x.server.Update("example.test.", remove, add) },
			addUnknown: func() { x.server.Update("example.test.", nil, []string{unknown}) },
			watch: func(look func()) {
				x.proxy.Set(func(p peers.Packet) [][]byte {
					if !p.Query && p.Update() {
						look()
					}
					return [][]byte{p.Wire}
				})
			},
		}
	}
}

func onStore(start func(*testing.T) *store) func(*testing.T) *watchedDNS {
	return func(t *testing.T) *watchedDNS {
		s := start(t)
		d := &watchedDNS{
			backend: s.backend, records: s.records, edit: func(add, remove []string) { s.edit(remove, add) },
			watch: func(look func()) { s.after = look },
		}
		if !s.onlyKnownTypes {
			d.addUnknown = func() { s.edit(nil, []string{unknownRecord}) }
		}
		return d
	}
}

// writesInOneStep is for a store that gets no requests: its Write replaces a file or a value.
func writesInOneStep(start func(*testing.T) *store) func(*testing.T) *store {
	return func(t *testing.T) *store {
		s := start(t)
		open := s.backend
		s.backend = func() Backend { return afterWrite{open(), s.changed} }
		return s
	}
}

// afterWrite is a Backend that calls do after each Write.
type afterWrite struct {
	Backend
	do func()
}

func (a afterWrite) Write(ctx context.Context, b Batch) (int, error) {
	defer a.do()
	return a.Backend.Write(ctx, b)
}
