package nameserver

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const besideStrictNames = "db TXT note\nto CNAME db\nsip CNAME _sip._tcp.db\n@ MX 10 db\n"

func withStrictNames(t *testing.T) *state.State {
	db := withRecords(service("db.example.org", "192.0.2.1"))
	other := service("other.example.org", "192.0.2.2")
	wildcard := service("*.any.example.org", "192.0.2.3")
	manual := service("manual.example.org", "192.0.2.4")
	db.Policy.Failback, other.Policy.Failback = rota.FailbackStrict, rota.FailbackStrict
	wildcard.Policy.Failback, manual.Policy.Failback = rota.FailbackStrict, rota.FailbackManual
	return configure(t, &state.State{}, nil, wildcard, db, manual, other, service("www.example.org", "192.0.2.5"))
}

func rcodeFor(t *testing.T, s *Server, question string) string {
	t.Helper()
	var m dns.Msg
	if err := m.Unpack(replyTo(s, questionFor(t, question))); err != nil {
		t.Fatal(err)
	}
	return dns.RcodeToString[m.Rcode]
}

func TestDoubtsWithholdOnlyStrictAddresses(t *testing.T) {
	st, zones := withStrictNames(t), []Zone{zoneOf("example.org.", besideStrictNames)}
	usual := serverOf(t, Options{Zones: zones, State: fixed(st), Draw: first})
	s := serverOf(t, Options{Zones: zones, State: fixed(st), Draw: first, Doubts: new(Doubts)})
	ofDB := []string{"db A", "db AAAA", "db HTTPS", "_sip._tcp.db SRV", "to A", "sip SRV"}
	ofOthers := []string{"other A", "x.any A"}
	check := func(withheld bool, questions ...string) {
		t.Helper()
		for _, q := range questions {
			if withheld {
				diff(t, q, rcodeFor(t, s, q), "SERVFAIL")
			} else {
				diff(t, q, answerFor(t, s, q, ""), answerFor(t, usual, q, ""))
			}
			sameAnswers(t, s.source.Load(), questionFor(t, q), true, 1)
		}
	}
	check(true, ofDB...)
	check(true, ofOthers...)
	check(false, "www A", "manual A", "db TXT", "db MX", "other HTTPS", "to CNAME", "missing A")
	now := s.source.Load()
	diff(t, "addresses beside the MX record", len(ask(now.index, st, "example.org.", "MX", first).additional), 0)

	transferred := now.rrsets(now.index.views["example.org."], "db.example.org.")
	diff(t, "a transfer has the address", strings.Contains(strings.Join(lines(transferred[0]), ""), "192.0.2.1"), true)
	prerequisite := rota.Key{Name: "db.example.org.", Type: rota.TypeA}
	diff(t, "an update sees the address", len(liveNames{now.index, st}.dataOf("example.org.", prerequisite)), 1)

	s.SetZones([]Zone{zoneOf("example.org.", besideStrictNames+"new TXT edit\n")})
	check(true, ofDB...)

	s.SetDoubts(&Doubts{Except: map[rota.Name]bool{"db.example.org.": true}})
	check(false, ofDB...)
	check(true, ofOthers...)

	s.SetDoubts(nil)
	check(false, ofOthers...)
}

func TestStoredAnswersWithholdStrictNamesInACluster(t *testing.T) {
	st := withStrictNames(t)
	s := serverOf(t, Options{Zones: []Zone{exampleZone()}, State: func() *state.State { return st }})
	journal := journalOf(t, s)
	for _, step := range []struct {
		node state.Node
		want string
	}{
		{state.Node{ID: "a", Name: "a"}, "NOERROR"},
		{state.Node{ID: "b", Name: "b"}, "SERVFAIL"},
		{state.Node{ID: "b", Gone: true}, "NOERROR"},
	} {
		st = apply(t, st, state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventNodes, Nodes: []state.Node{step.node}})
		s.Refresh()
		next := restartedFrom(t, written(t, journal))
		for _, q := range []string{"db A", "_sip._tcp.db SRV", "x.any A"} {
			diff(t, q, rcodeFor(t, next, q), step.want)
		}
		diff(t, "www A", rcodeFor(t, next, "www A"), "NOERROR")
	}
}
