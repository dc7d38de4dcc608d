package config

import (
	"errors"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config/syntax"
)

const allTestKeys = `config: rota.yaml
nodes: {n1: ams, n2: {site: fra, voter: false}}
hosts: {web.example.net: [192.0.2.7, "2001:db8::7"]}
start: 2026-12-01T01:00:00Z
tests:
  - name: all keys
    steps:
      - 0s: down site:ams
      - 1.5s: {do: drain *, refused: true}
      - 1m: {expect: "*", answer: [], within: 1s, for: 1d, cached: true, client: gb, publisher: dns, node: n1, type: AAAA}
      - 1m: {expect: [WWW.example.org.], includes: "2001:DB8:0::7", excludes: [Web.example.net.], max_lost: 0%, max_share: {site:ams: 50%}, max_ttl: 30}
`

func withSteps(steps ...string) string {
	return "tests:\n- name: a\n  steps:\n  - " + strings.Join(steps, "\n  - ") + "\n"
}

func TestTestFileIsCanonical(t *testing.T) {
	f, err := ParseTests("t.yaml", []byte("\ufeff"+strings.ReplaceAll(allTestKeys, "\n", "\r\n")))
	if err != nil {
		t.Fatal(err)
	}
	steps := f.Tests[0].Steps
	if x := steps[3].Expect; x.Names[0].Text != "www.example.org." || x.Includes[0].Text != "2001:db8::7" || x.Excludes[0].Text != "web.example.net" {
		t.Errorf("%+v", x)
	}
	if steps[2].Expect.From.Area != "GB" || f.Nodes[1] != (TestNode{"n2", "fra", true}) {
		t.Errorf("%+v, %+v", steps[2].Expect.From, f.Nodes)
	}
}

func TestEachMistakeInATestFileIsOneError(t *testing.T) {
	good := withSteps("0s: {expect: a.b, answer: []}")
	for _, c := range [][2]string{
		{"", "it needs at least tests:"},
		{"tests: []", "1:8: tests is empty"},
		{"services: {}", "write rota test --config t.yaml"},
		{"nodes: {n1: {voter: false}}\n" + good, "at least one voter"},
		{"hosts: {a.b: 192.0.2.1, A.b.: 192.0.2.2}\n" + good, "host a.b appears twice"},
		{"start: 2026-12-01 01:00\n" + good, "with its offset"},
		{"steps: []\n" + good, "it belongs under tests"},
		{good + strings.TrimPrefix(good, "tests:\n"), `5:9: test "a" appears twice`},
		{withSteps("0s: down site:ams"), `2:9: test "a" expects nothing`},
		{withSteps("0s: {do: freeze, refused: false}"), "expects nothing"},
		{withSteps("0s: {expect: a.b, within: 1m}"), "4:9: the step expects nothing"},
		{withSteps("0s: {expect: a.b, max_share: {}}"), "max_share is empty"},
		{withSteps("0s: {expect: a.b, excludes: []}"), "excludes is empty"},
		{withSteps("0s: {expect: a.b, anwser: []}"), `did you mean "answer"?`},
		{withSteps("0s: {expect: *, answer: []}"), "needs quotes"},
		{withSteps("0s: {expect: a.b, answer: [], node: n1, publisher: p}"), "remove node or publisher"},
		{withSteps("0s: {expect: a.b, answer: [], refused: true}"), "either do and refused, or expect"},
		{withSteps("0s: {do: freeze, refused: no}"), "write false"},
		{withSteps("0s: down site: ams"), "remove the space"},
		{withSteps("10: freeze"), "write 10s"},
		{withSteps("down site:ams"), "4:5: a step has one key, its time"},
		{withSteps("{expect: a.b, answer: []}"), "a step has one key"},
		{withSteps("0s:\n    expect: a.b"), "a step has one key"},
		{withSteps("1m: freeze", "10s: thaw"), `5:5: step "10s" comes after one at 1m`},
		{withSteps("30d: {expect: a.b, answer: [], for: 2d}"), "more than 31d"},
	} {
		_, err := ParseTests("t.yaml", []byte(c[0]))
		if all, ok := errors.AsType[*syntax.Errors](err); !ok || len(all.Problems) != 1 || !strings.Contains(all.Problems[0].Error(), c[1]) {
			t.Errorf("%s\ngot %v\nwant %s", c[0], err, c[1])
		}
	}
}

func TestSchemaOfTestFiles(t *testing.T) {
	accepts := judgeBy(t, TestsSchema())
	if err := accepts(allTestKeys); err != nil {
		t.Error(err)
	}
	for _, step := range []string{"soon: freeze", "{0s: freeze, 1s: thaw}", "0s: {answer: []}", "0s: {expect: a.b, within: 5}", "0s: {expect: a.b, anwser: []}"} {
		if accepts(withSteps(step)) == nil {
			t.Errorf("the schema accepts %s", step)
		}
	}
}

func FuzzParseTests(f *testing.F) {
	f.Add([]byte(allTestKeys))
	f.Add([]byte(`{"tests": [{"name": "a", "steps": [{"0s": {"do": "thaw", "refused": "x"}}]}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := ParseTests("t.yaml", text)
		if err == nil && (len(file.Tests) == 0 || len(file.Tests[0].Steps) == 0) {
			t.Error("accepted without a step")
		}
	})
}
