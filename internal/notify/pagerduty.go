package notify

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

const maxSummary = 1024

// PagerDuty triggers and resolves an alert for each incident, by the Events API v2.
type PagerDuty struct {
	HTTP
	Key text.Secret // of the integration

	// taken has, by key, the version of each event that PagerDuty took of a message that then failed. It takes about 120 a minute, so a large message
	// would never get through if each try began anew.
	taken sync.Map
}

func newPagerDuty() settings.Receiver {
	return &PagerDuty{HTTP: HTTP{URL: text.NewSecret("https://events.pagerduty.com", "")}}
}

// Keys declares the configuration keys.
func (p *PagerDuty) Keys(k settings.ReceiverKeys) {
	k.URL(&p.URL, "Of the Events API v2.")
	k.AuthToken(&p.Key, settings.Required, "The integration key.")
	p.headerAndCA(k)
}

func (p *PagerDuty) open(Run) Sender { return &PagerDuty{HTTP: p.HTTP, Key: p.Key} }

type pagerEvent struct {
	RoutingKey string        `json:"routing_key"`
	Action     string        `json:"event_action"`
	Key        string        `json:"dedup_key"`
	Payload    *pagerPayload `json:"payload,omitempty"`
	Links      []link        `json:"links,omitempty"`

	since time.Time // tells a problem from an earlier one with the same key
}

func (e pagerEvent) version() string { return fmt.Sprint(e.Action, e.since.UnixNano()) }

type pagerPayload struct {
	Summary  string            `json:"summary"`
	Source   string            `json:"source"`
	Severity string            `json:"severity"`
	Details  map[string]string `json:"custom_details,omitempty"`

	page string // see View.pageOf
}

// links returns rota's page, and the runbook that all services of the incident have. p may be nil.
func (p *pagerPayload) links() (out []link) {
	if p == nil {
		return nil
	}
	if p.page != "" {
		out = append(out, pageLink(p.page))
	}
	if l, isURL := runbookLink(p.Details["label_"+runbookLabel]); isURL {
		out = append(out, l)
	}
	return out
}

// Send sends the events of a message one after the other.
func (p *PagerDuty) Send(ctx context.Context, m Message) (string, error) {
	events := pagerEvents(m)
	final := map[string]string{} // by key; a trigger whose resolve was taken too must not call anybody again
	for _, e := range events {
		final[e.Key] = e.version()
	}
	for i, e := range events {
		version := e.version()
		if was, _ := p.taken.Load(e.Key); was == version || was == final[e.Key] {
			continue
		}
		p.taken.Delete(e.Key) // a request that fails may have arrived
		e.RoutingKey = p.Key.Reveal()
		if err := p.post(ctx, request{path: "/v2/enqueue", body: encode(e), secret: p.Key, judge: judgePagerDuty}); err != nil {
			if x, ok := errors.AsType[*UnreachableError](err); ok && i > 0 {
				err = x.Err // a part of the message has arrived
			}
			return "", err
		}
		p.taken.Store(e.Key, version)
	}
	for _, e := range events {
		p.taken.Delete(e.Key)
	}
	return "", nil
}

func judgePagerDuty(status int, _ []byte) (refused bool, pause time.Duration) {
	if status == http.StatusTooManyRequests {
		pause = pagerDutyWindow
	}
	return false, pause
}

var pagerSeverities = map[problem.Level]string{
	problem.LevelOutage: "critical", problem.LevelWarning: "error", problem.LevelUnknown: "warning", problem.LevelNote: "info",
}

// pagerEvents returns what has changed, the new problems first. Only a reminder repeats the others, because a trigger calls somebody again if they have
// resolved the alert by hand.
func pagerEvents(m Message) (out []pagerEvent) {
	add := func(action, id string, since time.Time, payload *pagerPayload) {
		key := fmt.Sprintf("rota-%x", sha256.Sum256([]byte(m.group()+" "+id))) // an id may be longer than the 255 characters of a key
		out = append(out, pagerEvent{Action: action, Key: key, Payload: payload, Links: payload.links(), since: since})
	}
	if m.Event == EventTest {
		add("trigger", "test", m.At, &pagerPayload{m.Title, m.Node, "info", map[string]string{"description": m.Text}, m.URL})
		add("resolve", "test", m.At, nil)
	}
	var order []string
	members := map[string][]int{} // of m.Open, by key; none: it is over
	for i, o := range m.Open {
		key := cmp.Or(o.alert.Incident, o.ID)
		order, members[key] = append(order, key), append(members[key], i)
	}
	alerts := firingAlerts(m)
	for _, key := range humanize.Distinct(order) {
		if slices.ContainsFunc(members[key], func(i int) bool { return m.Open[i].changed || m.Event == EventReminder && !m.Open[i].away }) {
			add("trigger", key, m.Open[members[key][0]].Since, incidentPayload(m, members[key], alerts))
		}
	}
	unconfirmed := map[string][]Past{} // by key; if the first trigger has arrived after all, PagerDuty ignores the second
	for _, p := range m.Over {
		if key := p.key().incident; p.unconfirmed && members[key] == nil {
			unconfirmed[key] = append(unconfirmed[key], p)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(unconfirmed)) {
		add("trigger", key, unconfirmed[key][0].Since, pastPayload(m, unconfirmed[key]))
	}
	resolve := func(id string, since time.Time, sent []Alert) {
		for _, a := range sent {
			key := cmp.Or(a.Incident, id)
			if _, done := members[key]; !done {
				members[key] = nil
				add("resolve", key, since, nil)
			}
		}
	}
	for _, o := range m.Open {
		resolve(o.ID, o.Since, o.replaced)
	}
	for _, p := range m.Over {
		resolve(p.ID, p.Since, p.alerts)
	}
	if len(m.Missed) > 0 { // nothing is left to repair, but the incident stays in the records of PagerDuty
		add("trigger", "missed", m.Missed[0].Since, pastPayload(m, m.Missed))
		add("resolve", "missed", m.Missed[0].Since, nil)
	}
	return out
}

// pastPayload describes problems that are over, and of which PagerDuty may not know. The worst comes first.
func pastPayload(m Message, all []Past) *pagerPayload {
	var alerts []alert
	for _, p := range all {
		alerts = append(alerts, missedAlert(p))
	}
	details := commonLabels(alerts)
	details["description"] = m.answers(lines(missedLines(all), maxNames))
	summary := cutAtSpace(pastTitle(all, true), maxSummary)
	return &pagerPayload{summary, m.Node, pagerSeverities[all[0].harm.level()], details, all[0].page}
}

// incidentPayload describes an incident by its worst problem, with the labels that all its services have. members are positions in m.Open and alerts.
func incidentPayload(m Message, members []int, alerts []alert) *pagerPayload {
	worst := members[0]
	var names []string
	var ofMembers []alert
	for _, i := range members {
		ofMembers = append(ofMembers, alerts[i])
		if names = append(names, m.Open[i].Name); m.Open[i].alert.worseThan(m.Open[worst].alert) {
			worst = i
		}
	}
	o, details := m.Open[worst], alerts[worst].Annotations
	level := cmp.Or(o.Level, o.alert.Level, problem.TraitsOf(o.Kind).Level)
	details["level"], details["kind"] = string(level), string(o.Kind)
	maps.Copy(details, commonLabels(ofMembers))
	summary := details["summary"] // the title that all other receivers get
	if len(members) > 1 {
		details["affected"] = humanize.Names(names, maxNames)
		// Two hosts can both have the title "2 services failed over", which then counts only half of the services.
		isOtherProblem := func(i int) bool {
			other := alerts[i].Annotations
			return other["summary"] != details["summary"] || other["command"] != details["command"]
		}
		if slices.ContainsFunc(members, isOtherProblem) {
			summary = phrase(o.Name, o.Kind) + andMore(len(members)-1, "other problem") + " with the same cause"
		}
	}
	return &pagerPayload{cutAtSpace(summary, maxSummary), m.Node, pagerSeverities[level], details, o.page}
}

// commonLabels returns the labels of services that all alerts have. There must be at least one alert.
func commonLabels(alerts []alert) map[string]string {
	common := map[string]string{}
	for name, value := range alerts[0].Labels {
		differs := func(a alert) bool { return a.Labels[name] != value }
		if strings.HasPrefix(name, "label_") && !slices.ContainsFunc(alerts, differs) {
			common[name] = value
		}
	}
	return common
}
