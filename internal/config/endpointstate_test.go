package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestStateKeepsAnEndpointOut(t *testing.T) {
	const name rota.Name = "new.example.org."
	first := rota.EndpointID{Service: name, Address: netip.MustParseAddr("192.0.2.1")}
	second := rota.EndpointID{Service: name, Address: netip.MustParseAddr("192.0.2.2")}
	for how, edit := range map[string]func(*requester, string){
		"request": func(r *requester, keys string) { r.do("new " + keys) },
		"reload":  func(r *requester, keys string) { r.load("services:", "services:\n  new.example.org: "+keys) },
	} {
		r := newRequester(t)
		set := func(key string) { edit(r, "{endpoints: [192.0.2.1, {address: 192.0.2.2, "+key+"}], checks: []}") }
		answers := func(when, want string) {
			t.Helper()
			if got := fmt.Sprint(r.st.Records(name).Addresses()); got != want {
				t.Errorf("by a %s, %s: the answer is %s, want %s", how, when, got, want)
			}
		}
		override := func(id rota.EndpointID, action rota.Action) error {
			o := rota.Override{Endpoint: id, Action: action, Author: "ops", Set: r.st.At(), Expires: r.st.At().Add(time.Hour)}
			return r.apply(state.Event{Kind: state.EventOverride, Guarded: true, Overrides: []rota.Override{o}})
		}
		for _, key := range []string{"state: drain", "state: maintenance"} {
			set(key)
			answers(key, "[192.0.2.1]")
			r.check(override(second, rota.ActionForceUp))
			answers("forced up", "[192.0.2.1]")
			r.check(r.apply(state.Event{Kind: state.EventLift, Lift: []rota.EndpointID{second}}))
			answers("after a lift", "[192.0.2.1]")
			if err := override(first, rota.ActionDrain); !errors.Is(err, state.ErrHeld) {
				t.Errorf("by a %s: a drain of the last endpoint: %v", how, err)
			}
			if lost := fmt.Sprint(r.st.FormatLosses(9)); !strings.Contains(lost, "get clients again") {
				t.Errorf("by a %s: a downgrade loses %s", how, lost)
			}
			set("weight: 1")
			answers("without the key", "[192.0.2.1 192.0.2.2]")
		}
	}
}

func TestOnErrorNeedsAMonitor(t *testing.T) {
	const lenient = "{type: https, on_error: unknown"
	for keys, want := range map[string]error{
		"endpoints: [192.0.2.1], check: " + lenient + ", monitor: 192.0.2.9}":                nil,
		"endpoints: [{address: 192.0.2.1, monitor: 192.0.2.9}], check: " + lenient + "}":     nil,
		"endpoints: [192.0.2.1], check: " + lenient + "}":                                    state.ErrBadService,
		"endpoints: [192.0.2.1], check: {type: icmp, on_error: unknown, monitor: 192.0.2.9}": state.ErrBadService,
	} {
		r := newRequester(t)
		if err := r.try("new {" + keys + "}"); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", keys, err, want)
		} else if err == nil && !r.st.Service("new.example.org.").Endpoints[0].Checks[0].Check.UnknownIfSilent {
			t.Errorf("%s: on_error is lost", keys)
		}
	}
}

// Without these keys the text would send clients to other endpoints, so a downgrade keeps the text and reports it.
func TestStateAndOnErrorAfterDowngrade(t *testing.T) {
	for _, keys := range []string{"state: drain", "check: {type: https, on_error: unknown, monitor: 192.0.2.9}"} {
		r := newRequester(t)
		r.do("new {endpoints: [192.0.2.1, {address: 192.0.2.2, " + keys + "}]}")
		for _, format := range []int{9, 10} {
			r.check(r.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: format}}))
			next, err := r.c.RebuildForAllNodes(r.st, r.added("new"))
			needs := (&state.Event{Spec: &rota.Spec{Services: []rota.Service{next.Service}}}).Format()
			isOld := format == 9
			if errors.Is(err, errNeedsNewerNodes) != isOld || (needs < 10) != isOld {
				t.Errorf("%s in format %d: the service needs format %d (%v)", keys, format, needs, err)
			}
		}
	}
}
