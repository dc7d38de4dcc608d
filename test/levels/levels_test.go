package levels_test

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/page"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/util/text"
)

// outputs says how each output shows a level.
var outputs = map[problem.Level]struct {
	nagios                   nagios.Code
	page, badge, pager, rule string
}{
	outage:  {nagios.Critical, "red", "#d9480f", "critical", "critical"},
	warning: {nagios.Warning, "amber", "#c07f10", "error", "warning"},
	unknown: {nagios.Unknown, "neither", "#7a8892", "", ""},
	note:    {nagios.OK, "neither", "#1d9384", "info", "info"},
	ok:      {nagios.OK, "neither", "#1d9384", "", ""},
}

func TestEveryOutputHasTheSameLevel(t *testing.T) {
	severities := alertSeverities(t)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			start := statustest.Newest
			if c.start != nil {
				start = c.start
			}
			x := start(t)
			c.do(x)
			c.service = cmp.Or(c.service, c.level)
			problems := x.Sources.View().Problems()
			if len(problems) > 0 != (c.kind != "") || c.kind != "" && (string(problems[0].Kind) != c.kind || problems[0].Level != c.level) {
				t.Fatalf("want %s of the level %s first: %+v", c.kind, c.level, problems)
			}
			node := serve(t, x)
			c.checkCommands(t, node)
			c.checkPages(t, node)
			c.checkTerminal(t, node)
			if len(problem.TraitsOf(problem.Kind(c.kind)).On) > 0 {
				equal(t, "the severity for PagerDuty", pagerSeverity(t, x), outputs[c.level].pager)
			}
			for alert := range strings.FieldsSeq(c.alerts) {
				equal(t, "the severity of "+alert, severities[alert], outputs[c.level].rule)
			}
		})
	}
}

func TestEveryKindHasACase(t *testing.T) {
	kinds, _ := problem.Kind("").Enum()
	for _, kind := range kinds {
		if !slices.ContainsFunc(cases, func(c testCase) bool { return c.kind == kind && c.level == problem.TraitsOf(problem.Kind(kind)).Level }) {
			t.Errorf("no case has a problem of the kind %s at its usual level", kind)
		}
	}
}

// An alert stands for a problem, and has its level. Those that watch something else call nobody at night.
func TestEveryAlertHasACase(t *testing.T) {
	watchesMore := strings.Fields(`RotaObservedDown RotaCheckLearnsNothing RotaVantageDisagreement RotaVantageOutlier
		RotaVantageRefused RotaProcessStops RotaProofBlind RotaFlapping RotaDnsErrors`)
	for alert, severity := range alertSeverities(t) {
		switch {
		case alert == "RotaAbsent": // no node can say that
		case slices.Contains(watchesMore, alert):
			if severity == outputs[outage].rule {
				t.Errorf("%s is %s, but stands for no outage", alert, severity)
			}
		case !slices.ContainsFunc(cases, func(c testCase) bool { return slices.Contains(strings.Fields(c.alerts), alert) }):
			t.Errorf("no case names %s", alert)
		}
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

// checkCommands checks `rota status`, also as a plugin for Nagios.
func (c *testCase) checkCommands(t *testing.T, node string) {
	cl, err := client.New(client.Options{Addr: node, Getenv: func(string) string { return "" }, Now: time.Now, Warn: func(string) {}})
	if err != nil {
		t.Fatal(err)
	}
	services, problems, err := cl.Status(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	code, ofService := nagios.Service(&services[0], problems)
	equal(t, "the code of "+ofService, code, outputs[c.service].nagios)
	if services, problems, err = cl.Status(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	code, ofAll, _ := nagios.All(services, problems)
	equal(t, "the code of "+ofAll, code, outputs[c.level].nagios)
	if c.service == c.level {
		statustest.Mentions(t, ofService, c.says)
	} else {
		statustest.Mentions(t, ofAll, c.says)
	}

	one, err := view.ReadSelection(t.Context(), cl, name)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "the level in the status of the service", one.Services[0].Level, c.service)
	if c.service == outage && !status.IsBad(one.Services[0]) {
		t.Error("--detailed-exitcode misses the outage")
	}
	o, err := view.ReadOverview(t.Context(), cl, true)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "the level in the status", status.WorstLevel(o.Services.Items, o.Problems.Items), c.level)
	if c.kind == "" {
		return
	}
	var b strings.Builder
	o.Write(&b, view.Hints{}, statustest.Start)
	headline, _, _ := strings.Cut(b.String(), "\n\n")
	worst := &o.Problems.Items[0]
	what := strings.TrimPrefix(strings.TrimSuffix(cmp.Or(worst.Cause, worst.Effect), "."), "It ")
	begins := strings.Contains(strings.ToLower(headline), strings.ToLower(what))
	equal(t, "whether the status begins with the problem: "+headline, begins, c.level != note)
}

var (
	headlineClass = regexp.MustCompile(`class="slab [^"]*?(bad|warn)?" id="headline"`)
	badgeColor    = regexp.MustCompile(`<path fill="[^"]+"[^>]*/><path fill="([^"]+)"`)
)

func (c *testCase) checkPages(t *testing.T, node string) {
	find := func(path string, pattern *regexp.Regexp) string {
		body := get(t, node+path)
		m := pattern.FindSubmatch(body)
		if m == nil {
			t.Fatalf("%s has no %v: %s", path, pattern, body)
		}
		return string(m[1])
	}
	colors := map[string]string{"bad": "red", "warn": "amber", "": "neither"}
	equal(t, "the first page", colors[find("/", headlineClass)], outputs[c.level].page)
	equal(t, "the page of the service", colors[find("/services/"+name, headlineClass)], outputs[c.service].page)
	want := outputs[c.service].badge
	if c.name == "disabled" { // nothing is known to work
		want = outputs[unknown].badge
	}
	equal(t, "the badge", find("/badge/"+name+".svg", badgeColor), want)
}

// serve returns the URL of the API and the pages of the cluster's node.
func serve(t *testing.T, x *cluster) string {
	s := x.Sources
	server, err := api.New(api.Options{
		Source: x.Log, Append: x.Append, Records: x.Records, Node: s.Node, Now: s.Now, Reports: s.Reports, Cluster: s.Cluster,
		Publishers: s.Publishers, NameServer: s.NameServer, Proof: s.Proof, Agreement: s.Agreement, LastSeen: s.LastSeen,
		Failover: s.Failover, Judge: s.Judge,
		Admission: auth.Admission{AnonymousRead: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	page.Add(page.Options{API: server, Node: s.Node, Now: s.Now})
	return listen(t, server.Handler())
}

func listen(t *testing.T, h http.Handler) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func get(t *testing.T, url string) []byte {
	_, body := fetch(t, url)
	return body
}

func fetch(t *testing.T, url string) (int, []byte) {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Error(err)
		return http.StatusBadGateway, nil
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, body
}

// lastMessage is a Sender that keeps its message.
type lastMessage struct{ notify.Message }

func (l *lastMessage) Send(_ context.Context, m notify.Message) (string, error) {
	l.Message = m
	return "", nil
}

// pagerSeverity returns the severity with which PagerDuty hears of the worst problem.
func pagerSeverity(t *testing.T, x *cluster) string {
	worst := x.Sources.View().Findings()[0]
	var sent lastMessage
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		_ = notify.New(func() notify.View {
			return notify.View{
				Now: time.Now(), Receivers: []notify.Receiver{{Kinds: status.KindsOn(problem.TraitsOf(worst.Kind).On), Sender: &sent}},
				All: notify.Topic{
					Keeper: "test", Problems: func() []notify.Notice { return []notify.Notice{{Finding: &worst}} },
					Memory: func(string) string { return "" }, Store: func(context.Context, string, string, string) error { return nil },
				},
			}
		}, slog.New(slog.DiscardHandler)).Run(ctx)
	})
	severity := make(chan string, 1)
	url := listen(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var event struct{ Payload struct{ Severity string } }
		if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
			t.Error(err)
		}
		severity <- event.Payload.Severity
	}))
	pager := notify.PagerDuty{HTTP: notify.HTTP{URL: text.NewSecret(url, "")}}
	if _, err := pager.Send(t.Context(), sent.Message); err != nil || len(severity) == 0 {
		t.Fatalf("PagerDuty got nothing of %+v: %v", sent, err)
	}
	return <-severity
}

func alertSeverities(t *testing.T) map[string]string {
	b, err := os.ReadFile("../../config/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert  string
				Labels map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(b, &file); err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			out[r.Alert] = r.Labels["severity"]
		}
	}
	return out
}
