package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestGuard(t *testing.T) {
	set := func(t rota.Type, data ...string) rota.RRset {
		return rota.RRset{Name: "www.", Type: t, TTL: 1, Data: data}
	}
	change := func(old, fresh rota.RRset) rota.Change { return rota.Change{Old: old, New: fresh} }
	emptyA := change(set(rota.TypeA, "192.0.2.1"), set(rota.TypeA))
	known := map[string]bool{"192.0.2.1": true, "192.0.2.2": true, "2001:db8::1": true, "sorry.": true}
	cases := []struct {
		name    string
		changes []rota.Change
		empty   map[rota.Type]bool
		refused bool
	}{
		{"nothing", nil, nil, false},
		{"one less", []rota.Change{change(set(rota.TypeA, "192.0.2.1", "192.0.2.2"), set(rota.TypeA, "192.0.2.2"))}, nil, false},
		{"empty", []rota.Change{emptyA}, nil, true},
		{"empty, permitted", []rota.Change{emptyA}, map[rota.Type]bool{rota.TypeA: true}, false},
		{"empty, another type permitted", []rota.Change{emptyA}, map[rota.Type]bool{rota.TypeAAAA: true}, true},
		{"empty, the other family stays", []rota.Change{emptyA, change(set(rota.TypeAAAA), set(rota.TypeAAAA, "2001:db8::1"))}, nil, true},
		{"fallback takes over", []rota.Change{emptyA, change(set(rota.TypeCNAME), set(rota.TypeCNAME, "sorry."))}, map[rota.Type]bool{rota.TypeA: true}, false},
		{"fallback goes, addresses come", []rota.Change{
			change(set(rota.TypeA), set(rota.TypeA, "192.0.2.1")), change(set(rota.TypeCNAME, "sorry."), set(rota.TypeCNAME)),
		}, map[rota.Type]bool{rota.TypeCNAME: true}, false},
		{"fallback goes alone", []rota.Change{change(set(rota.TypeCNAME, "sorry."), set(rota.TypeCNAME))}, nil, true},
		{"CNAME beside addresses", []rota.Change{
			change(set(rota.TypeA), set(rota.TypeA, "192.0.2.1")), change(set(rota.TypeCNAME), set(rota.TypeCNAME, "sorry.")),
		}, nil, true},
		{"foreign address", []rota.Change{change(set(rota.TypeA), set(rota.TypeA, "203.0.113.1"))}, nil, true},
		{"wrong family", []rota.Change{change(set(rota.TypeA), set(rota.TypeA, "2001:db8::1"))}, nil, true},
	}
	for _, c := range cases {
		if r := guard(c.changes, permission{data: known, empty: c.empty}); (r != nil) != c.refused {
			t.Errorf("%s: %v", c.name, r)
		}
	}
}

// A plan that would empty a configured name is never written.
func TestPlanIsGuarded(t *testing.T) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	st := w.State()
	have := provider.Reading{Sets: []rota.RRset{{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.1", "192.0.2.2"}}}}
	for name, want := range map[string]selection.Want{
		"a want of nothing":    {Service: "www.example.test.", Set: rota.RRset{Name: "www.example.test.", Type: rota.TypeA}},
		"a drop of everything": {Service: "www.example.test.", Set: rota.RRset{Name: "www.example.test.", Type: rota.TypeA}, Drop: have.Sets[0].Data},
		"a foreign address": {Service: "www.example.test.", Set: rota.RRset{
			Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"203.0.113.1"},
		}},
	} {
		p := desire{state: st, wants: []selection.Want{want}}.plan("example.test.", have)
		if len(p.Changes) != 0 || len(p.Reasons) != 1 || p.Reasons[0].Code != provider.CodeGuard {
			t.Errorf("%s: plan %+v", name, p)
		}
	}
}

// What hosts claim may be written, and nothing else at their names.
func TestGuardClaims(t *testing.T) {
	w := publishtest.NewSource(t)
	w.ChangeSpec(func(s *rota.Spec) {
		s.Registers = []rota.RegisterTemplate{{
			Name: "vm", HostName: "{id}-{service}", ServiceName: "{service}.example.test", HostRecord: "{host}.example.test", HostZone: "example.test.",
			HostPublish: []string{publishtest.Publisher}, Reverse: []rota.Reverse{{Zone: "2.0.192.in-addr.arpa.", Publish: []string{publishtest.Publisher}}},
			Service: rota.Service{TTL: 60, Zone: "example.test.", Publish: []string{publishtest.Publisher}, Safety: rota.DefaultSafety()},
		}}
	})
	w.Apply(state.Event{Kind: state.EventRegister, Registrations: []rota.Registration{{Template: "vm", Host: "a-web", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.7")}}}})
	d := desire{state: w.State()}
	for x := range d.state.Wants(publishtest.Publisher) {
		if x.Zone == "example.test." {
			d.wants = append(d.wants, x)
		}
	}
	plan := d.plan("example.test.", provider.Reading{})
	if got := fmt.Sprint(plan.Changes); got != "[a-web.example.test A +192.0.2.7 web.example.test A +192.0.2.7]" || len(plan.Reasons) > 0 || plan.Changes[0].Why == "" {
		t.Errorf("%s %v, because of %q", got, plan.Reasons, plan.Changes[0].Why)
	}
	// Pointers: that of a dead host is replaced, and so is one that was wanted before; one that somebody else made stays.
	key := rota.Key{Name: "7.2.0.192.in-addr.arpa.", Type: rota.TypePTR}
	reverse := desire{state: w.State(), wants: slices.DeleteFunc(slices.Collect(w.State().Wants(publishtest.Publisher)), func(x selection.Want) bool { return x.Set.Key() != key })}
	for _, c := range []struct{ have, said, changes, note string }{
		{"", "", "[7.2.0.192.in-addr.arpa PTR +a-web.example.test.]", ""},
		{"dead-web.example.test.", "", "[7.2.0.192.in-addr.arpa PTR -dead-web.example.test. +a-web.example.test.]", ""},
		{"mail.example.test.", "", "[]", "7.2.0.192.in-addr.arpa points to mail.example.test."},
		{"mail.example.test.", "a-web.example.test.", "[]", "7.2.0.192.in-addr.arpa points to mail.example.test."},
		{"a.old.test.", "a.old.test.", "[7.2.0.192.in-addr.arpa PTR -a.old.test. +a-web.example.test.]", ""},
	} {
		pointer := func(to string) rota.RRset {
			return rota.RRset{Name: key.Name, Type: key.Type, TTL: 60, Data: strings.Fields(to)}
		}
		reverse.lastDone = []selection.Want{{Service: key.Name, Set: pointer(c.said)}}
		plan := reverse.plan("2.0.192.in-addr.arpa.", provider.Reading{Sets: []rota.RRset{pointer(c.have)}})
		if got, notes := fmt.Sprint(plan.Changes), strings.Join(notesOn(plan.strangers), ""); got != c.changes || !strings.HasPrefix(notes, c.note) || (notes == "") != (c.note == "") || len(plan.Reasons) > 0 {
			t.Errorf("over %q: %s, %q, %v", c.have, got, notes, plan.Reasons)
		}
	}
	d.wants[0].Set.Data = []string{"192.0.2.66"}
	if plan := d.plan("example.test.", provider.Reading{}); len(plan.Reasons) != 1 || plan.Reasons[0].Code != provider.CodeGuard {
		t.Errorf("an address that nobody claims: %v %v", plan.Changes, plan.Reasons)
	}
}
