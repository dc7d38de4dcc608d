package notify

import (
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestEveryReceiverGetsTheThreeAnswersInOrder(t *testing.T) {
	const m = time.Minute
	v := &View{Briefing: func(map[string]bool, []*status.Finding) status.Briefing {
		return status.Briefing{Clients: "CLIENTS.", AlsoDown: "BROKEN.", Failover: "FAILOVER."}
	}}
	inOrder := regexp.MustCompile(`(?s)CLIENTS\..*BROKEN\..*FAILOVER\.`)
	for name, story := range map[string]play{
		"on time": {problems: situation{{0, time.Hour, "down a"}}, until: m},
		"late":    {problems: situation{{0, m, "down a"}}, deafUntil: 2 * m, until: 10 * m},
	} {
		var message Message
		story.lastMessage = &message
		story.run()
		message.brief(v, &Receiver{})
		bodies := map[string]string{
			"text": message.Text, "slack": chatText(message, maxChat),
			"pagerduty": string(encode(pagerEvents(message))), "alertmanager": string(encode(allAlerts(message))),
		}
		for _, kind := range []string{"teams", "telegram", "ntfy"} {
			_, bodies[kind] = requestOf(t, kind, message, nil)
		}
		for kind, body := range bodies {
			if !inOrder.MatchString(body) {
				t.Errorf("%s: %s gets\n%s", name, kind, body)
			}
		}
	}
}

const mainServer, standbyServer = "192.0.2.20", "192.0.2.21"

func withStandby(t *testing.T) *statustest.Cluster {
	x := statustest.Newest(t)
	x.Edit(0, func(s *rota.Service, all *rota.Spec) {
		s.Publish, s.Endpoints = []string{"cf"}, s.Endpoints[:2]
		s.Endpoints[0].Priority, s.Endpoints[1].Priority = 1, 2
		all.Services = all.Services[:1]
	})
	x.FailAll(time.Minute, mainServer)
	x.InStep("cf")
	return x
}

// listener is a receiver that takes every message.
type listener struct {
	on     []string
	now    time.Time
	memory Memory
}

// hear returns the messages of the next ten minutes.
func (l *listener) hear(x *statustest.Cluster) (messages []Message) {
	found := noticesOn(x, l.on...)
	for range 60 {
		l.now = l.now.Add(10 * time.Second)
		l.memory = l.memory.Look(l.now, found, Timing{})
		if n := l.memory.Next(l.now, found, Timing{}); n != nil {
			m := compose(l.now, n, found, false)
			m.brief(&View{Briefing: x.Sources.View().Briefing}, &Receiver{})
			messages = append(messages, m)
			l.memory, _ = l.memory.Before(n)
			l.memory = l.memory.After(l.now, n)
		}
	}
	return messages
}

func TestFailoverIsSaidOnce(t *testing.T) {
	l := listener{on: []string{"failover"}, now: statustest.Start}
	m := l.hear(withStandby(t))[0]
	statustest.Mentions(t, m.Title, "api.example.org failed over to the standby")
	for _, text := range []string{m.Text, m.belowTitle(maxChat), allAlerts(m)[0].Annotations["description"]} {
		statustest.Mentions(t, text, "Clients of api.example.org get the standby.", mainServer, "!failed over", "!Clients get")
	}
}

func TestWhoLearnsOfTheLastResort(t *testing.T) {
	for on, want := range map[string]struct{ ofFailover, ofLastResort int }{
		"service_down": {0, 1}, "service_panic": {0, 1}, "failover": {1, 1}, "service_degraded": {1, 1}, "publish_failed": {0, 0},
	} {
		x, l := withStandby(t), listener{on: []string{on}, now: statustest.Start}
		if got := l.hear(x); len(got) != want.ofFailover {
			t.Errorf("%s: %d messages about an ordinary failover", on, len(got))
		}
		x.Override(2*time.Minute, "mira", "kernel", rota.ActionDrain, statustest.API, standbyServer)
		got := l.hear(x)
		if len(got) != want.ofLastResort {
			t.Fatalf("%s: %d messages about the last resort", on, len(got))
		}
		for _, m := range got {
			statustest.Mentions(t, m.Title, "Do not stop "+standbyServer)
			if level := m.Problems[0].Level; level != problem.LevelWarning {
				t.Errorf("%s: the level is %s", on, level)
			}
		}
		stored := encode(l.memory)
		l.memory = Memory{}
		if err := json.Unmarshal(stored, &l.memory); err != nil {
			t.Fatal(err)
		}
		l.memory = l.memory.Resume(l.now)
		if again := l.hear(x); len(again) > 0 {
			t.Errorf("%s: a restart causes the message %q", on, again[0].Title)
		}
	}
}
