package notify

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/rota-dns/rota/internal/rota/settings"
)

// Alertmanager resolves an alert at its endsAt. That is far ahead, because a problem is not over when rota has no leader or cannot reach Alertmanager.
const (
	alertLasts     = 24 * time.Hour
	testAlertLasts = 2 * time.Minute // longer than the usual group_wait
)

// Alertmanager posts an alert for each problem to the API v2 of Prometheus' Alertmanager.
type Alertmanager struct{ HTTP }

func newAlertmanager() settings.Receiver { return &Alertmanager{} }

// Keys declares the configuration keys.
func (s *Alertmanager) Keys(k settings.ReceiverKeys) {
	k.URL(&s.URL, "Of one Alertmanager.")
	k.AuthToken(&s.Token, settings.Optional, bearerDoc)
	s.headerAndCA(k)
}

// renewEvery is there because Alertmanager keeps alerts only in memory.
func (*Alertmanager) renewEvery() time.Duration { return time.Minute }

// Send sends all alerts of a message in one request.
func (s *Alertmanager) Send(ctx context.Context, m Message) (string, error) {
	alerts := firingAlerts(m)
	for i := range alerts {
		alerts[i].EndsAt = m.At.Add(alertLasts)
	}
	alerts = append(alerts, resolvedAlerts(m)...)
	if m.Event == EventTest {
		alerts = append(alerts, testAlert(m, testAlertLasts))
	}
	body := []map[string]any{}
	for _, a := range alerts {
		a.Labels["rota_cluster"] = m.Cluster
		if m.own {
			a.Labels["node"] = m.Node
		}
		if a.StartsAt.After(a.EndsAt) { // by the clocks of two leaders; Alertmanager would refuse it
			a.StartsAt = a.EndsAt
		}
		body = append(body, map[string]any{"labels": a.Labels, "annotations": a.Annotations, "startsAt": a.StartsAt, "endsAt": a.EndsAt})
	}
	return "", s.post(ctx, request{path: "/api/v2/alerts", body: encode(body)})
}

// alert is a problem as Alertmanager describes it. All problems have their own alert, with the same labels as long as they last.
type alert struct {
	Status       string            `json:"status"`
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL"`
	Fingerprint  string            `json:"fingerprint"`
}

func newAlert(id string) alert {
	h := fnv.New64a()
	h.Write([]byte(id))
	return alert{
		Status: "firing", Labels: map[string]string{"alertname": "RotaProblem", "problem": id}, Annotations: map[string]string{},
		Fingerprint: fmt.Sprintf("%016x", h.Sum64()),
	}
}

// firingAlerts returns an alert for each of m.Open, in that order.
func firingAlerts(m Message) []alert {
	alerts := []alert{}
	listed := map[string]Listed{}
	for _, p := range m.Problems {
		for _, id := range p.IDs {
			listed[id] = p
		}
	}
	for _, o := range m.Open {
		a := newAlert(o.ID)
		a.StartsAt, a.Annotations["summary"] = o.Since, phrase(o.Name, o.Kind)
		if p, ok := listed[o.ID]; ok {
			a.StartsAt = cmp.Or(p.Since, o.Since)
			a.Annotations = map[string]string{"summary": p.phrase(), "description": p.Text, "command": p.Next}
		} else if o.away {
			a.Annotations["description"] = "It is not known to be over."
		}
		alerts = append(alerts, a)
	}
	return alerts
}

func resolvedAlerts(m Message) (alerts []alert) {
	for _, p := range m.Over {
		a := newAlert(p.ID)
		a.Status, a.StartsAt, a.EndsAt = "resolved", p.Since, p.Until
		a.Annotations["summary"] = p.phrase()
		alerts = append(alerts, a)
	}
	return alerts
}

func testAlert(m Message, lasts time.Duration) alert {
	a := newAlert("test")
	a.StartsAt, a.EndsAt = m.At, m.At.Add(lasts)
	a.Status, a.Annotations["summary"] = "resolved", m.Title
	return a
}
