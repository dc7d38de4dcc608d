package config

import (
	"strings"
	"testing"
)

func TestIdlePatterns(t *testing.T) {
	for check, want := range map[string]string{
		`{type: http, body: "${EMPTY}"}`:                    "body accepts any text, because the variable EMPTY is empty",
		`{type: http, body: "ok|${EMPTY}"}`:                 "body accepts any text",
		`{type: http, body_not: "${EMPTY}"}`:                "body_not is empty, because the variable EMPTY is empty",
		`{type: http, expect_header: {X-A: "${EMPTY}"}}`:    "expect_header X-A accepts any text",
		`{type: tcp, port: 25, greeting: "^${EMPTY}"}`:      "greeting accepts any text",
		`{type: tcp, port: 25, expect: "${EMPTY}"}`:         "expect accepts any text",
		`{type: tcp, port: 25, expect_hex: "${EMPTY}"}`:     "expect_hex is empty",
		`{type: dns, query: a.example, expect: "${EMPTY}"}`: "expect accepts any text",
		`{type: grpc, port: 50, service: "${EMPTY}"}`:       "service is empty",
		`{type: http, body_not: "${LINE}"}`:                 "body_not ends with a line feed",
		"\n  type: http\n  body_not: |\n    error":          "body_not ends with a line feed",
		"\n  type: http\n  body_not: >\n    error":          "body_not ends with a line feed",
		`{type: http, body_not: "Sto\u0308rung"}`:           "a separate accent",

		`{type: http, body_not: Störung}`:           "",
		`{type: http, body: "${WORD}"}`:             "",
		`{type: http, body: "ok${EMPTY}"}`:          "",
		`{type: http, body: "^${EMPTY}$"}`:          "",
		`{type: http, body: ""}`:                    "",
		`{type: http, expect_header: {X-A: ""}}`:    "",
		`{type: http, body_not: "error\n"}`:         "",
		"\n  type: http\n  body_not: |-\n    error": "",
	} {
		o := options(tree{})
		o.Env = environment("EMPTY", "", "WORD", "ok", "LINE", "error\n")
		c, err := Parse("rota.yaml", []byte(with("endpoints: [192.0.2.1]\ncheck: "+check)), o)
		if err != nil {
			t.Errorf("%s: %v", check, err)
			continue
		}
		v := c.Services.Services()[0]
		for _, got := range []string{said(c.Warnings), c.IdlePattern(v.Name, v.Endpoints[0].Checks[0].Check)} {
			if !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%s: got %q, want %q", check, got, want)
			}
		}
	}
}

func TestIdlePatternsStayWithTheirServices(t *testing.T) {
	const path, text = "/etc/rota/rota.yaml", `dns: {zones: {example.org: {ns: [ns.example.net]}}}
checks:
  web: {type: http}
  idle: {type: http, body: "${EMPTY}"}
services:
  fine-plain.example.org: {endpoints: [192.0.2.1], check: web}
  fine-replaced.example.org: {endpoints: [192.0.2.1], check: {use: idle, body: ok}}
  idle-first.example.org: {endpoints: [192.0.2.1], check: idle}
  idle-second.example.org: {endpoints: [192.0.2.1], check: idle}
  idle-replaced.example.org: {endpoints: [192.0.2.1], check: {use: web, body: "${EMPTY}"}}
  idle-block.example.org:
    endpoints: [192.0.2.1]
    check:
      type: http
      body_not: |
        error
`
	o := options(tree{path: text})
	o.Env, o.perPart = environment("EMPTY", ""), 1
	reader := NewReader(path, o)
	for reading := range 2 { // the second reading reuses parts
		c, err := reader.Load()
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range c.Services.Services() {
			got := c.IdlePattern(v.Name, v.Endpoints[0].Checks[0].Check)
			if (got != "") != strings.HasPrefix(v.Name.Short(), "idle") {
				t.Errorf("reading %d, %s: %q", reading, v.Name, got)
			}
		}
	}
}
