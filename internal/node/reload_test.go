package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A reload names the settings that need a restart. Most of them do not delay the rest of the file. If others depend on
// one, only the access rules of the new file are in force.
func TestWhatNeedsARestart(t *testing.T) {
	base := config.Config{
		Node:        config.Node{Name: "a", Site: "a", Sandbox: config.SandboxAuto},
		Cluster:     config.Cluster{Election: config.Raft, Listen: ":3648", CertFile: "crt", KeyFile: "key", CAFile: "ca"},
		Agents:      []config.Agent{{Name: "a"}},
		API:         config.API{Listen: "127.0.0.1:8080", AnonymousRead: true},
		Healthagent: &config.Healthagent{Listen: ":3443", CertFile: "crt", KeyFile: "key", ClientCAFile: "ca"},
	}
	for want, c := range map[string]struct {
		held   bool
		change func(*config.Config)
	}{
		"node.name changed from a to b: restart rota to apply this, or undo the change; until": {true, func(c *config.Config) { c.Node.Name, c.Node.Site = "b", "b" }}, // node.site defaults to it
		"node.site changed from a to x:":                            {true, func(c *config.Config) { c.Node.Site = "x" }},
		"cluster.election changed from raft to singleton:":          {true, func(c *config.Config) { c.Cluster.Election = config.Singleton }},
		"cluster.listen changed from :3648 to :1:":                  {true, func(c *config.Config) { c.Cluster.Listen = ":1" }},
		"cluster.advertise changed from nothing to a:1:":            {true, func(c *config.Config) { c.Cluster.Advertise = "a:1" }},
		"cluster.join changed from nothing to [b:1]:":               {true, func(c *config.Config) { c.Cluster.Join = []string{"b:1"} }},
		"cluster.tls changed from [crt key ca] to [crt key other]:": {true, func(c *config.Config) { c.Cluster.CAFile = "other" }},
		"cluster.tls changed from [crt key ca] to [other key ca]:":  {true, func(c *config.Config) { c.Cluster.CertFile = "other" }},
		"cluster.tls changed from [crt key ca] to nothing:": {true, func(c *config.Config) {
			c.Cluster.CertFile, c.Cluster.KeyFile, c.Cluster.CAFile = "", "", ""
		}},
		"cluster.nodes changed from nothing to [b]:":                                                 {true, func(c *config.Config) { c.Cluster.Nodes = []string{"b"} }},
		"cluster.raftadmin changed from nothing to 127.0.0.1:1:":                                     {true, func(c *config.Config) { c.Cluster.RaftAdmin = "127.0.0.1:1" }},
		"vantage.agents.healthagent.listen changed from :3443 to nothing:":                           {false, func(c *config.Config) { c.Healthagent = nil }},
		"vantage.agents.healthagent.listen changed from :3443 to :1:":                                {false, func(c *config.Config) { c.Healthagent = &config.Healthagent{Listen: ":1"} }},
		"node.sandbox changed from auto to off: restart rota to apply this, or undo the change; all": {false, func(c *config.Config) { c.Node.Sandbox = config.SandboxOff }},
		"api.listen changed from 127.0.0.1:8080 to :1: restart rota to apply this":                   {false, func(c *config.Config) { c.API.Listen, c.API.AnonymousRead = ":1", false }},
		"log.file changed from nothing to a.log:":                                                    {false, func(c *config.Config) { c.Log.File = "a.log" }},
		"": {false, func(c *config.Config) {
			same := *c.Healthagent
			c.Healthagent = &same
			c.Agents = []config.Agent{{Name: "b", Site: "x"}}
			c.Uplink = &config.Uplink{Checks: []rota.Target{rota.NewTarget(netip.MustParseAddr("192.0.2.1"), rota.Check{Kind: rota.KindICMP})}, Need: 1}
			c.Spec.Vantages = []rota.Vantage{{Name: "b"}}
		}},
	} {
		next := base
		next.Services, _ = state.ListOf([]rota.Service{{Name: "new.example.org."}})
		next.API.CertFile = "new"
		c.change(&next)
		now, held, err := configfile.UntilRestart(&base, &next)
		got := ""
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" || strings.Contains(got, "\n") || held != c.held {
			t.Errorf("got %q, held back: %v; want %q, %v", got, held, want, c.held)
		}
		if held != (now.Services.Len() == 0) || now.API.CertFile != "new" {
			t.Errorf("%q: in force are the services %v and the certificate %q", want, now.Services.Services(), now.API.CertFile)
		}
		if now.API.Listen != base.API.Listen || now.Log != base.Log || now.Healthagent.Listen != base.Healthagent.Listen || !reflect.DeepEqual(now.Cluster, base.Cluster) {
			t.Errorf("%q: what waits for a restart is in force: %+v", want, now)
		}
	}
	// Anonymous reads are the default on a loopback address, but not on the other address, which is still in use.
	open := base
	open.API = config.API{Listen: ":8080"}
	if now, _, _ := configfile.UntilRestart(&open, &base); now.API.AnonymousRead {
		t.Error("whoever connects over the network may read until the restart")
	}
	local := base
	local.API = config.API{Listen: "127.0.0.1:8081", AnonymousLocal: true}
	if now, _, _ := configfile.UntilRestart(&base, &local); now.API.AnonymousRead || !now.API.AnonymousLocal {
		t.Errorf("from read to local: %+v", now.API)
	}
}

// A revoked token is refused at once, also for its event streams, whatever else changes in the file and before anything
// is ordered.
func TestRevokedTokenCountsAtOnce(t *testing.T) {
	const lent = "lent-0123456789abcdef"
	for name, after := range map[string]string{
		"alone":               `{api: {listen: "127.0.0.1:0"}}`,
		"with api.listen":     `{api: {listen: "127.0.0.1:1"}}`,
		"with log.level":      `{api: {listen: "127.0.0.1:0"}, log: {level: error}}`,
		"with dns.listen":     `{api: {listen: "127.0.0.1:0"}, dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}}`,
		"with vantage.quorum": `{api: {listen: "127.0.0.1:0"}, vantage: {quorum: all}}`, // a leader must order this
		"with a lesser role":  `{api: {listen: "127.0.0.1:0", tokens: [{name: ops, role: viewer, token: ` + lent + `}]}}`,
		"with a missing program": `{api: {listen: "127.0.0.1:0"}, publish: {x: {type: exec, command: [rota-test-missing]}},
			services: {www.example.test: {endpoints: [192.0.2.1], publish: [x]}}}`,
		"with another node.site": `{api: {listen: "127.0.0.1:0"}, node: {name: a, site: b, data_dir: DIR}}`,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			read := func(text string) *config.Config {
				if !strings.Contains(text, "node:") {
					text = strings.Replace(text, "{", "{node: {name: a, data_dir: DIR}, ", 1)
				}
				return parsed(t, "%s", strings.ReplaceAll(text, "DIR", strconv.Quote(dir)))
			}
			n, err := New(read(`{api: {listen: "127.0.0.1:0", tokens: [{name: ops, role: admin, token: `+lent+`}]}}`), slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			defer n.own.Load().raft.Close()
			keepFile(t, n)
			ctx, cancel := context.WithCancel(t.Context())
			served := make(chan error, 1)
			go func() { served <- n.api.Run(ctx) }()
			defer func() {
				cancel()
				if err := <-served; err != nil {
					t.Error(err)
				}
			}()
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.api.Addr().String()+"/api/v1/events", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Authorization", "Bearer "+lent)
			r.Header.Set("Accept", "text/event-stream")
			stream, err := http.DefaultClient.Do(r)
			if err != nil || stream.StatusCode != http.StatusOK {
				t.Fatal(stream, err)
			}
			defer stream.Body.Close()
			next := read(after)
			n.Load = func() (*config.Config, error) { return next, nil }
			reloaded, ended := make(chan error, 1), make(chan struct{})
			go func() { reloaded <- n.reload(ctx, "a test") }()
			go func() { _, _ = io.Copy(io.Discard, stream.Body); close(ended) }()
			select {
			case <-ended:
			case <-time.After(10 * time.Second):
				t.Error("its event stream goes on")
			}
			if err := <-reloaded; err != nil && isWrong(n) && !strings.Contains(err.Error(), "there is no program rota-test-missing") {
				t.Error(err)
			}
		})
	}
}

// The configuration accepts exactly those names of agents and nodes that certificates can have.
func TestNamesFitIntoCertificates(t *testing.T) {
	o := build.WithKinds(config.Options{HostName: "host", Env: func(string) (string, bool) { return "", false }})
	for _, name := range []string{
		"a", "A.b_c-9", "_", "9", strings.Repeat("a", 64), "", strings.Repeat("a", 65), ".a", "-a", "a.", "a-", "a b", "a/b", "a:b", "ä", "a\u202eb", "a\tb", "a*",
	} {
		fits := link.Identity{Cluster: "c", Role: link.Agent, ID: name, Name: name}.Check() == nil
		for _, text := range []string{
			`{"vantage": {"agents": {"accept": ["` + name + `"]}}}`,
			`{"cluster": {"election": "raft"}, "node": {"name": "` + name + `"}}`,
		} {
			if _, err := config.Parse("rota.yaml", []byte(text), o); (err == nil) != fits {
				t.Errorf("%s: certificates take it: %v, the configuration says: %v", text, fits, err)
			}
		}
	}
}

// A directory that is gone may be a volume that is not mounted, so its services stay.
func TestReloadNoticesLostInclude(t *testing.T) {
	dir := t.TempDir()
	path, included := filepath.Join(dir, "rota.yaml"), filepath.Join(dir, "teams", "web", "services")
	const text = "include: [teams/*/services/*.yaml]\ndns: {zones: {example.test: {ns: [ns.example.net]}}}\n"
	if err := errors.Join(os.MkdirAll(included, 0o700), os.WriteFile(filepath.Join(included, "www.yaml"), []byte(oneService), 0o600), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	load := func() (*config.Config, error) { return config.Load(path, build.WithKinds(config.Options{})) }
	cfg, err := load()
	if err = errors.Join(err, os.RemoveAll(included)); err != nil {
		t.Fatal(err)
	}
	cfg.Node.DataDir, cfg.API.Listen, cfg.DNS.Listen = filepath.Join(dir, "data"), "", []string{"127.0.0.1:0"}
	n, err := New(cfg, quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer n.close()
	n.Load = load
	keepFile(t, n)
	err = n.reload(t.Context(), "a test")
	if found := n.current.troubles(); err == nil || len(found) != 1 || found[0].Kind != "config_include_missing" {
		t.Errorf("got %v, and the troubles %v", err, found)
	}
}

// isWrong reports whether the last reload has refused the file itself, so that neither waiting nor a restart helps.
func isWrong(n *Node) bool {
	kind := n.current.Load().file.Flaw.Kind
	return kind != configfile.NotStored && kind != configfile.Partial && kind != configfile.NeedsRestart
}
