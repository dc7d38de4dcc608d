package main

import (
	"bytes"
	"context"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// withPublishers simulates publishers: bind has changes to write and changes that are held back, and follows instructions; another installation owns the zone
// of r53.
func withPublishers(o *api.Options, f *fold, dir string) {
	www, one := rota.MustParseName("www.example.org"), rota.MustParseName("one.example.org")
	a := func(n rota.Name, data ...string) rota.RRset {
		return rota.RRset{Name: n, Type: rota.TypeA, TTL: 30, Data: data}
	}
	verbs := func(publisher string, zone rota.Name) map[state.Verb]state.Instructed {
		out := map[state.Verb]state.Instructed{}
		for _, x := range f.State().Publishing().Instructions(publisher, zone) {
			if x.Verb == state.VerbApply && len(x.Names) > 0 {
				out["force"] = x
				continue
			}
			out[x.Verb] = x
		}
		return out
	}
	o.Plan = func(_ context.Context, publisher string) ([]api.Plan, error) {
		bind := api.Plan{Publisher: "bind", Zone: "example.org.", Owner: "us"}
		told := verbs("bind", "example.org.")
		gone := a(www, "192.0.2.10", "192.0.2.12")
		if _, ok := told[state.VerbApply]; ok {
			bind.Unchanged = append(bind.Unchanged, gone)
		} else {
			bind.Changes = append(bind.Changes, rota.Change{Old: a(www, "192.0.2.10", "192.0.2.11", "192.0.2.12"), New: gone, Why: "down by 2 of 3"})
		}
		if x, ok := told["force"]; ok && slices.Contains(x.Names, one) {
			bind.Unchanged = []rota.RRset{a(one, "198.51.100.1"), gone}
			bind.Changes = nil
		} else {
			bind.Held = append(bind.Held, rota.HeldChange{
				Change: rota.Change{Old: a(one, "198.51.100.1", "198.51.100.2"), New: a(one, "198.51.100.1")}, Why: "3 of 12 records already left in the last 10m",
			})
		}
		if x, ok := told[state.VerbRelease]; ok {
			bind.Reasons = append(bind.Reasons, api.PlanReason{Code: "released", Text: "released by " + x.Actor})
			if bind.Offer = x.To; x.To == "" {
				bind.Owner = ""
			}
		}
		r53 := api.Plan{Publisher: "r53", Zone: "example.net.", Owner: "them", Changes: []rota.Change{{New: a("www.example.net.", "192.0.2.10")}}}
		if x, ok := verbs("r53", "example.net.")[state.VerbImport]; ok && x.From == "them" {
			r53.Owner, r53.Changes, r53.Unchanged = "us", nil, []rota.RRset{a("www.example.net.", "192.0.2.10")}
		} else {
			r53.Error = `the zone is written by rota "them"`
			r53.Reasons = []api.PlanReason{{Code: "conflict", Text: r53.Error}}
		}
		if publisher == "cf" { // offered, after somebody had asked for it
			cf := api.Plan{Publisher: "cf", Zone: "example.edu.", Owner: "them", Offer: "us", Changes: []rota.Change{{New: a("www.example.edu.", "192.0.2.10")}}}
			if _, ok := verbs("cf", "example.edu.")[state.VerbImport]; ok {
				cf.Owner, cf.Offer, cf.Changes = "us", "", nil
			}
			return []api.Plan{cf}, nil
		}
		return slices.DeleteFunc([]api.Plan{bind, r53}, func(p api.Plan) bool { return publisher != "" && p.Publisher != publisher }), nil
	}
	o.Publishers = func() []status.PublisherStatus {
		bind := status.PublishedZone{Zone: "example.org.", State: "held", Error: "1 record is held", Held: []rota.HeldChange{{Why: "x"}}}
		return []status.PublisherStatus{
			{Publisher: "bind", Zones: []status.PublishedZone{bind}},
			{Publisher: "r53", Zones: []status.PublishedZone{{Zone: "example.net.", State: "failing"}}},
			{Publisher: "cf", Zones: []status.PublishedZone{{Zone: "example.edu.", State: "failing"}}},
		}
	}
	o.Frozen = func() *rota.Freeze {
		if own := node.ReadFreeze(dir); own != nil {
			return &own.Freeze
		}
		return nil
	}
	o.Freeze = func(x rota.Freeze, here bool) error {
		return node.WriteFreeze(dir, node.NodeFreeze{Freeze: x, Here: here})
	}
	o.Thaw = func(string) error { return node.RemoveFreeze(dir) }
}

// apiFor starts an API, and returns a function that runs commands with a token of this role.
func apiFor(t *testing.T, o api.Options, role auth.Role) (http.Handler, *app) {
	t.Helper()
	const secret = "0123456789abcdef"
	token, err := auth.NewToken("somebody", role, secret)
	if err != nil {
		t.Fatal(err)
	}
	o.Tokens = []auth.Token{token}
	s, err := api.New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s.Handler(), &app{now: func() time.Time { return t0.Add(time.Minute) }, getenv: func(k string) string { return map[string]string{"ROTA_TOKEN": secret}[k] }}
}

// Commands that only show something, and all commands with --dry-run, change nothing. Only those for overrides let the node do the dry run.
func TestNoWriteInADryRun(t *testing.T) {
	o, f := nightOptions()
	dir := t.TempDir()
	withPublishers(&o, f, dir)
	h, a := apiFor(t, o, auth.RoleAdmin)
	var mu sync.Mutex
	var sent []string
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		sent = append(sent, r.Method+" "+r.URL.Path)
		mu.Unlock()
		h.ServeHTTP(w, r)
	}))
	defer srv.Close()
	before := f.State().Index()
	var out bytes.Buffer
	a.out, a.err = &out, &out
	lines := map[string]int{
		"plan": 1, "plan bind": 4, "plan bind/example.org -o json": 4, "drift": 1, "drift --publisher bind --detailed-exitcode": 3,
		"records": 1, "records example.org": 0, "get changes --held": 0, "get instructions": 0,
		"apply --dry-run": 0, "apply bind --force --reason x --dry-run": 0, "apply bind --force --reason x --yes --dry-run": 0,
		"import example.net --from them --dry-run": 0, "import example.net --from them --reason x --yes --dry-run": 0,
		"release example.org --dry-run": 0, "release example.org --reason x --yes --to them --dry-run": 0,
		"refresh www.example.org --dry-run": 0, "freeze --dry-run": 0, "freeze --reason x --dry-run": 0, "thaw --dry-run": 0,
		"drain www.example.org/192.0.2.10 --dry-run": 0, "maint www.example.org/192.0.2.10 --reason x --dry-run": 0, "ready www.example.org --dry-run": 0,
		"force up www.example.org --dry-run": 0, "remove www.example.org --dry-run": 1, "get removed-services": 0, "failback www.example.org --dry-run": 0,
		"failover www.example.org --dry-run": 4, "reload --dry-run": 0,
		"shift www.example.org --to 198.51.100.10 100% --dry-run": 4,
	}
	for _, c := range a.root(a.parts()).Commands() {
		here := func(line string) bool {
			return strings.HasPrefix(line, c.Name()+" ") && strings.Contains(line, "--dry-run")
		}
		elsewhere := slices.Contains([]string{"register", "deregister", "init"}, c.Name()) // TestRegisterDirect, TestInitChoices: they speak to the DNS themselves
		if c.Flags().Lookup("dry-run") != nil && !elsewhere && !slices.ContainsFunc(slices.Collect(maps.Keys(lines)), here) {
			t.Errorf("rota %s --dry-run is not tried here", c.Name())
		}
	}
	for line, want := range lines {
		out.Reset()
		mu.Lock()
		sent = nil
		mu.Unlock()
		if code := a.main(t.Context(), append(strings.Fields(line), "--addr="+srv.URL)); code != want {
			t.Errorf("%s: exit code %d, want %d\n%s", line, code, want, &out)
		}
		for _, x := range sent {
			asks := strings.HasPrefix(x, "GET ") || x == "POST /api/v1/what-if"
			_, route, _ := strings.Cut(x, " /api/v1/")
			hasDryRun := slices.Contains([]string{"overrides", "failback", "failover", "shift"}, route)
			if !asks && !hasDryRun {
				t.Errorf("%s sends %s", line, x)
			}
		}
		if len(sent) == 0 && !strings.HasPrefix(line, "freeze") {
			t.Errorf("%s asks nothing:\n%s", line, &out)
		}
	}
	if f.State().Index() != before || node.ReadFreeze(dir) != nil {
		t.Error("something happened")
	}
}

// `rota explain` accepts NAME/ADDRESS like other commands. A name may contain a slash, too.
func TestExplainOne(t *testing.T) {
	o, _ := nightOptions()
	h, a := apiFor(t, o, auth.RoleViewer)
	srv := httptest.NewServer(h)
	defer srv.Close()
	var out bytes.Buffer
	a.out, a.err = &out, &out
	explain := func(want int, args ...string) string {
		t.Helper()
		out.Reset()
		if code := a.main(t.Context(), append([]string{"explain", "--addr=" + srv.URL}, args...)); code != want {
			t.Errorf("%q: exit code %d, want %d\n%s", args, code, want, &out)
		}
		return out.String()
	}
	one := explain(exitcode.OK, "www.example.org", "192.0.2.11")
	if got := explain(exitcode.OK, "www.example.org/192.0.2.11"); got != one || !strings.Contains(got, "\n192.0.2.11 ") || strings.Contains(got, "\n192.0.2.10 ") {
		t.Errorf("%s\nwant\n%s", got, one)
	}
	if got := explain(exitcode.Failed, "0/25.2.0.192.in-addr.arpa"); !strings.Contains(got, "0/25.2.0.192.in-addr.arpa") {
		t.Errorf("%s", got)
	}
}

// `rota freeze` and `rota thaw` work on the data directory of a node that does not run.
func TestFreezeWithoutANode(t *testing.T) {
	dir := t.TempDir()
	var out bytes.Buffer
	a := &app{out: &out, err: &out, now: time.Now, getenv: func(string) string { return "" }}
	rota := func(args ...string) int {
		out.Reset()
		return a.main(t.Context(), append(args, "--data-dir="+dir))
	}
	if code := rota("freeze", "--reason", "the network is gone"); code != exitcode.OK || !strings.Contains(out.String(), "this node: FROZEN by "+filepath.Join(dir, node.FreezeFile)) ||
		!strings.Contains(out.String(), "the cluster: NOT REACHED: no rota runs") {
		t.Errorf("%d: %s", code, &out)
	}
	if f := node.ReadFreeze(dir); f == nil || f.Reason != "the network is gone" || f.Actor == "" || f.Here {
		t.Errorf("%+v", f)
	}
	if code := rota("thaw"); code != exitcode.OK || node.ReadFreeze(dir) != nil || !strings.Contains(out.String(), "this node: thawed") {
		t.Errorf("%d: %s", code, &out)
	}
	if code := rota("thaw"); code != exitcode.Failed {
		t.Errorf("nothing to thaw: %d: %s", code, &out)
	}
	dir = filepath.Join(dir, "nowhere")
	if code := rota("freeze", "--reason", "x"); code != exitcode.Failed || !strings.Contains(out.String(), "this node is not frozen either") {
		t.Errorf("%d: %s", code, &out)
	}
	if code := rota("freeze"); code != exitcode.Usage {
		t.Errorf("without a reason: %d", code)
	}
}

// cobra uses a quoted text in the help of a flag as the name of its value, so that must be one word.
func TestFlagsHaveNames(t *testing.T) {
	words := regexp.MustCompile(`(?m)^ +(-., )?--[\w-]+ \S+ \S.*$`)
	var look func(c *cobra.Command)
	look = func(c *cobra.Command) {
		for _, line := range words.FindAllString(c.Flags().FlagUsages(), -1) {
			t.Errorf("%s: %s", c.CommandPath(), line)
		}
		for _, sub := range c.Commands() {
			look(sub)
		}
	}
	var a app
	look(a.root(a.parts()))
}

// If another cluster writes to the DNS, `rota freeze` fails and freezes nothing. A node that was already frozen stays frozen.
func TestFreezeRefused(t *testing.T) {
	dir := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_, _ = w.Write([]byte(`{"status": 409, "detail": "Type it there: on ams"}`))
	})}
	go func() { _ = srv.Serve(l) }() // ends with srv
	defer srv.Close()
	var out bytes.Buffer
	a := &app{out: &out, err: &out, now: time.Now, getenv: func(string) string { return "" }}
	freeze := func() int { return a.main(t.Context(), []string{"freeze", "--reason", "x", "--data-dir=" + dir}) }
	if code := freeze(); code != exitcode.Held || node.ReadFreeze(dir) != nil || !strings.Contains(out.String(), "Type it there: on ams") {
		t.Errorf("%d: %s", code, &out)
	}
	if err := node.WriteFreeze(dir, node.NodeFreeze{Here: true}); err != nil {
		t.Fatal(err)
	}
	if code := freeze(); code != exitcode.Held || node.ReadFreeze(dir) == nil {
		t.Errorf("frozen before: %d: %s", code, &out)
	}
}
