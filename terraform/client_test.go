package main

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/terraform-plugin-framework/types"
)

// script has answers as "STATUS BODY", or "lost". The last one is repeated. A body with "stale" is from a node without a leader.
type script []string

func (s *script) RoundTrip(*http.Request) (*http.Response, error) {
	status, body, _ := strings.Cut((*s)[0], " ")
	if len(*s) > 1 {
		*s = (*s)[1:]
	}
	resp := &http.Response{Header: http.Header{"Etag": {"7"}, "Location": {"/login"}}, Body: io.NopCloser(strings.NewReader(body))}
	if strings.Contains(body, "stale") {
		resp.Header.Set("Rota-State-Since", "noon")
	}
	if _, err := fmt.Sscan(status, &resp.StatusCode); err != nil {
		return nil, io.ErrUnexpectedEOF
	}
	return resp, nil
}

func clientFor(t *testing.T, address, caFile string) *client {
	t.Helper()
	env := map[string]string{"ROTA_ADDR": address, "ROTA_TOKEN": "secret\n", "ROTA_CA": caFile}
	c, err := settings{}.client(func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAnswers(t *testing.T) {
	const gone, unchanged = `404 {"code": "not_added"}`, `200 {"result": "unchanged", "etag": "8"}`
	for _, x := range []struct {
		what    string
		answers script
		want    string
	}{
		{"read during an election", script{"lost", "502", "503", `200 {"stale": 1}`, `200 {"ttl": 5}`}, "map[ttl:5]7<nil>"},
		{"read without a leader", script{`200 {"stale": 1}`}, "has no leader"},
		{"read of a deleted service", script{gone}, errGone.Error()},
		{"read at a wrong path", script{`404 {"detail": "no such path"}`}, "no such path"},
		{"read of a web page", script{"200 <html>"}, "is not from rota"},
		{"create with a lost answer", script{"lost", "412", unchanged}, "8<nil>"},
		{"create of what exists", script{"412", unchanged}, errExists.Error()},
		{"create behind a redirect", script{"302", unchanged}, "302 Found"},
		{"create with a mistake", script{`422 {"detail": "not valid: request:1:9: ttl"}`, unchanged}, "not valid: ttl (422"},
		{"change with a lost answer", script{"503", "412", unchanged}, "8<nil>"},
		{"change after somebody else", script{"503", "412", `200 {"result": "changed"}`}, errChanged.Error()},
		{"delete after a move, with a lost answer", script{"lost", "409", gone}, "<nil>"},
		{"delete during a freeze", script{`409 {"detail": "frozen"}`, "200 {}"}, "frozen"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, got := clientFor(t, "http://rota.invalid", ""), ""
			c.http.Transport = &x.answers
			switch strings.Fields(x.what)[0] {
			case "read":
				got = fmt.Sprint(c.read(t.Context(), subject{service: "www"}))
			case "create":
				got = fmt.Sprint(c.write(t.Context(), definition{subject: subject{service: "www"}}, ""))
			case "change":
				got = fmt.Sprint(c.write(t.Context(), definition{subject: subject{service: "www"}}, "7"))
			case "delete":
				got = fmt.Sprint(c.delete(t.Context(), subject{service: "www"}))
			}
			if !strings.Contains(got, x.want) {
				t.Errorf("%s: got %s, want %s", x.what, got, x.want)
			}
		})
	}
}

func TestOwnAuthorityAndPath(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"result": "%s %s"}`, r.URL.EscapedPath(), r.Header.Get("Authorization"))
	}))
	defer server.Close()
	caFile := filepath.Join(t.TempDir(), "ca.crt")
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(caFile, authority, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := clientFor(t, server.URL+"/rota/", caFile).dryRun(t.Context(), definition{subject: subject{service: "a/b"}})
	if want := "/rota/api/v1/config/services/a%2Fb Bearer secret"; out.Result != want {
		t.Errorf("got %q, %v; want %s", out.Result, err, want)
	}
	if _, err := clientFor(t, server.URL, "").dryRun(t.Context(), definition{subject: subject{service: "a"}}); !isLasting(err) {
		t.Error("an unknown authority: ", err)
	}
	env := map[string]string{"ROTA_ADDR": server.URL, "ROTA_TOKEN": "secret", "ROTA_CA": "go.mod"}
	c, err := settings{CAPEM: types.StringValue(string(authority))}.client(func(name string) string { return env[name] })
	if err == nil {
		_, err = c.dryRun(t.Context(), definition{})
	}
	if err != nil {
		t.Error("an authority as text: ", err)
	}
}

func TestWrongSettings(t *testing.T) {
	address, word := types.StringValue("https://rota.invalid"), types.StringValue("word")
	for want, s := range map[string]settings{
		"set address":  {Address: word, Token: word},
		"set token":    {Address: address},
		"timeout":      {Address: address, Token: word, Timeout: word},
		"wait_timeout": {Address: address, Token: word, WaitTimeout: word},
		"ca_pem":       {Address: address, Token: word, CAPEM: word},
		"set either":   {Address: address, Token: word, CAPEM: word, CAFile: word},
		"ca_file":      {Address: address, Token: word, CAFile: types.StringValue("go.mod")},
	} {
		if _, err := s.client(func(string) string { return "" }); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTokenFile(t *testing.T) {
	env := map[string]string{"ROTA_TOKEN_FILE": filepath.Join(t.TempDir(), "token")}
	for content, want := range map[string]string{
		"secret": "secret", "\ufeffsecret\r\n": "secret", "\n": "", "one\ntwo\n": "", "\xff\xfes\x00e\x00": "",
	} {
		if err := os.WriteFile(env["ROTA_TOKEN_FILE"], []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := settings{}.token(func(name string) string { return env[name] })
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v", content, got, err)
		}
	}
}

func TestExposesToken(t *testing.T) {
	for address, want := range map[string]bool{
		"http://127.0.0.1:8080": false, "http://[::1]": false, "http://localhost": false, "https://rota.invalid": false,
		"http://192.0.2.1:8080": true, "HTTP://rota.invalid": true, "http://localhost.invalid": true,
	} {
		if exposesToken(clientFor(t, address, "").base) != want {
			t.Errorf("%s: want %v", address, want)
		}
	}
}
