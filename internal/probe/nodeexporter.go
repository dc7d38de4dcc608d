package probe

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Limits of what is read from a page.
const (
	maxCores  = 8192
	maxSeries = 1024 // that match one rule
)

// pings is how many echo requests are sent before a machine counts as down. One reply is enough.
const pings = 3

// exporter is a compiled node_exporter check.
type exporter struct {
	rules          []rota.ParsedRule
	names          []string // by rule
	interfaceIndex []int    // by rule: index into sample.bytes
	selector       *metricSelector
	needsRates     bool          // a rule needs two samples
	maxAge         time.Duration // of the earlier sample: a mean over a longer time says little about the present
}

var exporterKind = kind{
	CheckKind: rota.CheckKind{Kind: rota.KindNodeExporter, Port: 9100, TLS: rota.MaybeTLS, Path: rota.RequestPath},
	probe:     probeExporter, prepare: prepareExporter, usesPrevious: true, canRunInLoop: true,
}

func prepareExporter(plan *compiledCheck) error {
	if len(plan.check.Rules) == 0 || len(plan.check.Rules) > rota.MaxRules {
		return fmt.Errorf("%d rules; want 1 to %d", len(plan.check.Rules), rota.MaxRules)
	}
	if err := validateAuth(&plan.check); err != nil {
		return err
	}
	e := &exporter{maxAge: 2*plan.check.SlowInterval + plan.check.Timeout}
	var wanted []wantedMetric
	single := func(name, device string, i, which int) {
		wanted = append(wanted, wantedMetric{name: name, handle: func(r *scrapedPage, labels []label, v float64) {
			if device == "" || labelValue(labels, "device") == device {
				s := &r.singleMetrics[i*metricsPerRule+which]
				s.value = v
				s.count++
			}
		}})
	}
	cpu, memory, nets := false, false, 0
	for i, rule := range plan.check.Rules {
		p, err := rota.ParseRule(rule)
		if err != nil {
			return err
		}
		e.rules, e.names, e.interfaceIndex = append(e.rules, p), append(e.names, p.Rule().Name), append(e.interfaceIndex, nets)
		cpu = cpu || p.Measure == rota.MeasureCPU || p.NeedsCores()
		e.needsRates = e.needsRates || p.Measure == rota.MeasureCPU || p.Measure == rota.MeasureNet
		switch p.Measure {
		case rota.MeasureCPU:
		case rota.MeasureMemory:
			memory = true
		case rota.MeasureLoad:
			single("node_load1", "", i, indexLoad)
		case rota.MeasureNet:
			nets++
			single("node_network_receive_bytes_total", p.Of, i, indexReceived)
			single("node_network_transmit_bytes_total", p.Of, i, indexSent)
			single("node_network_speed_bytes", p.Of, i, indexSpeed)
		case rota.MeasureMetric:
			wanted = append(wanted, wantedMetric{name: p.Of, handle: func(r *scrapedPage, labels []label, v float64) {
				if p.Fits(func(name string) string { return labelValue(labels, name) }) {
					r.matched[i].add(labels, v)
				}
			}})
		}
	}
	if cpu {
		wanted = append(wanted, wantedMetric{name: "node_cpu_seconds_total", handle: (*scrapedPage).addCore})
	}
	if memory {
		wanted = append(wanted, memorySeries()...)
	}
	wanted = append(wanted, wantedMetric{name: "node_time_seconds", handle: func(r *scrapedPage, _ []label, v float64) {
		r.clock.value = v
		r.clock.count++
	}})
	wanted = append(wanted, wantedMetric{name: "node_scrape_collector_duration_seconds", handleLine: func(r *scrapedPage, line []byte) {
		r.collectorHash += maphash.Bytes(hashSeed, line)
	}})
	e.selector = newMetricSelector(wanted)
	if plan.check.MaxBody <= 0 {
		plan.maxBody = rota.LimitMaxBody // the page is not kept in memory
	}
	plan.prepared = e
	return nil
}

// probeExporter first pings the machine, then reads one page and applies all rules to it.
func probeExporter(ctx context.Context, r *run) finding {
	e := r.plan.prepared.(*exporter)
	auth, bad := r.authorization()
	if bad != nil {
		return *bad
	}
	if !r.plan.check.NoPing {
		if f := r.pingFirst(ctx); f.status != rota.Up {
			return f
		}
	}
	var last *sample
	if r.state != nil {
		last, _ = r.state.sample.(*sample)
	}
	if last != nil && e.needsRates {
		if age := time.Since(last.at); age < minSampleGap {
			r.waitForSample(ctx, minSampleGap-age)
		}
	}
	now, bad := r.scrape(ctx, e, auth)
	if bad != nil {
		return r.plan.exporterFailure(*bad)
	}
	j := e.applyRules(last, now)
	if j.incomplete != "" && j.stale == "" && (j.violated == "" || r.state == nil) { // Prober.Once shows the values of all rules
		deadline, _ := ctx.Deadline()
		if pause := min(firstSampleGap, time.Until(deadline)-2*now.took); pause >= minSampleGap {
			r.waitForSample(ctx, pause)
			last = &now.sample
			if now, bad = r.scrape(ctx, e, auth); bad != nil {
				return r.plan.exporterFailure(*bad)
			}
			j = e.applyRules(last, now)
		}
	}
	if r.state != nil {
		if j.stale == "" { // else the page is as old as the last sample
			last = &now.sample
		}
		s := *last
		r.state.sample = &s
	}
	r.begin("rules")(j.all)
	for i := range e.rules {
		if j.measured.Has(i) {
			r.measure(i, j.loads[i])
		}
	}
	switch {
	case j.stale != "":
		return r.plan.exporterFailure(unknown(rota.ClassExporter, "%s", j.stale))
	case j.violated != "":
		return down(rota.ClassThreshold, "%s", j.violated)
	case j.unusable != "":
		return r.plan.exporterFailure(unknown(rota.ClassExporter, "%s", j.unusable))
	case j.incomplete != "":
		return unknown(rota.ClassExporter, "%s", j.incomplete)
	case len(e.rules) == 1:
		return up("the rule holds")
	}
	return up("all %d rules hold", len(e.rules))
}

// pingFirst checks with one echo reply whether the machine is there.
func (r *run) pingFirst(ctx context.Context) finding {
	f := r.sendEchoes(ctx, pings, 1)
	if f.status == rota.Up {
		r.trace.ReceivedSize = 0 // shall count only the bytes of the page
	}
	if f.class == rota.ClassPermission {
		f.reason = rota.CleanReason("%s; or let the check say ping: false", f.reason)
	}
	return f
}

// waitForSample waits before a second sample is taken.
func (r *run) waitForSample(ctx context.Context, d time.Duration) {
	done := r.begin("wait")
	for until := time.Now().Add(d); time.Now().Before(until) && ctx.Err() == nil; {
		r.awaitEcho(ctx, nil, until)
	}
	done("for a second sample")
}

// scrape requests the page and parses it. auth is the value of Authorization.
func (r *run) scrape(ctx context.Context, e *exporter, auth string) (*scrapedPage, *finding) {
	fail := func(f finding) (*scrapedPage, *finding) { return nil, &f }
	begun := time.Now()
	c, tcp, release, bad := r.openConn(ctx, r.plan.check.TLS)
	if bad != nil {
		return nil, bad
	}
	defer func() { release(); _ = tcp.Close() }()
	ask := httpRequest{tls: r.plan.check.TLS, method: http.MethodGet, host: r.plan.host, path: r.plan.check.Path, auth: auth}
	if ask.path == "" {
		ask.path = "/metrics"
	}
	if ask.host == "" {
		ask.host = addressHost(r.addr, r.plan.check.Port, ask.tls)
	}
	request := r.encodeRequest(ask)
	r.trace.Sent = shownHead(r.secrets.redact(request))
	now := e.newPage()
	now.at = time.Now()
	done := r.begin("request")
	_, err := c.Write(request)
	done(r.secrets.requestLine(ask))
	if err != nil {
		return fail(r.classify(ctx, "request", err))
	}
	first := r.begin("first byte")
	a, body := readResponseHead(c, ask.method, func() { first("") })
	r.trace.Received = shownHead(r.secrets.redact(a.head))
	showPage := func() { // shows the start of a page that is not an exporter's
		if r.plan.once && body != nil {
			b, _ := io.ReadAll(io.LimitReader(body, maxShownBody+1))
			r.trace.Received += "\n\n" + escape(r.secrets.redact(b), maxShownBody)
		}
	}
	switch {
	case a.err != nil:
		return fail(r.secrets.withoutSecrets(r.classifyResponse(ctx, a), a))
	case a.status != http.StatusOK:
		showPage()
		return fail(badStatus(a.status, a.value("Retry-After") != "", "status %d, want 200%s", a.status, r.plan.statusHint(a.status)))
	}
	if err := validateExporterHead(a.header); err != nil {
		showPage()
		return fail(r.secrets.withoutSecrets(down(rota.ClassProtocol, "%v", err), a))
	}
	done = r.begin("body")
	size, err := e.selector.read(body, r.plan.maxBody, now)
	done(fmt.Sprintf("%d bytes", size))
	r.trace.ReceivedSize += size
	var wrong errMetricsText
	switch {
	case errors.As(err, &wrong):
		a.body = wrong.line
		return fail(r.secrets.withoutSecrets(down(rota.ClassBody, "page: %v", wrong), a))
	case err != nil:
		a.err = err
		return fail(r.secrets.withoutSecrets(r.classifyResponse(ctx, a), a))
	}
	now.keepCounters(e)
	now.took = time.Since(begun)
	return now, nil
}

// statusHint says which setting of the check may be missing or wrong when the exporter answers with this status.
func (p *compiledCheck) statusHint(status int) string {
	c := &p.check
	switch {
	case status == http.StatusUnauthorized && c.Auth.Secret == "":
		return ": the exporter requires a password; set auth of the check"
	case status == http.StatusUnauthorized:
		return ": the exporter refuses the user and password in auth"
	case status == http.StatusBadRequest && !c.TLS:
		return ": if it uses TLS, set tls: true in the check"
	}
	return ""
}

// validateExporterHead returns why this head cannot be that of an exporter's page, or nil.
func validateExporterHead(h http.Header) error {
	if e := h.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return fmt.Errorf("page is compressed (%.20s), which was not asked for", e)
	}
	if t := h.Get("Content-Type"); t != "" {
		if kind, _, err := mime.ParseMediaType(t); err != nil || kind != "text/plain" {
			return fmt.Errorf("page is of type %.60s, want text/plain", t)
		}
	}
	return nil
}

// exporterFailure is the finding when there are no usable metrics: unknown, or down if on_error of the check says so.
// Failures of this machine stay unknown.
func (p *compiledCheck) exporterFailure(f finding) finding {
	if f.status == rota.Unknown && f.class != rota.ClassExporter {
		return p.applyOnError(f)
	}
	f.status, f.class, f.reason = rota.Unknown, rota.ClassExporter, rota.CleanReason("exporter: %s", f.reason)
	if p.check.OnError == rota.Down {
		f.status = rota.Down
	}
	return f
}
