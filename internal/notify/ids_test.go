package notify

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// troubleNotices returns the problems of a node that knows these troubles.
func troubleNotices(t *testing.T, troubles ...rota.Trouble) []Notice {
	x := statustest.Newest(t)
	x.ChangeStatus(func(s *status.ClusterStatus) { s.Troubles = troubles })
	return noticesOn(x, "node_trouble")
}

// pagerSender lets notifiers send to pagers.
type pagerSender struct {
	mu sync.Mutex // guards pagers
	*pagers
}

func (*pagerSender) renewEvery() time.Duration { return time.Minute }

func (p *pagerSender) Send(_ context.Context, m Message) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.receive(m)
	return "", nil
}

// pagerCounts has what is open in PagerDuty and Alertmanager, and what was ever opened.
type pagerCounts struct{ incidents, alerts, calls, newAlerts int }

// expect waits until all messages are sent.
func (p *pagerSender) expect(t *testing.T, want pagerCounts) {
	t.Helper()
	time.Sleep(20 * time.Minute)
	p.mu.Lock()
	defer p.mu.Unlock()
	if got := (pagerCounts{len(p.incidents), len(p.alerts), p.calls, p.newAlerts}); got != want {
		t.Errorf("got %+v, want %+v; the alerts are %v", got, want, p.alerts)
	}
}

func TestTroubleIsKnownByKindNodeAndSubject(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := &pagerSender{pagers: newPagers()}
		w.sender = p
		fan := rota.Trouble{Kind: "fan", Node: "fra", Subject: "left", Cause: "a fan has stopped"}
		w.run(t, func(*Notifier) {
			for _, fan.Cause = range []string{"a fan has stopped", "clients get a dead address", rota.NothingDecided} {
				found := troubleNotices(t, fan)
				if len(found) != 1 || found[0].Level != problem.LevelWarning || found[0].IDs()[0] != "node fra fan left" {
					t.Errorf("%q is not one warning with the same id", fan)
				}
				w.set(func() { w.notices = found })
				p.expect(t, pagerCounts{1, 1, 1, 1})
			}
			kind, node, subject := fan, fan, fan
			kind.Kind, node.Node, subject.Subject = "pump", "nyc", "right"
			w.set(func() { w.notices = troubleNotices(t, fan, kind, node, subject) })
			p.expect(t, pagerCounts{4, 4, 4, 4})
			w.set(func() { w.notices = nil })
			p.expect(t, pagerCounts{0, 0, 4, 4})
		})
	})
}

func TestTroubleReturnsWithAnotherText(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.run(t, func(*Notifier) {
			for _, cause := range []string{"it is slow", "it has stopped"} {
				w.set(func() { w.notices = troubleNotices(t, rota.Trouble{Kind: "fan", Cause: cause}) })
				time.Sleep(10 * time.Minute)
				w.set(func() { w.notices = nil })
				time.Sleep(10 * time.Minute)
			}
		})
		if len(w.sent) != 4 || !strings.HasSuffix(w.sent[3], "It has stopped") {
			t.Errorf("sent %q", w.sent)
		}
	})
}

// The memory, the key and the labels of 583a5539 were recorded from its code. Earlier releases store the same without alerts.
func TestAlertOfOlderReleaseIsResolved(t *testing.T) {
	const id = "node fra: Two processes report as * about agent://10.0.0.1: stop one of them."
	const memory = `{"told":"1999-12-31T23:05:00Z","entries":[{"id":"` + id + `","name":"fra: Two processes report as web1 about agent://10.0.0.1: stop one of them.",` +
		`"kind":"node","since":"1999-12-31T23:00:00Z","times":1,"changed":"1999-12-31T23:00:00Z"%s}]}`
	same := rota.Trouble{Kind: "duplicate_reporter", Node: "fra", Cause: "two processes report as web1 about agent://10.0.0.1", Advice: "stop one of them"}
	for release, old := range map[string]struct{ alerts, key, labels string }{
		"583a5539": {
			`,"alerts":[{"incident":"776b6dbfa9d6ae16","kind":"node","level":"warning"}]`,
			"rota-bc6f2d7345671761ae30482d310fce5aba1dac96ec333e25d00f103c9321b596",
			"map[alertname:RotaProblem incident:776b6dbfa9d6ae16 kind:node level:warning problem:" + id + " rota_cluster: severity:warning]",
		},
		"earlier": {"", "rota-1badb8de965adbf3109fcbb8abf76fc8708c2d5c0a608f66e586315ab2037075", "map[alertname:RotaProblem problem:" + id + " rota_cluster:]"},
	} {
		for name, c := range map[string]struct {
			troubles []rota.Trouble
			calls    int
		}{
			"it is over":          {},
			"it lasts":            {[]rota.Trouble{same}, 1},
			"it has another text": {[]rota.Trouble{{Kind: same.Kind, Node: "fra", Cause: "a name is used twice"}}, 1},
		} {
			t.Run(release+"/"+name, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					p := &pagerSender{pagers: newPagers()}
					p.incidents[old.key], p.alerts[old.labels] = &pagerPayload{}, map[string]string{}
					w.sender, w.stored, w.notices = p, fmt.Sprintf(memory, old.alerts), troubleNotices(t, c.troubles...)
					w.run(t, func(*Notifier) {
						p.expect(t, pagerCounts{len(c.troubles), len(c.troubles), c.calls, c.calls})
						w.set(func() { w.notices = nil })
						p.expect(t, pagerCounts{0, 0, c.calls, c.calls})
					})
				})
			})
		}
	}
}

// Three nodes have no leader, and find the same two services down, in different orders.
func TestNodesWithoutLeaderShareIncidents(t *testing.T) {
	for shared, want := range map[bool]pagerCounts{true: {2, 3, 2, 3}, false: {9, 9, 9, 9}} {
		synctest.Test(t, func(t *testing.T) {
			p, begun := &pagerSender{pagers: newPagers()}, time.Now()
			const m, end = time.Minute, 21 * time.Minute
			for node, s := range map[string]situation{
				"ams": {{0, end, "undecided ams"}, {2 * m, end, "down a"}, {9 * m, end, "down b"}},
				"fra": {{0, end, "outdated fra"}, {9 * m, end, "down a"}, {2 * m, end, "down b"}},
				"nyc": {{m, end, "undecided the cluster"}, {m, end, "down a"}, {m, end, "down b"}},
			} {
				n := New(func() View {
					age := time.Since(begun)
					return View{
						Now: time.Now(), Cluster: "c", Node: node,
						Receivers: []Receiver{{Name: "ops", Kinds: []string{"undecided", "outdated", "down"}, Timing: timing, Sender: p}},
						Own: Topic{
							Keeper: node, Shared: shared || age > end, // as after an upgrade with open alerts
							Problems: func() []Notice { return s.at(age) },
							Memory:   func(string) string { return "" },
							Store:    func(context.Context, string, string, string) error { return nil },
						},
					}
				}, slog.New(slog.DiscardHandler))
				go func() { _ = n.Run(t.Context()) }()
			}
			p.expect(t, want)
			time.Sleep(time.Hour)
			p.mu.Lock()
			defer p.mu.Unlock()
			if len(p.incidents)+len(p.alerts) > 0 {
				t.Errorf("shared %v: still open: %v, %v", shared, p.incidents, p.alerts)
			}
		})
	}
}
