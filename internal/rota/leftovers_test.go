package rota

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// newRemoved returns a state in which the services of the configuration can be removed.
func newRemoved(t *testing.T, services ...Service) *fleet {
	f := &fleet{t: t, State: &State{}, now: epoch}
	f.must(Event{Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: NewestFormat}})
	f.configure(services...)
	return f
}

func (f *fleet) configure(services ...Service) {
	f.t.Helper()
	f.must(Event{Kind: EventSpec, Spec: &Spec{Services: services}})
}

func (f *fleet) instruct(v Verb, publisher string, names ...Name) error {
	return f.do(Event{Kind: EventInstruct, Actor: "bob", Reason: "asked for", Instruction: &Instruction{Verb: v, Publisher: publisher, Names: names}})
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
	check := testCheck
	old := found("old.test", "bind", "", "192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1")
	old.Publish = []string{"bind", Embedded, "knot"}
	for i := range old.Endpoints {
		old.Endpoints[i].Checks = []Use{{Check: &check}}
	}
	here, never := found("here.test", Embedded, "", "192.0.2.4"), found("never.test", "bind", "", "192.0.2.9")
	never.Endpoints[0].Checks = []Use{{Check: &check}}
	shop := found("shop.test", "bind", "", "192.0.2.5")
	f := newRemoved(t, old, here, never, shop)
	for a, status := range map[string]Status{"192.0.2.1": Up, "192.0.2.2": Up, "192.0.2.3": Down, "2001:db8::1": Up, "192.0.2.9": Down} {
		f.must(Event{Kind: EventVerdicts, Verdicts: []Verdict{{Target: NewTarget(netip.MustParseAddr(a), check).ID, Status: status}}})
	}
	f.wants("bind", "old.test A 192.0.2.1 192.0.2.2", "old.test AAAA 2001:db8::1", "never.test A 192.0.2.9", "shop.test A 192.0.2.5")
	f.stays()
	f.configure(shop)
	// Not here.test, which no other DNS had, 192.0.2.3, which was down, and never.test, which perhaps replaced no records.
	all := []string{"bind old.test A 192.0.2.1 192.0.2.2", "knot old.test A 192.0.2.1 192.0.2.2", "bind old.test AAAA 2001:db8::1", "knot old.test AAAA 2001:db8::1"}
	f.stays(all...)
	f.wants("bind", "shop.test A 192.0.2.5") // nothing is removed
	f.now = f.now.Add(100 * 24 * time.Hour)
	f.must(Event{Kind: EventTick})
	f.must(Event{Kind: EventLead, Lead: &Lead{Node: "b", Term: 2, Format: NewestFormat}})
	raw, err := json.Marshal(f.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	var snap Snapshot
	if err := json.Unmarshal(raw, &snap); err != nil {
		t.Fatal(err)
	}
	if f.State, err = Restore(snap); err != nil {
		t.Fatal(err)
	}
	f.stays(all...)

	for _, c := range []struct {
		verb  Verb
		names []Name
		want  string
	}{
		{VerbRemove, []Name{"shop.test."}, "still a service"},
		{VerbKeep, []Name{"shop.test."}, "still a service"},
		{VerbRemove, []Name{"old.test.", "here.test."}, "here.test is not a removed service"},
		{VerbKeep, nil, "at least one name"},
	} {
		if err := f.instruct(c.verb, "", c.names...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %v: %v, want %q", c.verb, c.names, err, c.want)
		}
	}
	f.stays(all...)

	if err := f.instruct(VerbRemove, "bind", "old.test."); err != nil {
		t.Fatal(err)
	}
	f.stays(all[1], all[3])
	f.wants("bind", "shop.test A 192.0.2.5", "old.test A drop 192.0.2.1 192.0.2.2", "old.test AAAA drop 2001:db8::1")
	f.wants("knot")
	if err := f.instruct(VerbKeep, "", "old.test."); err != nil {
		t.Fatal(err)
	}
	f.stays()
	f.wants("knot")
	if n := slices.IndexFunc(f.Publishing().Instructed(), func(x Instructed) bool { return x.Verb == VerbKeep }); n >= 0 {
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
	f.must(Event{Kind: EventDiscover, Discovered: &Discovered{Source: "kubernetes", Ended: true}})
	f.stays("bind old.test A 192.0.2.8")
}

// A host whose name was a service for some time gets it back when the service is removed. Publishers then write the whole RRset.
func TestRemovedServiceLeavesItsNameToAHost(t *testing.T) {
	f := newRemoved(t)
	without := hosts()
	with := without
	with.Services = []Service{found("a-web-sfo.sky.test", "bind", "", "192.0.2.1")}
	f.must(Event{Kind: EventSpec, Spec: &without})
	f.must(reg("a-web-sfo", "13.37.0.1"))
	f.must(Event{Kind: EventSpec, Spec: &with})
	f.must(Event{Kind: EventSpec, Spec: &without})
	if f.Hosts().Claim(Key{"a-web-sfo.sky.test.", TypeA}) == nil {
		t.Fatal("the host has not got its name")
	}
	f.stays()
}

// The fallback is a record, too.
func TestRemovedServiceWithItsFallback(t *testing.T) {
	v := found("old.test", "bind", "", "192.0.2.1")
	check := testCheck
	v.Endpoints[0].Checks = []Use{{Check: &check}}
	v.Safety.OnAllDown, v.Safety.Fallback = OnAllDownFallback, "sorry.test."
	f := newRemoved(t, v)
	for _, status := range []Status{Up, Down} {
		f.must(Event{Kind: EventVerdicts, Verdicts: []Verdict{{Target: NewTarget(v.Endpoints[0].Address, check).ID, Status: status}}})
	}
	f.wants("bind", "old.test A", "old.test CNAME sorry.test.")
	f.configure()
	f.stays("bind old.test CNAME sorry.test.")
}

// Nodes of an older version do not remember removed services, so no node of a cluster with such a node does.
func TestRemovedServicesNeedFormat4(t *testing.T) {
	old := found("old.test", "bind", "", "192.0.2.1")
	f := newRemoved(t, old)
	f.configure()
	f.must(Event{Kind: EventLead, Lead: &Lead{Node: "b", Term: 2, Format: 3}})
	f.stays()
	f.configure(old)
	f.configure()
	f.stays()
	for _, v := range []Verb{VerbRemove, VerbKeep} {
		if e := (Event{Kind: EventInstruct, Instruction: &Instruction{Verb: v}}); e.Format() != 4 {
			t.Errorf("%s is an event of format %d", v, e.Format())
		}
	}
}
