package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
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

func (r *requester) resolve(host rota.Name, addresses string) {
	found := rota.ResolvedName{Name: host}
	for text := range strings.FieldsSeq(addresses) {
		found.Addresses = append(found.Addresses, netip.MustParseAddr(text))
	}
	r.check(r.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{found}}))
}

// probes compares the targets that have the path /m.
func (r *requester) probes(want string) {
	r.Helper()
	var got []string
	for _, t := range r.st.Targets() {
		if t.Check.Path == "/m" {
			got = append(got, fmt.Sprint(t.Address, " ", t.Check.Host))
		}
	}
	if strings.Join(got, ", ") != want {
		r.Errorf("probed are %q, want %s", got, want)
	}
}

func TestRequestsMonitorOnlyWhatIsOffered(t *testing.T) {
	const named = "  alarm: {type: http, monitor: alarms.example.net}\n  db: {type: http, monitor: 192.0.2.99}\n  script:"
	limited, open := newRequester(t, "  script:", named, "[login]", "[login, alarm]"), newRequester(t, "  script:", named, withNetworks, "")
	for line, want := range map[string][2]bool{ // with networks, and without
		newWith("check: {type: http, monitor: 192.0.2.9}"):                  {true, true},
		newWith("check: {type: http, monitor: 198.51.100.1}"):               {false, true},
		newWith("check: {use: web, monitor: m.example.net, role: observe}"): {false, true},
		newWith("check: {type: http, monitor: 127.0.0.1}"):                  {false, false},
		"www/192.0.2.2 monitor: m.example.net":                              {false, true},
		newWith("check: alarm"):                                             {true, false},
		newWith("check: db"):                                                {false, false},
		newWith("check: {use: alarm, path: /other}"):                        {false, false},
		newWith("check: {use: alarm, monitor: 198.51.100.1}"):               {false, false},
		newWith("check: {use: login, monitor: 198.51.100.1}"):               {false, false},
	} {
		for i, r := range []*requester{limited, open} {
			if err := new(*r).try(line); (err == nil) != want[i] || err != nil && !errors.Is(err, state.ErrNotOffered) {
				t.Errorf("%s, networks %v: %v", line, r == limited, err)
			}
		}
	}
}

func TestMonitorByHostName(t *testing.T) {
	r := newRequester(t, withNetworks, "", "/health", "/m", "check: web, interval", "interval")
	r.do("new {endpoints: [{address: 192.0.2.2, monitor: m.example.net}], checks: [web, {use: web, host: new.example.org}]}")
	r.probes("")
	if why := explain.Why(r.st, rota.EndpointID{Service: "new.example.org.", Address: netip.MustParseAddr("192.0.2.2")}); !strings.Contains(why, "(web at m.example.net)") {
		t.Error(why)
	}
	r.resolve("m.example.net.", "192.0.2.7 192.0.2.8")
	r.has("new", "192.0.2.2")
	r.resolve("m.example.net.", "127.0.0.1 192.0.2.9")
	r.probes("192.0.2.9 m.example.net, 192.0.2.9 new.example.org")
	if again, err := r.c.Rebuild(r.added("new"), nil); again != r.added("new") || err != nil {
		t.Errorf("the addresses of the monitor count as an edit: %v", err)
	}
}

func TestWholeSRVNamesInRequests(t *testing.T) {
	srv := func(service, name string) string {
		return service + " {endpoints: [192.0.2.2], records: {srv: {port: 1, name: " + name + "}}}"
	}
	r := newRequester(t)
	r.do(srv("new", "_a._tcp.example.org"))
	for _, name := range []string{"_a._tcp.example.org", "_a._tcp.near.example.org", "_a._tcp.example.com"} {
		if err := new(*r).try(srv("other", name)); !errors.Is(err, state.ErrBadService) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for zone, want := range map[rota.Name]error{"new.example.org.": state.ErrOtherNames, "example.org.": nil} {
		if err := (state.ServiceRequest{Allows: func(n rota.Name) bool { return n.In(zone) }}).CheckNames(r.added("new")); !errors.Is(err, want) {
			t.Errorf("a token for %s: %v", zone, err)
		}
	}
}

func TestRulesOfMonitorsAndHostNames(t *testing.T) {
	const head, srv = "dns: {zones: {example.org: {ns: ns.example.net, records: 'sub NS ns.example.net.'}}}\n", "records: {srv: {port: 1, name: _a._tcp.sub.example.org}}"
	for text, want := range map[string]string{
		"services: {example.org: {endpoints: [{alias: a.example.net}], policy: {expect_up: 1}}}":                        "expect_up counts addresses",
		"services: {a.example.org: &a {endpoints: [192.0.2.1], " + srv + "}, b.example.org: *a}":                        "and so has service",
		"services: {a.example.org: {endpoints: [192.0.2.1], " + srv + "}}":                                              "static NS record",
		"discover: [{type: srv, name: a.example.net, service: a.example.org, " + srv + "}]":                             "cannot have a whole name",
		"discover: [{type: srv, name: a.example.net, service: a.example.org, check: {type: http, monitor: 192.0.2.1}}]": "cannot have a monitor",
	} {
		if got := said(problems(t, head+text)); !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
	for key, want := range map[string]string{"address": "write alias instead", "alias": "answers: 1"} {
		c := parse(t, head+fmt.Sprintf("services: {example.org: {endpoints: [{%s: a.example.net, weight: 9}, {%[1]s: b.example.net}]}}", key))
		if got := fmt.Sprint(c.Warnings, c.Notes); !strings.Contains(got, want) {
			t.Errorf("%s: %s", key, got)
		}
		if got := fmt.Sprint(c.Warnings); strings.Contains(got, "whole weight") {
			t.Errorf("host names with one address each would fail the strict check: %s", got)
		}
	}
}

func TestAliasStaysDrainedWithAndWithoutMonitor(t *testing.T) {
	for how, edit := range map[string]func(*requester, string){
		"request": func(r *requester, keys string) { r.do("new " + keys) },
		"reload":  func(r *requester, keys string) { r.load("services:", "services:\n  new.example.org: "+keys) },
	} {
		r := newRequester(t, withNetworks, "")
		set := func(monitor string) {
			edit(r, "{endpoints: [{alias: a.example.net"+monitor+"}, {address: 192.0.2.2, priority: 2, checks: []}], check: 'http://{}/m'}")
		}
		drained := func(address string) {
			t.Helper()
			r.has("new", "192.0.2.2 "+address)
			if all := r.st.Overrides(); len(all) != 1 || all[0].Endpoint.Address.String() != address {
				t.Fatalf("by a %s: the overrides are %v, want one of %s", how, all, address)
			}
		}
		set("")
		r.resolve("a.example.net.", "192.0.2.7")
		r.check(r.apply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: "new.example.org.", Address: netip.MustParseAddr("192.0.2.7")}, Action: rota.ActionDrain, Author: "ops", Reason: "work",
			Set: r.st.At(), Expires: r.st.At().Add(time.Hour),
		}}}))
		for _, monitor := range []string{", monitor: m.example.net", "", ", weight: 2"} {
			set(monitor)
			drained(rota.Placeholder("a.example.net.").String())
			r.probes("")
		}
		r.resolve("a.example.net.", "192.0.2.8")
		drained("192.0.2.8")
	}
}

// Without its monitor, an offered check would send its secret to the endpoints of requests.
func TestEffectiveKeepsMonitorsOfOfferedChecks(t *testing.T) {
	c := newRequester(t, "login: {", "login: {monitor: m.example.net, ").c
	if text := string(c.Effective()); !strings.Contains(text, "monitor: m.example.net") {
		t.Error(text)
	}
	if keys := fmt.Sprint(newRequester(t).c.ChangedKeys(c, 9)); keys != "[+checks.login.monitor]" {
		t.Errorf("the log names %s", keys)
	}
}
