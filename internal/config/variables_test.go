package config

import (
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
