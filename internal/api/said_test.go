package api

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// Reported health, checks on trial and disabled services are in all views and in metrics.
func TestSaidIsShown(t *testing.T) {
	f := statustest.Night(t)
	spec := f.State().Spec()
	spec.Services = slices.Clone(spec.Services)
	for i := range spec.Services {
		if v := &spec.Services[i]; v.Name.Short() == "www.example.org" {
			v.Policy.SlowStart = 10 * time.Minute
		}
	}
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventSpec, Spec: &spec})
	half := statustest.Verdict("192.0.2.12", rota.Up, "")
	half.Weight = 50
	f.Must(t, state.Event{At: statustest.Start.Add(4 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		statustest.Verdict("192.0.2.10", rota.Draining, "Rota-Drain: 1"), half,
	}})
	f.Must(t, state.Event{At: statustest.Start.Add(40 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.11", rota.Up, "")}})
	next := f.State().Spec()
	next.Services = slices.Clone(next.Services)
	one := statustest.Service("one.example.org", "198.51.100.1")
	one.Endpoints[0].Checks[0].Check.Path = "/new"
	one.Endpoints[0].Checks[0].Check.Name = "new"
	still := statustest.Service("still.example.org", "198.51.100.1")
	still.Disabled = true
	next.Services = []rota.Service{next.Services[1], one, still}
	f.Must(t, state.Event{At: statustest.Start.Add(41 * time.Second), Kind: state.EventSpec, Spec: &next})
	o := options(t, f)
	s := server(t, o)
	byName := map[string]status.ServiceView{}
	for _, v := range decode[List[status.ServiceView]](t, get(s, "/api/v1/services")).Items {
		byName[v.Service] = v
	}
	if v := byName["www.example.org"]; v.Draining != 1 || v.Status != "degraded" || len(v.Answer) != 3 {
		t.Errorf("%+v", v)
	}
	if v := byName["one.example.org"]; !slices.Equal(v.Trials, []string{"new"}) {
		t.Errorf("%+v", v)
	}
	if cs := decode[List[status.CheckView]](t, get(s, "/api/v1/checks?match=one.example.org")).Items; len(cs) != 1 || !slices.Equal(cs[0].Trials, []string{"one.example.org"}) {
		t.Errorf("%+v", cs)
	}
	if v := byName["still.example.org"]; v.Status != "disabled" || !v.Disabled.Equal(statustest.Start.Add(41*time.Second)) {
		t.Errorf("%+v", v)
	}
	es := decode[List[status.EndpointView]](t, get(s, "/api/v1/endpoints?match=www.example.org")).Items
	if e := es[0]; e.Verdict != rota.Draining || e.InAnswer || e.Cause != selection.CauseAnnounced || !strings.Contains(e.Why, "the endpoint announced it") {
		t.Errorf("%+v", e)
	}
	if e := es[1]; e.Share != 10 || !strings.Contains(e.Why, "slow start until 02:23:40Z") {
		t.Errorf("%+v", e)
	}
	if e := es[2]; e.Share != 50 || e.Weight != 1 || !strings.Contains(e.Why, "it asks for 50 %") {
		t.Errorf("%+v", e)
	}
	x := decode[status.Explained](t, get(s, "/api/v1/explain?name=one.example.org&type=A"))
	if !x.Endpoints[0].Checks[0].Trial || !strings.Contains(x.Summary, "on trial") {
		t.Errorf("%+v", x)
	}
	f.Must(t, state.Event{At: statustest.Start.Add(42 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		{Target: f.State().Service("one.example.org.").Endpoints[0].Target(f.State().Service("one.example.org.").Endpoints[0].Checks[0]).ID, Status: rota.Down},
	}})
	for _, e := range decode[List[status.EndpointView]](t, get(s, "/api/v1/endpoints")).Items {
		if want := e.Service == "one.example.org"; e.Trial != want || want && (e.Verdict != rota.Down || !e.InAnswer) {
			t.Errorf("%+v", e)
		}
	}
	lazy := 0
	for _, c := range decode[List[status.CheckView]](t, get(s, "/api/v1/checks")).Items {
		if c.Lazy {
			lazy++
		}
	}
	if lazy != 1 {
		t.Errorf("%d checks are lazy, want that of the disabled service", lazy)
	}
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(NewCollector(CollectorOptions{Source: f, Node: "ams", Reports: o.Reports, Now: o.Now, Cluster: o.Cluster}))
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, want := range []string{
		`rota_service_draining_endpoints{service="www.example.org"} 1`, `rota_service_checks_on_trial{service="one.example.org"} 1`,
		`rota_service_disabled{service="still.example.org"} 1`, `rota_service_disabled{service="one.example.org"} 0`,
		`rota_endpoint_share{endpoint="192.0.2.12",service="www.example.org"} 0.5`, `rota_endpoint_share{endpoint="192.0.2.10",service="www.example.org"} 1`,
		`rota_endpoint_verdict{endpoint="192.0.2.10",service="www.example.org",verdict="draining"} 1`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}

// The leader shows which endpoints with a check of type agent have no report. Other nodes do not receive the reports.
func TestSilenceIsShown(t *testing.T) {
	f := statustest.Night(t)
	spec := f.State().Spec()
	own := rota.Use{Check: &rota.Check{Name: "own", Kind: rota.KindAgent, MaxAge: 30 * time.Second, Timing: rota.DefaultTiming()}}
	other := *own.Check
	other.Name, other.MaxAge = "observed", time.Minute
	observed := rota.Use{Check: &other, Observe: true}
	v := rota.Service{Name: "said.example.org.", TTL: 30, Safety: rota.DefaultSafety()}
	for i, use := range []rota.Use{own, own, own, own, observed} {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)}), Weight: 1, Checks: []rota.Use{use}})
	}
	spec.Services = append(spec.Services, v)
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventSpec, Spec: &spec})
	o := options(t, f)
	report := &rota.Report{Vantage: rota.OwnAgent, Seq: 1, At: o.Now()}
	for i, op := range []rota.Opinion{
		{Status: rota.Up, Class: rota.ClassSaid, Reason: "said by web1"},
		{Class: rota.ClassStale, Reason: "nothing was said for 30s; it was up, said by web2"},
		{Class: rota.ClassStale, Reason: "nothing was said for 30s; it was up, said by web3"},
	} {
		op.Target, op.Since = v.Endpoints[i].Target(own).ID, statustest.Start
		report.Opinions = append(report.Opinions, &op)
	}
	slices.SortFunc(report.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
	o.Reports = func() []*rota.Report { return []*rota.Report{report} }
	unsaid := func() []string {
		t.Helper()
		return decode[status.ServiceDetail](t, get(server(t, o), "/api/v1/services/said.example.org")).Service.Unsaid
	}
	want := []string{
		"198.51.100.2 and 1 more: nobody has reported its health for 30s",
		"198.51.100.4: nobody has reported its health since this node became the leader",
	}
	if got := unsaid(); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	o.Cluster = func() status.ClusterStatus {
		return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams", Leader: "fra"}}
	}
	if got := unsaid(); got != nil {
		t.Errorf("a node that does not hear it says %q", got)
	}
}

// P6: A vantage with a bad network has many failures that change no opinion. It is shown as noisy even if the vantages
// agree.
func TestP6_NoisyVantageShows(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	rs := statustest.Reports(o.Now())
	for _, i := range []int{1, 2} { // three targets fail for fra, two for nyc
		for j := range 4 - i {
			op := *rs[i].Opinions[j*2]
			if i == 1 && j == 2 {
				op = *rs[i].Opinions[1]
			}
			op.Status, op.Class, op.Reason = rota.Up, rota.ClassTimeout, "no answer in 3 s"
			k := slices.IndexFunc(rs[i].Opinions, func(x *rota.Opinion) bool { return x.Target == op.Target })
			rs[i].Opinions[k] = &op
		}
	}
	o.Reports = func() []*rota.Report { return rs }
	v := decode[status.VantageList](t, get(server(t, o), "/api/v1/vantages"))
	for i, want := range []struct {
		failing int
		noisy   bool
	}{{0, false}, {3, true}, {2, false}} {
		if x := v.Items[i]; x.Failing != want.failing || x.Noisy != want.noisy || x.Outlier {
			t.Errorf("%s: %d failing, noisy %v, want %+v", x.Vantage, x.Failing, x.Noisy, want)
		}
	}
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(NewCollector(CollectorOptions{Source: f, Node: "ams", Reports: o.Reports, Now: o.Now, Cluster: o.Cluster}))
	o.Registry = reg
	if text := get(server(t, o), "/metrics").Body.String(); !strings.Contains(text, `rota_vantage_failing_targets{vantage="fra"} 3`) {
		t.Errorf("no metric of it in\n%s", text)
	}
}
