package node

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A start that cannot bind its sockets fails with one line, and the next start works.
func TestStartThatFails(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	dir := t.TempDir()
	for _, c := range []struct{ name, api, dns, want string }{
		{"name server's port is taken", `""`, taken.Addr().String(), "in use"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := parsed(t, "node: {name: a, data_dir: %q}\napi: {listen: %s}\ndns: {listen: %q, zones: {example.test: {ns: [ns.example.net]}}}\n"+
				"services: {www.example.test: {endpoints: [192.0.2.1]}}\n", dir, c.api, c.dns)
			n, err := New(cfg, slog.New(slog.DiscardHandler))
			if err == nil {
				n.own.Load().raft.Close()
				t.Fatal("it started")
			}
			if text := err.Error(); !strings.Contains(text, c.want) || strings.Contains(text, "\n") {
				t.Errorf("got %q, want one line with %q", text, c.want)
			}
		})
	}
	left := filepath.Join(dir, "restore-123.tmp") // of a process that was killed
	if err := os.WriteFile(left, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := New(serviceOf(t, dir, 1), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatalf("after the failures: %v", err)
	}
	n.own.Load().raft.Close()
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("what was being restored is left: %v", err)
	}
}

// A node starts even if the machine lacks some of its addresses, and reports which.
func TestStartWithoutAllAddresses(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	n, err := New(parsed(t, "node: {name: a, data_dir: %q}\napi: {listen: %q}\ndns: {listen: [\"127.0.0.1:0\", \"203.0.113.9:5353\"], zones: {example.test: {ns: [ns.example.net]}}}\n"+
		"services: {www.example.test: {endpoints: [192.0.2.1]}}\n", t.TempDir(), taken.Addr().String()), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer n.close()
	defer n.own.Load().raft.Close()
	got := strings.Join(n.clusterStatus().Trouble, "\n")
	for _, want := range []string{"no address 203.0.113.9", taken.Addr().String() + ": address already in use"} {
		if !strings.Contains(got, want) {
			t.Errorf("the status does not say %q: %s", want, got)
		}
	}
}

func TestEveryNodeHasTheSameParts(t *testing.T) {
	for mode, size := range map[nodetest.Mode]int{nodetest.Alone: 1, nodetest.Raft: 2, nodetest.Lease: 2} {
		t.Run(string(mode), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, dir, nodetest.OneStandby, nodetest.InMode(mode, size))
				time.Sleep(15 * time.Second)
				c.SetText(c.Text() + "mistake: 1\n")
				for _, m := range slices.Backward(c.Nodes) {
					m.WantAnswer("www", nodetest.MainSite, 0)
					synctest.Wait()
					before := m.Metric("rota_dns_responses_total")
					m.WantAnswer("www", nodetest.MainSite, 0)
					if synctest.Wait(); m.Metric("rota_dns_responses_total") <= before {
						t.Errorf("%s does not count its answers", m.Name)
					}
					if inside(m).reload(t.Context(), "the file changed") == nil {
						t.Error("a wrong file is in force")
					}
					m.WantMetric("rota_config_last_reload_successful", 0)
					m.WantNagios("WARNING.*configuration file is not in force")
					for _, path := range []string{"/", "/cluster", "/events", "/services/www.lb.test"} {
						if page, err := m.Send(http.MethodGet, path, "text/html", nil); !bytes.Contains(page, []byte("shown by "+m.Name)) {
							t.Errorf("%s at %s: %v", path, m.Name, err)
						}
					}
				}
			})
		})
	}
}

// leaf is a key of the format that holds a value, and what its schema says of it.
type leaf struct {
	path   []string // keys from the top; "0": the only item of a list
	schema map[string]any
}

// leaves lists the keys below a schema. Keys that people choose are those of names.
func leaves(schema map[string]any, defs map[string]any, path []string) []leaf {
	if ref, ok := schema["$ref"].(string); ok {
		if len(path) > 9 {
			return nil
		}
		return leaves(defs[strings.TrimPrefix(ref, "#/$defs/")].(map[string]any), defs, path)
	}
	below := func(key string, s any) []leaf {
		if sub, ok := s.(map[string]any); ok {
			return leaves(sub, defs, append(slices.Clone(path), key))
		}
		return nil
	}
	var out []leaf
	if all, ok := schema["anyOf"].([]any); ok {
		for _, s := range all {
			out = append(out, leaves(s.(map[string]any), defs, path)...)
		}
		return out
	}
	properties, _ := schema["properties"].(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		out = append(out, below(key, properties[key])...)
	}
	names := map[string]string{"services": "www.example.test", "zones": "example.test"}
	if name := names[path0(path)]; name != "" {
		out = append(out, below(name, schema["additionalProperties"])...)
	}
	if items := below("0", schema["items"]); items != nil {
		out = append(out, items...)
	}
	if out == nil {
		out = []leaf{{path, schema}}
	}
	return out
}

func path0(path []string) string {
	if len(path) == 0 {
		return ""
	}
	return path[len(path)-1]
}

// values are what a key may hold at and beyond its bounds.
func (l leaf) values() []any {
	if words, ok := l.schema["enum"].([]any); ok {
		return words
	}
	var out []any
	for _, bound := range []string{"minimum", "maximum"} {
		if n, ok := l.schema[bound].(float64); ok {
			out = append(out, int64(n)-1, int64(n), int64(n)+1)
		}
	}
	if out != nil {
		return out
	}
	form, err := regexp.Compile(fmt.Sprint(cmp.Or[any](l.schema["pattern"], "")))
	if err != nil {
		return nil
	}
	for _, text := range []string{"0s", "1ms", "50ms", "1s", "10s", "24h", "8760h", "a", "example.test", "192.0.2.1", "tcp://192.0.2.1:80", "/x", "/{x", "//x", "60%", "0%", "100%", "1", "true", ""} {
		if form.MatchString(text) {
			out = append(out, text)
		}
	}
	return out
}

// put sets a value in a document, and makes the maps and lists on the way to it.
func put(doc any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] == "0" {
		list, _ := doc.([]any)
		if len(list) == 0 {
			list = []any{nil}
		}
		list[0] = put(list[0], path[1:], value)
		return list
	}
	m, ok := doc.(map[string]any)
	if !ok {
		m = map[string]any{}
	}
	m[path[0]] = put(m[path[0]], path[1:], value)
	return m
}

// What `rota validate` accepts a start accepts, and a reload does.
func TestValidatedConfigurationsStart(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	base := func(dir string) any {
		var doc any
		text := fmt.Sprintf(`{"node": {"name": "a", "data_dir": %q}, "api": {"listen": ""}, "dns": {"listen": "127.0.0.1:0", "zones": {"example.test": {"ns": ["ns.example.net"]}}},
			"services": {"www.example.test": {"endpoints": [{"address": "192.0.2.1"}], "check": {"type": "http", "port": 80}}}, "discover": [{"type": "register", "host_name": "{id}-{service}-{env}", "service_name": "{service}.example.test"}]}`, dir)
		if err := json.Unmarshal([]byte(text), &doc); err != nil {
			t.Fatal(err)
		}
		return doc
	}
	var schema map[string]any
	if err := json.Unmarshal(config.Schema(build.WithKinds(config.Options{})), &schema); err != nil {
		t.Fatal(err)
	}
	all := slices.DeleteFunc(leaves(schema, schema["$defs"].(map[string]any), nil), func(l leaf) bool {
		path := strings.Join(l.path, ".")
		if strings.Contains(path, "checks") || strings.Contains(path, "0.check.") { // the same keys as those of a service's check
			return true
		}
		// These say where the machine has files and sockets, which is not for a file alone to judge.
		return strings.HasSuffix(path, "listen") || strings.HasPrefix(path, "log.") || strings.HasPrefix(path, "node.") || strings.HasPrefix(path, "cluster.") || strings.Contains(path, "healthagent")
	})
	if len(all) < 100 {
		t.Fatalf("the schema has only %d keys", len(all))
	}
	dir := t.TempDir()
	parse := func(doc any) (*config.Config, error) {
		text, err := json.Marshal(doc)
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Parse("rota.json", text, build.WithKinds(config.Options{}))
		if err != nil {
			return nil, err
		}
		_, err = build.ForReading(cfg)
		return cfg, err
	}
	first, err := parse(base(filepath.Join(dir, "running")))
	if err != nil {
		t.Fatal(err)
	}
	quiet := slog.New(slog.NewTextHandler(io.Discard, nil))
	running, err := New(first, quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer running.own.Load().raft.Close()
	keepFile(t, running)
	r := rand.New(rand.NewPCG(16, 0))
	accepted := 0
	for i := range 700 {
		l := all[r.IntN(len(all))]
		options := l.values()
		if len(options) == 0 {
			continue
		}
		value := options[r.IntN(len(options))]
		try := func(dir string) (*config.Config, error) { return parse(put(base(dir), l.path, value)) }
		cfg, err := try(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			continue
		}
		accepted++
		n, err := New(cfg, quiet)
		if err != nil {
			t.Errorf("%s: %v is accepted, and a start says: %v", strings.Join(l.path, "."), value, err)
			continue
		}
		if err := errors.Join(n.close()); err != nil {
			t.Error(err)
		}
		running.Load = func() (*config.Config, error) { return try(filepath.Join(dir, "running")) }
		if err := running.reload(t.Context(), "a test"); err != nil && isWrong(running) {
			t.Errorf("%s: %v is accepted, and a reload says: %v", strings.Join(l.path, "."), value, err)
		}
	}
	if accepted < 100 {
		t.Errorf("only %d documents were accepted", accepted)
	}
	t.Logf("%d accepted", accepted)
}
