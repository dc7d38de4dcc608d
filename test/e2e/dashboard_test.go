//go:build linux

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A Prometheus with the alerts of config/alerts.yaml reads a cluster, and is asked every query of the dashboard. With a dead endpoint each has a result.
// Without a leader, and without any node, no panel is green.
func TestDashboardAndAlerts(t *testing.T) {
	testhelp.Parallel(t)
	prometheus := peers.Program(t, "prometheus", "prometheus")
	dir := t.TempDir()
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte("0123456789abcdef0123456789abcdef"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startCluster(t, clusterOptions{sites: []string{"ams", "fra", "nyc"}, endpoints: 2, bind: true, pages: token})
	var targets []string
	for _, n := range c.nodes {
		targets = append(targets, fmt.Sprintf("%q", n.machine.addr+":8080"))
	}
	rules, err := filepath.Abs("../../config/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\nscrape_configs: [{job_name: rota, static_configs: [{targets: [%s]}]}]\n",
		rules, strings.Join(targets, ", "))
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	at := net.JoinHostPort(c.client.addr, "9090")
	server := exec.Command(prometheus, "--config.file="+filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+at)
	log := &testhelp.Buffer{}
	server.Stdout, server.Stderr = log, log
	p := launch(t, c.client, server)
	defer p.kill()

	c.endpoints[0].kill()
	c.until("the dead endpoint is out", c.without(c.endpoints[0]))

	text, err := os.ReadFile("../../config/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels      []panel
		Annotations struct{ List []struct{ Name, Expr string } }
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
		return c.client.dial(network, address)
	}}, Timeout: patience}
	defer client.CloseIdleConnections()
	defer func() {
		if t.Failed() {
			t.Log(log.String())
		}
	}()
	variables := strings.NewReplacer("$__rate_interval", "10s", "$__range", "6h", "$job", ".*", "$instance", ".*", "$service", ".*", "$publisher", ".*")
	// await waits until the values of a query are as wanted.
	await := func(what, expr string, want func(values []float64) bool) {
		t.Helper()
		for end := time.Now().Add(patience); ; time.Sleep(200 * time.Millisecond) {
			values, err := askPrometheus(client, at, variables.Replace(expr))
			if err == nil && want(values) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%s: %s\n%v, error: %v", what, expr, values, err)
			}
		}
	}
	some := func(values []float64) bool { return len(values) > 0 }
	shows := func(what string, want func(p *panel, colors []string) bool) {
		t.Helper()
		for _, p := range dashboard.Panels {
			for _, x := range p.Targets {
				if p.Type == "stat" && p.Options.ColorMode != "none" || p.Type == "state-timeline" {
					await(what+": "+p.Title, x.Expr, func(values []float64) bool { return want(&p, p.colors(values)) })
				}
			}
		}
	}
	// A timeline draws its last state up to the next value, so it needs one.
	notGreen := func(p *panel, colors []string) bool { return len(colors) > 0 && !slices.Contains(colors, "green") }

	queries := 0
	for _, p := range dashboard.Panels {
		for _, x := range p.Targets {
			queries++
			await(p.Title, x.Expr, some)
		}
	}
	if queries < 30 {
		t.Errorf("only %d queries", queries)
	}
	for _, a := range dashboard.Annotations.List {
		await(a.Name, a.Expr, func([]float64) bool { return true })
	}
	shows("an endpoint is dead", func(p *panel, colors []string) bool {
		return slices.Contains(colors, map[bool]string{true: "red", false: "green"}[p.Title == "Degraded"])
	})
	await("its alert begins", `ALERTS{alertname="RotaEndpointDown"}`, some)

	c.kill(c.nodes[0])
	c.kill(c.nodes[1])
	shows("there is no leader", notGreen)
	await("its alert begins", `ALERTS{alertname="RotaRaftNoLeader"}`, some)

	c.kill(c.nodes[2])
	await("its alert begins", `ALERTS{alertname="RotaAbsent"}`, some)
	shows("no node runs", notGreen)
	if strings.Contains(log.String(), "Evaluating rule failed") {
		t.Error("Prometheus cannot evaluate a rule")
	}
}

// panel is a panel of a Grafana dashboard.
type panel struct {
	Title, Type string
	Targets     []struct{ Expr string }
	Options     struct{ ColorMode string }
	FieldConfig struct {
		Defaults struct {
			Thresholds struct {
				Steps []struct {
					Color string
					Value float64
				}
			}
			Mappings []struct {
				Options map[string]struct{ Color string }
			}
		}
	}
}

// colors returns the colors in which Grafana shows values. A stat without a value has the color of the first step.
func (p *panel) colors(values []float64) []string {
	field := p.FieldConfig.Defaults
	if p.Type == "stat" && len(values) == 0 {
		return []string{field.Thresholds.Steps[0].Color}
	}
	out := make([]string, len(values))
	for i, v := range values {
		for j, step := range field.Thresholds.Steps {
			if j == 0 || v >= step.Value {
				out[i] = step.Color
			}
		}
		for _, m := range field.Mappings {
			out[i] = m.Options[fmt.Sprint(v)].Color
		}
	}
	return out
}

// askPrometheus returns the present values of an expression.
func askPrometheus(client *http.Client, prometheus, expr string) ([]float64, error) {
	r, err := client.Get("http://" + prometheus + "/api/v1/query?query=" + url.QueryEscape(expr))
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	var reply struct {
		Error string
		Data  struct{ Result []struct{ Value [2]any } }
	}
	if err := json.NewDecoder(r.Body).Decode(&reply); err != nil || r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s (%v)", r.Status, reply.Error, err)
	}
	var out []float64
	for _, x := range reply.Data.Result {
		v, err := strconv.ParseFloat(fmt.Sprint(x.Value[1]), 64)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, nil
}
