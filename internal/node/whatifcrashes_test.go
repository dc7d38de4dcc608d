package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
)

// A forecast waits for the end of a restart only while the node would.
func TestForecastCountsRecentFailures(t *testing.T) {
	const (
		start   = "dns: {listen: '127.0.0.1:53', zones: {lb.test: {ns: [ns.example.net], delegated: false}}}\nservices:\n"
		service = "  w%d.lb.test: {endpoints: [192.0.2.10, {address: 192.0.2.11, priority: 2}], publish: [dns], " +
			"interval: %ds, check: {type: tcp, port: 80}}\n"
	)
	quick := fmt.Sprintf(service, 1, 2)
	slow := fmt.Sprintf(service, 2, 600) // Its own probes miss the failures, so only the count of the port moves it.
	for name, text := range map[string]string{"target": start + quick, "port": start + quick + slow} {
		t.Run(name, func(t *testing.T) {
			withReadiness(t, nodetest.Alone, 1, text, func(c *nodetest.Cluster) {
				n := inside(c.Nodes[0])
				longestLoss := func() (loss time.Duration) {
					forecast, err := n.whatIf(c.T.Context(), api.Question{
						State: n.State(), Steps: []string{"refuse 192.0.2.10"}, CheckTarget: func(string) error { return nil },
					})
					c.Must(err)
					for _, answer := range forecast.Answers {
						loss = max(loss, answer.FailsFor())
					}
					return loss
				}
				usual := longestLoss()
				for failures := 1; failures <= patience.Forgiven; failures++ {
					c.SetStatus(rota.Down, "192.0.2.10")
					time.Sleep(4 * time.Second)
					c.SetStatus(rota.Up, "192.0.2.10")
					time.Sleep(time.Minute)
					want := usual
					if failures == patience.Forgiven {
						want -= 3 * time.Second
					}
					if got := longestLoss(); got != want {
						c.T.Errorf("after %d failures, the forecast has %v, want %v", failures, got, want)
					}
				}
				time.Sleep(patience.Window)
				if got := longestLoss(); got != usual {
					c.T.Errorf("after the failures have expired, the forecast has %v, want %v", got, usual)
				}
			})
		})
	}
}
