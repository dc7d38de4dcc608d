package notify

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/text"
)

const testToken = "12:s3cret"

// recorder is a receiver that keeps the requests that it takes.
type recorder struct {
	HTTP
	mu     sync.Mutex // guards what follows
	last   *http.Request
	bodies [][]byte
	most   int // bodies, after which it answers 429; 0: no limit
}

func newRecorder(t *testing.T, status int, answer string) *recorder {
	x := &recorder{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.most > 0 && len(x.bodies) == x.most {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		body, _ := io.ReadAll(r.Body)
		x.last, x.bodies = r, append(x.bodies, body)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, answer)
	}))
	t.Cleanup(s.Close)
	x.URL = text.NewSecret(s.URL+"/base/", "")
	return x
}

func (x *recorder) sender(kind string) Sender {
	token := text.NewSecret(testToken, "")
	return map[string]Sender{
		"teams": &Teams{x.HTTP}, "telegram": &Telegram{x.HTTP, token, "-100"}, "ntfy": &Ntfy{x.HTTP},
		"pagerduty": &PagerDuty{HTTP: x.HTTP, Key: token}, "alertmanager": &Alertmanager{x.HTTP},
	}[kind]
}

// requestOf returns the one request of a message, and reads its JSON into out.
func requestOf(t *testing.T, kind string, m Message, out any) (*http.Request, string) {
	t.Helper()
	x := newRecorder(t, 200, `{"ok": true}`)
	if _, err := x.sender(kind).Send(t.Context(), m); err != nil || len(x.bodies) != 1 {
		t.Fatalf("%s: %d requests, %v", kind, len(x.bodies), err)
	}
	if out != nil {
		if err := json.Unmarshal(x.bodies[0], out); err != nil {
			t.Fatal(err)
		}
	}
	return x.last, string(x.bodies[0])
}

// The text is within the limit of each chat, and in a place where the chat reads no markup.
func TestTextStaysText(t *testing.T) {
	const markup = `*.a_b_[x](y)<b>@all&😀{{{TIME(1)}}`
	var found []Notice
	for i := range 60 {
		found = append(found, noticeWith(fmt.Sprint("down ", markup, strings.Repeat(`"`, 100), i)))
	}
	m := compose(t0, Memory{}.Look(t0, found, timing).Next(t0.Add(time.Hour), found, timing), found, false)

	_, card := requestOf(t, "teams", m, new(any))
	if len(card) > maxTeams || strings.Contains(card, `"TextBlock"`) || strings.Contains(card, "{{") || !strings.Contains(card, "*.a_b_[x](y)<b>") {
		t.Errorf("Teams gets %d bytes: %s", len(card), card)
	}

	var bot struct {
		Text     string
		Chat     string `json:"chat_id"`
		Entities json.RawMessage
	}
	r, body := requestOf(t, "telegram", m, &bot)
	units := utf8.RuneCountInString(bot.Text) + strings.Count(bot.Text, "😀")
	if r.URL.Path != "/base/bot"+testToken+"/sendMessage" || bot.Chat != "-100" || units > 4096 || !strings.HasPrefix(bot.Text, markup) ||
		string(bot.Entities) != fmt.Sprintf(`[{"length":%d,"offset":0,"type":"pre"}]`, units) {
		t.Errorf("Telegram gets %s: %s", r.URL, body)
	}

	r, body = requestOf(t, "ntfy", m, nil)
	if len(body) >= 4096 || !strings.Contains(body, markup) || r.URL.Query().Get("title") != m.Title || !strings.HasPrefix(r.Header.Get("Content-Type"), "text/plain") {
		t.Errorf("ntfy gets %s, %v: %s", r.URL, r.Header, body)
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		kind   string
		status int
		answer string
		pause  time.Duration
	}{
		{"teams", 200, "Microsoft Teams endpoint returned HTTP error 429", 0},
		{"telegram", 429, `{"ok":false,"parameters":{"retry_after":35}}`, 35 * time.Second},
		{"telegram", 200, `{"ok":false,"description":"no bot` + testToken + `"}`, 0},
		{"ntfy", 403, `{"code":40301,"http":403,"error":"forbidden"}`, 0},
		{"pagerduty", 400, "Invalid routing key " + testToken, 0},
		{"pagerduty", 429, "", time.Minute},
		{"alertmanager", 400, "start time must be before end time", 0},
	} {
		_, err := newRecorder(t, c.status, c.answer).sender(c.kind).Send(t.Context(), sample())
		var pause time.Duration
		if x, ok := errors.AsType[*retryLater](err); ok {
			pause = x.after
		}
		if err == nil || !strings.HasSuffix(err.Error(), strings.ReplaceAll(c.answer, testToken, text.Hidden)) || pause != c.pause {
			t.Errorf("%+v: %v, again after %v", c, err, pause)
		}
	}
}

// A server of another protocol may repeat the request, whose path has the token.
func TestAnswerThatIsNotHTTP(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer c.Close()
			fmt.Fprintf(c, "unknown %s\r\n", r.RequestURI)
		}
	}))
	defer s.Close()
	bot := Telegram{HTTP: HTTP{URL: text.NewSecret(s.URL, "")}, Bot: text.NewSecret(testToken, "")}
	if _, err := bot.Send(t.Context(), sample()); err == nil || strings.Contains(err.Error(), testToken) {
		t.Error(err)
	}
}

// Each problem is triggered and resolved once, with the same key, although PagerDuty takes only a part of each message.
func TestPagerDuty(t *testing.T) {
	x := newRecorder(t, 202, "")
	s, now := x.sender("pagerduty"), t0
	var memory Memory
	for _, names := range []string{"a b c", "b c d", "a"} {
		var found []Notice
		for name := range strings.FieldsSeq(names) {
			found = append(found, noticeWith("down "+name))
		}
		memory, now = memory.Look(now, found, timing), now.Add(10*time.Minute)
		for range 2 {
			x.most = len(x.bodies) + 2
			news := memory.Next(now, found, timing)
			memory, _ = memory.Before(news)
			if _, err := s.Send(t.Context(), compose(now, news, found, false)); err == nil {
				memory = memory.After(now, news)
				break
			}
		}
	}
	var got []string
	names := map[string]string{}
	for _, body := range x.bodies {
		var e pagerEvent
		if err := json.Unmarshal(body, &e); err != nil || e.RoutingKey != testToken || x.last.URL.Path != "/base/v2/enqueue" {
			t.Fatalf("%s: %s: %v", x.last.URL, body, err)
		}
		if e.Payload != nil {
			names[e.Key] = e.Payload.Summary[:1]
		}
		got = append(got, e.Action+" "+names[e.Key])
	}
	if want := "trigger a, trigger b, trigger c, trigger d, resolve a, trigger a, resolve b, resolve c, resolve d"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

// Two hosts of one site share an incident, and the title of either host would count only half of the services.
func TestPagerDutyCountsProblemsWithEqualTitles(t *testing.T) {
	const title = "2 services failed over to the standby"
	for second, want := range map[string]string{"192.0.2.1": title, "192.0.2.2": "and 3 other problems with the same cause"} {
		var m Message
		var alerts []alert
		for i, host := range []string{"192.0.2.1", "192.0.2.1", second, second} {
			m.Open = append(m.Open, Open{Name: fmt.Sprint("www", i), Kind: problem.KindDegraded})
			alerts = append(alerts, alert{Annotations: map[string]string{"summary": title, "command": "rota status " + host}})
		}
		if got := incidentPayload(m, []int{0, 1, 2, 3}, alerts).Summary; !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAlertmanager(t *testing.T) {
	var alerts []alert
	m := sample()
	r, body := requestOf(t, "alertmanager", m, &alerts)
	if r.URL.Path != "/base/api/v2/alerts" || len(alerts) != 3 || alerts[0].EndsAt.Sub(m.At) != alertLasts || alerts[2].EndsAt.After(m.At) {
		t.Errorf("%s: %s", r.URL, body)
	}
	m.Node = "fra"
	if _, next := requestOf(t, "alertmanager", m, nil); next != body {
		t.Errorf("the next leader sends other alerts: %s", next)
	}
}

// forgetful is the receiver of a world, and needs renewals.
type forgetful struct {
	renewer
	w *world
}

func (f forgetful) Send(ctx context.Context, m Message) (string, error) {
	m.Title = fmt.Sprintf("%s: %d open, %d over", m.Event, len(m.Open), len(m.Over))
	return f.w.Send(ctx, m)
}

// Alerts are repeated each minute, also by the next leader, and their ends for some minutes. That stores nothing.
func TestRenewal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sender, w.problems = forgetful{&Alertmanager{}, w}, []string{"down a"}
		expect := func(after time.Duration, want ...string) {
			t.Helper()
			time.Sleep(after)
			w.set(func() {
				if !slices.EqualFunc(w.sent, want, strings.HasSuffix) {
					t.Errorf("sent %q, want %q", w.sent, want)
				}
				w.sent = nil
			})
		}
		const open, over = "reminder: 1 open, 0 over", "reminder: 0 open, 1 over"
		w.run(t, func(n *Notifier) {
			expect(time.Minute, "problem: 1 open, 0 over")
			stored := w.view().All.Memory("")
			expect(2*time.Minute, open, open)
			w.set(func() { w.keeper, w.fail = "term 2", errors.New("it restarts") })
			expect(2*time.Minute, open+" FAILED", open+" FAILED")
			if len(n.Troubles()) != 1 || w.view().All.Memory("") != stored {
				t.Errorf("the trouble is %q, and the memory %s", n.Troubles(), w.view().All.Memory(""))
			}
			w.set(func() { w.problems, w.fail = nil, nil })
			expect(time.Hour, open, open, "over: 0 open, 1 over", over, over, over, over)
		})
	})
}

// caFileOf returns a file with a certificate.
func caFileOf(t *testing.T, der []byte) string {
	path := filepath.Join(t.TempDir(), "ca.pem")
	content := append([]byte("\ufeff"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...) // as some editors save it
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestHeadersAndCA(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, r.Header.Get("X-Team")+" has "+r.Header.Get("X-Key"), http.StatusForbidden)
	}))
	defer s.Close()
	h := HTTP{URL: text.NewSecret(s.URL, ""), Header: map[string]string{"x-team": "ops"}, SecretHeader: map[string]text.Secret{"X-Key": text.NewSecret(testToken, "")}}
	for file, want := range map[string]string{caFileOf(t, s.Certificate().Raw): "ops has ***", "": "certificate", os.DevNull: "holds no certificate"} {
		h.CAFile = file
		if err := h.post(t.Context(), request{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// A message fails after PagerDuty has taken a trigger and its resolve. The next try must not call anybody again.
func TestPagerDutyGetsAPastOutageOnce(t *testing.T) {
	x := newRecorder(t, 202, "")
	s := x.sender("pagerduty")
	past := Past{ID: "a", Name: "a", Kind: "down", Since: t0, harm: outage}
	unconfirmed := past
	unconfirmed.alerts, unconfirmed.unconfirmed = []Alert{{Incident: "host"}}, true
	m := Message{Over: []Past{unconfirmed}, Missed: []Past{past}}
	x.most = 2
	if _, err := s.Send(t.Context(), m); err == nil {
		t.Fatal("the third event did not fail")
	}
	x.most = 10
	if _, err := s.Send(t.Context(), m); err != nil || len(x.bodies) != 4 {
		t.Errorf("want 4 events, got %d: %v", len(x.bodies), err)
	}
}
