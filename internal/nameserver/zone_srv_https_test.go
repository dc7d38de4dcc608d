package nameserver

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func withRecords(s rota.Service) rota.Service {
	s.Records = &rota.DerivedRecords{
		HTTPS: &rota.HTTPSRecord{ALPN: []string{"h2", "h3"}, Port: 8443, Hints: true}, SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}},
	}
	return s
}

// TestDerivedRecords: HTTPS and SRV follow health under the serial of the addresses, and the names of targets follow the configuration.
func TestDerivedRecords(t *testing.T) {
	var log strings.Builder
	st := configure(t, &state.State{}, nil, withRecords(service("www.example.org", "192.0.2.1", "192.0.2.2*3")))
	s := serverOf(t, Options{
		Zones: []Zone{zoneOf("example.org.", "www HTTPS 2 other\nto CNAME 192-0-2-1.www\n")}, State: func() *state.State { return st }, Draw: first,
		Log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	serials := map[uint32]bool{}
	check := func(when string, want map[string]string) {
		t.Helper()
		s.Refresh()
		for question, answer := range want {
			diff(t, when+": "+question, answerFor(t, s, question, ""), answer)
			sameAnswers(t, s.source.Load(), questionFor(t, question), true, 1)
		}
		serial := s.source.Load().prepared.serials.get(0)
		diff(t, when+": the serial is an old one", serials[serial], false)
		serials[serial] = true
	}
	check("all are up", map[string]string{
		"www HTTPS":         "1 . alpn=h2,h3 port=8443 ipv4hint=192.0.2.1,192.0.2.2",
		"_sip._tcp.www SRV": "0 1 5060 192-0-2-1.www 0 3 5060 192-0-2-2.www +192.0.2.1 +192.0.2.2",
		"_sip._tcp.www A":   "NOERROR", "_tcp.www SRV": "NOERROR", "_x._tcp.www SRV": "NXDOMAIN", "192-0-2-1.www AAAA": "NOERROR",
		"to A": "192-0-2-1.www 192.0.2.1", "192-0-2-3.www A": "NXDOMAIN",
	})
	if reply := replyTo(s, questionFor(t, "_sip._tcp.www SRV")); !bytes.Contains(reply, wireName("192-0-2-2.www.example.org.")) {
		t.Errorf("the target is compressed, against RFC 2782: %q", reply)
	}
	st = judge(t, st, "192.0.2.1")
	check("one is down", map[string]string{
		"www A": "192.0.2.2", "www HTTPS": "1 . alpn=h2,h3 port=8443 ipv4hint=192.0.2.2", "_sip._tcp.www SRV": "0 3 5060 192-0-2-2.www +192.0.2.2",
		"192-0-2-1.www A": "192.0.2.1",
	})
	st = configure(t, st, nil, withRecords(service("www.example.org", "192.0.2.2", "192.0.2.3")))
	check("one is replaced", map[string]string{"192-0-2-1.www A": "NXDOMAIN", "to A": "192-0-2-1.www", "192-0-2-3.www A": "192.0.2.3"})
	st = configure(t, st, nil, service("www.example.org", "192.0.2.2", "192.0.2.3"))
	check("without records", map[string]string{"www HTTPS": "2 other", "_tcp.www SRV": "NXDOMAIN", "192-0-2-3.www A": "NXDOMAIN"})
	diff(t, "warnings about the static record", strings.Count(log.String(), "type=HTTPS"), 1)
}

func TestStickyHints(t *testing.T) {
	s := serverOf(t, steering(t, "", withRecords(withPick(service("www.example.org", "192.0.2.1", "192.0.2.2"), rota.PickSticky))))
	for i := range 20 {
		prefix := fmt.Sprintf("11.0.%d.0/24", i)
		diff(t, prefix, answerFor(t, s, "www HTTPS", prefix), "1 . alpn=h2,h3 port=8443 ipv4hint="+answerFor(t, s, "www A", prefix))
	}
}

func TestSRVNameMovesBetweenServices(t *testing.T) {
	st, err := new(state.State).Apply(state.Event{Index: 1, Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	if err != nil {
		t.Fatal(err)
	}
	s := serverOf(t, Options{Zones: []Zone{zoneOf("example.org.", "")}, State: func() *state.State { return st }, Draw: first})
	answers := []string{"0 1 389 192-0-2-1.a +192.0.2.1", "0 1 389 192-0-2-2.b +192.0.2.2", "NXDOMAIN"}
	for _, owner := range []int{0, 1, 0, 2} {
		services := []rota.Service{service("a.example.org", "192.0.2.1"), service("b.example.org", "192.0.2.2")}
		if owner < len(services) {
			services[owner].Records = &rota.DerivedRecords{SRV: []rota.SRVRecord{{Name: "_ldap._tcp", Domain: "example.org.", Port: 389}}}
		}
		st = configure(t, st, nil, services...)
		s.Refresh()
		diff(t, "SRV", answerFor(t, s, "_ldap._tcp SRV", ""), answers[owner])
	}
	diff(t, "the name above", answerFor(t, s, "_tcp SRV", ""), "NXDOMAIN")
}
