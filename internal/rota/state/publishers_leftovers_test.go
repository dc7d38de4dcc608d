package state_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// newRemoved returns a state in which the services of the configuration can be removed.
func newRemoved(t *testing.T, services ...rota.Service) *fleet {
	f := &fleet{t: t, State: &state.State{}, now: statetest.Epoch}
	f.must(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	f.configure(services...)
	return f
}

func (f *fleet) configure(services ...rota.Service) {
	f.t.Helper()
	f.must(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: services}})
}

func (f *fleet) instruct(v state.Verb, publisher string, names ...rota.Name) error {
	return f.do(state.Event{Kind: state.EventInstruct, Actor: "bob", Reason: "asked for", Instruction: &state.Instruction{Verb: v, Publisher: publisher, Names: names}})
}

// stays checks which records of removed services the state knows.
func (f *fleet) stays(want ...string) {
	f.t.Helper()
	var got []string
	for _, l := range f.Publishing().Unmanaged() {
		got = append(got, fmt.Sprintf("%s %s %s", l.Publisher, l.Key, strings.Join(l.Data, " ")))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Errorf("records that stay (-want +got):\n%s", diff)
	}
}

func TestRemovedServiceIsRemembered(t *testing.T) {
	check := statetest.Check
	old := found("old.test", "bind", "", "192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1")
	old.Publish = []string{"bind", rota.Embedded, "knot"}
	for i := range old.Endpoints {
		old.Endpoints[i].Checks = []rota.Use{{Check: &check}}
	}
	here, never := found("here.test", rota.Embedded, "", "192.0.2.4"), found("never.test", "bind", "", "192.0.2.9")
	never.Endpoints[0].Checks = []rota.Use{{Check: &check}}
	shop := found("shop.test", "bind", "", "192.0.2.5")
	f := newRemoved(t, old, here, never, shop)
	for a, status := range map[string]rota.Status{"192.0.2.1": rota.Up, "192.0.2.2": rota.Up, "192.0.2.3": rota.Down, "2001:db8::1": rota.Up, "192.0.2.9": rota.Down} {
		f.must(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(netip.MustParseAddr(a), check).ID, Status: status}}})
	}
	f.wants("bind", "old.test A 192.0.2.1 192.0.2.2", "old.test AAAA 2001:db8::1", "never.test A 192.0.2.9", "shop.test A 192.0.2.5")
	f.stays()
	f.configure(shop)
	// Not here.test, which no other DNS had, 192.0.2.3, which was down, and never.test, which perhaps replaced no records.
	all := []string{"bind old.test A 192.0.2.1 192.0.2.2", "knot old.test A 192.0.2.1 192.0.2.2", "bind old.test AAAA 2001:db8::1", "knot old.test AAAA 2001:db8::1"}
	f.stays(all...)
	f.wants("bind", "shop.test A 192.0.2.5") // nothing is removed
	f.now = f.now.Add(100 * 24 * time.Hour)
	f.must(state.Event{Kind: state.EventTick})
	f.must(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "b", Term: 2, Format: rota.NewestFormat}})
	raw, err := json.Marshal(f.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	var snap state.Snapshot
	if err := json.Unmarshal(raw, &snap); err != nil {
		t.Fatal(err)
	}
	if f.State, err = state.Restore(snap); err != nil {
		t.Fatal(err)
	}
	f.stays(all...)

	for _, c := range []struct {
		verb  state.Verb
		names []rota.Name
		want  string
	}{
		{state.VerbRemove, []rota.Name{"shop.test."}, "still a service"},
		{state.VerbKeep, []rota.Name{"shop.test."}, "still a service"},
		{state.VerbRemove, []rota.Name{"old.test.", "here.test."}, "here.test is not a removed service"},
		{state.VerbKeep, nil, "at least one name"},
	} {
		if err := f.instruct(c.verb, "", c.names...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %v: %v, want %q", c.verb, c.names, err, c.want)
		}
	}
	f.stays(all...)

	if err := f.instruct(state.VerbRemove, "bind", "old.test."); err != nil {
		t.Fatal(err)
	}
	f.stays(all[1], all[3])
	f.wants("bind", "shop.test A 192.0.2.5", "old.test A drop 192.0.2.1 192.0.2.2", "old.test AAAA drop 2001:db8::1")
	f.wants("knot")
	if err := f.instruct(state.VerbKeep, "", "old.test."); err != nil {
		t.Fatal(err)
	}
	f.stays()
	f.wants("knot")
	if n := slices.IndexFunc(f.Publishing().Instructed(), func(x state.Instructed) bool { return x.Verb == state.VerbKeep }); n >= 0 {
		t.Errorf("%+v is in force", f.Publishing().Instructed()[n])
	}
}

// A name that is a service again is not in the list, whoever made it one.
func TestRemovedServiceComesBack(t *testing.T) {
	old := found("old.test", "bind", "", "192.0.2.1")
	f := newRemoved(t, old)
	f.configure()
	f.stays("bind old.test A 192.0.2.1")
	f.configure(found("old.test", "knot", "", "192.0.2.7"))
	f.stays()
	f.configure()
	f.stays("knot old.test A 192.0.2.7")
	f.must(discovered(nil, found("old.test", "bind", "", "192.0.2.8")))
	f.stays()
	f.must(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "kubernetes", Ended: true}})
	f.stays("bind old.test A 192.0.2.8")
}

// A host whose name was a service for some time gets it back when the service is removed. Publishers then write the whole RRset.
func TestRemovedServiceLeavesItsNameToAHost(t *testing.T) {
	f := newRemoved(t)
	without := hosts()
	with := without
	with.Services = []rota.Service{found("a-web-sfo.sky.test", "bind", "", "192.0.2.1")}
	f.must(state.Event{Kind: state.EventSpec, Spec: &without})
	f.must(reg("a-web-sfo", "13.37.0.1"))
	f.must(state.Event{Kind: state.EventSpec, Spec: &with})
	f.must(state.Event{Kind: state.EventSpec, Spec: &without})
	if f.Hosts().Claim(rota.Key{Name: "a-web-sfo.sky.test.", Type: rota.TypeA}) == nil {
		t.Fatal("the host has not got its name")
	}
	f.stays()
}

// The fallback is a record, too.
func TestRemovedServiceWithItsFallback(t *testing.T) {
	v := found("old.test", "bind", "", "192.0.2.1")
	check := statetest.Check
	v.Endpoints[0].Checks = []rota.Use{{Check: &check}}
	v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.test."
	f := newRemoved(t, v)
	for _, status := range []rota.Status{rota.Up, rota.Down} {
		f.must(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(v.Endpoints[0].Address, check).ID, Status: status}}})
	}
	f.wants("bind", "old.test A", "old.test CNAME sorry.test.")
	f.configure()
	f.stays("bind old.test CNAME sorry.test.")
}
