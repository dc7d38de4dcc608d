package state_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var recordTo = flag.String("record", "", "write random events and the states of this version to a file, such as testdata/released/COMMIT.jsonl.gz")

// recorded is a line of a file in testdata/released. An event with index 1 begins with an empty state.
type recorded struct {
	Event state.Event `json:"event"`
	State string      `json:"state"` // see digest
}

// TestRecordedEvents applies the recorded events of the supported formats, and expects after each event the same bytes of
// the Snapshot as the release had. If it fails, nodes of both versions in one cluster would differ: let the new rule or
// field begin with a higher NewestFormat. Never record a file again. A release with a new format adds one, with -record.
func TestRecordedEvents(t *testing.T) {
	testhelp.Long(t)
	if *recordTo != "" {
		writeRecording(t, *recordTo)
	}
	files, _ := filepath.Glob("testdata/released/*.jsonl.gz")
	if len(files) == 0 {
		t.Fatal("no recorded events")
	}
	var lines []recorded
	for _, file := range files {
		lines = append(lines, readRecording(t, file)...)
	}
	// A node that has restarted, or got a snapshot from the leader, has to continue like the others.
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) { replay(t, lines, restarts) })
	}
}

func replay(t *testing.T, lines []recorded, restarts bool) {
	var s *state.State
	compared, differ := 0, 0
	for n, line := range lines {
		if line.Event.Index == 1 {
			s = new(state.State)
		}
		if lead := line.Event.Lead; lead != nil && lead.Format < rota.OldestFormat {
			s = nil
		}
		if s == nil {
			continue // the rest of a sequence that differs, or that followed old rules
		}
		compared++
		before := s
		s, _ = s.Apply(line.Event) // some are refused
		if digest(t, s) != line.State {
			if differ++; differ == 1 {
				t.Errorf("line %d: in format %d the release has another state after the event\n%s\nselections before: %s\nthe state of this version: %s",
					n+1, s.Format(), asJSON(t, line.Event), asJSON(t, before.Snapshot().Selections), asJSON(t, s.Snapshot()))
			} else {
				t.Errorf("line %d: in format %d the release has another state after an event %q", n+1, s.Format(), line.Event.Kind)
			}
			s = nil
			continue
		}
		if restarts && n%7 == 0 {
			var snap state.Snapshot
			err := json.Unmarshal(asJSON(t, s.Snapshot()), &snap)
			if err == nil {
				s, err = state.Restore(snap)
			}
			if err != nil {
				t.Fatalf("line %d: %v", n+1, err)
			}
		}
	}
	if compared < 1000 {
		t.Errorf("only %d events were compared", compared)
	}
}

func asJSON(t *testing.T, v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// digest returns the first bytes of the SHA-256 of the Snapshot as JSON. Three are enough, since a state that differs is compared again after each event.
func digest(t *testing.T, s *state.State) string {
	sum := sha256.Sum256(asJSON(t, s.Snapshot()))
	return hex.EncodeToString(sum[:3])
}

func readRecording(t *testing.T, file string) (lines []recorded) {
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(bufio.NewReader(f))
	if err != nil {
		t.Fatal(err)
	}
	d := json.NewDecoder(z)
	d.DisallowUnknownFields()
	for d.More() {
		var line recorded
		if err := d.Decode(&line); err != nil {
			t.Fatalf("%s:%d: %v", file, len(lines)+1, err)
		}
		lines = append(lines, line)
	}
	if len(lines) < 1000 {
		t.Fatalf("%s has only %d events", file, len(lines))
	}
	return lines
}

// writeRecording draws sequences of events of the newest format.
func writeRecording(t *testing.T, file string) {
	var out bytes.Buffer
	z, _ := gzip.NewWriterLevel(&out, gzip.BestCompression)
	for seed := range 26 {
		s := new(state.State)
		for _, e := range rapid.Custom(drawSequence).Example(seed) {
			var line recorded
			if err := json.Unmarshal(asJSON(t, e), &line.Event); err != nil { // as it is read from the log
				t.Fatal(err)
			}
			s, _ = s.Apply(line.Event)
			line.State = digest(t, s)
			fmt.Fprintf(z, "%s\n", asJSON(t, line))
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, out.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// oneOf draws each value equally often; rapid prefers the first ones.
func oneOf[T any](t *rapid.T, values ...T) T {
	n := 0
	for range 10 {
		n *= 2
		if rapid.Bool().Draw(t, "bit") {
			n++
		}
	}
	return values[n%len(values)]
}

// drawSequence returns events that a leader may order.
func drawSequence(t *rapid.T) (events []state.Event) {
	now, s := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), new(state.State)
	steered := oneOf(t, true, false, false)
	order := func(e state.Event) {
		if steered && e.Kind != state.EventRestore { // that one shares its spec with the state
			randomstate.Steer(t, &e)
		}
		if e.Kind == state.EventSpec && e.Spec != nil {
			addKeysOfFormat8(t, e.Spec)
		}
		now = now.Add(oneOf(t, time.Second, time.Second, 5*time.Second, 20*time.Second, 20*time.Second, 90*time.Second))
		e.Index, e.At = s.Index()+1, now
		for i := range e.Overrides {
			e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(2*time.Minute)
		}
		s, _ = s.Apply(e)
		events = append(events, e)
	}
	order(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	backup := s
	for len(events) < 120 {
		if len(s.Spec().Services) == 0 {
			order(state.Event{Kind: state.EventSpec, Spec: drawSites(t)})
			order(drawVerdicts(t, s, rota.Up, func(*rota.Endpoint) bool { return oneOf(t, true, true, true, true, true, false) }))
			continue
		}
		if s.Snapshot().Frozen != nil && oneOf(t, true, false, false, false) {
			order(state.Event{Kind: state.EventThaw})
		}
		if oneOf(t, true, false, false, false, false) {
			order(drawFormat8(t, s, backup))
			backup = s
			continue
		}
		one := oneOf(t, oneOf(t, s.Spec().Services...).Endpoints...)
		status := oneOf(t, rota.Up, rota.Down)
		switch oneOf(t, "host", "host", "host", "site", "site", "priority", "all", "tick", "tick", "person", "edit", "other", "other", "other", "other", "rare") {
		case "host":
			order(drawVerdicts(t, s, oneOf(t, status, status, status, rota.Draining, rota.Unknown), func(e *rota.Endpoint) bool { return e.Address == one.Address }))
		case "site":
			order(drawVerdicts(t, s, status, func(e *rota.Endpoint) bool { return e.Site == one.Site }))
		case "priority":
			order(drawVerdicts(t, s, status, func(e *rota.Endpoint) bool { return e.Priority == one.Priority }))
		case "all":
			order(drawVerdicts(t, s, status, func(*rota.Endpoint) bool { return true }))
		case "tick":
			order(state.Event{Kind: state.EventTick})
		case "person":
			order(drawOverrides(t, s, one.Site))
		case "edit":
			order(drawEdit(t, s))
		case "other":
			if e := randomstate.Event(t, s, false); e.Kind != state.EventSpec {
				order(e)
			}
		case "rare":
			order(drawRare(t, s))
		}
	}
	return events
}

// drawSites returns a spec of randomstate with sites, a standby, and the keys that it leaves out.
func drawSites(t *rapid.T) *rota.Spec {
	spec := randomstate.Spec(t, false)
	spec.Services = spec.Services[:min(2, len(spec.Services))]
	spec.Vantages = []rota.Vantage{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	for i := range spec.Services {
		v := &spec.Services[i]
		v.Disabled = v.Disabled && oneOf(t, true, false, false, false)
		v.Safety.OnAllDown = oneOf(t, rota.OnAllDownKeep, rota.OnAllDownKeep, rota.OnAllDownAll, rota.OnAllDownNone, rota.OnAllDownFallback)
		if v.Safety.Fallback = ""; v.Safety.OnAllDown == rota.OnAllDownFallback {
			v.Safety.Fallback = "sorry.example.net."
		}
		v.Safety.FailOpenBelow = oneOf(t, 0.5, 0.5, v.Safety.FailOpenBelow)
		v.Safety.MinHold = oneOf(t, 0, 30*time.Second, 30*time.Second)
		v.Safety.MaxSites = oneOf(t, 0, 0, 0, 1)
		v.Policy.SlowStart = oneOf(t, 0, time.Minute, 10*time.Minute)
		v.Policy.Families = oneOf(t, "", "", rota.FamiliesTogether)
		check := rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: rota.DefaultTiming()}
		for _, a := range []string{"192.0.2.5", "192.0.2.6", "2001:db8::3"} {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1, Checks: []rota.Use{{Check: &check}}})
		}
		standby := oneOf(t, "", "west", "north")
		for j := range v.Endpoints {
			e := &v.Endpoints[j]
			e.Site = []string{"east", "east", "west", "east", "west", "east", "north"}[e.Address.As16()[15]]
			if e.Priority = 0; e.Site == standby {
				e.Priority = 1
			}
		}
	}
	return &spec
}

// drawVerdicts returns the same verdict, with its votes, for all targets of some endpoints.
func drawVerdicts(t *rapid.T, s *state.State, status rota.Status, of func(*rota.Endpoint) bool) state.Event {
	var votes []rota.Vote
	unreachable := false
	if status == rota.Down {
		class := oneOf(t, rota.ClassTimeout, rota.ClassRefused, rota.ClassStatus)
		unreachable = class.Unreachable()
		votes = []rota.Vote{{Vantage: "a", Status: status, Class: class}, {Vantage: "b", Status: status, Class: class}}
	}
	e := state.Event{Kind: state.EventVerdicts}
	for _, v := range s.ServiceList().Services() {
		for _, endpoint := range v.Endpoints {
			for _, u := range endpoint.Checks {
				if of(&endpoint) {
					e.Verdicts = append(e.Verdicts, rota.Verdict{Target: endpoint.Target(u).ID, Status: status, Need: 2, Votes: votes, Unreachable: unreachable})
				}
			}
		}
	}
	slices.SortFunc(e.Verdicts, func(a, b rota.Verdict) int { return strings.Compare(string(a.Target), string(b.Target)) })
	e.Verdicts = slices.CompactFunc(e.Verdicts, func(a, b rota.Verdict) bool { return a.Target == b.Target })
	return e
}

// drawOverrides returns the same override for the endpoints of a site, or for all.
func drawOverrides(t *rapid.T, s *state.State, site string) state.Event {
	v, all := oneOf(t, s.Spec().Services...), oneOf(t, true, false)
	o := rota.Override{Action: oneOf(t, rota.ActionDrain, rota.ActionDrain, rota.ActionMaintenance, rota.ActionForceUp), Author: oneOf(t, "alice", "bob"), Reason: "work"}
	e := state.Event{Kind: state.EventOverride, Author: o.Author}
	for _, endpoint := range v.Endpoints {
		if o.Endpoint = (rota.EndpointID{Service: v.Name, Address: endpoint.Address}); all || endpoint.Site == site {
			e.Overrides = append(e.Overrides, o)
		}
	}
	return e
}

// drawEdit returns a configuration in which one service is new, has other settings, has other addresses, or is gone.
func drawEdit(t *rapid.T, s *state.State) state.Event {
	spec := s.Spec()
	v := oneOf(t, spec.Services...)
	v.Endpoints = slices.DeleteFunc(slices.Clone(v.Endpoints), func(e rota.Endpoint) bool { return e.Name != "" })
	edit := state.SpecEdit{Of: s.Snapshot().SpecIndex}
	switch oneOf(t, "new", "new", "addresses", "disabled", "gone") {
	case "new":
		if others := drawSites(t).Services; len(others) > 0 {
			v = oneOf(t, others...)
		}
	case "addresses":
		for i := range v.Endpoints {
			if a := v.Endpoints[i].Address; a.Is4() {
				v.Endpoints[i].Address = netip.AddrFrom4([4]byte{192, 0, 2, a.As4()[3] ^ 16})
			}
		}
	case "disabled":
		v.Disabled = !v.Disabled
	case "gone":
		edit.Gone = []rota.Name{v.Name}
	}
	if edit.Gone == nil {
		edit.Services = []rota.Service{v}
	}
	return state.Event{Kind: state.EventSpec, Edit: &edit}
}

// drawRare returns an event of a kind that randomstate does not draw.
func drawRare(t *rapid.T, s *state.State) state.Event {
	spec := s.Spec()
	found := oneOf(t, spec.Services...)
	found.Name, found.ByName = "found.example.org.", nil
	term := s.Snapshot().Lead.Term + 1
	return oneOf(t,
		state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "b", Term: term, Format: rota.NewestFormat}},
		state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "files", Services: []rota.Service{found}}},
		state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "files", Gone: []rota.Name{found.Name}, Leave: oneOf(t, true, false)}},
		state.Event{Kind: state.EventRestore, Spec: &spec},
		state.Event{Kind: state.EventTold, ID: oneOf(t, "x", "y"), Told: &state.Told{Receiver: "mail", Memory: "{}"}},
		state.Event{Kind: state.EventJoin, Join: &state.Join{Agent: "d", ID: oneOf(t, "j1", "j2")}},
		state.Event{Kind: state.EventVantages, Vantages: []rota.Vantage{{Name: "a", Site: "east"}, {Name: "d", Site: "west", Agent: true}}},
		state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "a"}, {ID: "2", Name: "b", Gone: oneOf(t, true, false)}}},
		state.Event{Kind: state.EventAuthority, Authority: &state.Authority{Roots: []state.Root{{ID: "r", Cert: []byte("r")}}, Signs: "r"}},
	)
}

// addKeysOfFormat8 adds the keys that came with format 8, or have other rules since then.
func addKeysOfFormat8(t *rapid.T, spec *rota.Spec) {
	spec.Quorum.Dynamic = oneOf(t, true, false)
	spec.Quorum.Written = !spec.Quorum.Dynamic
	if len(spec.Sites) > 0 { // a site without endpoints, whose clients have a wider entry
		spec.Sites = append(spec.Sites, rota.Site{Name: "lab", Networks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}})
	}
	for i := range spec.Services {
		if v := &spec.Services[i]; v.Policy.Pick == "" && oneOf(t, true, false) {
			if v.Policy.Balance = "cpu"; v.IsPlaced() {
				v.Policy.SpillAbove = 0.8
			}
		}
	}
}

// drawFormat8 returns an event that came with format 8, or has other rules since then.
func drawFormat8(t *rapid.T, s, backup *state.State) state.Event {
	const zone rota.Name = "example.org."
	switch kind := oneOf(t, "ends", "backup", "zones", "load"); {
	case kind == "ends" && len(s.Overrides()) > 0:
		o := oneOf(t, s.Overrides()...)
		return state.Event{Kind: state.EventLift, Lift: []rota.EndpointID{o.Endpoint}, Ends: []rota.Override{oneOf(t, o, s.Overrides()[0])}}
	case kind == "backup" && !backup.IsEmpty():
		return state.Event{Kind: state.EventRestore, Backup: new(backup.Snapshot())}
	case kind == "zones":
		text := oneOf(t, "a", "b")
		return state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{
			Edited: true, Zones: []rota.StaticZone{{Name: zone, Hash: text, Records: []byte(text), DNSSEC: oneOf(t, nil, &rota.DNSSECPolicy{})}},
			Serials: oneOf(t, nil, []state.ZoneSerial{{Zone: zone, Serial: s.ZoneSerial(zone) + 1000}}),
		}}
	}
	v := oneOf(t, s.Spec().Services...)
	spill := func(to string, percent int) rota.Spill {
		return rota.Spill{Place: "ams", From: []string{"ams"}, To: []string{to}, Percent: percent}
	}
	busy := netip.AddrFrom4([4]byte{192, 0, 2, oneOf[byte](t, 1, 2, 5, 6)})
	return state.Event{Kind: state.EventLoad, Balances: []rota.Balance{{
		Service: v.Name, By: "cpu", Shares: []rota.LoadShare{{Address: busy, Permille: 300}}, Spills: []rota.Spill{spill("fra", 20), spill("office", 40)},
	}}}
}
