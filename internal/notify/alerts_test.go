package notify

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// pagers keeps alerts as PagerDuty and Alertmanager do, and counts those that call somebody.
type pagers struct {
	memory    Memory
	now       time.Time
	incidents map[string]*pagerPayload     // by key
	alerts    map[string]map[string]string // labels, by their text
	calls     int                          // by PagerDuty
	newAlerts int                          // in Alertmanager
}

func newPagers() *pagers {
	return &pagers{now: t0, incidents: map[string]*pagerPayload{}, alerts: map[string]map[string]string{}}
}

// tell lets the problems last for some time, and sends the message that is due then. It may arrive without a confirmation, or not at all.
func (p *pagers) tell(found []Notice, lasts time.Duration, arrives, confirmed bool) {
	p.memory, p.now = p.memory.Look(p.now, found, timing), p.now.Add(lasts)
	news := p.memory.Next(p.now, found, Timing{Wait: timing.Wait})
	if news == nil {
		return
	}
	p.memory, _ = p.memory.Before(news)
	if arrives {
		p.receive(compose(p.now, news, found, false))
	}
	if arrives && confirmed {
		p.memory = p.memory.After(p.now, news)
	}
}

func (p *pagers) receive(m Message) {
	for _, e := range pagerEvents(m) {
		if e.Action == "resolve" {
			delete(p.incidents, e.Key)
		} else if p.incidents[e.Key] == nil {
			p.incidents[e.Key] = e.Payload
			p.calls++
		}
	}
	for _, a := range allAlerts(m) {
		if key := fmt.Sprint(a.Labels); a.Status == "resolved" {
			delete(p.alerts, key)
		} else if p.alerts[key] == nil {
			p.alerts[key] = a.Labels
			p.newAlerts++
		}
	}
}

// takeOver continues with what is stored.
func (p *pagers) takeOver(t *testing.T) {
	stored := encode(p.memory)
	p.memory = Memory{}
	if err := json.Unmarshal(stored, &p.memory); err != nil {
		t.Fatal(err)
	}
	p.memory = p.memory.Resume(p.now)
}

// defaultNotices returns the problems of a cluster for a receiver without `on`.
func defaultNotices(x *statustest.Cluster) []Notice {
	return noticesOn(x, "service_down", "service_panic", "failover")
}

func noticesOn(x *statustest.Cluster, on ...string) []Notice {
	var all []Notice
	found := x.Sources.View().Findings()
	for i := range found {
		all = append(all, Notice{Finding: &found[i]})
	}
	to := Receiver{Kinds: status.KindsOn(on)}
	return to.notices(&View{}, &Topic{Problems: func() []Notice { return all }})
}

// clusterWith returns a cluster in which all endpoints of these services are up.
func clusterWith(t *testing.T, services ...rota.Service) *statustest.Cluster {
	x := statustest.Newest(t)
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) { all.Services = services })
	var up []rota.Verdict
	for _, t := range x.State().Targets() {
		up = append(up, statustest.Verdict(t.Address.String(), rota.Up, ""))
	}
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventVerdicts, Verdicts: up})
	return x
}

// By default a receiver is not told of single hosts. But after these failures nothing may be left to fail over to.
func TestFailoverIsToldAtOnce(t *testing.T) {
	for name, second := range map[string]func(*rota.Endpoint){
		"a host":      func(*rota.Endpoint) {},
		"the standby": func(e *rota.Endpoint) { e.Priority += 2 },
		"a site":      func(e *rota.Endpoint) { e.Site = "fra" },
	} {
		v := statustest.Service("www.lb.example.org", "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
		second(&v.Endpoints[2])
		second(&v.Endpoints[3])
		if name == "a site" {
			v.Endpoints[0].Site, v.Endpoints[1].Site = "ams", "ams"
		}
		x, p := clusterWith(t, v), newPagers()
		x.FailAll(time.Minute, "192.0.2.1", "192.0.2.2")
		if p.tell(defaultNotices(x), timing.Wait, true, true); (p.calls == 1) != (name != "a host") {
			t.Errorf("%s: %d calls for\n%s", name, p.calls, x.List())
		}
		p = newPagers()
		if p.tell(noticesOn(x, "service_down"), time.Hour, true, true); (p.calls == 1) != (name == "a site") {
			t.Errorf("%s: %d calls with only service_down", name, p.calls)
		}
	}
}

func TestOneCauseIsOneIncident(t *testing.T) {
	var services []rota.Service
	for i := range 40 {
		v := statustest.Service(fmt.Sprintf("s%02d.lb.example.org", i), "192.0.2.1")
		v.Labels = map[string]string{"team": "web", "app.example/name": fmt.Sprint("app", i)}
		services = append(services, v)
	}
	x, p := clusterWith(t, append(services, statustest.Service("shop.lb.example.org", "192.0.2.2"))...), newPagers()
	expect := func(when string, calls, incidents, alerts int) {
		t.Helper()
		if p.tell(defaultNotices(x), time.Hour, true, true); p.calls != calls || len(p.incidents) != incidents || len(p.alerts) != alerts {
			t.Fatalf("%s: %d calls, %d incidents and %d alerts; want %d, %d and %d", when, p.calls, len(p.incidents), len(p.alerts), calls, incidents, alerts)
		}
	}
	x.FailAll(time.Minute, "192.0.2.1")
	expect("a host with 40 names fails", 1, 1, 40)
	incident := slices.Collect(maps.Values(p.incidents))[0]
	if d := incident.Details; !strings.Contains(incident.Summary, "40 services are DOWN (192.0.2.1 fails)") || d["label_team"] != "web" || d["label_app_example_name"] != "" || d["level"] != "outage" {
		t.Errorf("%+v", incident)
	}
	for _, labels := range p.alerts {
		if labels["severity"] != "critical" || labels["label_team"] != "web" || labels["label_app_example_name"] == "" || labels["alertname"] != "RotaProblem" {
			t.Fatal(labels)
		}
	}
	x.FailAll(5*time.Minute, "192.0.2.2")
	expect("another host fails later", 2, 2, 41)
	p.takeOver(t)
	x.Recover(6*time.Minute, "192.0.2.1")
	expect("the first one works under the next leader", 2, 1, 1)
}

func TestPagersHearWhenItGetsWorse(t *testing.T) {
	p := newPagers()
	p.memory.Entries = []Entry{{ID: "service a", Name: "a", Told: "degraded"}} // as an older release has told it
	p.memory = p.memory.Resume(t0)
	p.receive(Message{Open: []Open{{ID: "service a", Kind: "degraded", changed: true}}})
	for _, c := range []struct {
		problems         string
		calls, newAlerts int
	}{{"degraded a,silent b", 2, 2}, {"panic a", 3, 3}, {"down a", 4, 4}, {"degraded a", 4, 5}, {"down a", 5, 6}} {
		var found []Notice
		for text := range strings.SplitSeq(c.problems, ",") {
			found = append(found, noticeWith(text))
		}
		if p.tell(found, time.Hour, true, true); p.calls != c.calls || p.newAlerts != c.newAlerts || len(p.incidents) != len(found) || len(p.alerts) != len(found) {
			t.Fatalf("%+v: %+v", c, p)
		}
	}
}

// Whatever messages are lost and whoever leads, each problem has one alert in the end, and none is left when all is over.
func TestNoAlertIsLeftBehind(t *testing.T) {
	for seed := range uint64(200) {
		r, p := rand.New(rand.NewPCG(seed, 0)), newPagers()
		var found []Notice
		for range 20 {
			found = nil
			for _, name := range []string{"a", "b", "c"} {
				if kind := []string{"", "degraded", "dead", "panic", "down"}[r.IntN(5)]; kind != "" {
					found = append(found, noticeWith(kind+" "+name))
				}
			}
			if p.tell(found, time.Duration(r.IntN(20))*time.Minute, r.IntN(4) > 0, r.IntN(3) > 0); r.IntN(5) == 0 {
				p.takeOver(t)
			}
		}
		for _, found := range [][]Notice{found, nil} {
			p.tell(found, 2*time.Hour, true, true)
			if len(p.incidents) != len(found) || len(p.alerts) != len(found) {
				t.Fatalf("seed %d: %d problems have the incidents %v and the alerts %v", seed, len(found), p.incidents, p.alerts)
			}
		}
	}
}

// The second failure calls somebody, although the first one has an incident with the same host.
func TestSecondFailureCallsAgain(t *testing.T) {
	withStandby := statustest.Service("b.lb.example.org", "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
	withStandby.Endpoints[2].Priority, withStandby.Endpoints[3].Priority = 3, 3
	for name, services := range map[string][]rota.Service{
		"another name goes down": {statustest.Service("a.lb.example.org", "192.0.2.1"), statustest.Service("b.lb.example.org", "192.0.2.1", "192.0.2.2")},
		"the standby serves":     {withStandby},
	} {
		x, p := clusterWith(t, services...), newPagers()
		for i, address := range []string{"192.0.2.1", "192.0.2.2"} {
			x.FailAll(time.Minute, address)
			for range 2 {
				if p.tell(noticesOn(x, "service_down", "service_degraded"), time.Hour, true, true); p.calls != i+1 {
					t.Fatalf("%s: %d calls after\n%s", name, p.calls, x.List())
				}
				p.takeOver(t)
			}
		}
	}
}

func TestMemoryHoldsTwoAlertsOfEachService(t *testing.T) {
	var services []rota.Service
	for i := range 700 {
		v := statustest.Service(fmt.Sprintf("s%03d.lb.example.org", i), "192.0.2.1", "192.0.2.2")
		v.Labels = map[string]string{runbookLabel: strings.Repeat("x", 1000)}
		for j := range 30 {
			v.Labels[fmt.Sprint("label", j)] = strings.Repeat("x", 20)
		}
		services = append(services, v)
	}
	x, p := clusterWith(t, services...), newPagers()
	for i, address := range []string{"192.0.2.1", "192.0.2.2"} {
		x.FailAll(time.Minute, address)
		p.tell(noticesOn(x, "service_down", "service_degraded"), time.Hour, true, i == 0)
	}
	if size := len(encode(p.memory)); size > state.MaxToldMemory || len(p.memory.Entries[0].Alerts) != 2 {
		t.Errorf("%d bytes, with entries such as %+v", size, p.memory.Entries[0])
	}
}

// One of the short runbooks would just fit in place of the team.
func TestRunbookPushesOutNoLabel(t *testing.T) {
	for length, wantRunbooks := range map[int]int{30: 400, 40: 400, 50: 400, 1000: 30} {
		var services []rota.Service
		for i := range 400 {
			v := statustest.Service(fmt.Sprintf("s%03d.lb.example.org", i), "192.0.2.1")
			v.Labels = map[string]string{"app": strings.Repeat("a", 210), "team": "web", runbookLabel: strings.Repeat("x", length)}
			services = append(services, v)
		}
		x, p := clusterWith(t, services...), newPagers()
		x.FailAll(time.Minute, "192.0.2.1")
		p.tell(noticesOn(x, "service_down"), time.Hour, true, true)
		teams, runbooks := 0, 0
		for _, e := range p.memory.Entries {
			teams += count(e.Alerts[0].Labels["team"] == "web")
			runbooks += count(len(e.Alerts[0].Labels[runbookLabel]) == length)
		}
		if teams != len(services) || runbooks < wantRunbooks {
			t.Errorf("with runbooks of %d bytes, %d alerts have the team, and %d the runbook", length, teams, runbooks)
		}
	}
}

// An alert that is sent after the outage must take the same route as an alert that is on time.
func TestLateAlertsHaveLabels(t *testing.T) {
	for name, wasTried := range map[string]bool{"no message could leave": false, "the message was lost": true} {
		t.Run(name, func(t *testing.T) {
			var services []rota.Service
			for _, app := range []string{"cart", "shop"} {
				v := statustest.Service(app+".lb.example.org", "192.0.2.1")
				v.Labels = map[string]string{"team": "web", "app": app}
				services = append(services, v)
			}
			x := clusterWith(t, services...)
			x.FailAll(time.Minute, "192.0.2.1")
			found, felt, late := defaultNotices(x), t0.Add(time.Minute), t0.Add(time.Hour)
			memory := Memory{}.Look(t0, found, timing).Look(felt, found, timing)
			if wasTried {
				memory, _ = memory.Before(memory.Next(felt, found, timing))
			}
			memory = memory.Look(felt.Add(lookEvery), nil, timing)
			m := compose(late, memory.Next(late, nil, timing), nil, false)

			alerts := slices.Concat(allAlerts(m), alertmanagerBody(m)["alerts"].([]alert))
			if len(alerts) != 2*len(services) {
				t.Fatalf("alerts: %+v", alerts)
			}
			for _, a := range alerts {
				isOwn := strings.HasSuffix(a.Labels["problem"], " "+a.Labels["label_app"]+".lb.example.org")
				if a.Labels["label_team"] != "web" || !isOwn {
					t.Errorf("Alertmanager gets %v", a.Labels)
				}
			}
			if d := pagerEvents(m)[0].Payload.Details; d["label_team"] != "web" || d["label_app"] != "" {
				t.Errorf("PagerDuty gets %v, want only the common label", d)
			}
		})
	}
}

// Alertmanager looks at a group that it has reported only after group_interval, and skips the alerts that have ended.
func TestLateAlertOutlastsTheGroupInterval(t *testing.T) {
	const groupInterval = 5 * time.Minute
	for name, wasTried := range map[string]bool{"no message could leave": false, "the message was lost": true} {
		found, felt, late := []Notice{noticeWith("down a")}, t0.Add(time.Minute), t0.Add(3*time.Minute)
		memory := Memory{}.Look(t0, found, timing).Look(felt, found, timing)
		if wasTried {
			memory, _ = memory.Before(memory.Next(felt, found, timing))
		}
		memory = memory.Look(felt.Add(lookEvery), nil, timing)
		news := memory.Next(late, nil, timing)
		memory, _ = memory.Before(news)
		renewal := memory.After(late, news).renewal(late.Add(renewAlertsEvery), nil)
		alerts := slices.Concat(allAlerts(compose(late, news, nil, false)), allAlerts(renewal))
		endsEarly := func(a alert) bool { return !a.EndsAt.After(late.Add(groupInterval)) }
		if len(alerts) == 0 || slices.ContainsFunc(alerts, endsEarly) {
			t.Errorf("%s: %+v", name, alerts)
		}
	}
}

// The message whose reply was lost may have arrived, and its alert then fires for a day unless an end in the past follows.
func TestLateAlertIsEndedAfterwards(t *testing.T) {
	for _, unreachableFor := range []time.Duration{3 * time.Minute, 3 * time.Hour} {
		found, felt, late := []Notice{noticeWith("down a")}, t0.Add(time.Minute), t0.Add(unreachableFor)
		memory := Memory{}.Look(t0, found, timing).Look(felt, found, timing)
		memory, _ = memory.Before(memory.Next(felt, found, timing))
		memory = memory.Look(felt.Add(lookEvery), nil, timing)
		news := memory.Next(late, nil, timing)
		memory, _ = memory.Before(news)

		now := late.Add(briefAlertLasts + renewAlertsEvery)
		memory = memory.After(late, news).Look(now, nil, timing)
		if alerts := allAlerts(memory.renewal(now, nil)); len(alerts) != 1 || alerts[0].EndsAt.After(now) {
			t.Errorf("after %v: %+v", unreachableFor, alerts)
		}
		if alerts := allAlerts(memory.renewal(now.Add(renewEndsFor), nil)); len(alerts) != 0 {
			t.Errorf("after %v, the end is renewed for too long: %+v", unreachableFor, alerts)
		}
	}
}

// A failover ends during a restart of rota, and a message about another problem comes before its all-clear.
func TestConfirmedAlertEndsAtOnceAfterARestart(t *testing.T) {
	tell := func(m Memory, now time.Time, found []Notice) Memory {
		news := m.Next(now, found, timing)
		m, _ = m.Before(news)
		return m.After(now, news)
	}
	first, second := []Notice{failedOver("a")}, []Notice{noticeWith("down b")}
	told, restart := t0.Add(time.Minute), t0.Add(10*time.Minute)
	stored, err := json.Marshal(tell(Memory{}.Look(t0, first, timing).Look(told, first, timing), told, first))
	if err != nil {
		t.Fatal(err)
	}
	var memory Memory
	if err := json.Unmarshal(stored, &memory); err != nil {
		t.Fatal(err)
	}
	other, late := restart.Add(time.Minute), restart.Add(10*time.Minute)
	memory = tell(memory.Resume(restart).Look(restart, second, timing).Look(other, second, timing), other, second)
	news := memory.Look(late, second, timing).Next(late, second, timing)
	if len(news.Over) != 1 || news.Over[0].unconfirmed {
		t.Errorf("over: %+v", news.Over)
	}
}

// A message has one next command. But a problem that only a command ends must name that command when it is new.
func TestNewProblemNamesTheCommandThatEndsIt(t *testing.T) {
	listed := func(next string, ends, isNew bool) Listed {
		return Listed{Problem: problem.Problem{Subject: "a", Level: problem.LevelWarning, Next: next, Ends: ends}, New: isNew}
	}
	m := Message{Problems: []Listed{
		listed("rota apply", true, true), listed("rota failback", true, true),
		listed("rota explain", false, true), listed("rota thaw", true, false),
	}}
	text := m.write(maxWritten, maxNames)
	for command, want := range map[string]bool{"rota apply": true, "rota failback": true, "rota explain": false, "rota thaw": false} {
		if strings.Contains(text, command) != want {
			t.Errorf("%s is named: %v, want %v, in:\n%s", command, !want, want, text)
		}
	}
}
