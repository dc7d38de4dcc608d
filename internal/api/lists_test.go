package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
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

// With many endpoints, only services that are not wholly up have series.
func TestMetricsOfManyEndpoints(t *testing.T) {
	f := statustest.Night(t)
	services := []rota.Service{statustest.Service("www.example.org", "192.0.2.10", "192.0.2.11", "192.0.2.12")}
	for i := range MaxEndpointMetrics / 2 {
		v := statustest.Service(fmt.Sprintf("s%d.example.org", i), fmt.Sprintf("10.0.%d.%d", i/250, 1+i%250), fmt.Sprintf("10.1.%d.%d", i/250, 1+i%250))
		for j := range v.Endpoints {
			v.Endpoints[j].Checks = nil // so they are up
		}
		services = append(services, v)
	}
	at := statustest.Start.Add(time.Hour)
	c := NewCollector(CollectorOptions{Source: f, Records: f.Records, Now: func() time.Time { return at }})
	f.Must(t, state.Event{At: at, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: services}})
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(c)
	o := options(t, f)
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, want := range []string{"rota_metrics_reduced 1", "rota_endpoints 10003", "rota_services 5001", `rota_service_endpoints{policy="keep",service="www.example.org"} 3`} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%.3000s", want, text)
		}
	}
	for _, no := range []string{"rota_endpoint_verdict", `service="s1.example.org"`} {
		if strings.Contains(text, no) {
			t.Errorf("there is %s", no)
		}
	}
	if n := len(c.count(f.State())); n > 0 {
		t.Errorf("%d endpoints are counted that have no series", n)
	}
	f.Must(t, state.Event{At: at, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: services[1:3]}})
	f.Must(t, state.Event{At: at, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: services[1:4]}})
	if n := len(c.count(f.State())); n != 2 {
		t.Errorf("after an edit that left few services, the answers of %d new endpoints are counted, want 2", n)
	}
}
