package probe

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/util/text"
)

// Secrets from places are sent like values in the check. Neither trace nor reason contains them, even if the target
// returns them.
func TestSecretsFromPlaces(t *testing.T) {
	o := Options{Secret: places(map[rota.SecretSource]string{
		"file:/path": "/hushes/in?token=hushes1\n", "file:/key": " hushes2\r\n", "file:/data": "{\"pw\":\"hushes3\"}\n", "file:/login": "AUTH hushes4\r\n",
		"file:/blank": "\n", "file:/two": "hushes\nhushes", "file:/long": strings.Repeat("hushes", 1000),
	})}
	for name, c := range map[string]struct {
		check  rota.Check
		answer string
		want   string // in the request
		as     string // status and class
	}{
		"path":   {rota.Check{Kind: rota.KindHTTP, PathFrom: "file:/path"}, "HTTP/1.1 302 /hushes/in?token=hushes1\r\nLocation: http://a/?hushes1\r\n\r\n", "GET /hushes/in?token=hushes1 HTTP/1.1\r\n", "up ok: status 302"},
		"header": {rota.Check{Kind: rota.KindHTTP, Header: []rota.Header{{Name: "X-Site", From: "file:/key"}}}, "HTTP/1.1 200 hushes2\r\n\r\n", "\r\nX-Site: hushes2\r\n", "up ok: status 200"},
		"data": {
			rota.Check{Kind: rota.KindHTTP, Method: "POST", DataFrom: "file:/data"},
			"HTTP/1.1 200 OK\r\nX: {\"pw\":\"hushes3\"}\r\n\r\n", "\r\n\r\n{\"pw\":\"hushes3\"}",
			"up ok: status 200",
		},
		"exporter": {rota.Check{Kind: rota.KindNodeExporter, PathFrom: "file:/path", NoPing: true, OnError: rota.OnErrorDown, Rules: []rule.Rule{{Name: "load1", Want: "< 1"}}}, "HTTP/1.1 500 OK\r\n\r\n", "GET /hushes/in?token=hushes1 HTTP/1.1\r\n", "down exporter: exporter: status 500, want 200"},
	} {
		seen := make(chan string, 10)
		tr := expect(t, o, serve(t, func(conn net.Conn) {
			b := make([]byte, 4<<10)
			n, _ := io.ReadAtLeast(conn, b, len(c.want)) // a request is sent with one write
			seen <- string(b[:n])
			_, _ = io.WriteString(conn, c.answer)
		}), c.check, c.as)
		if got := <-seen; !strings.Contains(got, c.want) {
			t.Errorf("%s: request %q", name, got)
		}
		if shown := fmt.Sprintf("%+v", tr); strings.Contains(shown, "hushes") {
			t.Errorf("%s: shown in %s", name, shown)
		}
	}
	said := serve(t, func(conn net.Conn) {
		line, _ := bufio.NewReader(conn).ReadString('\n')
		_, _ = io.WriteString(conn, "up # "+line)
	})
	for _, kind := range []rota.Kind{rota.KindTCP, rota.KindAgentCheck} {
		check := rota.Check{Kind: kind, SendFrom: "file:/login", Expect: "^up # AUTH"}
		if tr := expect(t, o, said, check, map[rota.Kind]string{rota.KindTCP: "up ok: answer matches", rota.KindAgentCheck: "up ok: agent says up: ***"}[kind]); strings.Contains(fmt.Sprintf("%+v", tr), "hushes") || tr.Sent != "*** (14 bytes)" {
			t.Errorf("%s: shown in %+v", kind, tr)
		}
	}
	for want, check := range map[string]rota.Check{
		"path: file:/key is not a path: want one line such as /health?token=…, with %20 for a blank": {PathFrom: "file:/key"},
		"header X: file:/two has a control character; a header field is one line":                    {Header: []rota.Header{{Name: "X", From: "file:/two"}}},
		"data: file:/blank is empty":                              {Method: "POST", DataFrom: "file:/blank"},
		"data: file:/long is longer than 4096 bytes":              {Method: "POST", DataFrom: "file:/long"},
		"path: this machine's own configuration does not name it": {PathFrom: "file:/other"},
	} {
		check.Kind = rota.KindHTTP
		expect(t, o, said, check, "unknown permission: "+want)
	}
}

func TestHTTPAuth(t *testing.T) {
	server, seen := requests("HTTP/1.1 200 OK\r\n\r\n")
	at := serve(t, server)
	o := Options{Secret: places(map[rota.SecretSource]string{
		"file:/p": "s3cret: pass", "env:T": "abc.DEF-_~+/09==", "file:/nl": "a\nb", "file:/env": "export API_TOKEN='abc'\n", "file:/odd": "ab\u200bc", "file:/empty": "", "file:/long": strings.Repeat("x", 4097),
	})}
	for _, c := range []struct {
		auth rota.Auth
		want string // in the request
	}{
		{rota.Auth{User: "ops", Secret: "file:/p"}, "Authorization: Basic b3BzOnMzY3JldDogcGFzcw==\r\n"},
		{rota.Auth{Secret: "env:T"}, "Authorization: Bearer abc.DEF-_~+/09==\r\n"},
		{rota.Auth{Secret: "file:/env"}, "Authorization: Bearer abc\r\n"},
	} {
		tr := expect(t, o, at, rota.Check{Kind: rota.KindHTTP, Auth: c.auth}, "up ok: status 200")
		if got := <-seen; !strings.Contains(got, c.want) {
			t.Errorf("%+v: request %q", c.auth, got)
		}
		if !strings.Contains(tr.Sent, "Authorization: ***") {
			t.Errorf("the trace does not say that credentials were sent: %q", tr.Sent)
		}
	}
	for _, c := range []struct {
		auth   rota.Auth
		reason string
	}{
		{rota.Auth{Secret: "file:/other"}, "permission: auth: this machine's own configuration does not name it"},
		{rota.Auth{User: "ops", Secret: "file:/nl"}, "permission: auth: secret file:/nl has a control character; a password or a token is one line"},
		{rota.Auth{User: "ops", Secret: "file:/odd"}, "permission: auth: secret file:/odd has a zero width space, U+200B, as character 3 of the secret: copy the secret again, or write it by hand"},
		{rota.Auth{User: "ops", Secret: "file:/empty"}, "permission: auth: secret file:/empty is empty"},
		{rota.Auth{User: "ops", Secret: "file:/long"}, "permission: auth: secret file:/long is longer than 4096 bytes"},
		{rota.Auth{Secret: "file:/p"}, "permission: auth: secret file:/p is no bearer token, which has letters, digits and -._~+/ only, and = at its end; for a password name its user"},
		{rota.Auth{User: "ops"}, ": the check cannot run: auth names a user without a secret"},
		{rota.Auth{User: "o:ps", Secret: "file:/p"}, `: the check cannot run: auth: user "o:ps" has a colon or a control character (RFC 7617 §2)`},
		{rota.Auth{User: "o\nps", Secret: "file:/p"}, `: the check cannot run: auth: user "o\nps" has a colon or a control character (RFC 7617 §2)`},
	} {
		expect(t, o, at, rota.Check{Kind: rota.KindHTTP, Auth: c.auth}, "unknown "+c.reason)
	}
	if tr := expect(t, Options{}, at, rota.Check{Kind: rota.KindHTTP, Auth: rota.Auth{Secret: "env:T"}}, "unknown permission: auth: no secrets are read here"); !tr.onlyThisCheck {
		t.Error("a missing secret passes for a failure of the prober's")
	}
	expect(t, o, at, rota.Check{Kind: rota.KindHTTP, Auth: rota.Auth{Secret: "env:T"}, Header: []rota.Header{{Name: "authorization", Value: "x"}}},
		"unknown : the check cannot run: auth and a header Authorization: leave out one")
	if len(seen) > 0 {
		t.Errorf("asked all the same: %q", <-seen)
	}
}

func TestCredentialsAreNotShown(t *testing.T) {
	const password, token, user = "pw-0123456789-pw", "tok-0123456789-tok", "ops"
	for name, auth := range map[string]rota.Auth{"basic": {User: user, Secret: "file:/pw"}, "bearer": {Secret: "file:/token"}} {
		// The target returns the credential that it got, as received and decoded.
		for place, answer := range map[string]string{
			"status line": "HTTP/1.1 200 %[1]s %[2]s\r\n\r\n",
			"junk":        "%[1]s %[2]s\r\n\r\n",
			"header":      "HTTP/1.1 200 OK\r\nX-Echo: %[1]s\r\nX-Too: %[2]s\r\n\r\n",
			"header cut":  "HTTP/1.1 200 OK\r\nX-Echo: " + strings.Repeat("x", maxHead-40) + "%[2]s\r\n\r\n",
			"bad header":  "HTTP/1.1 200 OK\r\n%[1]s %[2]s\r\n\r\n",
			"lengths":     "HTTP/1.1 200 OK\r\nContent-Length: %[2]s\r\n\r\n",
			"encoding":    "HTTP/1.1 200 OK\r\nTransfer-Encoding: %[2]s\r\n\r\n",
			"drain":       "HTTP/1.1 200 OK\r\nRota-Drain: %[1]s\r\n\r\n",
			"location":    "HTTP/1.1 302 OK\r\nLocation: /?%[2]s\r\n\r\n",
			"elsewhere":   "HTTP/1.1 302 OK\r\nLocation: http://192.0.2.1/?%[2]s\r\n\r\n",
			"cut there":   "HTTP/1.1 302 OK\r\nLocation: http://192.0.2.1/?" + strings.Repeat("x", text.MaxReason-70) + "%[2]s\r\n\r\n",
			"json":        "HTTP/1.1 200 OK\r\n\r\n{\"a\":\"%[2]s\"}",
			"json cut":    "HTTP/1.1 200 OK\r\n\r\n{\"a\":\"" + strings.Repeat("x", 50) + "%[2]s\"}",
			"text":        "HTTP/1.1 200 OK\r\n\r\n%[1]s %[2]s",
			"chunk":       "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%[2]s\r\n",
			"type":        "HTTP/1.1 200 OK\r\nContent-Type: %[2]s\r\n\r\n",
			"no metric":   "HTTP/1.1 200 OK\r\n\r\n<%[2]s>\n",
			"no number":   "HTTP/1.1 200 OK\r\n\r\nnode_load1 %[2]s\n",
		} {
			t.Run(name+"/"+place, func(t *testing.T) {
				t.Parallel()
				at := serve(t, func(c net.Conn) {
					head := readHead(c)
					_, sent, _ := strings.Cut(head, "Authorization: ")
					sent, _, _ = strings.Cut(sent, "\r\n")
					plain := token
					if auth.User != "" {
						plain = password
					}
					if !strings.Contains(sent, " ") {
						t.Errorf("no credential came: %q", head)
					}
					_, _ = fmt.Fprintf(c, answer, sent, plain)
				})
				var log strings.Builder
				p := New(Options{
					Log:    slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
					Secret: places(map[rota.SecretSource]string{"file:/pw": password, "file:/token": token}),
				})
				for _, check := range []rota.Check{
					{Kind: rota.KindHTTP, Follow: true, JSON: []rule.JSONRule{{Pointer: "/a", Want: "1"}}},
					exporterCheck(rules("load1", "< 1")),
				} {
					check.Port, check.Timeout, check.Auth = at.Port(), patient, auth
					target := rota.NewTarget(at.Addr(), check)
					tr := p.Once(t.Context(), target)
					shown, err := json.Marshal(tr)
					if err != nil {
						t.Fatal(err)
					}
					all := fmt.Sprintf("%s %+v %#v %s %v", shown, tr, tr, log.String(), target)
					for _, secret := range []string{password, token, "b3BzOnB3LTAxMjM0NTY3ODktcHc=", password[:6], token[:7]} {
						if strings.Contains(all, secret) {
							t.Errorf("%q is shown: %s", secret, all)
						}
					}
				}
			})
		}
	}
}

// A redirect keeps credentials only if name, port and scheme stay the same.
func TestRedirectDropsCredentials(t *testing.T) {
	var location string
	seen := make(chan string, 2)
	at := serve(t, func(c net.Conn) {
		head := readHead(c)
		if strings.HasPrefix(head, "GET /end") {
			seen <- head
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			return
		}
		_, _ = fmt.Fprintf(c, "HTTP/1.1 307 x\r\nLocation: %s\r\n\r\n", location)
	})
	o := Options{Secret: places(map[rota.SecretSource]string{"file:/token": "t0ken"})}
	for to, goes := range map[string]bool{
		"/end":                  true,
		"//www.example.org/end": true,
		fmt.Sprintf("http://WWW.example.org:%d/end", at.Port()): true,
		"http://" + at.String() + "/end":                        false, // the same machine, but perhaps another site
	} {
		location = to
		expect(t, o, at, rota.Check{
			Kind: rota.KindHTTP, Host: "www.example.org", Follow: true, Auth: rota.Auth{Secret: "file:/token"},
			Header: []rota.Header{{Name: "X-Api-Key", Value: "k3y"}, {Name: "X-Probe", Value: "1"}},
		}, "up ok: status 200")
		head := <-seen
		if strings.Contains(head, "t0ken") != goes || strings.Contains(head, "k3y") != goes || !strings.Contains(head, "X-Probe: 1") {
			t.Errorf("%s: credentials go along: %q", to, head)
		}
	}
}

// After 307 and 308 the request is repeated with its body; after other redirects it is a GET (RFC 9110 §15.4).
func TestRedirectKeepsData(t *testing.T) {
	r := &run{plan: newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: 80, Method: "POST", Data: "x", Follow: true}), addr: netip.MustParseAddr("192.0.2.1")}
	for status, want := range map[int]httpRequest{301: {method: "GET"}, 302: {method: "GET"}, 303: {method: "GET"}, 307: {method: "POST", data: "x"}, 308: {method: "POST", data: "x"}} {
		want.host, want.path = "192.0.2.1", "/a"
		_, next := r.plan.redirect(r.addr, httpRequest{method: "POST", host: "192.0.2.1", path: "/", data: "x"}, httpResponse{status: status, header: map[string][]string{"Location": {"/a"}}})
		if next == nil || *next != want {
			t.Errorf("%d: %+v, want %+v", status, next, want)
		}
	}
}

// A changed secret is used within a second, and a thousand targets do not read it a thousand times.
func TestSecretsAreReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		reads, value := 0, "old"
		s := newSecretCache(func(rota.SecretSource) ([]byte, error) {
			mu.Lock()
			defer mu.Unlock()
			reads++
			if value == "" {
				return nil, errors.New("no such file")
			}
			return []byte(value), nil
		})
		got := func() string {
			b, err := s.get("file:/x")
			if err != nil {
				return err.Error()
			}
			return string(b)
		}
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() {
				if got() != "old" {
					t.Error("another value")
				}
			})
		}
		wg.Wait()
		if reads != 1 {
			t.Errorf("read %d times", reads)
		}
		for _, v := range []string{"new", "", "back"} {
			value = v
			time.Sleep(secretAge)
			want := v
			if v == "" {
				want = "no such file"
			}
			if g := got(); g != want {
				t.Errorf("got %s, want %s", g, want)
			}
		}
		for i := range 3 * maxSecrets {
			_, _ = s.get(rota.SecretSource(fmt.Sprintf("file:/%d", i)))
		}
		if len(s.values) > maxSecrets {
			t.Errorf("%d places are remembered", len(s.values))
		}
	})
}

// A credential is also hidden if the target returns it in another encoding.
func TestEncodedCredentialsAreRedacted(t *testing.T) {
	const user, password = "op", "pw<?>\"/ +&%41\\ äö-pw🔑"
	credential := base64.StdEncoding.EncodeToString([]byte(user + ":" + password))
	if !strings.ContainsAny(credential, "+/") || !strings.Contains(credential, "=") {
		t.Fatalf("%s needs no spelling", credential)
	}
	for name, write := range writers {
		for place, answer := range map[string]string{
			"header":      "HTTP/1.1 200 OK\r\nX-Echo: %s\r\nX-Too: y\r\n\r\n",
			"status line": "HTTP/1.1 200 x%s\r\n\r\n",
			"junk":        "GET /?q=%s HTTP/1.1\r\n\r\n",
			"drain":       "HTTP/1.1 200 OK\r\nRota-Drain: %s\r\n\r\n",
			"elsewhere":   "HTTP/1.1 302 OK\r\nLocation: http://192.0.2.1/?%s\r\n\r\n",
			"json":        "HTTP/1.1 200 OK\r\n\r\n{\"a\":\"%s\"}",
		} {
			for _, said := range []string{credential, password} {
				t.Run(name+"/"+place, func(t *testing.T) {
					t.Parallel()
					spelt := write(said)
					if strings.Contains(name, "une") && said == password {
						spelt = strings.Replace(spelt, write("🔑"), `\ud83d\udd11`, 1)
					}
					at := serve(t, func(c net.Conn) {
						readHead(c)
						_, _ = fmt.Fprintf(c, answer, spelt)
					})
					o := Options{Secret: places(map[rota.SecretSource]string{"file:/pw": password})}
					tr := ask(t, o, at, rota.Check{
						Kind: rota.KindHTTP, Auth: rota.Auth{User: user, Secret: "file:/pw"}, Follow: true, JSON: []rule.JSONRule{{Pointer: "/a", Want: "1"}},
					})
					// Unprintable characters are escaped in a trace, so the test looks for parts.
					shown := fmt.Sprintf("%s %q %+v", tr.Received, tr.Received, tr.Observation.Reason)
					for _, part := range []string{spelt, spelt[:12], spelt[len(spelt)/2:], write(said[:6]), said[:6]} {
						if strings.Contains(shown, part) {
							t.Errorf("%q is shown: %s", part, shown)
						}
					}
				})
			}
		}
	}
}

// If a text ends within the credential, its start is hidden as well, wherever the text ends.
func TestPartialCredentialsAreRedacted(t *testing.T) {
	const text = "0123/56789 abcdef"
	r := &run{secrets: []secretPattern{newSecretPattern(text)}}
	for name, write := range writers {
		whole := write(text)
		for n := range len(whole) {
			got := string(r.secrets.redact([]byte("x: " + whole[:n])))
			if enough := len(write(text[:minPartial])); n >= enough && got != "x: ***" {
				t.Errorf("%s: %q is shown of %q", name, got, whole[:n])
			}
		}
	}
	for _, harmless := range []string{"", "x", "x 012", "%", `\`, `\u00`, "100 % of 0", "%3"} {
		if got := string(r.secrets.redact([]byte(harmless))); got != harmless {
			t.Errorf("%q of %q", got, harmless)
		}
	}
}

// everyByte returns s with each byte as %XX.
func everyByte(s string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		fmt.Fprintf(&b, "%%%02x", c)
	}
	return b.String()
}

// everyRune returns s with each code point as \uXXXX; they must be below U+10000.
func everyRune(s string) string {
	var b strings.Builder
	for _, c := range s {
		fmt.Fprintf(&b, `\u%04X`, c)
	}
	return b.String()
}

func inJSON(s string) string {
	b, err := json.Marshal(s)
	if err != nil {
		panic(err)
	}
	return string(b[1 : len(b)-1])
}

// writers encode a text in the ways that programs do.
var writers = map[string]func(string) string{
	"plain":      func(s string) string { return s },
	"path":       url.PathEscape,
	"query":      url.QueryEscape,
	"every byte": everyByte,
	"EVERY BYTE": func(s string) string { return strings.ToUpper(everyByte(s)) },
	"json":       inJSON,
	"json, /":    func(s string) string { return strings.ReplaceAll(inJSON(s), "/", `\/`) },
	"every rune": everyRune,
	"every Rune": func(s string) string { return strings.ReplaceAll(strings.ToLower(everyRune(s)), `\U`, `\u`) },
}

// FuzzFind compares find with a search in the decoded text.
func FuzzFind(f *testing.F) {
	f.Add([]byte("a=b%2Fc+d&"), "b/c d")
	f.Add([]byte(`{"a":"\u00e4\/\ud83d\udd11\t\"\\"}`), "ä/🔑")
	f.Add([]byte("aaaaaaaab"), "aaaab")
	f.Add([]byte("xabab%6"), "ababc")
	f.Fuzz(func(t *testing.T, b []byte, text string) {
		if text == "" || len(text) > 1000 {
			return
		}
		p := newSecretPattern(text)
		for _, s := range encodings {
			var read []byte
			at := []int{}
			whole := 0
			for whole < len(b) {
				char, size := s.decode(b[whole:])
				if size == 0 {
					break
				}
				for range char {
					at = append(at, whole)
				}
				read = append(read, char...)
				whole += size
			}
			at = append(at, whole)
			var want, got [][2]int
			for i := 0; i+len(text) <= len(read); i++ {
				if string(read[i:i+len(text)]) == text {
					end := i + len(text)
					to := at[end]
					for j := end; to == at[end-1]; j++ { // one encoding for several bytes
						to = at[j]
						if j == len(at)-1 {
							break
						}
					}
					want = append(want, [2]int{at[i], to})
				}
			}
			begun := s.find(b, p, func(from, to int) bool {
				got = append(got, [2]int{from, to})
				return true
			})
			if !s.mayContain(b) {
				if len(got) > 0 || begun != len(b) {
					t.Errorf("spelling %d: found in %q", s, b)
				}
				continue
			}
			if !slices.Equal(got, want) {
				t.Errorf("spelling %d: %q in %q: got %v, want %v", s, text, b, got, want)
			}
			wantBegun := len(b)
			for n := min(len(text)-1, len(read)); n >= minPartial; n-- {
				if bytes.HasSuffix(read, []byte(text[:n])) {
					wantBegun = at[len(read)-n]
					break
				}
			}
			if len(want) > 0 && bytes.HasSuffix(read, []byte(text)) {
				wantBegun = len(b)
			}
			if begun != wantBegun {
				t.Errorf("spelling %d: %q begins in %q at %d, want %d", s, text, b, begun, wantBegun)
			}
		}
	})
}
