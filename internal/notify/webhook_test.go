package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// sample returns a message with everything in it.
func sample() Message {
	found := []Notice{noticeWith("down *.example.org"), noticeWith("failing bind <!channel> `x`")}
	m := Memory{}.Look(t0, found, timing)
	m.Entries = append(m.Entries, Entry{ID: "service old", Name: "old", Told: "down", Since: t0, Changed: t0})
	now := t0.Add(2 * time.Hour)
	n := m.Next(now, found, timing)
	out := compose(now, n, found, false)
	out.Cluster, out.Node = "c", "ams"
	return out
}

func TestWebhookFormats(t *testing.T) {
	m := sample()
	for format, judge := range map[string]func(t *testing.T, body []byte, is map[string]any){
		FormatJSON: func(t *testing.T, body []byte, _ map[string]any) {
			var got Message
			if err := json.Unmarshal(body, &got); err != nil || got.Title != m.Title || len(got.Problems) != 2 || len(got.Over) != 1 || got.Node != "ams" {
				t.Errorf("%v: %s", err, body)
			}
		},
		FormatSlack: func(t *testing.T, _ []byte, is map[string]any) {
			text := is["text"].(string)
			if strings.ContainsAny(text, "<>") || strings.Count(text, "`") != 6 || !strings.Contains(text, "rota explain *.example.org") {
				t.Errorf("the text is\n%s", text)
			}
		},
		FormatDiscord: func(t *testing.T, _ []byte, is map[string]any) {
			if text := is["content"].(string); !strings.HasPrefix(text, m.Title) || len(is["allowed_mentions"].(map[string]any)["parse"].([]any)) != 0 {
				t.Errorf("the content is\n%s", text)
			}
		},
		FormatAlertmanager: func(t *testing.T, body []byte, is map[string]any) {
			alerts := is["alerts"].([]any)
			if last := alerts[len(alerts)-1].(map[string]any); len(alerts) != 3 || is["status"] != "firing" || is["version"] != "4" || last["status"] != "resolved" {
				t.Errorf("%s", body)
			}
		},
	} {
		t.Run(format, func(t *testing.T) {
			var body []byte
			var header http.Header
			var waits bool
			s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				header = r.Header
				waits = r.URL.Query().Get("wait") == "true"
				body, _ = io.ReadAll(r.Body)
			}))
			defer s.Close()
			secret := text.NewSecret("signs", "")
			if _, err := (&Webhook{HTTP: HTTP{URL: text.NewSecret(s.URL+"/x", ""), Token: text.NewSecret("t0ken", "")}, Format: format, Secret: secret}).Send(t.Context(), m); err != nil {
				t.Fatal(err)
			}
			var is map[string]any
			if err := json.Unmarshal(body, &is); err != nil {
				t.Fatal(err)
			}
			judge(t, body, is)
			if waits != (format == FormatDiscord) {
				t.Errorf("the request has wait=true: %v", waits)
			}
			stamp, _, _ := strings.Cut(strings.TrimPrefix(header.Get("Rota-Signature"), "t="), ",")
			var seconds int64
			if err := json.Unmarshal([]byte(stamp), &seconds); err != nil || header.Get("Rota-Signature") != sign(secret, time.Unix(seconds, 0), body) {
				t.Errorf("the signature is %q", header.Get("Rota-Signature"))
			}
			if header.Get("Authorization") != "Bearer t0ken" {
				t.Errorf("the header is %v", header)
			}
		})
	}
}

// Chats refuse or split longer texts. Each part of the message is still there.
func TestLongTextInChat(t *testing.T) {
	for _, name := range []string{"checkout-%d.payments-production.eu-central-1.lb.example.org", "%d" + strings.Repeat("<ü", 100)} {
		var found []Notice
		var m Memory
		for i := range 60 {
			p := noticeWith("down " + fmt.Sprintf(name, i))
			p.Text = strings.Repeat("It is so. ", 100)
			found = append(found, p)
		}
		m.Entries = []Entry{{ID: "service old", Name: "old", Told: "down"}, {ID: "service recent", Name: "recent", Told: "down", Changed: t0.Add(time.Hour)}}
		x := compose(t0, m.Look(t0, found, timing).Next(t0.Add(time.Hour), found, timing), found, false)
		for format, most := range map[string]int{FormatSlack: 4000, FormatDiscord: 2000} {
			var body struct{ Text, Content string }
			if err := json.Unmarshal((&Webhook{Format: format}).body(x), &body); err != nil {
				t.Fatal(err)
			}
			text := body.Text + body.Content
			for _, part := range []string{"is DOWN", "10 more problems not listed", "recent (down)", "old was down\n```"} {
				if len(text) > most || !strings.Contains(text, part) {
					t.Fatalf("%s has %d bytes, want %q in\n%s", format, len(text), part, text)
				}
			}
		}
	}
}

// A test message ends no incident, and does not say that all is well.
func TestTestMessage(t *testing.T) {
	m := testMessage(t0, "ann")
	m.Cluster = sample().Cluster
	if test := alertmanagerBody(m); test["groupKey"] == alertmanagerBody(sample())["groupKey"] || m.AllClear || strings.Contains(m.Text, "wrong") {
		t.Errorf("%v: %s", test, m.Text)
	}
}

// Errors say what the receiver answered, never the URL's path or a token, and when to try again.
func TestWebhookErrors(t *testing.T) {
	for _, c := range []struct {
		status        int
		header, after string
		want          string
		retry         time.Duration
	}{
		{404, "", "", "HTTP 404 Not Found: no_team for /T0/*** and ***", 0},
		{429, "Retry-After", "90", "HTTP 429", 90 * time.Second},
		{429, "Retry-After", "0.5", "HTTP 429", 500 * time.Millisecond},
		{503, "Retry-After", "999999999999", "HTTP 503", maxRetryAfter},
		{503, "Retry-After", "-5", "HTTP 503", 0},
		{302, "Location", "http://127.0.0.1:1/", "it redirects elsewhere", 0},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.header != "" {
				w.Header().Set(c.header, c.after)
			}
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, "no_team for /T0/hidden and t0ken")
		}))
		_, err := (&Webhook{HTTP: HTTP{URL: text.NewSecret(s.URL+"/T0/hidden", ""), Token: text.NewSecret("t0ken", "")}, Format: FormatSlack}).Send(t.Context(), sample())
		s.Close()
		want := strings.ReplaceAll(c.want, "/T0/***", "***")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") || strings.Contains(err.Error(), "t0ken") {
			t.Errorf("%v, want %s", err, want)
		}
		var after time.Duration
		if x, ok := errors.AsType[*retryLater](err); ok {
			after = x.after
		}
		if after != c.retry {
			t.Errorf("%v: again after %v, want %v", err, after, c.retry)
		}
	}
	// Neither a part of a secret, where the answer is cut, nor a part of the URL.
	key := strings.Repeat("0123456789", 10)
	for _, answer := range []string{strings.Repeat("x", maxReply/2) + "/hooks/" + key + "?wait=true", "no webhook has the key " + key} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, answer)
		}))
		_, err := (&Webhook{HTTP: HTTP{URL: text.NewSecret(s.URL+"/hooks/"+key+"?wait=true", "")}, Format: FormatSlack}).Send(t.Context(), sample())
		s.Close()
		if err == nil || strings.Contains(err.Error(), key[:5]) {
			t.Errorf("%v", err)
		}
	}
	_, err := (&Webhook{HTTP: HTTP{URL: text.NewSecret("http://127.0.0.1:1/hidden", "")}, Format: FormatJSON}).Send(t.Context(), sample())
	if err == nil || err.Error() != "127.0.0.1:1: nothing listens there" {
		t.Errorf("%v", err)
	}
}

// Programs read these bodies, so a new field of a problem does not appear in them by itself.
func TestProblemsInBodiesKeepTheirFields(t *testing.T) {
	var f status.Finding
	for _, v := range reflect.ValueOf(&f.Problem).Elem().Fields() {
		switch v.Kind() {
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.ValueOf([]string{"x"}))
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		default:
			v.Set(reflect.ValueOf(t0))
		}
	}
	var fields map[string]any
	if err := json.Unmarshal(encode(newListed(&f, nil, true)), &fields); err != nil {
		t.Fatal(err)
	}
	const want = "alone bogus by dead ends gets ids kind level new next node only_place publisher service services since subject text vantage zone"
	if got := strings.Join(slices.Sorted(maps.Keys(fields)), " "); got != want {
		t.Errorf("the fields are %s", got)
	}
}
