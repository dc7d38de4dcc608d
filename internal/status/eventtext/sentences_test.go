package eventtext

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestEachKindOfEventHasASentence(t *testing.T) {
	const www = rota.Name("www.test.")
	endpoint := rota.EndpointID{Service: www, Address: netip.MustParseAddr("192.0.2.1")}
	drain := []rota.Override{{Endpoint: endpoint, Action: rota.ActionDrain, Author: "ann"}}
	host := []rota.Registration{{Host: "web1", Addresses: []netip.Addr{endpoint.Address}}}
	write := rota.Change{Old: rota.RRset{Name: www, Data: []string{"x"}}, New: rota.RRset{Name: www, Data: []string{"y"}}}
	events := map[string]state.Event{
		"ams loaded the configuration, with 0 services.": {Kind: state.EventSpec, Actor: "ams", Spec: &rota.Spec{}},
		"rota loaded the configuration, with changes to www.test (removed).": {
			Kind: state.EventSpec, Edit: &state.SpecEdit{Gone: []rota.Name{www}},
		},
		"No address in an answer changed.": {Kind: state.EventVerdicts},
		"Planned maintenance took out 192.0.2.1 in www.test.": {
			Kind: state.EventOverride, Actor: "ams", Author: rota.PlannedAuthor, Reason: "of another window", Overrides: drain,
		},
		"ann drained 192.0.2.1 in www.test (“repair”).": {
			Kind: state.EventOverride, Actor: "unix:1000", Overrides: drain, Reason: "repair",
		},
		"token:ci drained 192.0.2.1 in www.test.":           {Kind: state.EventOverride, Actor: "token:ci", Overrides: drain},
		"root ended the override of 192.0.2.1 in www.test.": {Kind: state.EventLift, Actor: "unix:0", Lift: []rota.EndpointID{endpoint}},
		"root ended the freeze, so answers follow the checks again.": {
			Kind: state.EventThaw, Actor: "unix:0", Reason: "thawed by root",
		},
		"root ended the freeze, so answers follow the checks again (“thawed by ann”).": { // with sudo
			Kind: state.EventThaw, Actor: "unix:0", Reason: "thawed by ann",
		},
		"token:ci ended the override of 192.0.2.1 in www.test.": {
			Kind: state.EventLift, Actor: "token:ci", Reason: "lifted by ci", Lift: []rota.EndpointID{endpoint},
		},
		"ann ended the override of 192.0.2.1 in www.test (“repaired by ann”).": {
			Kind: state.EventLift, Actor: "ann", Reason: "repaired by ann", Lift: []rota.EndpointID{endpoint},
		},
		"A time limit ended.": {Kind: state.EventTick},
		"Zone test continues above serial 7, which a secondary has.": {
			Kind: state.EventSerial, Serial: &state.ZoneSerial{Zone: "test.", Serial: 7},
		},
		"After the upgrade, all nodes continue from the leader's state, and all zones get a new serial.": {
			Kind: state.EventSerial, Serial: &state.ZoneSerial{Serial: 7},
		},
		"Node ams is the leader.": {Kind: state.EventLead, Lead: &state.Lead{Node: "ams"}},
		"Publisher bind changed the records of www.test (removed x; added y).": {
			Kind: state.EventPublished, Published: &state.Published{Publisher: "bind", Changes: []rota.Change{write}},
		},
		"The checks now run on ams.":                                         {Kind: state.EventVantages, Vantages: []rota.Vantage{{Name: "ams"}}},
		"Node fra was removed from the cluster.":                             {Kind: state.EventNodes, Nodes: []state.Node{{Name: "fra", Gone: true}}},
		"ann restored a backup, in which rota is frozen.":                    {Kind: state.EventRestore, Actor: "ann", Frozen: &rota.Freeze{}},
		"ann froze rota, so answers no longer change automatically (“a b”).": {Kind: state.EventFreeze, Actor: "ann", Reason: "a b"},
		"ann ended the freeze, so answers follow the checks again.":          {Kind: state.EventThaw, Actor: "proxy:ann"},
		"ann told bind to stop writing to test and hand it over to b.": {
			Kind: state.EventInstruct, Actor: "ann",
			Instruction: &state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "test.", To: "b"},
		},
		"ci registered web1 (192.0.2.1).":       {Kind: state.EventRegister, Actor: "ci", Registrations: host},
		"ci deregistered web1 (192.0.2.1).":     {Kind: state.EventDeregister, Actor: "ci", Registrations: host},
		"key:k sent a dynamic update for test.": {Kind: state.EventUpdate, Actor: "key:k", Update: &state.Update{Zone: "test."}},
		"Agent nyc joined the cluster.":         {Kind: state.EventJoin, Join: &state.Join{Agent: "nyc"}},
		"ann began a step in the change of the cluster's CA: the old CA is no longer trusted.": {
			Kind: state.EventAuthority, Actor: "ann", Authority: &state.Authority{},
		},
		"The source files no longer has www.test.": {
			Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "files", Gone: []rota.Name{www}},
		},
		"ci used the API: deleted what the API had added to www.test.": {
			Kind: state.EventService, Actor: "ci", Added: []state.AddedChange{{Added: state.Added{Service: rota.Service{Name: www}}}},
		},
		"The DNSSEC keys or signatures changed for test: unsigned.": {Kind: state.EventDNSSEC, Signed: dnssec.SignedZones{{Name: "test."}}},
		"Notifications to chat: about to send “All is well”.":       {Kind: state.EventTold, Told: &state.Told{Receiver: "chat"}, Reason: "about to send “All is well”"},
		"www.test does not resolve.":                                {Kind: state.EventResolve, Resolved: []rota.ResolvedName{{Name: www, Failing: true}}},
		"ann ordered the failback of www.test.":                     {Kind: state.EventFailback, Actor: "ann", Failback: []rota.Name{www}},
		"The cluster learned what fra had decided alone: www.test has failed over at 1970-01-01 00:00:00Z.": {
			Kind: state.EventHold, Actor: "fra", Failovers: []state.Failover{{Service: www, Began: time.Unix(0, 0)}},
		},
		"ann gave the order to shift www.test back.": {
			Kind: state.EventShift, Actor: "ann", Shift: &rota.ShiftOrder{Service: www, Back: true},
		},
		"The load changed the shares of www.test: no clients are spilled.": {Kind: state.EventLoad, Balances: []rota.Balance{{Service: www}}},
		"Decided by fra alone.": {Kind: EventLocal, Reason: "decided by fra alone"},
		`This version of rota cannot describe an event of the kind "new".`: {Kind: "new"},
	}
	tried := map[state.EventKind]bool{}
	for want, e := range events {
		tried[e.Kind] = true
		if got := Sentence(explain.Record{Event: e}); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	for _, kind := range declaredEventKinds(t) {
		if !tried[kind] {
			t.Errorf("give events of the kind %q a sentence, and add them to this test", kind)
		}
	}
}

func declaredEventKinds(t *testing.T) (kinds []state.EventKind) {
	t.Helper()
	files, _ := filepath.Glob("../../rota/state/*.go")
	declaration := regexp.MustCompile(`EventKind = "(\w+)"`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range declaration.FindAllSubmatch(source, -1) {
			kinds = append(kinds, state.EventKind(match[1]))
		}
	}
	if len(kinds) == 0 {
		t.Fatal("no kinds of events were found")
	}
	return kinds
}

func TestSentencesOfFailovers(t *testing.T) {
	at := time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC)
	refused := []rota.Vote{{Status: rota.Down, Class: rota.ClassRefused, Reason: "connect: connection refused"}}
	broken := []rota.Vote{{Status: rota.Down, Class: rota.ClassStatus, Reason: "status 500"}}
	verdicts := func(all ...rota.Verdict) explain.Record {
		return explain.Record{Event: state.Event{Kind: state.EventVerdicts, At: at, Verdicts: all}}
	}
	moved := func(r explain.Record, names int, before, after string, was, mode selection.Mode) explain.Record {
		for i := range names {
			r.Transitions = append(r.Transitions, explain.Transition{
				Service: rota.Name(fmt.Sprintf("w%d.", i)), Type: rota.TypeA,
				Before: strings.Fields(before), After: strings.Fields(after), Was: was, Mode: mode,
			})
		}
		return r
	}
	const normal = selection.ModeNormal
	dead := rota.Verdict{Target: "http://192.0.2.10:80/a#x", Status: rota.Down, Votes: refused}
	shortened := moved(verdicts(), 100, "x", "y", normal, normal)
	shortened.Omitted.Transitions = 5
	for want, r := range map[string]explain.Record{
		"192.0.2.10 is down on port 80 because connections are refused; 20 names went to y.": moved(verdicts(dead, dead), 20, "x", "y", normal, normal),
		"2001:db8::1 is still failing a check on port 80 (status 500).": verdicts(
			rota.Verdict{Target: "http://[2001:db8::1]:80/", Status: rota.Down, Votes: broken, Since: at.Add(-time.Hour)}),
		"192.0.2.10 is down on port 80 because connections are refused; 192.0.2.1 and 2001:db8::1 are up.": verdicts(
			rota.Verdict{Target: "icmp://192.0.2.1", Status: rota.Up}, rota.Verdict{Target: "icmp://[2001:db8::1]", Status: rota.Up}, dead),
		"x left the answer of w0.":                                                    moved(verdicts(), 1, "x y", "y", normal, normal),
		"x left the answer of w0, and no A record remains.":                           moved(verdicts(), 1, "x", "", normal, normal),
		"x joined the answer of w0 and w1.":                                           moved(verdicts(), 2, "y", "x y", normal, normal),
		"z replaced x in the answer of w0.":                                           moved(verdicts(), 1, "x y", "y z", normal, normal),
		"too few endpoints of w0 are up (panic), and the answer is the fallback.":     moved(verdicts(), 1, "x", "", normal, selection.ModeFallback),
		"the first checked answer of w0 is x.":                                        moved(verdicts(), 1, "x y", "x", selection.ModeWarmup, normal),
		"too few endpoints of w0 are up (panic), and the answer is x.":                moved(verdicts(), 1, "x", "x", normal, selection.ModeAll),
		"at least 100 names went to y; the event was too large to be stored in full.": shortened,
		"Refused and without effect: ann restored a backup; it is too new.": {
			Event: state.Event{Kind: state.EventRestore, Actor: "ann"}, Refused: "it is too new",
		},
	} {
		if got := Sentence(r); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
