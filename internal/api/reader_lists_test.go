package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// Page by page, a list has the same items as at once.
func TestListsComePageByPage(t *testing.T) {
	f := statustest.Night(t)
	var services []rota.Service
	for i := range 7 {
		services = append(services, statustest.Service(fmt.Sprintf("s%d.example.org", i), fmt.Sprintf("192.0.2.%d", 10+i), fmt.Sprintf("192.0.2.%d", 20+i)))
	}
	f.Must(t, state.Event{At: statustest.Start.Add(time.Hour), Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: services}})
	s := server(t, options(t, f))
	read := func(path string) (items []string, next string) {
		t.Helper()
		r := get(s, path)
		var l struct {
			Items []json.RawMessage
			Next  string
		}
		if err := json.Unmarshal(r.Body.Bytes(), &l); r.Code != http.StatusOK || err != nil {
			t.Fatalf("%s: %d %s", path, r.Code, r.Body)
		}
		for _, x := range l.Items {
			items = append(items, string(x))
		}
		return items, l.Next
	}
	for _, kind := range []string{"services", "endpoints", "checks"} {
		path := "/api/v1/" + kind
		all, next := read(path)
		if len(all) < 7 || next != "" {
			t.Errorf("%s: %d items, and next is %q", kind, len(all), next)
		}
		for _, limit := range []int{1, 3, 4, 100} {
			var got []string
			after, pages := "", 0
			for {
				items, next := read(fmt.Sprintf("%s?limit=%d&after=%s", path, limit, url.QueryEscape(after)))
				if len(items) > limit+1 {
					t.Errorf("%s: a page of %d has %d items", kind, limit, len(items))
				}
				got, after, pages = append(got, items...), next, pages+1
				if next == "" || pages > 20 {
					break
				}
			}
			if !slices.Equal(got, all) {
				t.Errorf("%s by %d: got %d items, want %d:\n%s\n%s", kind, limit, len(got), len(all), strings.Join(got, "\n"), strings.Join(all, "\n"))
			}
		}
	}
}

// A brief list has the totals of the whole one, all services that are not up, and the first of the others.
func TestBriefLists(t *testing.T) {
	for _, zone := range []string{"in-step", "held", "failing"} {
		s := ordinary(t, 200, 2, zone)
		var whole, brief List[status.ServiceView]
		if err := errors.Join(json.Unmarshal(fetch(t, s, 200, "services"), &whole), json.Unmarshal(fetch(t, s, 200, "services?brief=true"), &brief)); err != nil {
			t.Fatal(err)
		}
		if got, want := fmt.Sprint(status.Totals(brief.Items)), fmt.Sprint(status.Totals(whole.Items)); got != want {
			t.Errorf("%s: got %s, want %s", zone, got, want)
		}
		var want []status.ServiceView
		up := 0
		for _, x := range whole.Items {
			if x.Status == "up" {
				if up++; up == status.BriefListed {
					x.Similar = 160 - status.BriefListed
				} else if up > status.BriefListed {
					continue
				}
			}
			want = append(want, x)
		}
		if diff := cmp.Diff(want, brief.Items); diff != "" {
			t.Errorf("%s: %s", zone, diff)
		}
		for target, want := range map[string]bool{"publishers?brief=true": true, "publishers": false} {
			if got := bytes.Contains(fetch(t, s, 200, target), []byte(`"records":[]`)); got != want {
				t.Errorf("%s: without records: %v", target, got)
			}
		}
		fetch(t, s, http.StatusUnprocessableEntity, "services?brief=true&limit=1")
	}
}

// Sent and received data and certificates of probes are only in answers to requests for them, and only for a limited
// number of checks.
func TestTracesOfChecks(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Probes = func(rota.TargetID) (status.TargetProbes, bool) {
		return status.TargetProbes{Recent: []status.Probe{{
			Steps: []rota.ProbeStep{{Name: "connect", Took: time.Second}}, Sent: "GET /", Received: "HTTP/1.1 200 OK", TLS: &rota.ProbeTLS{Version: "TLS 1.3", Chain: []rota.ProbeCertificate{}},
		}}}, true
	}
	s := server(t, o)
	for path, traced := range map[string]bool{
		"/api/v1/checks?match=www.example.org": false, "/api/v1/traces?match=www.example.org": true, "/api/v1/explain?name=www.example.org": false,
	} {
		body := get(s, path).Body.String()
		if !strings.Contains(body, `"name":"connect"`) {
			t.Errorf("%s: no phases in %s", path, body)
		}
		for _, part := range []string{`"sent":"GET /"`, `"received":"HTTP/1.1 200 OK"`, `"version":"TLS 1.3"`} {
			if strings.Contains(body, part) != traced {
				t.Errorf("%s: %s is there: %v, want %v", path, part, !traced, traced)
			}
		}
	}

	f := statustest.NewLog()
	var many []string
	for i := range maxTraced + 1 {
		many = append(many, fmt.Sprintf("192.0.2.%d", i))
	}
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("many.example.org", many...)}}})
	o.Source, o.Append, o.Records = f, f.Append, f.Records
	s = server(t, o)
	if w := get(s, "/api/v1/traces"); w.Code != http.StatusUnprocessableEntity || !strings.Contains(w.Body.String(), "match at most 100") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := get(s, "/api/v1/checks"); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := get(s, "/api/v1/traces?match=many.example.org/192.0.2.1"); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// The leader knows how long the probes of each vantage take, another node only how long its own do.
func TestVotesHaveProbeTimes(t *testing.T) {
	o := options(t, statustest.Night(t))
	known := o.Reports()
	for i, r := range known {
		r.Times = slices.Repeat([]rota.ProbeTime{rota.ProbeTimeOf(time.Duration(i+1) * 10 * time.Millisecond)}, len(r.Opinions))
	}
	o.Reports = func() []*rota.Report { return known }
	other := follower(o, "fra1")
	other.Reports = func() []*rota.Report { return known[:1] }
	for _, c := range []struct {
		name, endpoint string
		o              Options
		want           []float64
	}{
		{"leader", "192.0.2.10", o, []float64{10, 20, 31.5}},
		{"leader, down at two vantages", "192.0.2.11", o, []float64{0, 20, 0}},
		{"another node", "192.0.2.10", other, []float64{10, 0, 0}},
	} {
		checks := decode[List[status.CheckView]](t, get(server(t, c.o), "/api/v1/checks?match="+c.endpoint))
		var got []float64
		for _, v := range checks.Items[0].Votes {
			got = append(got, v.Took)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v ms, want %v", c.name, got, c.want)
		}
	}
}
