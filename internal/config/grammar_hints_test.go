package config

import (
	"strings"
	"testing"
)

func TestHabitsThatAreErrors(t *testing.T) {
	for in, want := range map[string]string{
		with("endpoints: [${WEB}]"):      `4:17: this value needs quotes, because { has a meaning in YAML (write it like "${NAME}")`,
		"dns:\n  listen: [::1]:53":       `2:11: this value needs quotes, because [`,
		"dns:\n  listen: [[::1]:53]":     `2:12: this value needs quotes, because [`,
		"services:\n  *.example.org: {}": `2:3: this value needs quotes, because *`,
		"services:\n  @: {}":             `2:3: this value needs quotes, because @`,
		"services: *typo":                "unknown anchor",
		with("endpoints: [2001:db8::]"):  `needs quotes: "2001:db8::"`,
		with("endpoints: [{{ web }}]"):   "template",
		with("endpoints: []\nttl = 30"):  "5:5: this line has no key",

		"services: {'@': {}}":                      "write the zone's name",
		"services: {'https://a.test': {}}":         "is a URL",
		with("endpoints: [$WEB]"):                  `a variable is written "${NAME}"`,
		with("endpoints: ['${WEB:-a}']"):           "without a default",
		with("endpoints: [192.0.2.1; 192.0.2.2;]"): "write [192.0.2.1, 192.0.2.2]",
		with("endpoints: [192.0.2.1 backup]"):      "{address: 192.0.2.1, ",
		with("ttl: 1H"):                            "write 1h",
		with("timeout: 2000"):                      "2000ms",
		"api: {listen: '*:80'}":                    `write ":80"`,
		"api: {listen: '::1@80'}":                  `write "[::1]:80"`,
		"services: [{name: a}]":                    "without a hyphen",
		"dns: {zones: {a.test: {records: db.a}}}":  "write {file: db.a}",
		"notify: [{type: telegram, chat_id: 1}]":   "(write chat)",
		"notify: {type: slack}":                    "with a hyphen",

		"ttl: 30":                                "(it belongs under defaults or discover)",
		"a.test: {endpoints: [192.0.2.1]}":       "directly under services",
		with("on_all_down: all"):                 "(it belongs under safety)",
		with("dry_run: true"):                    "(it belongs under publish.NAME)",
		with("notify: []"):                       "(it belongs under dns.zones.NAME.transfer or at the top level)",
		with("check: {type: tcp, method: GET}"):  "of type http/https",
		with("check: {type: tcp, inter: 2s}"):    "(write interval)",
		with("endpoints: [{address:192.0.2.1}]"): "a space after address",
		with("policy: {nonsense: 1}"):            "(want pick, answers, slow_start, families, failback, without_leader, expect_up, place, stay, balance or spill_above)",
	} {
		if got := said(problems(t, in)); !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}

func TestMistakesWithAStandby(t *testing.T) {
	const (
		two  = "endpoints:\n  - 192.0.2.1\n  - 192.0.2.2"
		form = "{address: 192.0.2.2, priority: 2}"
	)
	for in, want := range map[string]string{ // an empty want: the error must not show an endpoint
		with(two + "\n    priority: 2"):                          "7:9: priority cannot follow a list entry that is only a value (replace both lines with - " + form,
		with(two + " # spare\n\n    priority: 2 # later"):        form,
		with(two + "\n  priority: 2"):                            form,
		with(two + "\n    standby: true"):                        form,
		with(two + "\n    weight: 5"):                            "{address: 192.0.2.2, weight: 5}",
		with(two + ":\n      priority: 2"):                       form,
		with("endpoints:\n- '2001:db8::'\n  priority: 3"):        `{address: "2001:db8::", priority: 3}`,
		with(two + "\npriority: 2"):                              "{address: ADDRESS, priority: 2}",
		with("endpoints: [192.0.2.1]\nstandby: 192.0.2.2"):       form,
		with("endpoints: [192.0.2.1]\nbackup: [192.0.2.2]"):      "{address: ADDRESS, priority: 2}",
		with("endpoints: [{address: 192.0.2.2, standby: true}]"): "priority: 2}",
		with(two + "\n  ttl: 30"):                                "",
		with(two + "\npublish:\n  - bind\n    priority: 2"):      "",
		"backup: daily": "",
	} {
		got := said(problems(t, in))
		if !strings.Contains(got, want) || want == "" && strings.Contains(got, "{address") {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}

func TestRecordTypesAreShownByName(t *testing.T) {
	c := parse(t, zoneOf("x 60 CAA 0 issue \"a.test\"\nx 90 CAA 0 issue \"b.test\""))
	if got := said(c.Warnings); !strings.Contains(got, "x.example.org CAA have different TTLs") {
		t.Errorf("got %s", got)
	}
	if got := string(c.Effective()); !strings.Contains(got, "IN CAA 0 issue") {
		t.Errorf("got %s", got)
	}
}

func TestHabitsThatAreValid(t *testing.T) {
	const checked = "check: tcp://{}:80\nendpoints: "
	for in, want := range map[string]string{
		"dns: {zones: {a.test: {ns: [ns1]}}}": `"ns1" is taken as a top-level domain`,
		"dns: {zones: {lan: {ns: [ns1., localhost]}}}\nservices: {lan: {endpoints: [web1], check: 'tcp://{}:80'}}": "",
		"dns: {zones: {a.test: {ns: [b.test], soa: {rname: root}}}}":                                               `"root" is taken`,
		"services: {www: {endpoints: [192.0.2.1], publish: 'rfc2136://192.0.2.53'}}":                               `"www" is taken`,
		with(checked + "[192.0.2.1]\nsafety: {on_all_down: fallback, fallback: {cname: sorry}}"):                   `"sorry" is taken`,
		with(checked + "[192.0.2.1-5]"):                                                               "looked up as a host name",
		with(checked + "[192.0.2.1, 192.0.2.1.example.net]"):                                          "",
		"notify: [{type: slack, url: 'https://a.test', match: shop}]\n" + with(checked+"[192.0.2.1]"): `"shop" matches no service`,
		"notify: [{type: slack, url: 'https://a.test', match: '*'}]\n" + with(checked+"[192.0.2.1]"):  "",
		"node: {data_dir: ~/rota}":                                                                    "~ is not replaced",
		"node: {data_dir: $HOME/rota}":                                                                "without braces",
		"notify: [{type: webhook, url: 'https://a.test', token: 'file:/token'}]":                      "taken as the secret itself",
	} {
		if got := said(parse(t, in).Warnings); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}

// Web pages and word processors change characters. What becomes another name is refused, and what may be meant is said.
func TestLookalikes(t *testing.T) {
	for in, want := range map[string]string{
		"endpoints: [\u201c192.0.2.1\u201d]":       "holds a typographic quote, U+201C: write 192.0.2.1",
		"endpoints: [192.0.2.1\u00a0]":             "holds a no-break space, U+00A0: write 192.0.2.1",
		"endpoints: [srv\u20131.example.net]":      "holds a dash, U+2013, where only a hyphen can stand: write srv-1.example.net",
		"zone: \u201cexample.org\u201d":            `typographic quote, U+201C: write "example.org"`,
		"zone: example.org\u00a0":                  `holds a no-break space, U+00A0: write "example.org"`,
		"check: 'https://{}/health\u200b'":         "holds a zero width space, U+200B",
		"check: {type: http, path: /health\u00a0}": "holds a no-break space, U+00A0",
	} {
		if !strings.HasPrefix(in, "endpoints") {
			in = "endpoints: [192.0.2.1]\n" + in
		}
		if got := said(problems(t, with(in))); !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
	for in, want := range map[string]string{
		"\u201cOK\u201d": "a typographic quote, U+201C, is no quote in YAML", "OK\u200b": "a zero width space, U+200B, is part of this text", "'\u201cOK\u201d'": "", "déjà": "",
	} {
		got := said(parse(t, with("endpoints: [192.0.2.1]\ncheck: {type: tcp, port: 80, expect: "+in+"}")).Warnings)
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}
