package scenario

import (
	"slices"
	"strings"
	"testing"
)

//rota:norace the package has no goroutines

func TestVariants(t *testing.T) {
	onePriority := strings.NewReplacer(", priority: 2", "", "site: fra", "site: ams", "site: sto", "site: ams").Replace(threeSites)
	needsAgent := threeSites + "vantage: {quorum: all, agents: {accept: [a]}}"
	for _, tt := range []struct {
		config, story string
		want          []string
	}{
		{threeSites, "down site:ams; 1m", []string{"2 2"}},
		{threeSites, "down publisher:bind; restart node:n1 node:n2 node:n3; 500ms", []string{"- -", "12 12"}},
		{needsAgent, "partition agent:a; down 192.0.2.1; 1m; up agent:a; 8s", []string{"1!2 1!2", "2 2"}},
		{needsAgent, "partition agent:a; down 192.0.2.1; 1m; up agent:a; 11s", []string{"2 2"}},
		// A panic keeps the endpoint whose failure is noticed last.
		{onePriority, "error 192.0.2.1 192.0.2.2; 1m", []string{"1!2!3 1!2!3", "1!3 1!3", "2!3 2!3"}},
		// After a refusal a node waits longer than after a timeout, but a new leader does not.
		{threeSites, "refuse publisher:bind; down 192.0.2.1; 17s; up publisher:bind; 30s", []string{"2 1!2", "2 2"}},
		{threeSites, "down publisher:bind; down 192.0.2.1; 17s; up publisher:bind; 30s", []string{"2 2"}},
		{threeSites, "refuse publisher:bind; down 192.0.2.1; 5m; up publisher:bind; down node:n1; 10s", []string{"2 2"}},
	} {
		all, err := Variants(installationOf(t, tt.config, Facts{}))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, o := range all {
			if err := play(o, tt.story); err != nil {
				t.Fatal(err)
			}
			got = append(got, answers(o))
		}
		if got = sortedSet(got); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", tt.story, got, tt.want)
		}
	}
}
