package view

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Healthy services never push others out of the table, and a failure of many does not hide that of one.
func TestTroubleIsListedFirst(t *testing.T) {
	o := Overview{Problems: api.List[problem.Problem]{Items: make([]problem.Problem, 1)}}
	for i := range MaxListed {
		hurt := fmt.Sprint("hurt", i)
		o.Services.Items = append(o.Services.Items, status.ServiceView{Service: fmt.Sprint("good", i), Status: "up"}, status.ServiceView{Service: hurt, Status: "degraded"})
		o.Problems.Items[0].Services = append(o.Problems.Items[0].Services, hurt)
	}
	o.Services.Items = append(o.Services.Items, status.ServiceView{Service: "alone", Status: "degraded"})
	if got := o.listed(); len(got) != MaxListed || got[0].Service != "alone" || got[MaxListed-1].Status != "degraded" {
		t.Errorf("%d services, from %s to %s", len(got), got[0].Service, got[len(got)-1].Service)
	}
}

// `rota status` begins with freezes.
func TestStatusBeginsWithFreezes(t *testing.T) {
	var o Overview
	if err := json.Unmarshal([]byte(`{"freeze": {"node": {"actor": "a", "reason": "r"}, "cluster": {"actor": "b", "reason": "q"}}}`), &o); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	o.Write(&b, Hints{}, t0)
	if lines := strings.Split(b.String(), "\n"); !strings.HasPrefix(lines[0], "FROZEN by b since") || !strings.HasPrefix(lines[2], "only this node: FROZEN by a since") {
		t.Errorf("%s", b.String())
	}
}

// If another cluster writes to the DNS, `rota status` does not name a leader that writes.
func TestStatusOfClusterThatWritesNothing(t *testing.T) {
	o := Overview{Cluster: &status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "sto", Leader: "fra"}, ClusterHealth: status.ClusterHealth{YieldsTo: []string{"ams at 192.0.2.1:3648"}}}}
	o.Publishers.Items = []status.PublisherStatus{{Publisher: "bind"}}
	o.Vantages.Voting = -1 // the leader has not answered
	var b strings.Builder
	o.Write(&b, Hints{}, t0)
	if !strings.Contains(b.String(), "publishers: this cluster does not update the DNS") || strings.Contains(b.String(), "fra writes") {
		t.Errorf("%s", b.String())
	}
}

// Below each service, `rota status` lists the endpoints that are down with the reason, results of checks that decide nothing, and endpoints without a
// result.
func TestStatusShowsReasons(t *testing.T) {
	var o Overview
	if err := json.Unmarshal([]byte(`{"services": {"items": [{"service": "a.example.org", "status": "up",
		"failing": ["192.0.2.3: down, a", "192.0.2.4: down, b", "192.0.2.5: down, c", "192.0.2.6: down, d", "192.0.2.7: down, e"],
		"unprobed": ["192.0.2.1: this node cannot probe it"], "unsaid": ["192.0.2.2: nobody has said for 45s how it is"],
		"undecided": ["192.0.2.9: down for ams"], "observed": ["192.0.2.8: cert, which decides nothing, says down: it ends"]}]}}`), &o); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	o.Write(&b, Hints{}, t0)
	if want := "\n  192.0.2.3: down, a\n  192.0.2.4: down, b\n  192.0.2.5: down, c\n  2 more reasons: see `rota explain a.example.org`\n" +
		"  192.0.2.9: down for ams\n  192.0.2.8: cert, which decides nothing, says down: it ends\n" +
		"  192.0.2.1: this node cannot probe it\n  192.0.2.2: nobody has said for 45s how it is\n"; !strings.HasSuffix(b.String(), want) {
		t.Errorf("%s", b.String())
	}
}
