package node

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

func TestForeseenRefusalCountsAgainstItsName(t *testing.T) {
	const apex = "example.org."
	foreseen := map[rota.Name]*provider.Reason{apex: {Text: "the apex takes no CNAME"}}
	written := publish.Status{Zones: []publish.ZoneStatus{{Zone: apex, Foreseen: foreseen}}}
	facts := readiness.Publisher{Zones: []readiness.Zone{{Name: apex}}}
	addWrittenZones(&config.Config{}, &facts, written, false)
	if facts.Refused[apex].Result != readiness.Fails || facts.Zones[0].Write.Result == readiness.Fails {
		t.Errorf("only the name should fail, but the facts are %+v", facts)
	}
}

func TestEvidenceOfAWriteKeepsItsAdvice(t *testing.T) {
	reason := &provider.Reason{Code: provider.CodeDenied, Text: strings.Repeat("refused ", 25), Advice: "add a grant"}
	report := publish.AccessReport{Faults: []publish.Fault{{Reason: reason, Confirmed: true}}}
	if got := writeEvidence(report, false); !strings.HasSuffix(got.Text, reason.Advice) {
		t.Errorf("got %q", got.Text)
	}
}

// The TTL is lowered from one hour, and the main server fails ten minutes later.
func TestOldTTLCountsEverywhere(t *testing.T) {
	const text = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
services:
  www.lb.test: {ttl: 1h, endpoints: [192.0.2.10, {address: 192.0.2.11, priority: 2}], check: {type: tcp, port: 80}, publish: [dns]}
`
	atBIND := strings.NewReplacer("www.lb.test", "www.example.test", "[dns]", "[bind]").Replace(text)
	for service, text := range map[string]string{"www.lb.test": text, "www.example.test": atBIND} {
		t.Run(service, func(t *testing.T) {
			nodetest.WithReadiness(t, nodetest.Alone, 1, text, func(c *nodetest.Cluster) {
				m := c.Nodes[0]
				c.Edit("ttl: 1h", "ttl: 5s")
				time.Sleep(10 * time.Minute)
				if !nodetest.ListsOldTTL(m, service) {
					c.T.Error("readiness does not list the old TTL")
				}
				forecast, err := inside(m).whatIf(c.T.Context(), api.Question{
					State: m.State(), Steps: []string{"error 192.0.2.10"}, CheckTarget: func(string) error { return nil },
				})
				c.Must(err)
				if got := forecast.Answers[0].FailsFor(); (got - 50*time.Minute).Abs() > 15*time.Second {
					c.T.Errorf("the forecast has %v, want 50 minutes", got)
				}

				c.SetStatus(rota.Down, "192.0.2.10")
				time.Sleep(50 * time.Minute)
				if got := m.Incidents(""); !strings.Contains(got, "cached that answer for 49m") {
					c.T.Errorf("the incident lacks the old TTL:\n%s", got)
				}
				past := inside(m).history.Availability(rota.MustParseName(service), false, 2*time.Hour)[0].Periods[0]
				if (past.Unavailable - 25*time.Minute).Abs() > time.Minute {
					c.T.Errorf("the name was unavailable for %v, want half of the 50 minutes", past.Unavailable)
				}
				if nodetest.ListsOldTTL(m, service) {
					c.T.Error("readiness still lists the old TTL after its end")
				}
			})
		})
	}
}
