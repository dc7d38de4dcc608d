//go:build linux

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Secrets of the configuration below: one that only its place or a name gives away, one that looks like a token, and one that stands in files.
const (
	plainSecret  = "sesame"
	randomSecret = "q7Z9x2W4v6T8s1R3"
	placedSecret = "orchid"
)

// variableSecret is the value of ${HEALTH_TOKEN}. Only the name of the variable says that it is secret.
const variableSecret = "marigold"

// echoHTTP starts an HTTP server that repeats each request in the header and the body of its answer, and stores it. Requests below /down get
// an error.
func echoHTTP(t *testing.T) (port int, heard func() string) {
	t.Helper()
	var mu sync.Mutex
	var all strings.Builder
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		said := r.URL.String() + " " + r.Header.Get("X-Api-Key") + r.Header.Get("X-Other") + r.Header.Get("Cookie") + " " + string(body)
		mu.Lock()
		all.WriteString(said + "\n")
		mu.Unlock()
		w.Header().Set("X-Asked", strings.TrimSpace(said))
		if strings.HasPrefix(r.URL.Path, "/down") {
			w.Header().Set("Location", "http://elsewhere.example"+r.URL.String())
			w.WriteHeader(http.StatusFound)
		}
		_, _ = io.WriteString(w, said)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().(*net.TCPAddr).Port, func() string {
		mu.Lock()
		defer mu.Unlock()
		return all.String()
	}
}

// echoTCP starts a TCP server that repeats each line after "up ".
func echoTCP(t *testing.T) (port int, heard func() string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	var mu sync.Mutex
	var all strings.Builder
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				line, _ := bufio.NewReader(c).ReadString('\n')
				mu.Lock()
				all.WriteString(line)
				mu.Unlock()
				_, _ = io.WriteString(c, "up # "+line)
			}()
		}
	}()
	return l.Addr().(*net.TCPAddr).Port, func() string {
		mu.Lock()
		defer mu.Unlock()
		return all.String()
	}
}

// A secret in a check is sent to the endpoint but never shown: not by the API with or without a token, nor in events, metrics, the log and the
// output of commands. A secret from a file is not even in the data directory or a backup.
func TestSecretsOfChecksAreNotShown(t *testing.T) {
	testhelp.Parallel(t)
	web, asked := echoHTTP(t)
	line, said := echoTCP(t)
	api := peers.FreePort(t)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"path": "/placed?token=" + placedSecret + "1\n", "key": placedSecret + "2\r\n", "data": `{"password": "` + placedSecret + `3"}`, "login": "AUTH " + placedSecret + "4\r\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n := newNode(t, strings.NewReplacer("WEB", fmt.Sprint(web), "LINE", fmt.Sprint(line), "API", fmt.Sprint(api), "DIR", dir, "PLAIN", plainSecret, "RANDOM", randomSecret).Replace(`
node: {name: e2e, site: here, data_dir: DATA}
log: {level: debug}
api: {listen: "127.0.0.1:API", dashboard: {anonymous: local}} # what readers without a token see is tested too
dns: {listen: "DNS", zones: {lb.test: {ns: [ns1.lb.test], records: "ns1 60 IN A 127.0.0.1"}}}
defaults: {interval: 500ms, fast_interval: 50ms, fall: 1, rise: 1}
services:
  plain.lb.test:
    endpoints: [127.0.0.1]
    checks:
      - "http://{}:WEB/named?a=1&token=PLAIN&b=RANDOM"
      - {type: http, port: WEB, path: /hooks/RANDOM/x, method: POST, data: "${SENT_VARIABLE}", header: {X-Api-Key: PLAIN, X-Other: RANDOM}}
      - {type: tcp, port: LINE, send: "${SENT_VARIABLE}\n", expect: up}
      - {type: agent-check, port: LINE, send: "RANDOM\n"}
  placed.lb.test:
    endpoints: [127.0.0.1]
    checks:
      - {type: http, port: WEB, path: {file: DIR/path}}
      - {type: http, port: WEB, method: POST, data: {file: DIR/data}, header: {X-Api-Key: {file: DIR/key}, Cookie: {file: DIR/key}}}
      - {type: tcp, port: LINE, send: {file: DIR/login}, expect: up}
      - {type: agent-check, port: LINE, send: {file: DIR/login}}
  down.lb.test:
    endpoints: [127.0.0.1, 127.0.0.2]
    checks:
      - "http://{}:WEB/down?key=RANDOM&code=${HEALTH_TOKEN}"
      - {type: http, port: WEB, path: "/down/${HEALTH_TOKEN}", follow: same, header: {Cookie: {file: DIR/key}, X-Other: "${HEALTH_TOKEN}"}}
`))
	n.env = []string{"SENT_VARIABLE=" + plainSecret, "HEALTH_TOKEN=" + variableSecret}
	n.start()
	eventually(t, "every check has an outcome", func() bool {
		var l struct {
			Items []struct {
				Verdict string `json:"verdict"`
			} `json:"items"`
		}
		return n.get("/api/v1/checks", &l) == nil && len(l.Items) == 12 && !slices.ContainsFunc(l.Items, func(c struct {
			Verdict string `json:"verdict"`
		},
		) bool {
			return c.Verdict == "unknown"
		})
	})
	for _, want := range []string{
		"/named?a=1&token=" + plainSecret + "&b=" + randomSecret + " ", "/hooks/" + randomSecret + "/x " + plainSecret + randomSecret + " " + plainSecret + "\n",
		"/down/" + variableSecret + " " + variableSecret,
		"/placed?token=" + placedSecret + "1 ", "/ " + placedSecret + "2" + placedSecret + `2 {"password": "` + placedSecret + "3\"}\n",
	} {
		if !strings.Contains(asked(), want) {
			t.Errorf("no request was %q, but\n%s", want, asked())
		}
	}
	for _, want := range []string{plainSecret + "\n", "AUTH " + placedSecret + "4\r\n"} {
		if !strings.Contains(said(), want) {
			t.Errorf("%q was not sent, but %q", want, said())
		}
	}

	looked := 0
	look := func(where, text string, secrets ...string) {
		t.Helper()
		looked++
		for _, s := range secrets {
			if i := strings.Index(text, s); i >= 0 {
				t.Errorf("%s has %s: …%s…", where, s, text[max(0, i-200):min(len(text), i+50)])
			}
		}
	}
	all := []string{plainSecret, randomSecret, placedSecret, variableSecret}
	for where, body := range everyAnswer(t, n, fmt.Sprintf("http://127.0.0.1:%d", api)) {
		if strings.Contains(where, "cluster/snapshot") { // a backup contains the configuration
			look(where, body, placedSecret)
			continue
		}
		look(where, body, all...)
	}
	commands := [][]string{
		{"status"},
		{"status", "-o", "json"},
		{"explain", "plain.lb.test"},
		{"explain", "down.lb.test"},
		{"explain", "placed.lb.test", "-o", "json"},
		{"events"},
		{"config", "show", "--effective", "--config", n.config},
		{"validate", "--config", n.config},
		{"check", "plain.lb.test", "--last"},
		{"check", "placed.lb.test", "--last"},
		{"check", "down.lb.test", "--last", "-o", "yaml"},
		{"check", "plain.lb.test", "--config", n.config},
		{"check", "placed.lb.test", "--config", n.config},
		{"check", "down.lb.test", "--config", n.config},
	}
	things := regexp.MustCompile(`rota get (\S+\|\S+)`).FindStringSubmatch(n.rota("get", "--help"))
	for thing := range strings.SplitSeq(things[1], "|") {
		commands = append(commands, []string{"get", thing, "-o", "wide"}, []string{"get", thing, "-o", "yaml"})
	}
	for _, c := range commands {
		out, _ := n.try(c...)
		if len(out) < 10 {
			t.Errorf("rota %q says nothing: %s", c, out)
		}
		look("rota "+strings.Join(c, " "), out, all...)
	}
	n.stop()
	look("the log", n.log.String(), all...)
	if err := filepath.WalkDir(n.data, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		look(path, string(b), placedSecret)
		return err
	}); err != nil {
		t.Error(err)
	}
	if looked < 60 {
		t.Errorf("only %d outputs were looked at", looked)
	}
}

// everyAnswer reads every GET path of the API's OpenAPI document, over TCP without a token and over the unix socket.
func everyAnswer(t *testing.T, n *node, base string) map[string]string {
	t.Helper()
	overUnix := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(n.data, "api.sock"))
	}}}
	out := map[string]string{}
	read := func(c *http.Client, url, accept string) string {
		ctx, cancel := context.WithTimeout(t.Context(), apiLimit)
		defer cancel()
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Accept", accept)
		resp, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var body []byte
		if accept == "" {
			body, err = io.ReadAll(resp.Body)
		} else {
			body, err = readStream(resp.Body, "event: verdicts", cancel)
		}
		if err != nil {
			t.Fatalf("%s: %v\n%s", url, err, body)
		}
		out[fmt.Sprintf("GET %s %s: %d", url, accept, resp.StatusCode)] = string(body)
		return string(body)
	}
	var document struct {
		Paths map[string]map[string]any `json:"paths"`
	}
	if err := json.Unmarshal([]byte(read(http.DefaultClient, base+"/openapi.json", "")), &document); err != nil {
		t.Fatal(err)
	}
	for path, methods := range document.Paths {
		if methods["get"] == nil {
			continue
		}
		for _, service := range []string{"plain.lb.test", "placed.lb.test", "down.lb.test"} {
			at := strings.ReplaceAll(path, "{name}", service)
			switch {
			case strings.HasSuffix(path, "/explain"), strings.HasSuffix(path, "/propagation"):
				at += "?name=" + service
			case at == path && service != "plain.lb.test":
				continue
			}
			read(http.DefaultClient, base+at, "")
			read(overUnix, "http://rota"+at, "")
		}
	}
	read(http.DefaultClient, base+"/metrics", "")
	read(http.DefaultClient, base+"/api/v1/events", "text/event-stream")
	return out
}

// readStream returns the events of a stream up to a line, and those that follow within a second. Then it calls end.
func readStream(stream io.Reader, line string, end func()) ([]byte, error) {
	var all bytes.Buffer
	stream = io.TeeReader(stream, &all)
	lines := bufio.NewScanner(stream)
	for lines.Scan() {
		if lines.Text() == line {
			time.AfterFunc(time.Second, end)
			_, _ = io.Copy(io.Discard, stream) // end makes it fail
			return all.Bytes(), nil
		}
	}
	return all.Bytes(), fmt.Errorf("the stream has no line %q: %v", line, lines.Err())
}

// An agent has no configuration, so its node must tell it which parts of a target are secret.
func TestAgentHidesSecretVariables(t *testing.T) {
	testhelp.Parallel(t)
	const secret = "marigold"
	_, endpoints := startHealthEndpoints(t, 1)
	config := agentsConfig(12*time.Second, "ams1", endpoints)
	config = strings.Replace(config, "/healthz", `"/healthz?code=${HEALTH_TOKEN}"`, 1)
	node := instances(t, config, "home")[0]
	node.env = append(node.env, "SITE=home", "HEALTH_TOKEN="+secret)
	node.flags = []string{"--bootstrap"}
	node.up()
	agent := newAgent(t, node, "ams1", "ams")
	eventually(t, "the agent logs its vote", func() bool { return strings.Contains(agent.log.String(), "vote changed") })
	if log := agent.log.String(); strings.Contains(log, secret) || !strings.Contains(log, "/healthz?code=***") {
		t.Errorf("the agent's log must hide only the variable:\n%s", log)
	}
}
