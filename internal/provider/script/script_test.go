package script

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/process"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// answers is a script with a fixed reply for each action.
func answers(t testing.TB, say func(q scriptRequest) (process.Output, error)) provider.Backend {
	t.Helper()
	b, err := NewExec(ExecOptions{Name: "p", Command: []string{"/bin/script", "arg"}, Run: func(_ context.Context, c process.Command) (process.Output, error) {
		var q scriptRequest
		if err := json.Unmarshal(c.Stdin, &q); err != nil {
			t.Errorf("request %s: %v", c.Stdin, err)
		}
		return say(q)
	}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func says(stdout string, code int) (process.Output, error) {
	return process.Output{Started: true, Code: code, Stdout: []byte(stdout), Stderr: []byte("first line\nlast line\n")}, nil
}

// documented returns the JSON of docs/reference/protocols.md that has a field.
func documented(t *testing.T, field string) (out []map[string]any) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/reference/protocols.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range strings.Split(string(page), "```") {
		text, ok := strings.CutPrefix(part, "json\n")
		if i%2 == 0 || !ok {
			continue
		}
		var m map[string]any
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			t.Errorf("docs/reference/protocols.md: %v in %s", err, text)
		}
		if m[field] != nil {
			out = append(out, m)
		}
	}
	return out
}

// The exact requests to a script. docs/reference/protocols.md has the same ones.
func TestExecProtocol(t *testing.T) {
	var seen []process.Command
	b, err := NewExec(ExecOptions{Name: "script", Command: []string{"/bin/script", "arg"}, Timeout: 5 * time.Second, Run: func(_ context.Context, c process.Command) (process.Output, error) {
		seen = append(seen, c)
		for _, e := range c.Env {
			switch e {
			case "ROTA_ACTION=zones":
				return says(`{"zones": ["Example.TEST", "other.test."], "comment": "passed over"}`, 0)
			case "ROTA_ACTION=read":
				return says(`{"rrsets": [{"name": "www.example.test", "type": "a", "ttl": 30, "data": ["192.0.2.1"]},
					{"name": "www.example.test.", "type": "TYPE65280", "ttl": 5, "data": ["\\# 1 00"]}, {"name": "x.other.test.", "type": "A", "ttl": 5, "data": ["192.0.2.9"]}]}`, 0)
			}
		}
		return says("", 0)
	}})
	if err != nil {
		t.Fatal(err)
	}
	if zone, err := b.Zone(t.Context(), "www.example.test."); zone != "example.test." || err != nil {
		t.Errorf("zone %q, %v", zone, err)
	}
	www := providertest.AddressChange("www.example.test.", 30, []string{"192.0.2.1"}, []string{"192.0.2.1", "192.0.2.2"})
	www.Why = "192.0.2.2 is up"
	if n, err := b.Write(t.Context(), providertest.FirstBatch(www)); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	if n, err := b.Write(t.Context(), providertest.FirstBatch(www)); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	ids := make([]string, len(seen))
	var requests []string
	for i, c := range seen {
		if fmt.Sprint(c.Argv) != "[/bin/script arg]" || c.Timeout != 5*time.Second || c.Env[0] != "ROTA_VERSION=1" || c.Env[1] != "ROTA_PUBLISHER=script" {
			t.Errorf("runs %+v", c)
		}
		var q scriptRequest
		if err := json.Unmarshal(c.Stdin, &q); err != nil {
			t.Error(err)
		}
		ids[i] = q.ID
		requests = append(requests, strings.Replace(string(c.Stdin), q.ID, "ID", 1))
	}
	want := []string{
		`{"version":1,"id":"ID","action":"zones","publisher":"script"}`,
		`{"version":1,"id":"ID","action":"read","publisher":"script","zone":"example.test.","names":["_rota.example.test.","www.example.test."]}`,
		`{"version":1,"id":"ID","action":"write","publisher":"script","zone":"example.test.","fence":{"old":{"name":"_rota.example.test.","type":"TXT","ttl":0,"data":[]},` +
			`"new":{"name":"_rota.example.test.","type":"TXT","ttl":60,"data":["\"owner=test epoch=1 seq=0 by=00\""]}},` +
			`"changes":[{"old":{"name":"www.example.test.","type":"A","ttl":30,"data":["192.0.2.1"]},` +
			`"new":{"name":"www.example.test.","type":"A","ttl":30,"data":["192.0.2.1","192.0.2.2"]},"why":"192.0.2.2 is up"}]}`,
	}
	if diff := cmp.Diff(append(want, want[1:]...), requests); diff != "" {
		t.Error(diff)
	}
	shown := documented(t, "action")
	for i, text := range want {
		var m map[string]any
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		if i >= len(shown) {
			t.Fatal("docs/reference/protocols.md does not show every request")
		}
		m["id"] = shown[i]["id"]
		if diff := cmp.Diff(m, shown[i]); diff != "" {
			t.Errorf("docs/reference/protocols.md:\n%s", diff)
		}
	}
	if len(ids) != 5 || ids[2] != ids[4] || ids[1] == ids[3] || ids[2] == "" {
		t.Errorf("ids %q: a write has the same each time, the others never", ids)
	}
}

// Each fault of a script has a reason. No fault looks like an empty zone, and only writes are in doubt.
func TestExecFails(t *testing.T) {
	const nothing = `{"rrsets": []}`
	www := providertest.AddressChange("www.example.test.", 30, nil, []string{"192.0.2.1"})
	for _, c := range []struct {
		name, read, write string
		code              int // exit code of the action in question
		err               error
		cut               bool
		want              provider.Code
		doubt             bool
		text              string
	}{
		{name: "an empty reply", read: "", want: provider.CodeMalformed},
		{name: "no list", read: "{}", want: provider.CodeMalformed, text: "no list"},
		{name: "an array", read: "[]", want: provider.CodeMalformed},
		{name: "half a reply", read: `{"rrsets": [`, want: provider.CodeMalformed},
		{name: "two replies", read: nothing + nothing, want: provider.CodeMalformed},
		{name: "HTML", read: "<html>", want: provider.CodeMalformed},
		{name: "more than is kept", read: nothing, cut: true, want: provider.CodeMalformed, text: "longer"},
		{name: "a bad name", read: `{"rrsets": [{"name": "a..b", "type": "A", "data": []}]}`, want: provider.CodeMalformed},
		{name: "a bad type", read: `{"rrsets": [{"name": "a.b", "type": "WHAT", "data": []}]}`, want: provider.CodeMalformed},
		{name: "a bad TTL", read: `{"rrsets": [{"name": "a.b", "type": "A", "ttl": 4294967295, "data": []}]}`, want: provider.CodeMalformed},
		{name: "bad data", read: `{"rrsets": [{"name": "a.example.test", "type": "A", "ttl": 5, "data": ["nonsense"]}]}`, want: provider.CodeMalformed},
		{name: "exits 1", read: nothing, code: 1, want: provider.CodeScript, text: "exit code 1 and said: last line"},
		{name: "is not there", err: errors.New("cannot start"), want: provider.CodeScript},
		{name: "takes too long", err: fmt.Errorf("x: %w", context.DeadlineExceeded), want: provider.CodeUnreachable},
		{name: "says why", read: `{"error": {"code": "denied", "text": "bad\u001b[31m password", "advice": "change it"}}`, code: 7, want: provider.CodeDenied, text: "bad?[31m password; change it"},
		{name: "says why and exits 0", read: `{"error": {"text": "no"}}`, want: provider.CodeScript},
		{name: "asks for a year", read: `{"error": {"code": "rate-limited", "transient": true, "after": 1e300}}`, want: provider.CodeRateLimited},

		{name: "write exits 1", write: "", code: 1, want: provider.CodeScript, doubt: true},
		{name: "write replies junk", write: "done!", want: provider.CodeMalformed, doubt: true},
		{name: "write says no", write: `{"error": {"code": "quota", "text": "10 records are enough", "name": "www.example.test"}}`, code: 1, want: provider.CodeQuota, doubt: true},
		{name: "write did nothing", write: `{"error": {"code": "quota", "untouched": true}}`, code: 1, want: provider.CodeQuota},
		{name: "write says a code of rota's own", write: `{"error": {"code": "guard", "untouched": true}}`, code: 1, want: provider.CodeScript},
		{name: "write is moved", write: `{"error": {"code": "moved"}}`, code: 1, want: "moved"},
		{name: "write is done", write: `{}`},
		{name: "write is done in silence", write: " \n"},
	} {
		about := scriptWrite
		if c.read != "" || c.err != nil || c.write == "" && c.code == 0 {
			about = scriptRead
		}
		if strings.HasPrefix(c.name, "write") {
			about = scriptWrite
		}
		b := answers(t, func(q scriptRequest) (process.Output, error) {
			switch {
			case q.Action != about && q.Action == scriptRead:
				return says(nothing, 0)
			case q.Action != about:
				t.Errorf("%s: a %s follows", c.name, q.Action)
			case c.err != nil:
				return process.Output{Started: errors.Is(c.err, context.DeadlineExceeded), Code: -1}, c.err
			}
			out, err := says(c.read+c.write, c.code)
			out.Truncated = c.cut
			return out, err
		})
		_, err := b.Write(t.Context(), providertest.FirstBatch(www))
		switch r := provider.ReasonOf(err); {
		case c.want == "":
			if err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		case c.want == "moved":
			if err != provider.ErrChanged {
				t.Errorf("%s: %v, want ErrChanged", c.name, err)
			}
		case err == nil || r.Code != c.want || r.InDoubt != c.doubt || r.After > provider.MaxAfter || r.Text == "" || !strings.Contains(r.Error(), c.text):
			t.Errorf("%s: %v, %+v, want %s, in doubt %v", c.name, err, r, c.want, c.doubt)
		}
	}
	for _, zones := range []string{"{}", `{"zones": ["a..b"]}`} {
		b := answers(t, func(scriptRequest) (process.Output, error) { return says(zones, 0) })
		if _, err := b.Zone(t.Context(), "www.example.test."); provider.ReasonOf(err).Code != provider.CodeMalformed {
			t.Errorf("zones %s: %v", zones, err)
		}
	}
	for _, o := range []ExecOptions{
		{Command: []string{"script"}, Run: providertest.RunCommand},
		{Run: providertest.RunCommand},
		{Command: []string{"/script"}},
		{Command: []string{"/script"}, Run: providertest.RunCommand, Timeout: time.Hour},
		{Command: []string{"/script"}, Run: providertest.RunCommand, Mode: ExecSimple},
	} {
		if _, err := NewExec(o); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}

// FuzzScriptReply: an invalid reply fails only its own request.
func FuzzScriptReply(f *testing.F) {
	for _, s := range []string{
		`{"rrsets": [{"name": "www.example.test.", "type": "TXT", "ttl": 5, "data": ["\"a\" b"]}]}`, `{"zones": ["a", 1]}`,
		`{"error": {"code": "moved", "after": -1, "name": "\u0000"}}`, `{"rrsets": null}`, "[]", `{"rrsets": [{"type": "SOA", "data": ["x"]}]}`,
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		b := answers(t, func(scriptRequest) (process.Output, error) { return says(text, 0) })
		b.Zone(t.Context(), "www.example.test.")
		have, err := b.Read(t.Context(), "example.test.", []rota.Key{{Name: "www.example.test.", Type: rota.TypeTXT}})
		for _, s := range have.Sets {
			if err == nil && (!s.Name.In("example.test.") || len(s.Data) == 0 || !slices.IsSorted(s.Data)) {
				t.Fatalf("%q gives %v", text, s)
			}
		}
		if r := provider.ReasonOf(err); err != nil && (r.After > provider.MaxAfter || r.After < 0 || strings.ContainsAny(r.Error(), "\x00\x1b\n")) {
			t.Fatalf("%q gives %+v", text, r)
		}
	})
}

// Each fault of a webhook has a reason, and the signature is checked first.
func TestWebhookFails(t *testing.T) {
	h := &webhook{secret: []byte(webhookSecret)}
	type reply struct {
		status int
		header http.Header
		body   string
	}
	signed := func(at time.Time, secret, body string) http.Header {
		k := &webhook{secret: []byte(secret)}
		return http.Header{webhookSignature: {k.sign(at, []byte(body))}}
	}
	const nothing = `{"rrsets": []}`
	for _, c := range []struct {
		name   string
		signed bool
		say    func(id string) reply
		want   provider.Code
		text   string
	}{
		{"nothing", false, func(string) reply { return reply{200, nil, ""} }, provider.CodeMalformed, ""},
		{"a web page", false, func(string) reply { return reply{200, nil, "<html>"} }, provider.CodeMalformed, "web page"},
		{"half a reply", false, func(string) reply { return reply{200, nil, `{"rrsets": [`} }, provider.CodeMalformed, ""},
		{"another shape", false, func(string) reply { return reply{200, nil, `{"rrsets": {}}`} }, provider.CodeMalformed, ""},
		{"a redirect", false, func(string) reply { return reply{302, http.Header{"Location": {"/else"}}, ""} }, provider.CodeMalformed, "redirects"},
		{"404", false, func(string) reply { return reply{404, nil, "no"} }, provider.CodeNoZone, ""},
		{"500", false, func(string) reply { return reply{500, nil, "no"} }, provider.CodeServfail, ""},
		{"500 that says why", false, func(string) reply {
			return reply{500, nil, `{"error": {"code": "quota", "text": "full, ` + webhookSecret + `"}}`}
		}, provider.CodeQuota, "full, ***"},
		{"200 that says no", false, func(string) reply {
			return reply{200, nil, `{"error": {"code": "denied", "text": "` + webhookSecret + `"}}`}
		}, provider.CodeDenied, "***"},
		{"429 for a year", false, func(string) reply { return reply{429, http.Header{"Retry-After": {"31536000"}}, "{}"} }, provider.CodeRateLimited, ""},
		{"no signature", true, func(string) reply { return reply{200, nil, nothing} }, provider.CodeForged, "has no signature"},
		{"a wrong signature", false, func(id string) reply {
			body := `{"id": "` + id + `", "rrsets": []}`
			return reply{200, signed(time.Now(), "another secret of 16", body), body}
		}, provider.CodeForged, "wrong signature"},
		{"an old signature", false, func(id string) reply {
			body := `{"id": "` + id + `", "rrsets": []}`
			return reply{200, signed(time.Now().Add(-time.Hour), webhookSecret, body), body}
		}, provider.CodeForged, "5 minutes"},
		{"a signed reply to another request", false, func(string) reply {
			body := `{"id": "x", "rrsets": []}`
			return reply{200, signed(time.Now(), webhookSecret, body), body}
		}, provider.CodeForged, "another request"},
		{"a changed reply", false, func(id string) reply {
			body := `{"id": "` + id + `", "rrsets": []}`
			return reply{200, signed(time.Now(), webhookSecret, body), strings.Replace(body, "[]", "[ ]", 1)}
		}, provider.CodeForged, "wrong signature"},
		{"nonsense for a signature", false, func(id string) reply {
			return reply{200, http.Header{webhookSignature: {"t=,v1=zz,,="}}, nothing}
		}, provider.CodeForged, "wrong signature"},
		{"a signed refusal", true, func(id string) reply {
			body := `{"id": "` + id + `", "error": {"code": "unsupported", "text": "no"}}`
			return reply{422, signed(time.Now(), webhookSecret, body), body}
		}, provider.CodeUnsupported, "no"},
		{"all well", true, func(id string) reply {
			body := `{"id": "` + id + `", "rrsets": []}`
			return reply{200, http.Header{webhookSignature: {"t=1," + h.sign(time.Now(), []byte(body)) + ",v1=00"}}, body}
		}, "", ""},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			r := c.say(req.Header.Get(webhookDelivery))
			for k, v := range r.header {
				w.Header()[k] = v
			}
			w.WriteHeader(r.status)
			w.Write([]byte(r.body))
		}))
		b, err := NewWebhook(WebhookOptions{Name: "p", URL: server.URL, Secret: providertest.Secret(webhookSecret), Signed: c.signed, Client: server.Client().Transport})
		if err != nil {
			t.Fatal(err)
		}
		_, err = b.Read(t.Context(), "example.test.", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}})
		server.Close()
		r := provider.ReasonOf(err)
		if c.want == "" && err == nil {
			continue
		}
		if err == nil || r.Code != c.want || r.InDoubt || r.After > provider.MaxAfter || r.Server == "" || !strings.Contains(r.Text, c.text) || strings.Contains(r.Error(), webhookSecret) {
			t.Errorf("%s: %v %+v, want %s", c.name, err, r, c.want)
		}
	}
	for _, o := range []WebhookOptions{
		{URL: "http://hooks.example.org/dns", Secret: providertest.Secret(webhookSecret)},
		{URL: "ftp://127.0.0.1/", Secret: providertest.Secret(webhookSecret)},
		{URL: "", Secret: providertest.Secret(webhookSecret)},
		{URL: "https://user:pass@hooks.example.org/", Secret: providertest.Secret(webhookSecret)},
		{URL: "https://hooks.example.org/", Secret: providertest.Secret("short")},
	} {
		if _, err := NewWebhook(o); err == nil || strings.Contains(err.Error(), "pass") {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

// If the answer to a write is lost, the write is in doubt, and its repetition has the same id.
func TestWebhookDoubt(t *testing.T) {
	var mu sync.Mutex // guards ids
	var ids []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var q scriptRequest
		json.NewDecoder(req.Body).Decode(&q)
		if q.Action == scriptRead {
			w.Write([]byte(`{"rrsets": []}`))
			return
		}
		mu.Lock()
		ids = append(ids, req.Header.Get(webhookDelivery))
		mu.Unlock()
		panic(http.ErrAbortHandler)
	}))
	defer server.Close()
	b, err := NewWebhook(WebhookOptions{URL: server.URL, Secret: providertest.Secret(webhookSecret), Client: server.Client().Transport})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := b.Write(t.Context(), providertest.FirstBatch(providertest.AddressChange("www.example.test.", 30, nil, []string{"192.0.2.1"}))); !provider.ReasonOf(err).InDoubt {
			t.Errorf("a lost answer: %v", err)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if len(ids) != 2 || ids[0] != ids[1] || ids[0] == "" {
		t.Errorf("ids %q", ids)
	}
}

func TestAcceptance(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]providertest.Target{
		"webhook":     {Kind: WebhookKind, Start: providertest.OnStore(webhookStoreInProcess)},
		"exec":        {Kind: ExecKind, Real: true, Start: providertest.OnStore(execStore)},
		"exec simple": {Kind: ExecKind, Real: true, Start: providertest.OnStore(simpleStore)},
	} {
		target.Without = providertest.EachHasTTL()
		target.Without[providertest.WordsOfAPI] = "a reply without a signature is ignored"
		t.Run(name, func(t *testing.T) {
			if target.Real {
				testhelp.Full(t) // each request starts several processes
			}
			providertest.Acceptance(t, target)
		})
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) *providertest.Store{"exec": execStore, "exec simple": simpleStore, "webhook": webhookStore} {
		t.Run(name, func(t *testing.T) { providertest.StoreConformance(t, open) })
	}
}

// The path of the URL may be a token, and the error page of a web server often repeats it.
func TestWebhookHidesItsPath(t *testing.T) {
	const token = "tulip-orchid-daisy"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Error(w, "Cannot POST "+req.URL.Path+": no dns hook "+token, http.StatusNotFound)
	}))
	defer server.Close()
	b, err := NewWebhook(WebhookOptions{URL: server.URL + "/dns/" + token, Secret: providertest.Secret(webhookSecret)})
	if err != nil {
		t.Fatal(err)
	}
	_, err = b.Read(t.Context(), "example.test.", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}})
	if want := "Cannot POST ***: no dns hook ***"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
