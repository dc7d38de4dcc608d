package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/probe/exporter"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// pings is how many echo requests are sent before a machine counts as down. One reply is enough.
const pings = 3

// firstSampleGap is the time until a second sample is taken if there is no earlier one. A short timeout makes it less.
const firstSampleGap = time.Second

var exporterKind = kind{
	CheckKind: rota.CheckKind{Kind: rota.KindNodeExporter, Port: 9100, TLS: rota.MaybeTLS, Path: rota.RequestPath},
	probe:     probeExporter, prepare: prepareExporter, usesPrevious: true, canRunInLoop: true,
}

func prepareExporter(plan *compiledCheck) error {
	e, err := exporter.Compile(&plan.check)
	if err != nil {
		return err
	}
	if err := validateAuth(&plan.check); err != nil {
		return err
	}
	if plan.check.MaxBody <= 0 {
		plan.maxBody = rota.LimitMaxBody // the page is not kept in memory
	}
	plan.prepared = e
	return nil
}

// probeExporter first pings the machine, then reads one page and applies all rules to it.
func probeExporter(ctx context.Context, r *run) finding {
	e := r.plan.prepared.(*exporter.Rules)
	auth, bad := r.authorization()
	if bad != nil {
		return *bad
	}
	if !r.plan.check.NoPing {
		if f := r.pingFirst(ctx); f.status != rota.Up {
			return f
		}
	}
	var last *exporter.Sample
	if r.state != nil {
		last, _ = r.state.sample.(*exporter.Sample)
	}
	if last != nil && e.NeedsRates() {
		if age := time.Since(last.At); age < exporter.MinSampleGap {
			r.waitForSample(ctx, exporter.MinSampleGap-age)
		}
	}
	begun := time.Now()
	now, bad := r.scrape(ctx, e, auth)
	if bad != nil {
		return r.plan.exporterFailure(*bad)
	}
	took := time.Since(begun)
	j := e.Apply(last, now)
	if j.Incomplete != "" && j.Stale == "" && (j.Violated == "" || r.state == nil) { // Prober.Once shows the values of all rules
		deadline, _ := ctx.Deadline()
		if pause := min(firstSampleGap, time.Until(deadline)-2*took); pause >= exporter.MinSampleGap {
			r.waitForSample(ctx, pause)
			last = &now.Sample
			if now, bad = r.scrape(ctx, e, auth); bad != nil {
				return r.plan.exporterFailure(*bad)
			}
			j = e.Apply(last, now)
		}
	}
	if r.state != nil {
		if j.Stale == "" { // else the page is as old as the last sample
			last = &now.Sample
		}
		s := *last
		r.state.sample = &s
		e.Remember(&r.state.rules, &j)
	}
	r.begin("rules")(j.All)
	for i := range r.plan.check.Rules {
		if j.Measured.Has(i) {
			r.measure(i, j.Loads[i])
		}
	}
	return r.plan.judgeRules(&j)
}

// judgeRules makes one finding of the results of all rules. A rule whose number the machine does not have is left out: otherwise the other rules could take
// an endpoint out, but never bring it back. A written on_error decides in this case, too.
func (p *compiledCheck) judgeRules(j *exporter.Results) finding {
	needsAllRules := p.check.FailsOnError() || p.check.NeedsAllRules
	mayLeaveOutRules := !j.Invalid && j.Measured > 0 && !needsAllRules
	switch {
	case j.Stale != "":
		return p.exporterFailure(unknown(rota.ClassExporter, "%s", j.Stale))
	case j.Violated != "":
		return down(rota.ClassThreshold, "%s", j.Violated)
	case j.Unusable != "" && !mayLeaveOutRules:
		return p.exporterFailure(unknown(rota.ClassExporter, "%s", j.Unusable))
	case j.Incomplete != "":
		return unknown(rota.ClassExporter, "%s", j.Incomplete)
	case j.Unusable != "":
		const format = "some rules are not measured: %s; remove such a rule, or let the exporter provide its metric"
		return up("the other rules hold").withUnexamined(fmt.Sprintf(format, j.Unusable))
	case len(p.check.Rules) == 1:
		return up("the rule holds")
	}
	return up("all %d rules hold", len(p.check.Rules))
}

// pingFirst checks with one echo reply whether the machine is there.
func (r *run) pingFirst(ctx context.Context) finding {
	f := r.sendEchoes(ctx, pings, 1)
	if f.status == rota.Up {
		r.trace.ReceivedSize = 0 // shall count only the bytes of the page
	}
	if f.class == rota.ClassPermission {
		f.reason = text.CleanReason("%s; or let the check say ping: false", f.reason)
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
func (r *run) scrape(ctx context.Context, e *exporter.Rules, auth string) (*exporter.Page, *finding) {
	fail := func(f finding) (*exporter.Page, *finding) { return nil, &f }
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
	asked := time.Now()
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
		return fail(unwantedStatus(a.status, a.value("Retry-After") != "", "200"+r.plan.statusHint(a.status)))
	}
	if err := validateExporterHead(a.header); err != nil {
		showPage()
		return fail(r.secrets.withoutSecrets(down(rota.ClassProtocol, "%v", err), a))
	}
	done = r.begin("body")
	now, size, err := e.Read(body, r.plan.maxBody, asked)
	done(fmt.Sprintf("%d bytes", size))
	r.trace.ReceivedSize += size
	var wrong exporter.TextError
	switch {
	case errors.As(err, &wrong):
		a.body = wrong.Line
		return fail(r.secrets.withoutSecrets(down(rota.ClassBody, "page: %v", wrong), a))
	case err != nil:
		a.err = err
		return fail(r.secrets.withoutSecrets(r.classifyResponse(ctx, a), a))
	}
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
	f.status, f.class, f.reason = rota.Unknown, rota.ClassExporter, text.CleanReason("exporter: %s", f.reason)
	if p.check.FailsOnError() {
		f.status = rota.Down
	}
	return f
}
