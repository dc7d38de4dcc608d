package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// The process remembers the values of secret variables, so each test here uses values that no other test has.

func parseWithVariables(t *testing.T, file string, namesAndValues ...string) *Config {
	t.Helper()
	o := options(nil)
	o.Env = environment(namesAndValues...)
	c, err := Parse("/etc/rota/rota.yaml", []byte(file), o)
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	return c
}

func firstTarget(c *Config) rota.Target {
	e := c.Services.Services()[0].Endpoints[0]
	return e.Target(e.Checks[0])
}

func withCheck(check string) string { return with("endpoints: [192.0.2.1]\ncheck: " + check) }

// everyOutput joins all forms in which the first check of a configuration is shown.
func everyOutput(t *testing.T, c *Config) string {
	t.Helper()
	target := firstTarget(c)
	shown, err := json.Marshal(target.Check.Shown())
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join([]string{
		string(shown), string(c.Effective()), string(target.ID.Shown()), target.ID.Question(),
		text.Hide(fmt.Sprintf("down (%s) at %s.", target.Check.Name, target.ID)),
		parse(t, withCheck("tcp://{}:80")).Diff(c).Text(),
	}, "\n")
}

func TestSecretVariableIsHiddenInChecks(t *testing.T) {
	for i, file := range []string{
		withCheck(`"http://{}/health/${TOKEN}"`),
		withCheck(`{type: http, path: "/health/a${TOKEN}b"}`),
		withCheck(`{type: http, path: "/?code=${TOKEN}&user=${AUTH_USER}"}`),
		withCheck(`{type: http, header: {X-Health: "Code ${TOKEN}"}}`),
		withCheck(`{type: http, expect_header: {X-Health: "${TOKEN}"}}`),
		withCheck(`{type: http, body: "${TOKEN}"}`),
		withCheck(`{type: http, body_not: "${TOKEN}"}`),
		withCheck(`{type: http, json: {/code: "${TOKEN}"}}`),
		withCheck(`{type: tcp, port: 1, greeting: "${TOKEN}"}`),
		withCheck(`{type: tcp, port: 1, expect: "${TOKEN}"}`),
		withCheck("web") + "\n" + `checks: {web: "http://{}/${TOKEN}"}`,
		withCheck("web") + "\n" + `checks: {web: {type: http, path: "/${TOKEN}"}}`,
		withCheck(`{use: web, path: "/${TOKEN}"}`) + "\n" + `checks: {web: "http://{}/"}`,
	} {
		// One value is too short to search for, and one ends like a sentence.
		for _, form := range []string{"qz%c-tulip", "qz%c", "qz%c-orchid!"} {
			value := fmt.Sprintf(form, 'a'+i)
			c := parseWithVariables(t, file, "TOKEN", value, "AUTH_USER", "daisy-user")
			if out := everyOutput(t, c); strings.Contains(out, "qz") {
				t.Errorf("%s shows %s:\n%s", file, value, out)
			}
			// Other nodes and stored verdicts know a check by its name and its id.
			written := strings.NewReplacer("${TOKEN}", value, "${AUTH_USER}", "daisy-user").Replace(file)
			got, want := firstTarget(c), firstTarget(parse(t, written))
			if got.ID != want.ID || got.Check.Name != want.Check.Name || !strings.Contains(string(got.ID), value) {
				t.Errorf("the check %q has the id %s, want %q and %s", got.Check.Name, got.ID, want.Check.Name, want.ID)
			}
		}
	}
}

func TestSecretVariableIsHiddenInIdleChecksAndUplink(t *testing.T) {
	const file = `
checks: {idle: {type: http, path: "/${A_TOKEN}"}}
vantage: {uplink: {checks: ["http://192.0.2.9/${B_TOKEN}"]}}`
	c := parseWithVariables(t, file, "A_TOKEN", "lily-idle", "B_TOKEN", "lily-uplink")
	if out := string(c.Effective()); strings.Contains(out, "lily") {
		t.Errorf("the effective configuration is\n%s", out)
	}
}

func TestChangedVariableIsNoticedButNotShown(t *testing.T) {
	file := withCheck(`{type: http, path: "/health/${TOKEN}"}`)
	old, next := parseWithVariables(t, file, "TOKEN", "poppy-old"), parseWithVariables(t, file, "TOKEN", "poppy-new")
	if got := old.Diff(next).Text(); !strings.Contains(got, "~ path: *** (the secret differs)") || strings.Contains(got, "poppy") {
		t.Errorf("got\n%s", got)
	}
	if got := firstTarget(old).Check.Secrets(); !slices.Equal(got, []string{"poppy-old"}) {
		t.Errorf("a probe searches the answers for %q", got)
	}
}

func TestSecretVariableHidesNothingElse(t *testing.T) {
	const check = `{type: http, host: "${AUTH_HOST}", path: "/${PAGE}/${AUTH_REALM}", header: {X-Version: "${AUTH_VERSION}"}}`
	c := parseWithVariables(t, withCheck(check),
		"AUTH_HOST", "aster.example.org", "PAGE", "aster-page", "AUTH_REALM", "violet", "AUTH_VERSION", "v97")
	if got, want := firstTarget(c).ID.Question(), "http://192.0.2.1:80/aster-page/*** host aster.example.org"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, s := range []string{"violet.example.org is up", "https://violet.example.org/v97/health", "v97"} {
		if got := text.Hide(s); got != s {
			t.Errorf("%s is shown as %s", s, got)
		}
	}

	// What a file may contain, and which checks a request may use, does not depend on the variables of other checks.
	other := parse(t, withCheck(`{type: http, path: /violet, header: {X-Version: v97}}`))
	if len(other.Warnings) > 0 {
		t.Errorf("a check without variables has the warnings %v", other.Warnings)
	}
	if other.isPrivate(&rota.Check{Kind: rota.KindHTTP, Path: "/violet"}) {
		t.Error("a check without variables must be offered")
	}
}

func TestSecretVariableLeavesOtherChecksVisible(t *testing.T) {
	const file = `dns: {zones: {example.org: {ns: [ns.example.net]}}}
services:
  a.example.org: {endpoints: [192.0.2.1], check: {type: http, path: /peony-z}}
  b.example.org: {endpoints: [192.0.2.1], check: {type: http, path: "${AUTH_PATH}"}}
  c.example.org: {endpoints: [192.0.2.1], check: "http://{}/peony-/v1"}
  d.example.org: {endpoints: [192.0.2.1], check: {type: tcp, port: 1, expect: "code ${PIN_TOKEN}"}}`
	c := parseWithVariables(t, file, "AUTH_PATH", "/peony-", "PIN_TOKEN", "8642")
	if out := string(c.Effective()); !strings.Contains(out, "/peony-z") || !strings.Contains(out, "/peony-/v1") {
		t.Errorf("the effective configuration is\n%s", out)
	}
	for path, want := range map[string]string{
		"/peony-z":    "/peony-z",
		"/peony-/v1":  "/peony-/v1",
		"/peony-":     "/***",
		"/old/peony-": "/old/***", // as in an event of an earlier configuration
	} {
		const sentence = "down (http://192.0.2.1:80%s)."
		if got := text.Hide(fmt.Sprintf(sentence, path)); got != fmt.Sprintf(sentence, want) {
			t.Errorf("%s is shown as: %s", path, got)
		}
	}
	if got := firstTarget(c).Check.Secrets(); len(got) > 0 {
		t.Errorf("a check without variables searches its answers for %q", got)
	}
	if got := text.HideVariables(`the answer lacks "code 8642"`); got != `the answer lacks "***"` {
		t.Errorf("a reason is shown as: %s", got)
	}
}

func TestPathOfAWebhookPublisherIsHidden(t *testing.T) {
	const file = `publish:
  hook: {type: webhook, url: "https://hooks.example.org/crocus-old", secret: ` + secret64 + `}
  pdns: {type: powerdns, url: "https://pdns.example.org/prefix", token: ` + secret64 + `}`
	old, next := parse(t, file), parse(t, strings.Replace(file, "crocus-old", "crocus-new", 1))
	out := string(old.Effective()) + old.Diff(next).Text()
	for _, want := range []string{"~ publish.hook.url: https://hooks.example.org/*** (the secret differs)", "pdns.example.org/prefix"} {
		if !strings.Contains(out, want) || strings.Contains(out, "crocus") {
			t.Errorf("want %q and no path of the webhook in\n%s", want, out)
		}
	}
	if got := said(problems(t, strings.Replace(file, "crocus-old", "***", 1))); !strings.Contains(got, "${WEBHOOK_URL}") {
		t.Errorf("a hidden path is refused with: %s", got)
	}
	const url = "https://hooks.example.org/crocus-old"
	advised := parseWithVariables(t, strings.Replace(file, url, "${WEBHOOK_URL}", 1), "WEBHOOK_URL", url)
	if got := string(advised.Effective()); got != string(old.Effective()) {
		t.Errorf("with the advised variable, the configuration is\n%s", got)
	}
	if got := fmt.Sprint(problems(t, strings.Replace(file, "https://hooks", "http://hooks", 1))); strings.Contains(got, "crocus") {
		t.Errorf("an error shows the path: %s", got)
	}
}

func TestVariablesAndSecretTextsSurviveAReload(t *testing.T) {
	const file = `
dns: {zones: {example.org: {ns: [ns.example.net]}}}
checks: {web: "http://{}/health/${HEALTH_TOKEN}"}
services:
  a.example.org: {endpoints: [192.0.2.1], check: web}
  b.example.org: {endpoints: [192.0.2.1], check: {type: tcp, port: 7, send: "hello ${HEALTH_TOKEN}${SUFFIX}"}}
  c.example.org: {endpoints: [192.0.2.1], check: "http://{}/public"}
`
	path := filepath.Join(t.TempDir(), "rota.yaml")
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"HEALTH_TOKEN": "larkspur"}
	lookup := func(name string) (string, bool) { return env[name], true }
	r := NewReader(path, Options{Checks: probe.Kinds(), HostName: "a", perPart: 1, Env: lookup})
	for range 3 {
		c, err := r.Load()
		if err != nil {
			t.Fatal(err)
		}
		// Nodes store this hash, so a release must not change it.
		if want := (Variables{Hash: "c73edfaa226869d048259a3984127091afe53eb90588048b405ce9c160ce34db", Empty: 1}); c.Variables != want {
			t.Errorf("got %+v, want %+v", c.Variables, want)
		}
		if got := strings.Join(slices.Sorted(maps.Keys(c.SecretTexts)), ", "); got != "/health/larkspur, hello larkspur" {
			t.Errorf("the secret texts are %s", got)
		}
	}
}

// `rota reload --dry-run` shows the checks in force, which another node may have read with another value.
func TestSentTextOfAnotherNodeIsHidden(t *testing.T) {
	const secret, public = "hello foxglove", "hello world"
	text.RememberText(secret, "foxglove")
	for sent, want := range map[string]string{secret: text.Hidden, public: public} {
		shown := new(Config).shownCheck(&rota.Check{Data: sent, Send: sent})
		if shown.Data != want || shown.Send != want {
			t.Errorf("%q is shown as the data %q, and as the sent text %q", sent, shown.Data, shown.Send)
		}
	}
}
