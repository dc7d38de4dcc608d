package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const offering = `
defaults: {ttl: 20s}
dns: {listen: "127.0.0.1:0", zones: {example.org: {ns: [ns.example.net], records: "mail A 192.0.2.25"}}}
publish:
  bind: {type: rfc2136, servers: [192.0.2.53], zone: example.com}
  other: {type: rfc2136, servers: [192.0.2.54], zone: example.com}
checks:
  web: {type: http, path: /health}
  login: {type: https, auth: {bearer: {file: /token}}}
  admin: {type: https, auth: {bearer: {file: /token}}, path: /admin}
  keyed: {type: http, header: {X-Id: abc}}
  query: "http://{}/?token=abcdef"
  script: {type: exec, command: [/bin/true]}
sites: {ams: {serves: [default]}}
services:
  www.example.org: {endpoints: [192.0.2.1], check: web, interval: 7s}
  admin.example.org: {endpoints: [192.0.2.1], check: admin}
  inline.example.org: {endpoints: [192.0.2.1], check: {type: tcp, port: 1, send: {file: /token}}}
  mixed.example.org: {endpoints: ["tcp://192.0.2.1:1", host.example.org]}
  near.example.org: {endpoints: [{address: 192.0.2.1, site: ams}], policy: {place: nearest}, records: {srv: [{name: _a._tcp, port: 1}]}}
discover: [{type: api, publish: bind` + withNetworks + `}]
`

const withNetworks = ", checks: [login], networks: [192.0.2.0/24]"

// requester applies files and requests to a state.
type requester struct {
	testing.TB
	c  *Config
	st *state.State
}

func newRequester(t testing.TB, edits ...string) *requester {
	r := &requester{TB: t, st: new(state.State)}
	r.check(r.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}}))
	r.load(edits...)
	return r
}

func (r *requester) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *requester) apply(e state.Event) (err error) {
	e.Index = r.st.Index() + 1
	r.st, err = r.st.Apply(e)
	return err
}

func (r *requester) load(edits ...string) {
	r.c = parse(r, strings.NewReplacer(edits...).Replace(offering), tree{"/token": "0123456789"})
	r.check(r.apply(state.Event{Kind: state.EventSpec, Spec: wholeSpec(r.c)}))
}

// event makes the event for "NAME[/ENDPOINT] BODY". The body "-" deletes, and a name without a dot is in example.org.
func (r *requester) event(line string) (state.Event, error) {
	path, body, _ := strings.Cut(line, " ")
	name, endpoint, _ := strings.Cut(path, "/")
	if !strings.Contains(name, ".") {
		name += ".example.org"
	}
	a, _, err := r.c.Change(r.st.Catalog(), state.ServiceRequest{Service: rota.Name(name + "."), Endpoint: endpoint, Body: []byte(body), Delete: body == "-"})
	if err != nil {
		return state.Event{}, err
	}
	return state.Event{Kind: state.EventService, Actor: "deploy", Added: []state.AddedChange{r.st.Revision().ChangeTo(a)}}, nil
}

func (r *requester) try(line string) error {
	e, err := r.event(line)
	if err != nil {
		return err
	}
	return r.apply(e)
}

func (r *requester) do(lines ...string) {
	r.Helper()
	for _, line := range lines {
		r.check(r.try(line))
	}
}

func (r *requester) added(label rota.Name) *state.Added {
	return r.st.Catalog().Added().Named(label + ".example.org.")
}

// has compares the endpoints of a service, after a restart.
func (r *requester) has(label rota.Name, want string) {
	r.Helper()
	text, err := json.Marshal(r.st.Snapshot())
	var snap state.Snapshot
	r.check(errors.Join(err, json.Unmarshal(text, &snap)))
	restarted, err := state.Restore(snap)
	r.check(err)
	for _, r.st = range []*state.State{r.st, restarted} {
		var got []string
		if sel := r.st.Selection(label + ".example.org."); sel != nil {
			for _, e := range r.st.Service(sel.Service).Endpoints {
				got = append(got, e.Address.String())
			}
		}
		if strings.Join(got, " ") != want {
			r.Fatalf("%s has %v, want %s", label, got, want)
		}
	}
}

func newWith(keys string) string { return "new {endpoints: [192.0.2.2], " + keys + "}" }

var requestCases = map[error][]string{
	nil: {
		newWith("check: {use: web, port: 81}"), newWith("check: {use: login, interval: 5s}"), newWith(`check: {type: http, path: "/${HOME}", header: {file: x}}`),
		newWith(`check: {type: http, json: {/a: "1", /b: 1, /c: ok}}, disabled: true, ttl: 10`),
		"new.example.com {endpoints: ['https://192.0.2.2/'], publish: bind}", "www/192.0.2.2", "near/192.0.2.2 site: ams", "admin/192.0.2.2 check: web",
	},
	state.ErrNotOffered: {
		newWith("check: {type: exec, command: [/bin/true]}"), newWith("check: script"), newWith("checks: [web, admin]"), newWith("check: {use: keyed}"), newWith("check: query"),
		newWith("check: {use: login, verify: none}"), newWith("check: {use: web, path: {file: /token}}"), newWith("check: {type: http, header: {A: {env: HOME}}}"),
		newWith("check: {type: https, ca: /token}"), newWith("check: {type: https, auth: {bearer: {file: /token}}}"), newWith("check: {type: tcp, port: 1, send: {credential: a}}"),
		newWith("check: {type: https, header: {Authorization: Bearer a}}"), newWith("check: {type: http, header: {cookie: a=b}}"),
		newWith("publish: other"), newWith("publish: 'rfc2136://192.0.2.9/example.org?key=file:/token'"), newWith("safety: {max_change: {records: 100%}}"), newWith("<<: {shared: true}"),
		"www/192.0.2.2 check: admin", "admin/192.0.2.2", "inline/192.0.2.2", "www/198.51.100.1", "www/192.0.2.2 monitor: 198.51.100.1", "www/host.example.net",
	},
	state.ErrBadService: {
		"new", "new [", "new 1", newWith("include: /token"), newWith("check: none"), newWith("publish: bind"), "new {endpoints: [192.0.2.2, 192.0.2.2]}",
		"mail {endpoints: [192.0.2.2]}", "host {endpoints: [192.0.2.2]}", "192-0-2-1.near.example.org {endpoints: [192.0.2.2]}", "new.example.net {endpoints: [192.0.2.2]}",
		"www/192.0.2.2 address: 192.0.2.3", "near/192.0.2.2", "mixed/192.0.2.2", newWith("safety: {on_all_down: fallback, fallback: {cname: new.example.org}}"),
	},
	state.ErrNameTaken:  {"www {endpoints: [192.0.2.2]}", "www -", "www/192.0.2.1 weight: 2", "www/192.0.2.1 -"},
	state.ErrNotAdded:   {"new -", "new/192.0.2.2", "www/192.0.2.2 -"},
	state.ErrAddedLimit: {"new endpoints: [" + strings.Repeat("a,", state.MaxAddedEndpoints) + "a]"},
}

func TestRequestsUseOnlyWhatIsOffered(t *testing.T) {
	first := newRequester(t)
	for want, lines := range requestCases {
		for _, line := range lines {
			if err := new(*first).try(line); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", line, err, want)
			}
		}
	}
	if err := newRequester(t, "discover:", "x-discover:").try("www/192.0.2.2"); !errors.Is(err, state.ErrNotOffered) {
		t.Errorf("without the block: %v", err)
	}
	if got := said(problems(t, "checks: {a: 'tcp://{}:1'}\ndiscover: [{type: api, checks: a}]")); !strings.Contains(got, "to any address") {
		t.Errorf("checks without networks: %s", got)
	}
}

// What is accepted reads and runs only what is offered, and its stored text means the same.
func FuzzRequest(f *testing.F) {
	for _, lines := range requestCases {
		for _, line := range lines {
			f.Add(line)
		}
	}
	first := newRequester(f)
	f.Fuzz(func(t *testing.T, line string) {
		r := &requester{t, first.c, first.st}
		_ = r.try(line) // a refused one adds nothing
		for added := range r.st.Catalog().Added().All() {
			text, err := json.Marshal(added)
			r.check(err)
			a := new(state.Added)
			r.check(json.Unmarshal(text, a))
			if again, err := r.c.Rebuild(a, r.c.Services.Service(a.Service.Name)); again != a || err != nil {
				t.Fatalf("built again: %+v, %v, want %+v", again, err, a)
			}
			for _, e := range a.Service.Endpoints {
				for _, u := range e.Checks {
					if c := u.Check; c.SendsFrom() || c.Command != nil || c.CA+c.ClientKey != "" || c.Auth.Secret != "" && c.Name != "login" {
						t.Fatalf("accepted %+v", c)
					}
				}
			}
		}
	})
}

func TestVersionsOfAddedServices(t *testing.T) {
	r := newRequester(t)
	r.do(newWith("ttl: 10"))
	first := r.added("new").Version
	if r.do(`new {"ttl": 10, "endpoints": ["192.0.2.2"]}`, "new/192.0.2.2", "new ttl: 10"); r.added("new").Version != first {
		t.Error("the same definition has a new version")
	}
	late, _ := r.event("new/192.0.2.4")
	r.do("new/192.0.2.3")
	if err := r.apply(late); !errors.Is(err, state.ErrAddedChanged) {
		t.Errorf("an event from an older version: %v", err)
	}
	r.has("new", "192.0.2.2 192.0.2.3")
	if a := r.added("new"); a.VersionOf("192.0.2.2") != first || a.Version <= first || a.Endpoint("192.0.2.3").Author != "deploy" {
		t.Errorf("%+v", a.Definition)
	}
	late, _ = r.event("new/192.0.2.4")
	if r.load("20s", "21s"); !errors.Is(r.apply(late), state.ErrAddedChanged) {
		t.Error("an event from an older configuration was applied")
	}
	if r.do("new/192.0.2.2 -"); !errors.Is(r.try("new/192.0.2.3 -"), state.ErrBadService) {
		t.Error("the last endpoint was deleted")
	}
	const falls = " {endpoints: [192.0.2.2], safety: {on_all_down: fallback, fallback: {cname: %s.example.org}}}"
	late, _ = r.event(fmt.Sprintf("a"+falls, "b"))
	if r.do(fmt.Sprintf("b"+falls, "a")); !errors.Is(r.apply(late), state.ErrBadService) {
		t.Error("two requests made a loop of fallbacks")
	}
}

func TestFileHidesWhatWasAdded(t *testing.T) {
	r := newRequester(t)
	r.do(newWith("check: web"), "www/192.0.2.2", "www/192.0.2.3")
	if e := r.st.Service("www.example.org.").Endpoints; e[1].Checks[0].Check.Key() != e[0].Checks[0].Check.Key() {
		t.Errorf("the added endpoint has the check %s", e[1].Checks[0].Check.Key())
	}
	r.load("www.", "new.")
	r.has("new", "192.0.2.1")
	r.has("www", "")
	r.load("[192.0.2.1]", "[192.0.2.3]")
	r.has("new", "192.0.2.2")
	r.has("www", "192.0.2.3 192.0.2.2")
	if r.st.Catalog().WhyUnused(r.added("www")) == "" {
		t.Error("nothing says that an endpoint is hidden")
	}
	r.do("www/192.0.2.3 -", "www/192.0.2.2 -")
	r.has("www", "192.0.2.3")
}

func TestAddedServicesAndSources(t *testing.T) {
	r := newRequester(t, withNetworks, "")
	r.do("new endpoints: [host.example.net]", "www/host.example.net")
	both := []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("192.0.2.9")}
	r.check(r.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{{Name: "host.example.net.", Addresses: both}}}))
	r.check(r.apply(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "file", Services: []rota.Service{{Name: "new.example.org."}, {Name: "found.example.org."}}}}))
	r.has("new", "192.0.2.9")
	r.has("www", "192.0.2.1 192.0.2.9")
	for line, want := range map[string]error{"found endpoints: [192.0.2.2]": state.ErrNameTaken, "new/127.0.0.1": state.ErrNotOffered, "new/www.example.org": state.ErrBadService} {
		if err := r.try(line); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", line, err, want)
		}
	}
}

func TestRequestBlocksNoAgentOfOthers(t *testing.T) {
	const service = "%s {endpoints: [{address: 192.0.2.2, agent: %s}], check: {type: agent, max_age: %s}}"
	r := newRequester(t)
	r.do(fmt.Sprintf(service, "a", "one", "1m"), fmt.Sprintf(service, "b", "one", "1m"), fmt.Sprintf(service, "c", "two", "2m"))
	refused := r.try(fmt.Sprintf(service, "d", "two", "1m"))
	_, err := r.st.Catalog().ReportedTarget(state.EndpointReport{Service: "a.example.org.", Address: netip.MustParseAddr("192.0.2.2"), Agent: "one"})
	if err != nil || !errors.Is(refused, state.ErrBadService) {
		t.Errorf("the request: %v; the report: %v", refused, err)
	}
}

func TestWithdrawnCheckStops(t *testing.T) {
	r := newRequester(t)
	r.do(newWith("checks: [login, web]"), "new/192.0.2.3")
	r.load("[login]", "[]")
	a, err := r.c.Rebuild(r.added("new"), nil)
	if checks := a.Service.Endpoints[0].Checks; !errors.Is(err, state.ErrNotOffered) || checks[0].Check.Kind != rota.KindAgent || checks[1].Check.Path != "/health" {
		t.Errorf("%v, %+v", err, checks[0].Check)
	}
	r.do("new/192.0.2.2 -")
	r.has("new", "192.0.2.3")
}

// An earlier release has stored an explicit `on_all_down: keep` like the default. The stored request tells them apart.
func TestUpgradeRestoresAnExplicitKeep(t *testing.T) {
	for keys, want := range map[string]rota.OnAllDown{
		"safety: {on_all_down: keep}": rota.OnAllDownWrittenKeep,
		"safety: {min_published: 1}":  rota.OnAllDownKeep,
	} {
		r := newRequester(t)
		r.do(newWith(keys))
		stored := *r.added("new")
		stored.Service.Safety.OnAllDown = rota.OnAllDownKeep
		rebuilt, err := r.c.Rebuild(&stored, nil)
		if got := rebuilt.Service.Safety.OnAllDown; err != nil || got != want {
			t.Errorf("%s: on_all_down is %q, want %q; error: %v", keys, got, want, err)
		}
	}
}

func TestDeletedServiceLeavesNoRecord(t *testing.T) {
	r := newRequester(t, "defaults:", "safety: {max_change: {records: 5%}}\ndefaults:")
	r.do("a.example.com {endpoints: [192.0.2.2, 192.0.2.3], publish: bind}", "a.example.com/192.0.2.2 -", "a.example.com -")
	if wants := slices.Collect(r.st.Wants("bind")); len(wants) != 1 || !slices.Equal(wants[0].Drop, []string{"192.0.2.2", "192.0.2.3"}) {
		t.Errorf("%+v", wants)
	}
	if limit := r.st.Publishing().SafetyAfter("a.example.com.").MaxChange; limit.Share != 0.05 {
		t.Errorf("the limit is %+v", limit)
	}
}

func TestAddedServicesAreShown(t *testing.T) {
	r := newRequester(t)
	r.do(newWith("check: login"), "www/192.0.2.2")
	again := parse(t, string(r.c.WithAdded(r.st).Effective()), tree{"/token": "0123456789"}).Services
	if again.Service("new.example.org.").TTL != 20 || len(again.Service("www.example.org.").Endpoints) != 2 {
		t.Error("the export lacks something")
	}
	e, err := r.event(newWith(`checks: ["http://{}/?token=hunter2", {type: http, method: POST, path: "/?token=hunter2", data: password=hunter2, header: {X-Token: hunter2}}]`))
	r.check(errors.Join(err, r.apply(e)))
	record := explain.Record{Event: e}
	record.Compact(r.st)
	if shown := string(DefinitionOf(r.added("new"), "")) + record.Event.Added[0].Settings; strings.Contains(shown, "hunter2") {
		t.Error(shown)
	}
}

// Terraform hides this warning by its code.
func TestRemovalOfEndpointsHasACode(t *testing.T) {
	r := newRequester(t)
	r.do("new {endpoints: [192.0.2.1, 192.0.2.2], check: web}")
	q := state.ServiceRequest{Service: "new.example.org.", Body: []byte("{endpoints: [192.0.2.1], check: web}")}
	_, warnings, err := r.c.Change(r.st.Catalog(), q)
	r.check(err)
	if len(warnings) != 1 || warnings[0].Code != state.WarningEndpointsRemoved {
		t.Fatalf("the warnings are %+v", warnings)
	}
	if !strings.HasPrefix(warnings[0].Text, "this request removes 192.0.2.2 ") {
		t.Errorf("the text is %q", warnings[0].Text)
	}
}

func TestEachRequestCostsTheSame(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	r, n := newRequester(t), 0
	cost := func() (count, bytes uint64) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 256 {
			n++
			r.do(fmt.Sprintf("s%05d {endpoints: [192.0.2.2], check: web}", n))
		}
		runtime.ReadMemStats(&after)
		return after.Mallocs - before.Mallocs, after.TotalAlloc - before.TotalAlloc
	}
	cost()
	count, bytes := cost()
	for n < testhelp.Size(3_000, 10_000) {
		if c, b := cost(); c > count*5/4 || b > bytes*3/2 {
			t.Fatalf("with %d services: %d allocations and %d bytes, after %d and %d", n, c, b, count, bytes)
		}
	}
}

func TestRequestAccessOfKeys(t *testing.T) {
	rows := []field{{key: "new"}, {key: "open", request: allowed}, {key: "twice", request: allowed}, {key: "twice"}}
	for key, want := range map[string]requestAccess{"new": fileOnly, "open": allowed, "twice": fileOnly, "unknown": fileOnly} {
		if got := accessOf(rows, key); got != want {
			t.Errorf("key %s has the access %d, want %d", key, got, want)
		}
	}
}

func (r *requester) takeOver(label rota.Name, body string) error {
	a, _, err := r.c.Change(r.st.Catalog(), state.ServiceRequest{Service: label + ".example.org.", Body: []byte(body), TakeOver: true})
	if err != nil {
		return err
	}
	return r.apply(state.Event{Kind: state.EventService, Added: []state.AddedChange{r.st.Revision().ChangeTo(a)}})
}

func TestTakeOverCountsWhenTheFileDropsTheName(t *testing.T) {
	r := newRequester(t)
	r.check(r.takeOver("www", "endpoints: [192.0.2.7]"))
	r.check(r.takeOver("www", "endpoints: [192.0.2.8]"))
	r.has("www", "192.0.2.1")
	r.load("  www.example.org:", "  #")
	r.has("www", "192.0.2.8")
}

func TestMoveKeepsTheAddressesOfHostNames(t *testing.T) {
	r := newRequester(t, withNetworks, "")
	r.check(r.takeOver("mixed", "endpoints: [192.0.2.1, host.example.org]"))
	r.check(r.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{{Name: "host.example.org.", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.9")}}}}))
	r.load(withNetworks, "", "  mixed.example.org:", "  #")
	r.has("mixed", "192.0.2.1 192.0.2.9")
	r.load(withNetworks, "")
	r.has("mixed", "192.0.2.1 192.0.2.9")
}

func TestRefusedTakeOvers(t *testing.T) {
	r := newRequester(t)
	if err := r.takeOver("admin", "{endpoints: [192.0.2.1], check: admin}"); !errors.Is(err, state.ErrNotOffered) {
		t.Error("with a check that is not offered: ", err)
	}
	r.do("www/192.0.2.2")
	if err := r.takeOver("www", "endpoints: [192.0.2.1]"); !errors.Is(err, state.ErrNameTaken) {
		t.Error("with added endpoints: ", err)
	}
}

func TestNullIsNotSet(t *testing.T) {
	r := newRequester(t)
	r.do(`new {"ttl": null, "endpoints": [{"address": "192.0.2.2", "alias": null}], "check": {"type": "http", "use": null, "json": {"/error": null}}}`)
	if got, want := string(DefinitionOf(r.added("new"), "")), `{"check":{"json":{"/error":null},"type":"http"},"endpoints":["192.0.2.2"]}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if err := r.try("new check:\nttl: 5"); err == nil || !strings.Contains(err.Error(), "has no value") {
		t.Error("an empty key in YAML: ", err)
	}
}

func TestTakeOverBringsNoNewHostName(t *testing.T) {
	r := newRequester(t, withNetworks, "")
	if err := r.takeOver("www", "endpoints: [other.example.net]"); !errors.Is(err, state.ErrBadService) {
		t.Errorf("the name would have no address after the reload: %v", err)
	}
	r.check(r.takeOver("new", "endpoints: [other.example.net]"))
}
