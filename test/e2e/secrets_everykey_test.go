//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// everySecret has the word HUSH in the keys that can hold a secret. REFUSER is a web server that refuses everything, and
// PLUGIN is a program that repeats its arguments. It fails if its first argument is a file that exists.
const everySecret = `
node: {name: e2e, site: here, data_dir: DATA}
log: {level: debug}
api:
  listen: "127.0.0.1:API"
  dashboard: {anonymous: local}
  tokens: [{name: ops, role: admin, token: HUSH}]
  proxy: {secret: HUSH, roles: {staff: viewer}}
dns: {listen: "DNS", zones: {lb.test: {ns: [ns1.lb.test], records: "ns1 60 IN A 127.0.0.1", dnssec: {key: {file: DIR/key}}}}}
defaults: {interval: 1s, fast_interval: 50ms, fall: 1, rise: 1}
keys: {k: {algorithm: hmac-sha256, secret: HUSH}}
publish:
  script: {type: exec, command: [PLUGIN, /, HUSH], zones: [other.test], proof: off}
  replying: {type: exec, command: [DIR/replier, HUSH], zones: [other.test], proof: off}
  file: {type: zonefile, path: DIR/zone, reload: [PLUGIN, /, HUSH]}
  bind: {type: nsupdate, command: [PLUGIN, /, HUSH], servers: "REFUSER", key: k}
  knot: {type: knsupdate, command: [PLUGIN, /, HUSH], servers: "REFUSER", key: k}
  hook: {type: webhook, url: "http://REFUSER/HUSH", secret: HUSH, zones: [other.test], proof: off}
  pdns: {type: powerdns, url: "http://REFUSER", token: HUSH, zones: [other.test], proof: off}
  autodns: {type: autodns, user: me, password: HUSH, context: 4, PROXY}
  azure: {type: azure, subscription: a, resource_group: b, tenant: c, client_id: d, client_secret: HUSH, PROXY}
  cloudflare: {type: cloudflare, token: HUSH, PROXY}
  desec: {type: desec, token: HUSH, PROXY}
  digitalocean: {type: digitalocean, token: HUSH, PROXY}
  dynu: {type: dynu, token: HUSH, PROXY}
  google:
    {type: google, project: p, PROXY,
     credentials: '{"type": "authorized_user", "client_id": "me", "client_secret": "HUSH", "refresh_token": "HUSH"}'}
  hetzner: {type: hetzner, token: HUSH, PROXY}
  ovh: {type: ovh, application_key: me, application_secret: HUSH, consumer_key: HUSH, PROXY}
  route53: {type: route53, access_key: me, secret_key: HUSH, PROXY}
notify:
  - {name: failing, type: command, command: [PLUGIN, /, HUSH], on: all, wait: 1s}
  - {name: working, type: command, command: [/bin/sh, -c, "cat >>DIR/messages", HUSH], on: [service_degraded], match: down.lb.test, wait: 1s}
  - {type: webhook, url: "http://REFUSER/HUSH", token: HUSH, secret: HUSH, header: {X-Token: HUSH}, on: all, wait: 1s}
  - {type: alertmanager, url: "http://REFUSER/HUSH", header: {X-Token: HUSH}, token: HUSH}
  - {type: ntfy, url: "http://REFUSER/HUSH", header: {X-Token: HUSH}, token: HUSH}
  - {type: pagerduty, url: "http://REFUSER/HUSH", header: {X-Token: HUSH}, token: HUSH}
  - {type: slack, url: "http://REFUSER/HUSH", header: {X-Token: HUSH}}
  - {type: teams, url: "http://REFUSER/HUSH", header: {X-Token: HUSH}}
  - {type: telegram, url: "http://REFUSER/HUSH", header: {X-Token: HUSH}, token: HUSH, chat: "1"}
  - {type: email, server: "REFUSER", from: a@lb.test, to: b@lb.test, user: me, password: HUSH}
checks:
  idle: {type: exec, command: [PLUGIN, /none, HUSH]}
  named: {type: exec, command: [PLUGIN, /none, --password=HUSH]}
services:
  plain.lb.test:
    endpoints: [127.0.0.1]
    checks:
      - {type: exec, command: [plugin, /none, HUSH]}
      - {type: exec, command: [plugin, /, HUSH], role: observe}
  down.lb.test:
    endpoints: [127.0.0.1, 127.0.0.2]
    checks: [named, {type: exec, command: [plugin, "DIR/{}", HUSH]}]
  placed.lb.test:
    endpoints: [127.0.0.1]
    checks:
      - {type: http, port: WEB, path: "/?token=HUSH", method: POST, data: password=HUSH, header: {X-Api-Key: HUSH}}
      - {type: http, port: WEB, path: /basic, auth: {user: me, password: {file: DIR/password}}}
      - {type: http, port: WEB, path: /bearer, auth: {bearer: {file: DIR/token}}}
      - {type: tcp, port: LINE, send: "AUTH HUSH\n", expect: up}
  www.other.test: {endpoints: [127.0.0.1], publish: [script, replying, hook, pdns]}
`

// planted finds a secret of plantSecrets, even if its end is cut off.
var planted = regexp.MustCompile(`hush\d{4}`)

// plantSecrets replaces each HUSH by a secret with a number of its own, which is also valid as base64.
func plantSecrets(config string) string {
	for number := 0; strings.Contains(config, "HUSH"); number++ {
		config = strings.Replace(config, "HUSH", fmt.Sprintf("hush%04d%s", number, strings.Repeat("word", 9)), 1)
	}
	return config
}

// No output has a secret that is written in the configuration. Two checks that then look the same keep their own votes.
func TestNoKeyShowsItsSecret(t *testing.T) {
	testhelp.Parallel(t)
	dir, api := t.TempDir(), peers.FreePort(t)
	web, _ := echoHTTP(t)
	line, _ := echoTCP(t)
	refuser := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(refuser.Close)
	write := func(name, content string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("plugin", "#!/bin/sh\necho \"called with $2\" >&2\ntest ! -e \"$1\"\n")
	write("replier", `#!/bin/sh
printf '{"error": {"code": "denied", "text": "refused %s", "advice": "change %s"}}' "$1" "$1"`)
	write("key", "Private-key-format: v1.3\nAlgorithm: 15 (ED25519)\nPrivateKey: hush9999"+strings.Repeat("A", 35)+"=\n")
	write("password", "hush9998")
	write("token", "hush9997")
	config := strings.NewReplacer(
		"PROXY", `proxy: "http://me:HUSH@REFUSER"`,
		// The name of an unnamed check is cut off after 80 bytes, so here the secret comes before the long paths.
		"[plugin, ", `[env, "A=HUSH", PLUGIN, `,
	).Replace(everySecret)
	config = plantSecrets(strings.NewReplacer(
		"PLUGIN", filepath.Join(dir, "plugin"), "DIR", dir, "REFUSER", refuser.Listener.Addr().String(),
		"API", fmt.Sprint(api), "WEB", fmt.Sprint(web), "LINE", fmt.Sprint(line),
	).Replace(config))
	n := newNode(t, config)
	n.start()
	says := func(want string, command ...string) {
		t.Helper()
		eventually(t, fmt.Sprintf("rota %q says %q", command, want), func() bool {
			out, _ := n.try(command...)
			return strings.Contains(out, want)
		})
	}
	says("up by 1 of 1", "explain", "down.lb.test/127.0.0.2", "-o", "json")
	write("127.0.0.2", "")
	says("(exec env ***: exit 1: called with ***)", "get", "changes", "-o", "json")
	says("127.0.0.2", "get", "incidents")
	messages := func() string {
		content, _ := os.ReadFile(filepath.Join(dir, "messages"))
		return string(content)
	}
	says("refused ***", "status", "-o", "json")
	eventually(t, "a receiver is told", func() bool { return strings.Contains(messages(), "127.0.0.2") })

	t.Run("votes", func(t *testing.T) {
		out := n.rota("explain", "plain.lb.test", "-v")
		_, checks, _ := strings.Cut(out, "  check  ")
		passing, failing, _ := strings.Cut(checks, "  check  ")
		if strings.Contains(passing, "exit 1") || !strings.Contains(failing, "exit 1") {
			t.Errorf("only the second check fails, but rota says\n%s", out)
		}
	})
	outputs := everyAnswer(t, n, fmt.Sprintf("http://127.0.0.1:%d", api))
	t.Run("pages", func(t *testing.T) {
		if all, paged := targetsInPages(t, n, 0), targetsInPages(t, n, 1); len(all) != 10 || !slices.Equal(all, paged) {
			t.Errorf("the targets are\n%q\nand in pages\n%q", all, paged)
		}
	})
	incident := "incidents/" + strings.Fields(n.rota("get", "incidents", "-o", "name"))[0]
	for _, path := range []string{"", "events", incident, "cluster", "services/plain.lb.test", "services/down.lb.test"} {
		outputs["the page /"+path] = pageText(t, fmt.Sprintf("http://127.0.0.1:%d/%s", api, path))
	}

	old := filepath.Join(dir, "old.yaml")
	if err := os.Rename(n.config, old); err != nil {
		t.Fatal(err)
	}
	n.write(strings.ReplaceAll(config, "word"+"word", "next"+"next"))
	commands := [][]string{
		{"status", "-v"},
		{"status", "down.lb.test"},
		{"explain", "down.lb.test", "-v"},
		{"events", "-v"},
		{"check", "plain.lb.test", "--last", "-v"},
		{"check", "plain.lb.test", "-v", "--config", n.config},
		{"check", "down.lb.test", "-o", "json", "--config", n.config},
		{"config", "show", "--effective", "--config", n.config},
		{"config", "diff", old, n.config},
		{"config", "diff", old, n.config, "-o", "json"},
		{"validate", "--config", n.config},
		{"doctor", "--config", n.config},
		{"reload"},
		{"events", "-o", "json"},
	}
	things := regexp.MustCompile(`rota get (\S+\|\S+)`).FindStringSubmatch(n.rota("get", "--help"))
	for thing := range strings.SplitSeq(things[1], "|") {
		commands = append(commands, []string{"get", thing, "-o", "wide"})
	}
	for _, command := range commands {
		out, err := n.try(command...)
		if err != nil && err.Error() == "exit status 2" {
			t.Errorf("rota %q is no valid command: %s", command, out)
		}
		outputs["rota "+strings.Join(command, " ")] = out
	}
	n.stop()
	outputs["the log"], outputs["the messages"] = n.log.String(), messages()

	for where, out := range outputs {
		isBackup := strings.Contains(where, "cluster/snapshot") // it contains the configuration
		if at := planted.FindStringIndex(out); at != nil && !isBackup {
			t.Errorf("%s has a secret: …%s…", where, out[max(0, at[0]-200):at[1]])
		}
	}
}

// targetsInPages returns the id and the verdict of each target, from pages with limit items.
func targetsInPages(t *testing.T, n *node, limit int) (targets []string) {
	t.Helper()
	for after := ""; len(targets) < 100; {
		var page struct {
			Items []struct{ Target, Verdict string }
			Next  string
		}
		if err := n.get(fmt.Sprintf("/api/v1/checks?limit=%d&after=%s", limit, url.QueryEscape(after)), &page); err != nil {
			t.Fatal(err)
		}
		for _, item := range page.Items {
			targets = append(targets, item.Target+" "+item.Verdict)
		}
		if after = page.Next; after == "" {
			break
		}
	}
	return targets
}

func pageText(t *testing.T, address string) string {
	t.Helper()
	response, err := http.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Errorf("%s: %s, %v", address, response.Status, err)
	}
	return string(body)
}
