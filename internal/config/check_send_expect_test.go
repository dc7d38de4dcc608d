package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// checkOf returns the one check of a configuration that has only one.
func checkOf(c *Config) rota.Check { return *c.Services.Services()[0].Endpoints[0].Checks[0].Check }

// What a check sends may come from sources, which this machine may read from then on, and which are all that is shown.
func TestSentFromPlaces(t *testing.T) {
	files := tree{
		"/etc/rota/path": "/health?token=hush\n", "/etc/rota/key": "hush\r\n", "/etc/rota/body": "{\"pw\":\"hush\"}", "/etc/rota/login": "AUTH hush\r\n",
	}
	for in, want := range map[string]rota.Check{
		"{type: http, path: {file: path}}":                                {PathFrom: "file:/etc/rota/path"},
		"{type: http, header: {X-Key: {file: key}, Cookie: {file: key}}}": {Path: "/", Header: []rota.Header{{Name: "Cookie", From: "file:/etc/rota/key"}, {Name: "X-Key", From: "file:/etc/rota/key"}}},
		"{type: http, method: POST, data: {file: body}}":                  {Path: "/", DataFrom: "file:/etc/rota/body"},
		"{type: tcp, port: 6379, send: {file: login}}":                    {SendFrom: "file:/etc/rota/login"},
		"{type: node_exporter, path: {env: P}}":                           {PathFrom: "env:P"},
		"{use: placed, path: /plain}":                                     {Path: "/plain"},
		"{use: plain, path: {file: path}}":                                {PathFrom: "file:/etc/rota/path"},
	} {
		o := options(files)
		o.Env = environment("P", "/metrics?token=hush")
		text := "checks: {placed: {type: http, path: {file: path}}, plain: {type: http, path: /x}}\n" + with("endpoints: [192.0.2.1]\ncheck: "+in)
		c, err := Parse("/etc/rota/rota.yaml", []byte(text), o)
		if err != nil {
			t.Errorf("%s: %v", in, err)
			continue
		}
		got := checkOf(c)
		if got.Path != want.Path || got.PathFrom != want.PathFrom || got.DataFrom != want.DataFrom || got.SendFrom != want.SendFrom || !slices.Equal(got.Header, want.Header) {
			t.Errorf("%s: %+v", in, got)
		}
		for _, p := range []rota.SecretSource{want.PathFrom, want.DataFrom, want.SendFrom} {
			if p != "" && !slices.Contains(c.Places, p) {
				t.Errorf("%s: %s may not be read: %q", in, p, c.Places)
			}
		}
		if shown := fmt.Sprintf("%+v%s%s", c, c.Effective(), said(c.Warnings)); strings.Contains(shown, "hush") {
			t.Errorf("%s: shown in %s", in, shown)
		}
		if again, err := Parse("/etc/rota/rota.yaml", c.Effective(), o); err != nil || again.Services.Services()[0].Endpoints[0].Checks[0].Check.Key() != got.Key() {
			t.Errorf("%s: read again: %v\n%s", in, err, c.Effective())
		}
	}
	for in, want := range map[string]string{
		"{type: http, path: {file: key}}":                                                 "path: file:/etc/rota/key is not a path",
		"{type: http, header: {X-Key: {file: two}}}":                                      "header: file:/etc/rota/two has a control character",
		"{type: http, method: POST, data: {file: long}}":                                  "data: file:/etc/rota/long is longer than 4096 bytes",
		"{type: http, data: {file: body}}":                                                "data is sent with method POST",
		"{type: tcp, port: 1, send: {file: none}}":                                        "none: no such file",
		"{type: tcp, port: 1, send: {file: key, env: X}}":                                 "one of",
		"{type: http, header: {Cookie: hush}}":                                            "write header: {Cookie: {file: PATH}}",
		"{type: http, auth: {bearer: {file: key}}, header: {Authorization: {file: key}}}": "leave out one of them",
	} {
		more := merged([]tree{files, {"/etc/rota/two": "hush\nhush", "/etc/rota/long": strings.Repeat("hush", 2000)}})
		if got := said(problems(t, with("endpoints: [192.0.2.1]\ncheck: "+in), more)); !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}

// A secret that stands in a check is warned of and not repeated; what is none is not.
func TestPlainSecretsAreWarnedOf(t *testing.T) {
	warnings := func(check string) string {
		t.Helper()
		o := options(nil)
		o.Env = environment("PORT", "80", "SITE", "ams", "APP_TOKEN", "hush1", "REDIS_PASSWORD", "hush2")
		c, err := Parse("/etc/rota/rota.yaml", []byte(with("endpoints: [192.0.2.1]\ncheck: "+check)), o)
		if err != nil {
			t.Fatalf("%s: %v", check, err)
		}
		var all strings.Builder
		for _, w := range c.Warnings {
			all.WriteString(w.String())
		}
		if strings.Contains(all.String(), "hush") {
			t.Errorf("%s: repeated in\n%s", check, &all)
		}
		return all.String()
	}
	for check, want := range map[string]string{
		`"http://{}/health?token=hush1"`:                                       "its path looks like a secret",
		"{type: http, path: '/health?a=1&api_key=hush1'}":                      "its path looks like a secret",
		"{type: http, path: '/hooks/${APP_TOKEN}'}":                            "its path holds the variable APP_TOKEN",
		`"http://{}/hooks/${APP_TOKEN}"`:                                       "its path holds the variable APP_TOKEN",
		"{type: http, header: {X-Api-Key: hush1, Accept: a}}":                  "header X-Api-Key looks like a secret",
		"{type: http, header: {X-App: '${APP_TOKEN}'}}":                        "header X-App holds the variable APP_TOKEN",
		`{type: http, method: POST, data: '{"user":"me","password":"hush1"}'}`: "data looks like a secret",
		"{type: http, method: POST, data: 'a=1&secret=hush1'}":                 "data looks like a secret",
		`{type: tcp, port: 6379, send: "AUTH hush1\r\n"}`:                      "send looks like a secret",
		`{type: tcp, port: 6379, send: "${REDIS_PASSWORD}\r\n"}`:               "send holds the variable REDIS_PASSWORD",
	} {
		if got := warnings(check); !strings.Contains(got, want) || !strings.Contains(got, "write {file: PATH}") {
			t.Errorf("%s: got\n%swant %s", check, got, want)
		}
	}
	for _, check := range []string{
		`"http://{}:${PORT}/health/${SITE}?deep=1&format=json"`, "https://{}/api/v1/getServiceHealthStatus",
		`{type: http, method: POST, header: {Content-Type: application/json, X-Site: "${SITE}"}, data: '{"deep": true, "site": "${SITE}", "author": "me"}'}`,
		`{type: tcp, port: 25, send: "EHLO rota.example.org\r\n"}`, `{type: tcp, port: 80, send: "GET /health HTTP/1.0\r\nHost: a\r\n\r\n"}`,
		`{type: tcp, port: 6379, send: "PING\r\n", expect: PONG}`,
	} {
		if got := warnings(check); got != "" {
			t.Errorf("%s: warned of:\n%s", check, got)
		}
	}
}
