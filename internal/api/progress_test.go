package api

import (
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

func callAsViewer(s *Server, method, target string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, nil)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+viewerToken)
	return call(s, r)
}

// A change is answered only if both the publisher and the name servers were seen with the answer of the current state.
func TestProgressInTheDNS(t *testing.T) {
	now := statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21")
	change := rota.Change{Old: statustest.Addresses(statustest.API, "192.0.2.9"), New: now}
	written := Plan{Unchanged: []rota.RRset{now}}
	for _, c := range []struct {
		plan            Plan
		expected        []string // by the witness
		lags, isOff     bool
		done, hasFailed bool
		text            string
	}{
		{plan: written, expected: now.Data, done: true},
		{plan: written, isOff: true, done: true},
		{plan: written, expected: now.Data, lags: true, text: "ns2 has other records"},
		{plan: written, expected: now.Data[:1], text: "has not asked"},
		{plan: written, expected: append([]string{"192.0.2.9"}, now.Data...), text: "has not asked"},
		{plan: Plan{Changes: []rota.Change{change}}, expected: now.Data, text: "does not have the change"},
		{plan: Plan{Unchanged: []rota.RRset{change.Old}}, isOff: true, text: "does not have the change"},
		{plan: Plan{Held: []rota.HeldChange{{Change: change, Why: "max_change"}}}, text: "max_change"},
		{plan: Plan{Reasons: []PlanReason{{Code: "dry-run"}}}, hasFailed: true, text: "writes nothing"},
	} {
		o := optionsOf(statustest.WithPolicy(t, rota.Policy{}))
		readings := 0
		o.Plan = func(context.Context, string) ([]Plan, error) {
			readings++
			c.plan.Zone = "example.org."
			return []Plan{c.plan}, nil
		}
		o.Publishers = func() []status.PublisherStatus { return []status.PublisherStatus{{Publisher: "cf"}} }
		o.ProofIsOff = func(string) bool { return c.isOff }
		o.Propagation = func(context.Context, rota.Name, string) ([]witness.Propagation, error) {
			return []witness.Propagation{{
				Publisher: "cf", Everywhere: !c.lags, Want: []witness.Wanted{{Type: rota.TypeA, Data: c.expected}},
				Views: []witness.ServerView{{Server: "ns2", Agrees: !c.lags}},
			}}, nil
		}
		s := server(t, o)
		for range 3 {
			got := decode[Progress](t, callAsViewer(s, "GET", ProgressPath+"?name="+statustest.API))
			if got.Done != c.done || got.Failed != c.hasFailed || !strings.Contains(got.Text, c.text) || readings != 1 {
				t.Fatalf("%+v: got %+v after %d readings of the DNS", c, got.Step, readings)
			}
		}
	}
}

// With `proof: off`, a drain finishes only on request, and only after the read-back and the TTL.
func TestDrainWithoutProof(t *testing.T) {
	before := statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21")
	after := statustest.Addresses(statustest.API, "192.0.2.21")
	for _, c := range []struct {
		query string
		inDNS rota.RRset
		age   time.Duration // of the drain; the TTL is 30 s
		text  string
	}{
		{"", after, time.Minute, "removed from the answer"},
		{"&read_back=true", before, time.Minute, "does not have the change"},
		{"&read_back=true", after, 29 * time.Second, "caches may still have it"},
		{"&read_back=true", after, 30 * time.Second, "DRAINED"},
	} {
		x := statustest.WithPolicy(t, rota.Policy{})
		x.Override(statustest.ProblemsAt-c.age, "tom", "repair", rota.ActionDrain, statustest.API, "192.0.2.20")
		o := optionsOf(x)
		o.Plan = func(context.Context, string) ([]Plan, error) {
			return []Plan{{Zone: "example.org.", Unchanged: []rota.RRset{c.inDNS}}}, nil
		}
		o.Publishers = func() []status.PublisherStatus { return []status.PublisherStatus{{Publisher: "cf"}} }
		o.ProofIsOff = func(string) bool { return true }
		target := ProgressPath + "?goal=drained&endpoint=192.0.2.20&name=" + statustest.API + c.query
		got := decode[Progress](t, callAsViewer(server(t, o), "GET", target))
		if !strings.Contains(got.Text, c.text) || got.Done != (c.text == "DRAINED") {
			t.Errorf("%q after %v: got %+v, want %q", c.query, c.age, got.Step, c.text)
		}
	}
}

// A DNS with weights also gets the target of a partial shift, which other publishers leave out.
func TestProgressWaitsForAllThatAPublisherWrites(t *testing.T) {
	rest := statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21")
	both := statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21", "192.0.2.22")
	for _, c := range []struct {
		written, expected rota.RRset
		text              string
	}{
		{rest, both, "does not have the change"},
		{both, rest, "has not asked"},
		{both, both, "every DNS has the change"},
	} {
		x := statustest.WithPolicy(t, rota.Policy{})
		order := &rota.ShiftOrder{Service: both.Name, To: []string{"192.0.2.22"}, Percent: 5}
		x.Must(t, state.Event{At: statustest.Start, Kind: state.EventShift, Shift: order, Actor: "tom", Reason: "canary"})
		zone := status.PublishedZone{Zone: "example.org.", State: "in-step", Records: []rota.RRset{c.written}}
		o := optionsOf(x)
		o.Publishers = func() []status.PublisherStatus {
			return []status.PublisherStatus{{Publisher: "cf", Routes: true, Zones: []status.PublishedZone{zone}}}
		}
		o.WantsOf = func(*state.State, *rota.Service, string) ([]selection.Want, bool) {
			return []selection.Want{{Set: both}}, true
		}
		o.Plan = func(context.Context, string) ([]Plan, error) {
			return []Plan{{Zone: zone.Zone, Unchanged: zone.Records}}, nil
		}
		o.Propagation = func(context.Context, rota.Name, string) ([]witness.Propagation, error) {
			want := []witness.Wanted{{Type: rota.TypeA, Data: c.expected.Data}}
			return []witness.Propagation{{Publisher: "cf", Everywhere: true, Want: want}}, nil
		}
		got := decode[Progress](t, callAsViewer(server(t, o), "GET", ProgressPath+"?name="+statustest.API))
		if !strings.Contains(got.Text, c.text) {
			t.Errorf("got %+v, want %q", got.Step, c.text)
		}
	}
}

func TestProgressWhileARemovedEndpointServes(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(time.Minute, func(svc *rota.Service, _ *rota.Spec) {
		svc.Endpoints = statustest.Service(statustest.API, "192.0.2.99").Endpoints
	})
	got := decode[Progress](t, callAsViewer(server(t, optionsOf(x)), "GET", ProgressPath+"?name="+statustest.API))
	if got.Done || !strings.Contains(got.Text, "still answers with the removed") {
		t.Errorf("%+v", got)
	}
}

// A node that lacks a new service must not say that nothing is left to do.
func TestProgressWithoutLeader(t *testing.T) {
	o := optionsOf(statustest.Newest(t))
	o.AwaitConfirmed = func(context.Context) error { return errors.New("no leader") }
	if w := callAsViewer(server(t, o), "GET", ProgressPath+"?name=new.example.org"); w.Code != 503 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestViewerOnlyPlans(t *testing.T) {
	o := optionsOf(statustest.Newest(t))
	o.ChangeService = func(_ context.Context, q state.ServiceRequest) (state.ServiceResult, error) {
		if !q.DryRun {
			t.Error("a viewer has changed a service")
		}
		return state.ServiceResult{}, nil
	}
	s := server(t, o)
	for rest, want := range map[string]int{
		"?dry_run=true": 200, "/endpoints/192.0.2.1?dry_run=true": 200,
		"": 403, "?dry_run=false": 403, "?dry_run=false&dry_run=true": 403,
	} {
		if w := callAsViewer(s, "PUT", DefinitionsPath+"/new.example.org"+rest); w.Code != want {
			t.Errorf("%q: %d %s", rest, w.Code, w.Body)
		}
	}
	probe := ProgressPath + "?goal=condition&endpoint=192.0.2.20&until=cpu%3C5%25&name=" + statustest.API
	if w := callAsViewer(s, "GET", probe); w.Code != 403 {
		t.Errorf("a condition: %d %s", w.Code, w.Body)
	}
}

// The provider has raised the TTL to 300 s. The service is deleted, so only the recorded write still has that TTL.
func TestProgressCountsTheStoredTTL(t *testing.T) {
	const gone = "gone.example.org"
	stored := statustest.Addresses(gone, "192.0.2.9")
	stored.TTL = 300
	empty := rota.RRset{Name: stored.Name, Type: stored.Type}
	for _, c := range []struct {
		what, name string
		change     rota.Change
		ago, want  time.Duration
	}{
		{"a deletion", gone, rota.Change{Old: stored, New: empty}, 10 * time.Second, 290 * time.Second},
		{"an expired deletion", gone, rota.Change{Old: stored, New: empty}, time.Hour, 0},
		{"nothing was removed", gone, rota.Change{Old: stored, New: stored}, 0, 0},
		{"another name", "other.example.org", rota.Change{Old: stored, New: empty}, 0, 0},
	} {
		o := optionsOf(statustest.Newest(t))
		o.Now = func() time.Time { return statustest.Start.Add(c.ago) }
		o.Records = func(uint64, int) []explain.Record {
			write := &state.Published{Publisher: "cf", Changes: []rota.Change{c.change}}
			return []explain.Record{{}, {Event: state.Event{At: statustest.Start, Published: write}}}
		}
		got := decode[Progress](t, callAsViewer(server(t, o), "GET", ProgressPath+"?name="+c.name))
		if !got.Done || got.CachedFor != c.want {
			t.Errorf("%s: got %+v, want that caches keep the records for %v", c.what, got, c.want)
		}
	}
}

// If this node cannot query the name servers, a wait ends only after the read-back and the TTL, and says so.
func TestProgressInAHiddenZone(t *testing.T) {
	const drained, answered = "&goal=drained&endpoint=192.0.2.20", "&goal=answered"
	old := statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21")
	wanted := statustest.Addresses(statustest.API, "192.0.2.21")
	written := Plan{Unchanged: []rota.RRset{wanted}}
	unwritten := Plan{Changes: []rota.Change{{Old: old, New: wanted}}}
	for _, c := range []struct {
		goal   string
		plan   Plan
		cached time.Duration
		waits  string // empty: it is done
	}{
		{goal: drained, plan: written},
		{goal: drained, plan: written, cached: time.Second, waits: "the name servers were not checked; caches may have it"},
		{goal: drained, plan: unwritten, waits: "does not have the change"},
		{goal: drained, plan: Plan{Unchanged: []rota.RRset{old}}, waits: "does not have the change"},
		{goal: drained, plan: Plan{Error: "timeout"}, waits: "does not have the change"},
		{goal: answered, plan: written},
		{goal: answered, plan: unwritten, waits: "does not have the change"},
	} {
		x := statustest.WithPolicy(t, rota.Policy{})
		x.Override(0, "mira", "deploy", rota.ActionDrain, statustest.API, "192.0.2.20")
		o := optionsOf(x)
		o.Publishers = func() []status.PublisherStatus { return []status.PublisherStatus{{Publisher: "cf"}} }
		o.Plan = func(context.Context, string) ([]Plan, error) {
			c.plan.Zone = "example.org."
			return []Plan{c.plan}, nil
		}
		o.Proof = func() status.Proof {
			return status.Proof{Zones: []witness.ProofZone{{Publisher: "cf", Zone: "example.org", Hidden: true}}}
		}
		o.Propagation = func(context.Context, rota.Name, string) ([]witness.Propagation, error) {
			return []witness.Propagation{{
				Publisher: "cf", Zone: "example.org", Hidden: true, At: o.Now(), Want: []witness.Wanted{{Type: rota.TypeA, Data: wanted.Data}},
				Leaving: []witness.LeavingData{{Data: "192.0.2.20", TTL: 30, AssumedUntil: o.Now().Add(c.cached)}},
			}}, nil
		}
		got := decode[Progress](t, callAsViewer(server(t, o), "GET", ProgressPath+"?name="+statustest.API+c.goal))
		saysSo := strings.Contains(got.NotTried, "read back")
		if got.Done != (c.waits == "") || saysSo != got.Done || !strings.Contains(got.Text, c.waits) {
			t.Errorf("%+v: got %+v", c, got.Step)
		}
		if got.Done && c.goal == drained && !strings.Contains(got.Detail, got.NotTried) {
			t.Errorf("the command would print only %q", got.Text+got.Detail)
		}
		if got.Done && c.goal == answered && got.CachedFor != 30*time.Second {
			t.Errorf("Terraform would wait for %v", got.CachedFor)
		}
	}
}
