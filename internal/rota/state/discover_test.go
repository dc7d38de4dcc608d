package state_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// found returns a service as a source finds it.
func found(name string, publish string, sameAs rota.Name, addrs ...string) rota.Service {
	n, _ := rota.ParseName(name)
	v := rota.Service{Name: n, TTL: 30, Publish: []string{publish}, SameAs: sameAs, Safety: rota.DefaultSafety()}
	for _, a := range addrs {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1, Priority: 1})
	}
	return v
}

func discovered(gone []rota.Name, services ...rota.Service) state.Event {
	return state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "kubernetes", Services: services, Gone: gone}}
}

const web rota.Name = "web.default.kubernetes."

func newSource(t testing.TB) *fleet {
	f := newFleet(t, hosts(func(s *rota.Spec) { s.Services = []rota.Service{found("shop.test", "bind", "", "192.0.2.1")} }))
	f.must(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	f.must(discovered(nil, found(string(web), "k8s", "", "10.0.0.1", "10.0.0.2"), found("web.lb.test", "bind", web, "10.0.0.1", "10.0.0.2")))
	return f
}

func TestDiscovered(t *testing.T) {
	f := newSource(t)
	f.wants("k8s", "web.default.kubernetes A 10.0.0.1 10.0.0.2")
	f.wants("bind", "shop.test A 192.0.2.1", "web.lb.test A 10.0.0.1 10.0.0.2")
	// A new configuration keeps what sources have found, and wins if it has the same name.
	s := hosts(func(s *rota.Spec) {
		s.Services = []rota.Service{found("shop.test", "bind", "", "192.0.2.2"), found("web.lb.test", "bind", "", "192.0.2.3")}
	})
	f.must(state.Event{Kind: state.EventSpec, Spec: &s})
	f.wants("bind", "shop.test A 192.0.2.2", "web.lb.test A 192.0.2.3")
	f.wants("k8s", "web.default.kubernetes A 10.0.0.1 10.0.0.2")
	if len(f.Spec().Services) != 2 {
		t.Errorf("the configuration now has %d services", len(f.Spec().Services))
	}
	s = hosts()
	f.must(state.Event{Kind: state.EventSpec, Spec: &s})
	f.wants("bind", "web.lb.test A 10.0.0.1 10.0.0.2")
	// A name that is gone leaves records, which publishers remove. The status of a Service is gone together with the Service.
	f.must(discovered([]rota.Name{web, "web.lb.test."}))
	f.wants("k8s")
	f.wants("bind", "web.lb.test A drop 10.0.0.1 10.0.0.2")
	if len(f.ServiceList().Services())+len(f.Catalog().Discovered()) > 0 {
		t.Errorf("left: %v", f.ServiceList().Services())
	}
}

// A service is also named by a pattern while it has no endpoints.
func TestMatchServices(t *testing.T) {
	f := newSource(t)
	empty := found("empty.default.kubernetes", "k8s", "")
	empty.Labels = map[string]string{"tier": "web"}
	f.must(discovered(nil, empty))
	for pattern, want := range map[string]string{
		"web.default": "[web.default.kubernetes.]", "empty.default": "[empty.default.kubernetes.]", "*.kubernetes": "[empty.default.kubernetes. web.default.kubernetes.]",
		"label:tier=web": "[empty.default.kubernetes.]", "10.0.0.2": "[web.default.kubernetes. web.lb.test.]", "site:ams": "[]", "empty.default/10.0.0.1": "[]", "[": "[]",
	} {
		if got := fmt.Sprint(f.Matcher().MatchServices(pattern)); got != want {
			t.Errorf("%s names %s, want %s", pattern, got, want)
		}
	}
}

// If the source is no longer configured, its services end and their records stay.
func TestEndedSource(t *testing.T) {
	f := newSource(t)
	f.must(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "kubernetes", Ended: true}})
	f.wants("bind", "shop.test A 192.0.2.1")
	f.wants("k8s")
	if len(f.Catalog().Discovered())+len(f.Catalog().Sources())+len(f.Publishing().Leftovers()) > 0 {
		t.Errorf("left: %v %v", f.Catalog().Discovered(), f.Publishing().Leftovers())
	}
}

// An override counts for all names of a service, whichever a person has typed, and also for a name that comes later.
func TestOverridesOfAllNames(t *testing.T) {
	f := newSource(t)
	override := func(n rota.Name) state.Event {
		o := rota.Override{Endpoint: rota.EndpointID{Service: n, Address: netip.MustParseAddr("10.0.0.1")}, Action: rota.ActionDrain, Author: "ops", Set: f.now, Expires: f.now.Add(time.Hour)}
		return state.Event{Kind: state.EventOverride, Author: "ops", Overrides: []rota.Override{o}}
	}
	for _, n := range []rota.Name{web, "web.lb.test."} {
		f.must(override(n))
		f.wants("k8s", "web.default.kubernetes A 10.0.0.2")
		f.wants("bind", "shop.test A 192.0.2.1", "web.lb.test A 10.0.0.2")
		f.must(discovered(nil, found("www.test", "bind", web, "10.0.0.1", "10.0.0.2")))
		f.wants("bind", "shop.test A 192.0.2.1", "web.lb.test A 10.0.0.2", "www.test A 10.0.0.2")
		f.must(state.Event{Kind: state.EventLift, Author: "ops", Lift: []rota.EndpointID{{Service: n, Address: netip.MustParseAddr("10.0.0.1")}}})
		f.wants("bind", "shop.test A 192.0.2.1", "web.lb.test A 10.0.0.1 10.0.0.2", "www.test A 10.0.0.1 10.0.0.2")
		f.must(discovered([]rota.Name{"www.test."}))
		f.must(state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: "bind", Changes: []rota.Change{{
			Old: rota.RRset{Name: "www.test.", Type: rota.TypeA, Data: []string{"10.0.0.1", "10.0.0.2"}}, New: rota.RRset{Name: "www.test.", Type: rota.TypeA},
		}}}})
		if len(f.Overrides()) > 0 {
			t.Errorf("left after %s: %v", n, f.Overrides())
		}
	}
}

func TestDiscoveredSurvivesASnapshot(t *testing.T) {
	f := newSource(t)
	got, err := state.Restore(f.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	before, err := json.Marshal(f.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	after, err := json.Marshal(got.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(before), string(after)); diff != "" {
		t.Errorf("(-before +after)\n%s", diff)
	}
	if !slices.Equal(got.Catalog().NamesOf("web.lb.test."), []rota.Name{web, "web.lb.test."}) {
		t.Errorf("names: %v", got.Catalog().NamesOf("web.lb.test."))
	}
}

func TestDiscoveredRefused(t *testing.T) {
	f := newSource(t)
	bad := found("x.test", "bind", "", "10.0.0.1", "10.0.0.1")
	for _, c := range []struct {
		event state.Event
		want  string
	}{
		{state.Event{Kind: state.EventDiscover}, "names no source"},
		{discovered([]rota.Name{"x.test."}, found("x.test", "bind", "")), "names x.test twice"},
		{discovered(nil, bad), "is configured twice"},
	} {
		if err := f.do(c.event); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
	f.must(state.Event{Kind: state.EventFreeze, Actor: "ops", Reason: "test"})
	if err := f.do(discovered([]rota.Name{web})); !errors.Is(err, state.ErrFrozen) {
		t.Errorf("during a freeze: %v", err)
	}
	f.must(state.Event{Kind: state.EventThaw})
	f.wants("k8s", "web.default.kubernetes A 10.0.0.1 10.0.0.2")
}

// People name a Service as Kubernetes does, without the source.
func TestNamesWithoutTheSource(t *testing.T) {
	f := newSource(t)
	for pattern, want := range map[string]int{"web.default": 2, "web.default/10.0.0.1": 1, "*.default": 2, "web.lb.test": 2, "web.other": 0, "label:a=b": 0} {
		if got, _ := f.Matcher().Match(pattern); len(got) != want {
			t.Errorf("%s: %v", pattern, got)
		}
	}
	if v := f.Catalog().ServiceNamed("web.default."); v == nil || v.Name != web || f.Catalog().ServiceNamed("web.other.") != nil {
		t.Errorf("got %v", v)
	}
}

func TestNewerInputs(t *testing.T) {
	f := newSource(t)
	read := func(inputs ...rota.SourceInput) uint64 {
		f.must(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "s", Inputs: inputs}})
		return f.Index()
	}
	expect := func(what string, want bool, file, hash string, edited uint64) {
		t.Helper()
		restored, err := state.Restore(f.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		if got := restored.SourceInputs().HasNewer(rota.SourceInput{Source: "s", File: file, Hash: hash, Index: edited}); got != want {
			t.Errorf("%s is older: %v", what, got)
		}
	}
	expect("a file of a new source", false, "a", "1", 0)
	first := read(rota.SourceInput{Hash: "block"}, rota.SourceInput{File: "a", Hash: "1"}, rota.SourceInput{File: "b", Hash: "1"})
	second := read(rota.SourceInput{File: "a", Hash: "2"})
	expect("the file in force", false, "a", "2", 0)
	expect("a file that was edited before it", true, "a", "3", first)
	expect("an edit back to the first version", false, "a", "1", second)
	expect("an edit of another file", false, "b", "2", first)
	expect("a further file", false, "c", "1", first)
	expect("a file from before the block", true, "c", "1", first-1)
	read(rota.SourceInput{File: "a", Path: "elsewhere", Hash: "2"})
	expect("an edit before a leader that has the same file elsewhere", false, "a", "3", second)

	f.must(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "s", Ended: true}})
	expect("a block that was removed", true, "", "block", second)
	expect("a block that is added again", false, "", "block", f.Index())
	expect("a file of that block", false, "a", "1", 0)
}
