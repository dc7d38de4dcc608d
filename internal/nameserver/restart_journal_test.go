package nameserver

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func journalOf(t testing.TB, s *Server) *Journal {
	return &Journal{Server: s, Path: filepath.Join(t.TempDir(), "answers")}
}

// written updates a journal as of event 1, and returns its content.
func written(t rapid.TB, j *Journal) []byte {
	t.Helper()
	if err := j.Write(1); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(j.Path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func storedBy(t testing.TB, s *Server) []byte { return written(t, journalOf(t, s)) }

func restartedFrom(t rapid.TB, journal []byte) *Server {
	t.Helper()
	s, err := readJournal(journal, 1, bothKeys)
	if err != nil {
		t.Fatal(err)
	}
	s.opts.Draw = first
	return s
}

func lookedUp(s *Server, query []byte, seed uint64) []byte {
	now := s.source.Load()
	reply, _ := respond(now.index, now.state, query, resolver(true), seeded(seed))
	return reply
}

func sameAfterRestart(t rapid.TB, before, after *Server, query []byte, seed uint64) {
	t.Helper()
	if got, want := lookedUp(after, query, seed), lookedUp(before, query, seed); !bytes.Equal(got, want) {
		t.Fatalf("stored %s\nbefore %s", messageText(t, got), messageText(t, want))
	}
}

// TestStoredAnswers: all answers are the same after they were stored.
func TestStoredAnswers(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	forTestData(t, func(t *testing.T, s *Server, _ string, names []string) {
		after := restartedFrom(t, storedBy(t, s))
		for _, n := range names {
			for i, p := range queries(t, n) {
				sameAfterRestart(t, s, after, p, uint64(i))
			}
		}
	})
}

// TestStoredNamesWithAnyOctet: names with escapes are found again, and none breaks a line of the journal.
func TestStoredNamesWithAnyOctet(t *testing.T) {
	zone := exampleZone()
	var services []rota.Service
	for octet := range 256 {
		n := rota.MustParseName(fmt.Sprintf(`x\%03d%[1]d.example.org`, octet)).String()
		services = append(services, service(n, "192.0.2.1"))
		zone.Records = append(zone.Records, &dns.CNAME{Hdr: dns.RR_Header{Name: "to." + n, Rrtype: dns.TypeCNAME, Class: dns.ClassINET}, Target: n})
	}
	s := serverOf(t, Options{Zones: []Zone{zone}, State: fixed(stateOf(t, services))})
	after := restartedFrom(t, storedBy(t, s))
	for _, v := range services {
		sameAfterRestart(t, s, after, packed(t, "to."+v.Name.String(), dns.TypeA), 1)
	}
}

// TestJournalFollowsEvents: after any events, the appended changes give the answers of the server.
func TestJournalFollowsEvents(t *testing.T) {
	testhelp.NoRace(t)
	subnets, path := []string{"", "203.0.113.0/24", "10.1.0.0/16", "9.9.9.0/24", "2001:db8::/56"}, journalOf(t, nil).Path
	property.Check(t, func(rt *rapid.T) {
		st, names, rnd := &state.State{}, []rota.Name{"example.org."}, seeded(rapid.Uint64().Draw(rt, "seed"))
		s := serverOf(rt, Options{ECS: true, Zones: []Zone{exampleZone()}, State: func() *state.State { return st }})
		j := &Journal{Server: s, Path: path}
		randomstate.WalkSteered(rt, func(next *state.State) {
			st = next
			s.Refresh()
			if rnd(6) > 0 { // one write may have several events
				return
			}
			for v := range st.ServiceList().All() {
				names = slices.Concat(names, v.DerivedNames(), []rota.Name{v.Name, "_tcp." + v.Name})
			}
			names = append(names, namesIn(s.source.Load().index.claims)...)
			names = slices.Compact(slices.Sorted(slices.Values(names)))
			after := restartedFrom(rt, written(rt, j))
			for _, n := range names {
				for _, qt := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeHTTPS, dns.TypeSRV} {
					sameAfterRestart(rt, s, after, packed(t, n.String(), qt, withSubnet(subnets[rnd(uint64(len(subnets)))])), rnd(100))
				}
			}
		})
	})
}

// TestJournalSize: a change costs what it changes, and the file does not grow without end.
func TestJournalSize(t *testing.T) {
	st := stateOf(t, append(benchServices(100), service("www.example.org", "198.51.100.1", "198.51.100.2")))
	j := journalOf(t, serverOf(t, Options{Zones: []Zone{exampleZone()}, State: func() *state.State { return st }}))
	before := written(t, j)
	st = judge(t, st, "198.51.100.1")
	j.Server.Refresh()
	diff(t, "new lines: service, serial, end", bytes.Count(bytes.TrimPrefix(written(t, j), before), []byte("\n")), 3)
	diff(t, "the limit in bytes", j.limit, int64(2*len(before)+1<<20))
	j.limit = int64(len(before))
	diff(t, "lines of the service above the limit", bytes.Count(written(t, j), []byte("\nwww.")), 1)
}

// TestJournalOfFirstVersion: later versions must answer from this file. Do not write it again.
func TestJournalOfFirstVersion(t *testing.T) {
	text, err := os.ReadFile("testdata/journal1")
	if err != nil {
		t.Fatal(err)
	}
	s := restartedFrom(t, text)
	for question, want := range map[string]string{
		"www A":             "192.0.2.3 /7",
		"to A":              "plain 192.0.2.9 /0",
		"out A":             "cdn.example.net. /0",
		"nope A":            "NXDOMAIN /0",
		"www HTTPS":         "1 . alpn=h2,h3 port=8443 ipv4hint=192.0.2.3 /7",
		"_sip._tcp.www SRV": "1 1 5060 192-0-2-3.www 2 1 5060 192-0-2-1.www +192.0.2.1 +192.0.2.3 /7",
	} {
		diff(t, question, answerFor(t, s, question, "9.9.9.0/24"), want)
	}
}

// TestJournalRefused: nothing is answered from a journal that is cut off, damaged, outdated, or of a later format.
func TestJournalRefused(t *testing.T) {
	whole := storedBy(t, serverOf(t, steering(t, "", nearest("www.example.org"))))
	refused := func(text []byte, index uint64) {
		if _, err := readJournal(text, index, nil); err == nil {
			t.Fatalf("accepted for event %d: %s", index, text)
		}
	}
	for i := range whole {
		refused(whole[:i], 1)
		refused(slices.Concat(whole[:i], []byte{whole[i] ^ 0x55}, whole[i+1:]), 1)
	}
	refused(whole, 2)
	refused(withEnd(strings.Replace(string(whole), `"format":1`, `"format":2`, 1)), 1)
}

func withEnd(lines string) []byte {
	return fmt.Appendf([]byte(lines), journalEnd, 1, crc32.ChecksumIEEE([]byte(lines)))
}

// FuzzJournal: no journal ends the process, even with the right checksum.
func FuzzJournal(f *testing.F) {
	f.Add(string(storedBy(f, serverOf(f, steering(f, "to CNAME www\n", nearest("www.example.org"))))))
	f.Fuzz(func(t *testing.T, lines string) {
		if s, err := readJournal(withEnd(lines), 1, nil); err == nil {
			replyTo(s, questionFor(t, "www A"))
		}
	})
}

// TestJournalCannotBeWritten: no outdated answers stay, as on a full disk, and the next write is complete.
func TestJournalCannotBeWritten(t *testing.T) {
	j := journalOf(t, serverOf(t, steering(t, "", nearest("www.example.org"))))
	if err := os.Mkdir(j.Path, 0o700); err != nil { // no file can replace a directory
		t.Fatal(err)
	}
	if j.Write(1) == nil {
		t.Error("no error")
	}
	if _, err := os.Stat(j.Path); !os.IsNotExist(err) {
		t.Errorf("what could not be replaced is still there: %v", err)
	}
	restartedFrom(t, written(t, j))
}

// TestStoringGathersGroups: after many changes, a Journal replaces the table by a gathered one. Queries may still read the old one, so it stays as it is.
func TestStoringGathersGroups(t *testing.T) {
	s, err := New(Options{Zones: []Zone{exampleZone()}, State: fixed(stateOf(t, benchServices(2000)))})
	if err != nil {
		t.Fatal(err)
	}
	before := s.source.Load().prepared
	group := before.groups.get(0)
	storedBy(t, s)
	after := s.source.Load().prepared
	if moved := after.groups.get(0); after.replaced != 0 || &moved[0] == &group[0] || !bytes.Equal(moved, group) {
		t.Error("the groups were not gathered")
	}
	if &before.groups.get(0)[0] != &group[0] {
		t.Error("the old table has changed")
	}
}
