package notify

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/status/problem"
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

func (*Alertmanager) renewEvery() time.Duration { return renewAlertsEvery }

// Send sends all alerts of a message in one request.
func (s *Alertmanager) Send(ctx context.Context, m Message) (string, error) {
	body := []map[string]any{}
	for _, a := range allAlerts(m) {
		if a.StartsAt.After(a.EndsAt) { // by the clocks of two leaders; Alertmanager would refuse it
			a.StartsAt = a.EndsAt
		}
		body = append(body, map[string]any{
			"labels": a.Labels, "annotations": a.Annotations, "startsAt": a.StartsAt, "endsAt": a.EndsAt, "generatorURL": a.GeneratorURL,
		})
	}
	return "", s.post(ctx, request{path: "/api/v2/alerts", body: encode(body)})
}

// allAlerts returns the alerts that fire, and those that end.
func allAlerts(m Message) []alert {
	alerts := firingAlerts(m)
	for i := range alerts {
		alerts[i].EndsAt = m.At.Add(alertLasts)
	}
	for _, o := range m.Open {
		for _, former := range o.replaced {
			p := Past{ID: o.ID, Name: o.Name, Kind: cmp.Or(former.Kind, o.Kind), Since: o.Since, Until: m.At, page: o.page}
			alerts = append(alerts, resolvedAlert(p, former))
		}
	}
	for _, p := range m.Over {
		for _, sent := range p.alerts {
			alerts = append(alerts, resolvedAlert(p, sent))
		}
		if p.unconfirmed { // like a missed problem
			alerts[len(alerts)-1].EndsAt = m.At.Add(briefAlertLasts)
		}
	}
	for _, p := range m.Missed {
		a := missedAlert(p)
		a.Annotations["description"] = m.answers(lines(missedLines([]Past{p}), 1))
		a.EndsAt = m.At.Add(briefAlertLasts) // Alertmanager tells nobody of an alert that has ended before it arrives
		alerts = append(alerts, a)
	}
	if m.Event == EventTest {
		alerts = append(alerts, testAlert(m, briefAlertLasts))
	}
	for _, a := range alerts {
		a.Labels["rota_cluster"] = m.Cluster
		if m.own {
			a.Labels["node"] = m.owner()
		}
	}
	return alerts
}

// alert is a problem as Alertmanager describes it. All problems have their own alert, because each may need another route.
type alert struct {
	Status       string            `json:"status"`
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL"`
	Fingerprint  string            `json:"fingerprint"`
}

// alertSeverities are those of config/alerts.yaml.
var alertSeverities = map[problem.Level]string{
	problem.LevelOutage: "critical", problem.LevelWarning: "warning", problem.LevelUnknown: "warning", problem.LevelNote: "info",
}

var notInLabelName = regexp.MustCompile(`[^a-zA-Z0-9_]`)

func newAlert(id string, of Alert) alert {
	h := fnv.New64a()
	h.Write([]byte(id))
	labels := map[string]string{"alertname": "RotaProblem", "problem": id}
	if of.Incident != "" {
		labels["incident"], labels["kind"], labels["level"], labels["severity"] = of.Incident, string(of.Kind), string(of.Level), alertSeverities[of.Level]
	}
	for _, name := range slices.Sorted(maps.Keys(of.Labels)) { // of two names that become equal, always the same one wins
		labels["label_"+notInLabelName.ReplaceAllString(name, "_")] = of.Labels[name]
	}
	return alert{Status: "firing", Labels: labels, Annotations: map[string]string{}, Fingerprint: fmt.Sprintf("%016x", h.Sum64())}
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
		a := newAlert(o.ID, o.alert)
		a.StartsAt, a.Annotations["summary"] = o.Since, phrase(o.Name, o.Kind)
		a.GeneratorURL = o.page
		if p, ok := listed[o.ID]; ok {
			a.StartsAt = cmp.Or(p.Since, o.Since)
			a.Annotations = map[string]string{"summary": p.phrase(), "description": m.answers(m.detail(&p)), "command": p.Next}
		} else if o.away {
			a.Annotations["description"] = m.answers("It is not known to be over.")
		}
		alerts = append(alerts, a)
	}
	return alerts
}

func resolvedAlert(p Past, sent Alert) alert {
	a := newAlert(p.ID, sent)
	a.Status, a.StartsAt, a.EndsAt = "resolved", p.Since, p.Until
	a.Annotations["summary"], a.GeneratorURL = p.phrase(), p.page
	return a
}

func testAlert(m Message, lasts time.Duration) alert {
	a := newAlert("test", Alert{})
	a.StartsAt, a.EndsAt, a.GeneratorURL = m.At, m.At.Add(lasts), m.URL
	a.Status, a.Annotations["summary"] = "resolved", m.Title
	return a
}
