package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// world is a node with one receiver, in virtual time.
type world struct {
	mu       sync.Mutex // guards the fields below
	problems []string
	notices  []Notice // further problems
	keeper   string
	stored   string   // memory in the state
	steps    []string // of the stored memories
	noStore  bool
	kept     string        // see Unstored
	fail     error         // of the receiver
	hang     time.Duration // before the receiver answers
	sent     []string
	begun    time.Time
	edited   time.Time
	sender   Sender // nil: the world itself
	others   []Receiver
	line     Line
	command  time.Time // of the last command
}

func (w *world) set(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) view() View {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := slices.Clone(w.notices)
	for _, p := range w.problems {
		found = append(found, noticeWith(p))
	}
	stored := w.stored
	v := View{
		Now: time.Now(), Node: "ams", Edited: w.edited, Line: w.line, Receivers: []Receiver{{Name: "ops", Kinds: []string{"down", "node", "failing", "overwritten"}, Timing: timing, Sender: cmp.Or[Sender](w.sender, w)}},
		All: Topic{
			Keeper: w.keeper, Problems: func() []Notice { return found }, Memory: func(string) string { return stored },
			Store: func(_ context.Context, _, memory, step string) error {
				w.mu.Lock()
				defer w.mu.Unlock()
				if w.noStore {
					return errors.New("no majority")
				}
				w.stored, w.steps = memory, append(w.steps, step)
				return nil
			},
		},
	}
	v.Receivers = append(v.Receivers, w.others...)
	command := w.command
	v.All.LastCommand = func(problem.Kind, string) time.Time { return command }
	kept := w.kept
	v.Unstored = &Unstored{
		Memory:   func(string) string { return kept },
		Keep:     func(_ context.Context, _, memory string) { w.set(func() { w.kept = memory }) },
		ToLeader: func(context.Context, Handover) error { return errors.New("no leader") },
	}
	return v
}

func (w *world) Send(ctx context.Context, m Message) (string, error) {
	w.mu.Lock()
	hang, fail := w.hang, w.fail
	w.mu.Unlock()
	select {
	case <-time.After(hang):
	case <-ctx.Done():
		return "", ctx.Err()
	}
	w.set(func() {
		text := fmt.Sprintf("%v %s", time.Since(w.begun).Round(time.Second), m.Title)
		if m.only != nil {
			text += fmt.Sprint(" to ", m.only)
		}
		if fail != nil {
			text += " FAILED"
		}
		w.sent = append(w.sent, text)
	})
	return "", fail
}

// run runs a notifier while do changes the world.
func (w *world) run(t *testing.T, do func(n *Notifier)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	n := New(w.view, slog.New(slog.DiscardHandler))
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	time.Sleep(time.Second) // so that nothing changes at the moment of a look
	do(n)
	synctest.Wait()
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func (w *world) expect(t *testing.T, want ...string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.sent, want) {
		t.Errorf("sent\n%s\nwant\n%s", strings.Join(w.sent, "\n"), strings.Join(want, "\n"))
	}
	w.sent, w.begun = nil, time.Now()
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, &world{begun: time.Now(), keeper: "term 1"}) })
}

// A restart and another leader neither repeat a message nor forget the end of a problem.
func TestTakingOver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.problems = []string{"down a"}
		w.run(t, func(*Notifier) { time.Sleep(time.Minute) })
		w.expect(t, "15s a is DOWN")
		w.run(t, func(*Notifier) {
			time.Sleep(time.Minute)
			w.set(func() { w.keeper = "term 2" })
			time.Sleep(time.Minute)
			w.set(func() { w.problems = nil })
			time.Sleep(5 * time.Minute)
		})
		w.expect(t, "3m18s Over: a was down")
	})
}

// While a message cannot be stored, others are still sent. A leader that did not know about it repeats it.
func TestOnlyADeliveryIsRecordedAsDelivered(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.problems, w.fail = []string{"down a"}, errors.New("HTTP 500")
		expect := func(want ...string) {
			time.Sleep(2 * time.Minute)
			w.set(func() {
				if !slices.Equal(w.steps, want) {
					t.Errorf("got %q, want %q", w.steps, want)
				}
				w.fail, w.steps = nil, nil
			})
		}
		w.run(t, func(*Notifier) {
			expect("about to send “a is DOWN”")
			expect("delivered “a is DOWN”")
		})
	})
}

func TestNotStored(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.problems, w.noStore = []string{"down a"}, true
		w.run(t, func(*Notifier) {
			time.Sleep(2 * time.Minute)
			w.set(func() { w.problems = []string{"down a", "down b"} })
			time.Sleep(time.Minute)
			w.expect(t, "15s a is DOWN", "2m18s b is DOWN")
			w.set(func() { w.keeper = "term 2" })
			time.Sleep(time.Minute)
			w.expect(t, "2s a is DOWN, and 1 other new problem")
			w.set(func() { w.noStore = false })
			time.Sleep(time.Minute)
			w.set(func() { w.keeper = "term 3" })
			time.Sleep(time.Hour)
			w.expect(t)
		})
	})
}

func TestUnstoredAlertIsResolvedOnce(t *testing.T) {
	for _, stillFull := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.problems, w.noStore = []string{"down a"}, true
			w.run(t, func(*Notifier) { time.Sleep(time.Minute) })
			w.problems, w.noStore, w.keeper = nil, stillFull, ""
			w.run(t, func(*Notifier) { time.Sleep(time.Hour) })
			w.expect(t, "15s a is DOWN")
			for _, w.keeper = range []string{"term 2", "term 3"} {
				w.run(t, func(*Notifier) { time.Sleep(time.Hour) })
			}
			w.expect(t, "2m0s Over: a was down")
		})
	}
}

// A receiver that fails is tried less and less often, as it asks, and gets one message with what is wrong at the end. The failure is visible, but not to itself.
func TestFailingReceiver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.problems, w.fail = []string{"down a"}, errors.New("HTTP 500")
		w.run(t, func(n *Notifier) {
			time.Sleep(time.Minute)
			w.set(func() {
				w.fail = &retryLater{errors.New("HTTP 429"), 10 * time.Minute}
				trouble := n.Troubles()
				if len(trouble) != 1 || !strings.Contains(trouble[0].Cause, `receiver "ops" of notifications has not been notified since`) {
					t.Errorf("trouble: %q", trouble)
				}
				w.problems, w.notices = []string{"down b"}, troubleNotices(t, trouble[0])
			})
			time.Sleep(time.Minute)
			w.set(func() { w.fail = nil })
			time.Sleep(15 * time.Minute)
			if s := n.Status(); len(n.Troubles()) != 0 || s[0].Failed != 5 || s[0].Sent != 1 || s[0].Failures != 0 {
				t.Errorf("%+v", s)
			}
		})
		w.expect(t, "15s a is DOWN FAILED", "27s a is DOWN FAILED", "39s a is DOWN FAILED", "51s a is DOWN FAILED", "1m18s b is DOWN FAILED", "11m18s b is DOWN")
	})
}

// Whoever has corrected the configuration of a receiver does not wait for the next try.
func TestEditedReceiver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.problems, w.fail = []string{"down a"}, &retryLater{errors.New("HTTP 404"), 10 * time.Minute}
		w.run(t, func(*Notifier) {
			time.Sleep(time.Minute)
			w.set(func() { w.fail, w.edited = nil, time.Now() })
			time.Sleep(time.Minute)
		})
		w.expect(t, "15s a is DOWN FAILED", "1m3s a is DOWN")
	})
}

// A receiver that hangs delays nothing else, and the end of the process ends its message.
func TestHangingReceiver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.problems, w.hang = []string{"down a"}, time.Hour
		begun := time.Now()
		w.run(t, func(n *Notifier) {
			time.Sleep(time.Minute)
			if s := n.Status()[0]; s.Failed == 0 || !strings.Contains(s.Error, "deadline") {
				t.Errorf("%+v", s)
			}
			results := n.Test(t.Context(), "ops", "ann")
			if len(results) != 1 || results[0].Error == "" || results[0].Took != sendTimeout {
				t.Errorf("%+v", results)
			}
		})
		if took := time.Since(begun); took != time.Second+time.Minute+sendTimeout {
			t.Errorf("the end took %v", took)
		}
	})
}

// A leader that cannot store tells no end at first, because the next one would not know. If it stays the leader, it does.
func TestEndThatIsNotStored(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.problems = []string{"down a"}
		w.run(t, func(*Notifier) {
			time.Sleep(5 * time.Minute)
			w.set(func() { w.problems, w.noStore = nil, true })
			time.Sleep(10 * time.Minute)
		})
		w.expect(t, "15s a is DOWN", "8m18s Over: a was down")
	})
}

// A deferred recipient gets the message later. The others do not get it twice, and do not wait for the next one. The next leader does not forget it.
func TestDeferredRecipient(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		later := &deferred{errors.New("450 try again later"), []string{"ann"}}
		w.problems, w.fail = []string{"down a"}, later
		w.run(t, func(n *Notifier) {
			time.Sleep(100 * time.Second)
			w.set(func() { w.problems = []string{"down a", "down b"} })
			time.Sleep(time.Minute)
			if r := n.Test(t.Context(), "", ""); len(n.Troubles()) != 1 || r[0].Error != "" || r[0].Warning != later.Error() {
				t.Errorf("trouble %q, test %+v", n.Troubles(), r)
			}
			w.set(func() { w.fail = nil })
			time.Sleep(10 * time.Minute)
			w.expect(t, "15s a is DOWN FAILED", "27s a is DOWN to [ann] FAILED", "39s a is DOWN to [ann] FAILED",
				"51s a is DOWN to [ann] FAILED", "1m3s a is DOWN to [ann] FAILED", "1m15s a is DOWN to [ann] FAILED",
				"1m30s a is DOWN to [ann] FAILED", "1m57s b is DOWN FAILED", "2m9s b is DOWN to [ann] FAILED",
				"2m21s b is DOWN to [ann] FAILED", "2m33s b is DOWN to [ann] FAILED", "2m41s Test of notifications FAILED",
				"2m45s b is DOWN to [ann]")

			w.set(func() { w.problems, w.fail = []string{"down a", "down b", "down c"}, later })
			time.Sleep(20 * time.Second)
			w.set(func() { w.keeper, w.fail = "term 2", nil })
			time.Sleep(time.Hour)
			w.expect(t, "16s c is DOWN FAILED", "22s c is DOWN")
		})
	})
}

// A problem is not over because it has become one that the receiver does not want to know, unless that one is less severe.
func TestMutedProblems(t *testing.T) {
	for _, c := range []struct {
		is   string
		to   Receiver
		over bool
	}{
		{"degraded a", Receiver{Kinds: []string{"panic"}}, true},
		{"down a", Receiver{Kinds: []string{"panic"}}, false},
		{"panic a", Receiver{Kinds: []string{"failing"}}, false},
		{"panic a", Receiver{Kinds: []string{"panic"}, Match: []string{"b"}}, false},
	} {
		v := View{Match: func(p []string) map[string]bool { return map[string]bool{p[0]: true} }}
		found := c.to.notices(&v, &Topic{Problems: func() []Notice { return []Notice{noticeWith(c.is), noticeWith("panic b")} }})
		m := Memory{Told: t0, Entries: []Entry{{ID: "service a", Name: "a", Told: "panic"}}}.Resume(t0).Look(t0, found, timing)
		n := m.Next(t0.Add(time.Hour), found, timing)
		if over := n != nil && len(n.Over) > 0; over != c.over {
			t.Errorf("%s for %+v: %+v", c.is, c.to, n)
		}
		if wantsB := c.to.Kinds[0] == "panic"; wantsB != (n != nil && slices.Equal(n.New, []int{1})) {
			t.Errorf("b for %+v: %+v", c.to, n)
		}
	}
}
