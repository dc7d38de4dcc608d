package nameserver

import (
	"bytes"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func wireOf(z Zone) []byte {
	b, err := (&dns.Msg{Answer: append([]dns.RR{&z.SOA}, z.Records...)}).Pack()
	if err != nil {
		panic(err)
	}
	return b[headerSize:]
}

// The server answers from its file only while the State has no records, and its serial never falls.
func TestZonesOfState(t *testing.T) {
	version := func(target string) Zone {
		z := zoneOf("a.test.", "@ MX 1 "+target+".\n")
		z.Hash, z.SOA.Serial = target, 0
		return z
	}
	st := &state.State{}
	s, err := New(Options{Zones: []Zone{version("first")}, State: func() *state.State { return st }})
	if err != nil {
		t.Fatal(err)
	}
	apply := func(e state.Event) {
		e.Index, e.At = st.Index()+1, time.Unix(1e9, 0)
		if st, err = st.Apply(e); err != nil {
			t.Fatal(err)
		}
		s.Refresh()
	}
	lead := func(format int) { apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: format}}) }
	edit := func(target string, room int) {
		z := rota.StaticZone{Name: "a.test.", Hash: target, Records: wireOf(version(target))}
		apply(state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true, Zones: []rota.StaticZone{z.Within(&room)}}})
	}
	for _, tt := range []struct {
		name   string
		do     func()
		want   string
		serial uint32
	}{
		{"a reload beside older nodes", func() { s.SetZones([]Zone{version("second")}) }, "second.", 2},
		{"the upgrade", func() { lead(7); edit("second", 1000) }, "second.", 1e9},
		{"a file that is not in force", func() { s.SetZones([]Zone{version("file")}) }, "second.", 1e9},
		{"an edit that is too large", func() { edit("large", 0) }, "file.", 1e9 + 1},
		{"an edit on another node", func() { edit("other", 1000) }, "other.", 1e9 + 2},
		{"a downgrade", func() { lead(6) }, "file.", 1e9 + 3},
	} {
		tt.do()
		now := s.source.Load()
		got := ask(now.index, now.state, "a.test", "MX", first).answer[0].(*dns.MX).Mx
		if serial := ask(now.index, now.state, "a.test", "SOA", first).answer[0].(*dns.SOA).Serial; got != tt.want || serial != tt.serial {
			t.Errorf("%s: %s with serial %d, want %s with %d", tt.name, got, serial, tt.want, tt.serial)
		}
	}
}

func FuzzUnpackZone(f *testing.F) {
	wire := wireOf(zoneOf("a.test.", `@ CAA 0 issue "a\\b"`+"\n"+`a\.b TXT "\000" ""`+"\nc DNAME d\n@ HTTPS 1 . alpn=h2\n"))
	if z, err := unpackZone(rota.StaticZone{Records: wire}); err != nil || !bytes.Equal(wireOf(z), wire) {
		f.Fatalf("other records than were packed: %v, %v", z.Records, err)
	}
	f.Add(wire)
	f.Add(wire[:len(wire)-1])
	f.Fuzz(func(_ *testing.T, wire []byte) {
		if z, err := unpackZone(rota.StaticZone{Records: wire}); err == nil {
			indexZone(z)
		}
	})
}
