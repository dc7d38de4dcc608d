package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rota-dns/rota/internal/rota"
)

type collects func(MetricWriter)

func (collects) Describe(chan<- *prometheus.Desc) {}

func (c collects) Collect(out chan<- prometheus.Metric) { c(MetricWriter{out}) }

func scraped(f func(MetricWriter)) *httptest.ResponseRecorder {
	r := prometheus.NewRegistry()
	r.MustRegister(collects(f))
	w := httptest.NewRecorder()
	promhttp.HandlerFor(r, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return w
}

// Names, labels, help and types are written as given. A metric that cannot be written fails the scrape and not the process.
func TestMetricWriter(t *testing.T) {
	got := scraped(func(w MetricWriter) {
		h := rota.NewHistogram([]float64{1, 2})
		h.Add(1)
		h.Add(3)
		w.Histogram("rota_a", "A.", h, "x", "1")
		w.Counter("rota_b", "B.", 5, "x", "1", "y", "2")
		w.Counter("rota_b", "B.", 6, "x", "1", "y", "3")
		w.Gauge("rota_c", "C.", 0.5)
		w.Bool("rota_d", "D.", true)
		w.Bool("rota_e", "E.", false)
		w.Time("rota_f", "F.", time.Unix(10, 5e8))
		w.Time("rota_g", "G.", time.Time{})
	})
	want := `# HELP rota_a A.
# TYPE rota_a histogram
rota_a_bucket{x="1",le="1"} 1
rota_a_bucket{x="1",le="2"} 1
rota_a_bucket{x="1",le="+Inf"} 2
rota_a_sum{x="1"} 4
rota_a_count{x="1"} 2
# HELP rota_b B.
# TYPE rota_b counter
rota_b{x="1",y="2"} 5
rota_b{x="1",y="3"} 6
# HELP rota_c C.
# TYPE rota_c gauge
rota_c 0.5
# HELP rota_d D.
# TYPE rota_d gauge
rota_d 1
# HELP rota_e E.
# TYPE rota_e gauge
rota_e 0
# HELP rota_f F.
# TYPE rota_f gauge
rota_f 10.5
# HELP rota_g G.
# TYPE rota_g gauge
rota_g 0
`
	if got.Code != http.StatusOK || got.Body.String() != want {
		t.Errorf("status %d\n%s\nwant\n%s", got.Code, got.Body, want)
	}
	if bad := scraped(func(w MetricWriter) { w.Gauge("rota_a", "A.", 1, "x", "\xff") }); bad.Code != http.StatusInternalServerError {
		t.Errorf("a label that is no UTF-8: status %d\n%s", bad.Code, bad.Body)
	}
}
