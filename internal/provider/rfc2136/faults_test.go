package rfc2136

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// rolledKey is what an operator rolls to.
func rolledKey() peers.Key {
	return peers.Key{Name: "rota-2027", Algorithm: "hmac-sha512", Secret: "YW5vdGhlciBzZWNyZXQgb2YgdGhlIHJvdGEgdGVzdHM="}
}

func ours(k peers.Key) *provider.TSIGKey {
	return &provider.TSIGKey{Name: k.Name, Algorithm: k.Algorithm, Secret: k.Secret}
}

// spoiltUpdates is U8: answers to updates are truncated, invalid or late. Each change is made once, and no wrong
// record stays.
func spoiltUpdates(t *testing.T, x *testServer) {
	x.writeTimeout = lostAfter
	type answer func([]byte) [][]byte
	for name, spoil := range map[string]answer{
		"cut":  func(w []byte) [][]byte { return [][]byte{w[:len(w)/2]} },
		"junk": func([]byte) [][]byte { return [][]byte{bytes.Repeat([]byte{0xc0, 0x0c}, 600)} },
		"big": func(w []byte) [][]byte {
			return [][]byte{append(bytes.Clone(w), bytes.Repeat([]byte{0}, 60_000)...)}
		},
		"TC": func(w []byte) [][]byte {
			w = bytes.Clone(w)
			w[2] |= 0x02
			return [][]byte{w}
		},
		"gone": func([]byte) [][]byte { return nil },
	} {
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		p := providertest.Run(t, providertest.FastOptions(w, x.backend(func(o *Options) { o.Transport = TransportTCP })), 1)
		testhelp.Until(t, name+": first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
		serial := x.server.Serial("example.test.")
		var spoilt atomic.Int32
		x.proxy.Set(func(p peers.Packet) [][]byte {
			if !p.Query && p.Update() && spoilt.Add(1) == 1 {
				return spoil(p.Wire)
			}
			return [][]byte{p.Wire}
		})
		w.Down("192.0.2.2")
		testhelp.Until(t, name+": the change", x.holds("www.example.test.", dns.TypeA, "192.0.2.1"))
		testhelp.Until(t, name+": settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
		if spoilt.Load() == 0 {
			t.Errorf("%s: no answer was spoilt", name)
		}
		if now := x.server.Serial("example.test."); now != serial+1 {
			t.Errorf("%s: the serial went from %d to %d, want one step", name, serial, now)
		}
		if r := providertest.ReasonCode(p.Publisher); r != "" {
			t.Errorf("%s: %s stays", name, r)
		}
		x.proxy.Set(peers.Pass)
		p.Stop()
	}
}

// restoredBackup is U10: the zone is restored from a backup with an older fence of ours while the writer runs.
func restoredBackup(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	o := providertest.FastOptions(w, x.backend())
	o.ReadEvery = 100 * time.Millisecond
	p := providertest.Run(t, o, 3)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	var backup []string
	for _, rr := range x.server.Dump("example.test.") {
		if !strings.Contains(rr, " SOA ") && !strings.Contains(rr, " NS ns1.example") && !strings.HasPrefix(rr, "ns1.") {
			backup = append(backup, rr)
		}
	}
	old := x.fence()
	w.Down("192.0.2.1")
	testhelp.Until(t, "a later write", x.holds("www.example.test.", dns.TypeA, "192.0.2.2"))
	written := time.Now() // the round that wrote ends after this
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, written) })
	if now := x.fence(); now.Seq <= old.Seq {
		t.Fatalf("the fence went from %v to %v", old, now)
	}
	x.server.SetZone(peers.Zone{Name: "example.test.", Text: strings.Join(backup, "\n")})
	testhelp.Until(t, "it converges", x.holds("www.example.test.", dns.TypeA, "192.0.2.2"))
	testhelp.Until(t, "the repair is counted", func() bool { return p.Status().Zones[0].Repairs >= 1 && providertest.ReasonCode(p.Publisher) == "" })
}

// emptiedZone is U11: the server loses all records of the zone, then the zone, then gets a new one. Another zone is
// not affected.
func emptiedZone(t *testing.T, x *testServer) {
	late := publishtest.Service("www.late.test", "192.0.2.1")
	late.Zone = "late.test."
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2"), late).Up("192.0.2.1", "192.0.2.2")
	o := providertest.FastOptions(w, x.backend())
	o.ReadEvery = 100 * time.Millisecond
	p := providertest.Run(t, o, 3)
	testhelp.Until(t, "first write", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
	x.server.SetZone(peers.Zone{Name: "example.test."})
	testhelp.Until(t, "records are made again", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
	code := func() provider.Code {
		for _, z := range p.Status().Zones {
			if z.Zone == "late.test." && len(z.Reasons) > 0 {
				return z.Reasons[0].Code
			}
		}
		return ""
	}
	testhelp.Until(t, "the missing zone is named", func() bool { return code() == provider.CodeNoZone })
	w.Down("192.0.2.2")
	testhelp.Until(t, "the other zone goes on", x.holds("www.example.test.", dns.TypeA, "192.0.2.1"))
	x.server.SetZone(peers.Zone{Name: "late.test."})
	testhelp.Until(t, "the zone that came", x.holds("www.late.test.", dns.TypeA, "192.0.2.1"))
}

// twoTargets is U12: a service has two publishers, and one server is down. The other is not affected, and the first
// gets all changes later.
func twoTargets(t *testing.T, x *testServer) {
	v := publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")
	v.Publish = []string{publishtest.Publisher, "q"}
	w := publishtest.NewSource(t, v).Up("192.0.2.1", "192.0.2.2")
	other := newTestServer(t, x.server.Kind)
	alive := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	o := providertest.FastOptions(w, other.backend(func(o *Options) { o.Timeout = lostAfter }))
	o.Name = "q"
	dead := providertest.Run(t, o, 1)
	both := func(want ...string) func() bool {
		return func() bool {
			return x.holds("www.example.test.", dns.TypeA, want...)() && other.holds("www.example.test.", dns.TypeA, want...)()
		}
	}
	testhelp.Until(t, "both", both("192.0.2.1", "192.0.2.2"))
	other.server.Kill()
	w.Down("192.0.2.1")
	testhelp.Until(t, "the one that lives", x.holds("www.example.test.", dns.TypeA, "192.0.2.2"))
	testhelp.Until(t, "it is content", func() bool {
		return providertest.Settled(alive.Publisher, w.State().At()) && providertest.ReasonCode(alive.Publisher) == ""
	})
	testhelp.Until(t, "the dead one says so", func() bool { return providertest.ReasonCode(dead.Publisher) == provider.CodeUnreachable })
	other.server.Restart()
	testhelp.Until(t, "it catches up", both("192.0.2.2"))
}

// rolledKeys is U17: a key is replaced, either first at the server or first at rota. All changes are still made.
func rolledKeys(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	old, fresh := peers.DefaultKey(), rolledKey()
	p := providertest.Run(t, providertest.FastOptions(w, x.backend(func(o *Options) { o.Key, o.OldKey = ours(fresh), ours(old) })), 1)
	testhelp.Until(t, "with the old key", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	for i, keys := range [][]peers.Key{{old, fresh}, {fresh}, {old}} {
		x.server.SetKeys(keys...)
		if i%2 == 0 {
			w.Down("192.0.2.1")
			testhelp.Until(t, "a removal", x.holds("www.example.test.", dns.TypeA, "192.0.2.2"))
		} else {
			w.Up("192.0.2.1")
			testhelp.Until(t, "a return", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
		}
		testhelp.Until(t, "settled", func() bool {
			return providertest.Settled(p.Publisher, w.State().At()) && providertest.ReasonCode(p.Publisher) == ""
		})
	}
	if _, err := New(Options{Servers: []string{"192.0.2.1"}, OldKey: ours(old)}); err == nil {
		t.Error("an old key alone is taken")
	}
}

// killedAfterWrite is U20: the process ends after a write and before it is recorded. The next one finds the records
// and changes nothing.
func killedAfterWrite(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	first := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(first.Publisher, w.State().At()) })
	first.Stop()
	o := providertest.FastOptions(w, x.backend())
	written := make(chan struct{})
	o.Record = func(ctx context.Context, _ state.Published) error {
		close(written)
		<-ctx.Done()
		return ctx.Err()
	}
	killed := providertest.Run(t, o, 2)
	w.Down("192.0.2.1")
	<-written
	killed.Stop()
	before := x.server.Dump("example.test.")
	next := providertest.Run(t, providertest.FastOptions(w, x.backend()), 3)
	testhelp.Until(t, "the next one", func() bool { return providertest.Settled(next.Publisher, w.State().At()) })
	quiet := func(rr string) bool { return strings.Contains(rr, " SOA ") || strings.HasPrefix(rr, "_rota.") }
	if diff := cmp.Diff(slices.DeleteFunc(before, quiet), slices.DeleteFunc(x.server.Dump("example.test."), quiet)); diff != "" {
		t.Errorf("the next one changed the zone:\n%s", diff)
	}
	if s := next.Status().Zones[0]; s.Changes != 0 || s.Writes != 0 {
		t.Errorf("the next one made %d changes in %d writes", s.Changes, s.Writes)
	}
}

// flood is U22: changes come faster than the zone may be written. Few messages are sent, and the newest records are
// written at the end.
func flood(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	o := providertest.FastOptions(w, x.backend())
	o.MinGap = 200 * time.Millisecond
	p := providertest.Run(t, o, 1)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	var sent updateRecorder
	x.proxy.Set(sent.rule(false))
	began := time.Now()
	for range 500 {
		w.Down("192.0.2.1")
		w.Up("192.0.2.1")
	}
	w.Down("192.0.2.1")
	testhelp.Until(t, "the last state", func() bool {
		// A round during the flood may have written these records. Then the last change needs none.
		return x.holds("www.example.test.", dns.TypeA, "192.0.2.2")() && !p.Status().Zones[0].LastRight.Before(w.State().At())
	})
	most := 2 + int(time.Since(began)/o.MinGap)
	if n, _ := sent.count(); n > most {
		t.Errorf("%d messages for 1001 changes in %v, want at most %d", n, time.Since(began), most)
	}
}
