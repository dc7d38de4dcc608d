package forecast

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/status"
)

// What a follower knows beside the state changes the forecast.
func TestPresentCounts(t *testing.T) {
	const services = api.MaxForecastAnswers + 10
	text := "node: {name: a}\npublish: {bind: {type: rfc2136, servers: 192.0.2.53}}\nsafety: {max_change: {records: 30%}}\nservices:\n"
	removals := publish.PastWrite{At: scenario.Start, Published: state.Published{Publisher: "bind", Zone: "example.org."}}
	for i := range services {
		name := fmt.Sprintf("s%d.example.org.", i)
		text += fmt.Sprintf("  %s: {endpoints: [192.0.2.%d, 198.51.100.1], publish: bind, check: 'http://{}/'}\n", name, i+1)
		now := rota.RRset{Name: rota.Name(name), Type: rota.TypeA, Data: []string{"198.51.100.1"}}
		old := now
		old.Data = []string{"198.51.100.1", "198.51.100.2", "198.51.100.3"}
		removals.Changes = append(removals.Changes, rota.Change{Old: old, New: now})
	}
	cfg, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	o, err := scenario.Begin(scenario.FromConfig(cfg, scenario.Facts{Nodes: []scenario.Node{{Name: "a"}, {Name: "b"}, {Name: "c"}}}), scenario.Latest)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		step   string
		change func(*Present)
		want   string
	}{
		{"down 192.0.2.1 node:b", nil, "failing answers for up to"},
		{"down 192.0.2.1 node:b", func(p *Present) { p.Members[2].SilentSince = p.Now }, "no node leads"},
		{"down 192.0.2.1 node:b", func(p *Present) { p.Members[2].Voter = false }, "no node leads"},
		{"error 192.0.2.1", nil, "failing answers for up to"},
		{"error 192.0.2.1", func(p *Present) { p.Writes = []publish.PastWrite{removals} }, "holds the change"},
		{"drain 192.0.2.1 for 1m", nil, "Answers would change"},
		{"down *", nil, "More:10 "},
	} {
		p := Present{Now: o.Now(), Config: cfg, Members: []cluster.Member{{Name: "a", Voter: true}, {Name: "b", Voter: true}, {Name: "c", Voter: true}}}
		if c.change != nil {
			c.change(&p)
		}
		f, err := Make(t.Context(), api.Question{State: o.State(), Steps: []string{c.step}, CheckTarget: func(string) error { return nil }}, p)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%s %+v", f.Summary(), f); !strings.Contains(got, c.want) {
			t.Errorf("%s: want %q in %.600s", c.step, c.want, got)
		}
	}
}

func TestMinimumTTLOfAZoneCounts(t *testing.T) {
	const text = `
node: {name: a}
publish: {bind: {type: rfc2136, servers: 192.0.2.53}}
services: {www.example.org: {endpoints: [192.0.2.1, 192.0.2.2], publish: bind, check: 'http://{}/'}}
`
	cfg, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	o, err := scenario.Begin(scenario.FromConfig(cfg, scenario.Facts{Nodes: []scenario.Node{{Name: "a"}}}), scenario.Latest)
	if err != nil {
		t.Fatal(err)
	}
	for zone, counts := range map[rota.Name]bool{"example.org.": true, "example.net.": false} {
		zones := []status.PublishedZone{{Zone: zone, State: status.ZoneInStep, MinTTL: 3600}}
		p := Present{
			Now: o.Now(), Config: cfg, HasLeaderFacts: true, Members: []cluster.Member{{Name: "a", Voter: true}},
			Publishers: []status.PublisherStatus{{Publisher: "bind", Zones: zones}},
		}
		question := api.Question{State: o.State(), Steps: []string{"down 192.0.2.1"}, CheckTarget: func(string) error { return nil }}
		f, err := Make(t.Context(), question, p)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(f.Summary(), "up to 1h") != counts {
			t.Errorf("with a minimum of an hour in %s: %s", zone, f.Summary())
		}
	}
}

func TestEditOfPublishers(t *testing.T) {
	with := func(publishers string) *config.Config {
		cfg, err := config.Parse("rota.yaml", []byte(`
node: {name: a}
dns: {zones: {example.org: {ns: [ns.example.net]}}}
publish: {trial: {type: rfc2136, servers: 192.0.2.53, dry_run: true}}
services: {www.example.org: {endpoints: [192.0.2.1], publish: [`+publishers+`]}}`), build.WithKinds(config.Options{}))
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	o, err := scenario.Begin(scenario.FromConfig(with("dns"), scenario.Facts{}), scenario.Latest)
	if err != nil {
		t.Fatal(err)
	}
	for publishers, leaves := range map[string]bool{"trial": true, "dns, trial": false} {
		f, err := Make(t.Context(), api.Question{State: o.State(), Reload: true}, Present{
			Now: o.Now(), Config: with("dns"), Members: []cluster.Member{{Name: "a", Voter: true}},
			Edit: Edit{Config: with(publishers), Spec: o.State().SpecWithoutServices()},
		})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(f.Summary(), "FAIL") != leaves || strings.Contains(fmt.Sprint(f.Notes), "www.example.org at dns") != leaves {
			t.Errorf("%s: %s %+v", publishers, f.Summary(), f)
		}
	}
}
