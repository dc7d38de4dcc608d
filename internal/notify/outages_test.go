package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The times that docs/reference/notifications.md states, with the default wait. They count from the last change of the problem or of the leader, and from the time at which a
// receiver that failed is tried again.
const (
	toldWithin = 6 * time.Minute // and the patience of its kind
	overWithin = time.Hour + 6*time.Minute
)

// Over random outages, with flapping, receivers that fail and leaders that change, no message says that something is over while it lasts, and the last
// message about each problem is its state within the stated time. Messages are judged as the receiver of each format reads them.
func TestLastMessageIsTheState(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newOutages(t, seed).run() })
		})
	}
}

// outages is a cluster with a leader and a follower, and what their receiver believes.
type outages struct {
	t     *testing.T
	begun time.Time

	mu       sync.Mutex // guards the fields below
	random   *rand.Rand
	wrong    map[string]string        // by subject, the kind
	changed  map[string]time.Duration // by subject
	term     int
	calm     time.Duration // from when on the stated times count
	stored   map[bool]string
	failing  bool                         // the receiver
	deposing bool                         // leaders lose their term while they send
	beliefs  map[string]map[string]string // by reader and subject, the kind or "lasts"
	groups   map[string]string            // by groupKey, the status
	log      []string
}

// subjects has the kinds of problems that each subject can have. The receiver does not want to know "degraded".
var subjects = map[string][]string{
	"a": {"down", "panic", "degraded", "warmup"}, "b": {"down"}, "c": {"down", "panic"}, "bind": {"failing"}, "fra": {"silent"}, lonely: {"outdated"},
}

const (
	lonely = "sto" // the follower; it is outdated while it is cut off
	lasts  = "lasts"
)

func newOutages(t *testing.T, seed uint64) *outages {
	return &outages{
		t: t, begun: time.Now(), random: rand.New(rand.NewPCG(seed, 0)), term: 1, wrong: map[string]string{}, changed: map[string]time.Duration{},
		stored: map[bool]string{}, groups: map[string]string{},
		beliefs: map[string]map[string]string{FormatJSON: {}, FormatSlack: {}, FormatDiscord: {}, FormatAlertmanager: {}},
	}
}

func (o *outages) now() time.Duration { return time.Since(o.begun) }

func (o *outages) note(format string, args ...any) {
	o.log = append(o.log, fmt.Sprint(o.now(), " ", fmt.Sprintf(format, args...)))
}

func (o *outages) errorf(format string, args ...any) {
	if !o.t.Failed() {
		o.t.Errorf("at %v %s, after\n%s", o.now(), fmt.Sprintf(format, args...), strings.Join(o.log[max(0, len(o.log)-30):], "\n"))
	}
}

// wanted returns the kind of a subject's problem if the receiver wants to know it.
func (o *outages) wanted(subject string) string {
	if kind := o.wrong[subject]; kind != "degraded" && kind != "warmup" {
		return kind
	}
	return ""
}

func (o *outages) run() {
	ctx, cancel := context.WithCancel(o.t.Context())
	var nodes sync.WaitGroup
	defer nodes.Wait()
	defer cancel()
	for _, own := range []bool{false, true} {
		nodes.Go(func() { _ = New(func() View { return o.view(own) }, slog.New(slog.DiscardHandler)).Run(ctx) })
	}
	time.Sleep(time.Second / 2) // so that nothing changes at the moment of a look
	for range 8 {
		o.storm()
		o.pass(o.pick(time.Minute, 25*time.Minute))
	}
	o.pass(overWithin + 2*maxRetry)
	o.locked(func() {
		for subject := range subjects {
			o.set(subject, "")
		}
	})
	o.pass(overWithin + time.Minute)
}

func (o *outages) locked(do func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	do()
}

func (o *outages) pick(from ...time.Duration) (d time.Duration) {
	o.locked(func() { d = from[o.random.IntN(len(from))] })
	return d
}

func (o *outages) set(subject, kind string) {
	o.wrong[subject], o.changed[subject] = kind, o.now()
	o.note("%s: %q", subject, kind)
}

func (o *outages) elect() {
	o.term++
	o.calm = max(o.calm, o.now())
	o.note("term %d", o.term)
}

// storm changes some things, with pauses around those of the timers.
func (o *outages) storm() {
	var names []string
	o.locked(func() {
		o.failing, o.deposing = o.random.IntN(3) == 0, o.random.IntN(3) == 0
		names = []string{"a", "a", "b", "c", "bind", "fra", lonely}
		o.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		for _, name := range names[3:] {
			if o.wrong[name] != "" {
				o.set(name, "")
			}
		}
	})
	for range 8 {
		o.locked(func() {
			name, kind := names[o.random.IntN(3)], ""
			if kinds := subjects[name]; o.wrong[name] == "" || o.random.IntN(4) == 0 {
				kind = kinds[o.random.IntN(len(kinds))]
			}
			if o.set(name, kind); o.random.IntN(12) == 0 {
				o.elect()
			}
		})
		o.pass(o.pick(0, 5*time.Second, 20*time.Second, 45*time.Second, 80*time.Second, 150*time.Second, 5*time.Minute))
	}
	o.locked(func() { o.failing, o.deposing = false, false })
}

// pass lets time pass, and compares what the receiver believes with what is.
func (o *outages) pass(d time.Duration) {
	for ; d > 0 && !o.t.Failed(); d -= time.Minute {
		time.Sleep(min(d, time.Minute))
		o.locked(o.compare)
	}
}

func (o *outages) compare() {
	allOver := true
	for subject := range subjects {
		is, age := o.wanted(subject), o.now()-max(o.changed[subject], o.calm)
		allOver = allOver && is == "" && o.wrong[subject] != "warmup" && age > overWithin
		told := is != "" && age > toldWithin+problem.TraitsOf(problem.Kind(is)).Patience
		if told && o.groups[o.groupOf(subject)] != "firing" {
			o.errorf("%s is %s, and its group is not firing: %v", subject, is, o.groups)
		}
		for reader, beliefs := range o.beliefs {
			believed := beliefs[subject]
			if told && believed != lasts && rank(problem.Kind(believed)) < rank(problem.Kind(is)) || age > overWithin && o.wrong[subject] != "warmup" && believed != is && (believed != lasts || is == "") {
				o.errorf("%s is %q for %v, and the reader of %s believes %q", subject, is, age, reader, believed)
			}
		}
	}
	for key, status := range o.groups {
		if allOver && status != "resolved" {
			o.errorf("all is over, and the group %s is %s", key, status)
		}
	}
}

func (o *outages) groupOf(subject string) string {
	if subject == lonely {
		return "rota:c:node:" + lonely
	}
	return "rota:c"
}

func (o *outages) view(own bool) View {
	o.mu.Lock()
	defer o.mu.Unlock()
	var found []Notice
	for _, subject := range []string{"a", "b", "c", "bind", "fra", lonely} {
		if kind := o.wrong[subject]; kind != "" && own == (subject == lonely) {
			found = append(found, noticeWith(kind+" "+subject))
		}
	}
	term, stored := o.term, o.stored[own]
	topic := Topic{
		Keeper: fmt.Sprint(term), Problems: func() []Notice { return found }, Memory: func(string) string { return stored },
		Store: func(_ context.Context, _, memory, _ string) (err error) {
			o.locked(func() {
				if own || term == o.term {
					o.stored[own] = memory
				} else {
					err = errors.New("another node leads")
				}
			})
			return err
		},
	}
	v := View{Now: time.Now(), Cluster: "c", Node: "ams", All: topic}
	v.Receivers = []Receiver{{Name: "ops", Kinds: []string{"down", "panic", "failing", "silent", "outdated"}, Timing: Timing{Wait: timing.Wait}, Sender: o}}
	if own {
		topic.Keeper = "this node"
		v.Node, v.All, v.Own = lonely, Topic{}, topic
	}
	return v
}

// Send fails in both ways: the message is lost, or only the answer.
func (o *outages) Send(ctx context.Context, m Message) (_ string, err error) {
	var takes time.Duration
	o.locked(func() {
		if o.failing {
			err, o.calm = errors.New("HTTP 504"), o.now()+sendTimeout+maxRetry
			if o.random.IntN(2) == 0 {
				return
			}
		}
		o.note("%s (error: %v): %q", m.Node, err, m.Text)
		o.read(m)
		if takes = time.Duration(o.random.IntN(3)) * 10 * time.Second; o.deposing && o.random.IntN(2) == 0 {
			o.elect()
		}
	})
	select {
	case <-time.After(takes):
		return "", err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

var chatLine = regexp.MustCompile(`(?m)^(?:Better: |Still: |Over: | *)(\w+) (is DOWN|is in PANIC|cannot be written|is silent|may be outdated|was|could not|may have been|\()`)

// read reads a message in each format.
func (o *outages) read(m Message) {
	for format, beliefs := range o.beliefs {
		var body struct {
			Text, Content, Status, GroupKey string
			Problems                        []struct{ Kind, Subject string }
			Over                            []struct{ Name string }
			AllClear                        bool `json:"all_clear"`
			Alerts                          []alert
		}
		if err := json.Unmarshal((&Webhook{Format: format}).body(m), &body); err != nil {
			o.errorf("%v", err)
		}
		believe := func(subject, kind string) {
			if beliefs[subject] = kind; kind == "" && o.wanted(subject) != "" {
				o.errorf("the reader of %s is told that %s is well", format, subject)
			}
		}
		allClear := func(group string) {
			for subject := range subjects {
				if o.groupOf(subject) == group && (beliefs[subject] != "" || o.wanted(subject) != "") {
					o.errorf("the reader of %s gets an all-clear, and %s is %q and was last told as %q", format, subject, o.wrong[subject], beliefs[subject])
				}
			}
		}
		switch text := body.Text + body.Content; format {
		case FormatJSON:
			for _, p := range body.Problems {
				believe(p.Subject, p.Kind)
			}
			for _, p := range body.Over {
				believe(p.Name, "")
			}
			if body.AllClear {
				allClear("rota:c")
			}
		case FormatAlertmanager:
			for _, a := range body.Alerts {
				_, subject, _ := strings.Cut(a.Labels["problem"], " ")
				believe(subject, map[string]string{"firing": lasts}[a.Status])
			}
			if o.groups[body.GroupKey] = body.Status; body.Status == "resolved" {
				allClear(body.GroupKey)
			}
		default:
			for _, line := range chatLine.FindAllStringSubmatch(text, -1) {
				kind := ""
				for _, k := range []string{"down", "panic", "failing", "silent", "outdated"} {
					if problem.TraitsOf(problem.Kind(k)).Is == line[2] {
						kind = k
					}
				}
				if line[2] != "(" { // it stays as it was
					believe(line[1], kind)
				}
			}
			if strings.Contains(text, "Nothing else is wrong") {
				allClear("rota:c")
			}
		}
	}
}
