package node

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/text"
)

// A reload is carried out completely, even if its client disconnects.
func TestReloadWithoutItsClient(t *testing.T) {
	n := newServingNode(t, 2)
	awaitLeadership(t, n)
	next := serviceOf(t, n.current.Load().cfg.Node.DataDir, 3)
	client, disconnect := context.WithCancel(t.Context())
	n.Load = func() (*config.Config, error) {
		disconnect()
		return next, nil
	}
	_ = n.reload(client, "a test") // it may have ended before its client has noticed the disconnection
	testhelp.Until(t, "the configuration in use and the state have the new endpoints", func() bool {
		return len(n.current.config().Services.Services()[0].Endpoints) == 3 && nodetest.EndpointsOf(n.State()) == 3
	})
}

// The configuration, its reader and the state have the same services in memory.
func TestServicesAreInMemoryOnce(t *testing.T) {
	n := newServingNode(t, 2)
	var kept state.ServiceList
	n.Share = func(list state.ServiceList) { kept = list }
	once := func() (shared bool) {
		n.file.Between(func() { shared = kept.Len() == 1 && kept.Same(n.State().Catalog().ConfiguredServices()) })
		return shared && n.current.config().Services.Len() == 1
	}
	keepFile(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.own.Load().lead(ctx) }()
	testhelp.Until(t, "the services are in memory once after the first start", once)
	next := serviceOf(t, n.current.Load().cfg.Node.DataDir, 3)
	n.Load = func() (*config.Config, error) { return next, nil }
	if err := n.reload(ctx, "a test"); err != nil || !once() {
		t.Errorf("the services are in memory twice after a reload (%v)", err)
	}
	if got := len(n.current.Load().cfg.Services.Services()[0].Endpoints); got != 3 {
		t.Errorf("the configuration in force has %d endpoints", got)
	}
	if left := n.current.Load().cfg.Warnings; len(next.Warnings) == 0 || len(left) > 0 {
		t.Errorf("%d of %d warnings are in memory after they were logged", len(left), len(next.Warnings))
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A term that begins during a reload does not undo it.
func TestTermBeginsDuringReload(t *testing.T) {
	n := newServingNode(t, 2)
	awaitLeadership(t, n)
	dir := n.current.config().Node.DataDir
	for count := 3; count < 20; count++ {
		next := serviceOf(t, dir, count)
		n.Load = func() (*config.Config, error) { return next, nil }
		term, end := context.WithCancel(t.Context())
		var begun sync.WaitGroup
		begun.Go(func() { n.file.BeginTerm(term) })
		err := n.reload(t.Context(), "a test")
		begun.Wait()
		end()
		if got := nodetest.EndpointsOf(n.State()); err != nil || got != count {
			t.Fatalf("%d endpoints after the reload (%v), want %d", got, err, count)
		}
	}
}

// A configuration that was refused because of a missing file is read again when the file exists.
func TestReloadWhenMissingFileComes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rota.yaml")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(path, "keys: {k: {file: k.key}}\n")
	n := newServingNode(t, 2)
	n.Load = func() (*config.Config, error) { return config.Load(path, build.WithKinds(config.Options{})) }
	keepFile(t, n)
	if n.reload(t.Context(), "a test") == nil {
		t.Fatal("it has a key that is not there, and is not refused")
	}
	now := n.current.Load().file
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		changed, done := make(chan struct{}, 100), make(chan error, 1)
		go func() {
			done <- source.Watch(ctx, 5*time.Millisecond, source.Disk{}, now.Sources, func() { changed <- struct{}{} })
		}()
		time.Sleep(100 * time.Millisecond)
		if len(changed) > 0 {
			t.Error("it is read again though nothing changed")
		}
		write(filepath.Join(filepath.Dir(path), "k.key"), "k")
		select {
		case <-changed:
		case <-time.After(10 * time.Second):
			t.Error("nobody notices that the key is there")
		}
		cancel()
		<-done
	})
}

// A refused reload changes nothing, and the status reports it.
func TestReloadRefused(t *testing.T) {
	n := newServingNode(t, 2)
	awaitLeadership(t, n)
	before := n.current.Load()
	dir := before.cfg.Node.DataDir
	moved := serviceOf(t, dir, 3)
	moved.Node.DataDir += "-elsewhere"
	for _, c := range []struct {
		name   string
		load   func() (*config.Config, error)
		want   string
		status string
	}{
		{"no file", nil, "no file to read again", "may not start"},
		{"unreadable", func() (*config.Config, error) { return nil, errors.New("line 3 is no good") }, "line 3", "may not start"},
		{"other data directory", func() (*config.Config, error) { return moved, nil }, "restart rota to apply this", "in force after a restart only"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n.Load = c.load
			err := n.reload(t.Context(), "a test")
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q in it", err, c.want)
			}
			now := n.current.Load()
			if now.cfg != before.cfg || nodetest.EndpointsOf(n.State()) != 2 {
				t.Error("the configuration was replaced")
			}
			if now.file.Successful() {
				t.Error("nobody is told that the newest configuration is not in force")
			}
			if got := strings.Join(n.clusterStatus().Trouble, "; "); !strings.Contains(got, c.status) {
				t.Errorf("the status says %q, want %q in it", got, c.status)
			}
			select {
			case <-now.replaced:
				t.Error("the publishers were told to stop")
			default:
			}
		})
	}
	n.Load = func() (*config.Config, error) { return serviceOf(t, dir, 3), nil }
	if err := n.reload(t.Context(), "a test"); err != nil {
		t.Fatal(err)
	}
	if now := n.current.Load(); !now.file.Successful() || nodetest.EndpointsOf(n.State()) != 3 {
		t.Errorf("after a good reload: %v, %d endpoints", now.file.Flaw, nodetest.EndpointsOf(n.State()))
	}
	select {
	case <-before.replaced:
	default:
		t.Error("the publishers of the old configuration were not told to stop")
	}
}

// A reload names the settings that need a restart. Most of them do not delay the rest of the file. If others depend on
// one, only the access rules of the new file are in force.
func TestWhatNeedsARestart(t *testing.T) {
	base := config.Config{
		Node:        config.Node{Name: "a", Site: "a", Sandbox: config.SandboxAuto},
		Cluster:     config.Cluster{Election: config.Raft, Listen: ":3648", CertFile: "crt", KeyFile: "key", CAFile: "ca"},
		Agents:      []config.Agent{{Name: "a"}},
		API:         config.API{Listen: "127.0.0.1:8080", Anonymous: config.AnonymousRead},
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
		"api.listen changed from 127.0.0.1:8080 to :1: restart rota to apply this":                   {false, func(c *config.Config) { c.API = config.API{Listen: ":1", CertFile: "new"} }},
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
	// Anonymous reads are allowed on the new loopback address, but not on the other address, which is still in use.
	open := base
	open.API = config.API{Listen: ":8080"}
	if now, _, _ := configfile.UntilRestart(&open, &base); now.API.Anonymous != config.AnonymousNone {
		t.Error("whoever connects over the network may read until the restart")
	}
	local := base
	local.API = config.API{Listen: "127.0.0.1:8081", Anonymous: config.AnonymousLocal}
	if now, _, _ := configfile.UntilRestart(&base, &local); now.API.Anonymous != config.AnonymousLocal {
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
	if err := errors.Join(os.MkdirAll(included, 0o700), os.WriteFile(filepath.Join(included, "www.yaml"), []byte(nodetest.OneService), 0o600), os.WriteFile(path, []byte(text), 0o600)); err != nil {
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

// reloaded has the fields of a configuration that need no restart, by what puts a new value in force. Lists count as a whole, since they are replaced as a whole.
var reloaded = map[string]string{
	"configfile.Next":       "Spec Services NodesVote Agents",
	"fileUser.Admit":        "API.CertFile API.KeyFile API.AutoTLS API.ACME.Email API.ACME.Names API.ACME.Directory API.ACME.CAFile API.Anonymous API.Tokens API.Proxy.Secret API.Proxy.UserHeader API.Proxy.GroupsHeader API.Proxy.Roles Healthagent.CertFile Healthagent.KeyFile Healthagent.ClientCAFile",
	"reconfigureNameServer": "DNS.Zones DNS.Packed DNS.Earlier DNS.Keys DNS.RateLimit.PerSecond DNS.RateLimit.Slip DNS.ExemptClients DNS.NoCookies DNS.ECS DNS.GeoIP",
	"a new activeConfig":    "Publishers Keys Ownership.Owner Ownership.Registry Ownership.Prefix Kubernetes TargetFiles Receivers",
	"read at each use":      "API.ExternalURL Node.ProgramUser Uplink.Checks Uplink.Need Places Commands Offer.Publish Offer.Checks Offer.Networks",
	"no key that acts":      "DNS.KeyNames Idle IdleChecks WrittenSites SiteCountries Files TextDigest Variables.Hash Variables.Empty SecretTexts LacksNodeFile Warnings Skipped Notes API.AnonymousActs",
}

// A key that is read only at the start, and that UntilRestart does not know, would seem to be in force after a reload.
func TestEachKeyIsReloadedOrNeedsARestart(t *testing.T) {
	var listed []string
	for _, names := range reloaded {
		listed = append(listed, strings.Fields(names)...)
	}
	empty := func() *config.Config {
		return &config.Config{
			API: config.API{ACME: &config.ACME{}, Proxy: &config.APIProxy{}}, DNS: &config.DNS{DoT: &config.Encrypted{}, DoH: &config.Encrypted{}},
			Healthagent: &config.Healthagent{}, Uplink: &config.Uplink{}, Offer: &config.Offer{},
		}
	}
	all := configFields(reflect.TypeFor[config.Config](), "")
	for _, path := range all {
		old, next := empty(), empty()
		makeNonZero(t, fieldAt(next, path))
		now, _, restart := configfile.UntilRestart(old, next)
		switch isListed := slices.Contains(listed, path); {
		case restart == nil && !isListed:
			t.Errorf("Config.%s: let a reload put it in force and add it to reloaded, or add it to UntilRestart", path)
		case restart != nil && isListed:
			t.Errorf("Config.%s is listed as reloaded, but: %v", path, restart)
		case fieldAt(now, path).IsZero() == isListed:
			t.Errorf("Config.%s is %v after a reload; needs a restart: %v", path, fieldAt(now, path), restart)
		}
	}
	for _, path := range listed {
		if !slices.Contains(all, path) {
			t.Errorf("Config.%s is listed as reloaded, but does not exist", path)
		}
	}
}

// configFields returns the exported fields of a type, and in place of a struct of package config or its subfolders its fields.
func configFields(t reflect.Type, prefix string) (paths []string) {
	for f := range t.Fields() {
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case !f.IsExported():
		case inner.Kind() == reflect.Struct && strings.HasPrefix(inner.PkgPath(), t.PkgPath()):
			paths = append(paths, configFields(inner, prefix+f.Name+".")...)
		default:
			paths = append(paths, prefix+f.Name)
		}
	}
	return paths
}

func fieldAt(c *config.Config, path string) reflect.Value {
	v := reflect.ValueOf(c)
	for name := range strings.SplitSeq(path, ".") {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return v
}

func makeNonZero(t *testing.T, v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[state.ServiceList]():
		list, _ := state.ListOf([]rota.Service{{Name: "www.example.org."}})
		v.Set(reflect.ValueOf(list))
	case v.Type() == reflect.TypeFor[config.Secret]():
		v.Set(reflect.ValueOf(text.NewSecret("x", "")))
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case v.Kind() == reflect.Struct && v.Field(0).CanSet():
		makeNonZero(t, v.Field(0))
	default:
		t.Fatalf("this test has no value of the type %v", v.Type())
	}
}

// A name that moves from the static records to the services, or back, is answered during the reload, and the serial
// grows.
func TestReloadMovesAName(t *testing.T) {
	dir := t.TempDir()
	const frame = "node: {name: a, data_dir: %q}\napi: {listen: \"\"}\ndns: {listen: \"127.0.0.1:0\", zones: {example.test: {ns: [ns.example.net], records: %q}}}\n" +
		"services: {other.example.test: {endpoints: [192.0.2.9]}%s}\n"
	static := parsed(t, frame, dir, "www 5 IN A 192.0.2.1", "")
	service := parsed(t, frame, dir, "", ", www.example.test: {ttl: 5s, endpoints: [192.0.2.1]}")
	n, err := New(static, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer n.own.Load().raft.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	keepFile(t, n)
	wg.Go(func() { n.own.Load().lead(ctx) })
	testhelp.Until(t, "the node leads", func() bool { return n.ready() == nil })
	wg.Go(func() { n.dns.Run(ctx) })
	var asked atomic.Int64
	wg.Go(func() {
		server := n.dns.Addrs()[0].String()
		serial := uint32(0)
		for ctx.Err() == nil {
			in, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA), server)
			if err == nil {
				if asked.Add(1); in.Rcode != dns.RcodeSuccess || len(in.Answer) != 1 {
					t.Errorf("answered %s with %d records", dns.RcodeToString[in.Rcode], len(in.Answer))
				}
			}
			in, _, err = new(dns.Client).Exchange(new(dns.Msg).SetQuestion("example.test.", dns.TypeSOA), server)
			if err == nil && len(in.Answer) == 1 {
				now := in.Answer[0].(*dns.SOA).Serial
				if serial != 0 && int32(now-serial) < 0 {
					t.Errorf("the serial went from %d to %d", serial, now)
				}
				serial = now
			}
		}
	})
	before := n.State().Serial()
	for i := 0; i < 20 || asked.Load() < 20; i++ {
		next := service
		if i%2 == 1 {
			next = static
		}
		n.Load = func() (*config.Config, error) { return next, nil }
		if err := n.reload(t.Context(), "a test"); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	wg.Wait()
	if after := n.State().Serial(); after-before < 20 {
		t.Errorf("the serial grew by %d in 20 reloads", after-before)
	}
}

// If a configuration cannot be ordered, the old one stays in force, including its zones, and it is tried again.
func TestReloadThatCannotBeOrdered(t *testing.T) {
	dir := t.TempDir()
	const frame = "node: {name: a, data_dir: %q}\napi: {listen: \"\"}\ndns: {listen: \"127.0.0.1:0\", zones: {example.test: {ns: [ns.example.net], records: %q}}}\n" +
		"services: {%s.example.test: {endpoints: [192.0.2.9]}}\n"
	n, err := New(parsed(t, frame, dir, "mail 5 IN A 192.0.2.1", "www"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	awaitLeadership(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.dns.Run(ctx) }()
	if err := n.own.Load().raft.Close(); err != nil {
		t.Fatal(err)
	}
	before := n.current.Load().cfg
	n.Load = func() (*config.Config, error) { return parsed(t, frame, dir, "post 5 IN A 192.0.2.2", "api"), nil }
	err = n.reload(t.Context(), "a test")
	if err == nil || n.current.Load().file.Flaw.Kind != configfile.NotStored {
		t.Errorf("got %v, want an error after which it is tried again", err)
	}
	if n.current.Load().cfg != before {
		t.Error("the new configuration is in force")
	}
	for name, want := range map[string]int{"mail.example.test.": 1, "www.example.test.": 1, "post.example.test.": 0} {
		in, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), n.dns.Addrs()[0].String())
		if err != nil || len(in.Answer) != want {
			t.Errorf("%s: %d records, %v; want %d", name, len(in.Answer), err, want)
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// Neither the ConfigMap of a Lease nor the list of events gets large by static records.
func TestLargeZonesAreLeftOut(t *testing.T) {
	raft, err := cluster.Open(cluster.Options{Dir: t.TempDir(), Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	testhelp.Until(t, "the node leads", func() bool { return raft.State().Lead().Term > 0 })
	zones := []rota.StaticZone{{Name: "large.test.", Hash: "1", Records: make([]byte, 200<<10)}, {Name: "small.test.", Hash: "2", Records: []byte{1}}}
	e, err := raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Zones: zones}})
	if err != nil {
		t.Fatal(err)
	}
	if z := raft.Records(e.Index-1, 0)[0].Event.Zones.Zones[0]; z.Records != nil {
		t.Error("the list of events has static records")
	}
	var b bytes.Buffer
	if err := raft.WriteState(&b, cluster.DetailAll); err != nil {
		t.Fatal(err)
	}
	st, _, err := cluster.ReadState(&b, state.ServiceList{})
	if err != nil {
		t.Fatal(err)
	}
	if got := st.Revision().Zones(); len(got) != 2 || got[0].Records != nil || got[1].Records == nil {
		t.Error("want both zones, and the records of only the small one")
	}
}

func TestAccessChangesWhileAnEditWaits(t *testing.T) {
	nodetest.InModes(t, "two", nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		n := inside(last)
		c.Leader().Room.Store(nodetest.DiskHangs)
		defer c.Leader().Room.Store(0)
		last.EditFile(nodetest.FirstEdited, "192.0.2.77")
		last.Process().HangUp()
		time.Sleep(100 * time.Millisecond)
		// Each node of these tests has the same api block, so the reading is changed.
		n.file.Between(func() {
			read := n.Load
			n.Load = func() (*config.Config, error) {
				cfg, err := read()
				cfg.API.Anonymous = config.AnonymousRead
				return cfg, err
			}
		})
		was := n.current.config().API.Anonymous
		last.Process().HangUp()
		time.Sleep(100 * time.Millisecond)
		if now := n.current.Load(); now.cfg.API.Anonymous == was || now.file.EditWaitsSince.IsZero() {
			t.Errorf("the access is unchanged, or no edit waits: %+v", now.file)
		}
	})
}

// A cluster whose services are all discovered has no services of a file, so each new leader applies its file.
func TestLeaderOfDiscoveredServicesStartsAtOnce(t *testing.T) {
	zone, _, _ := strings.Cut(nodetest.FaultsText, "services:")
	nodetest.InModes(t, "three", "discover: ["+nodetest.TargetsBlock(t, "192.0.2.8")+"]\n"+zone, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		first := c.Leader()
		first.EditFile("discover:", "vantage: {quorum: all}\ndiscover:")
		c.Must(first.Reload())
		next := inside(first.Others()[0])
		term, end := context.WithCancel(t.Context())
		defer end()
		began := time.Now()
		if next.file.BeginTerm(term); time.Since(began) > time.Second {
			t.Errorf("the term has waited %v for the file", time.Since(began))
		}
	})
}

func TestFailedReloadOfAnOlderFileChangesTheAccess(t *testing.T) {
	nodetest.InModes(t, "three", nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		edited := last.Others()[0]
		edited.EditFile(nodetest.FirstEdited, "192.0.2.77")
		c.Must(edited.Reload())
		n := inside(last)
		was := n.current.config().API.Anonymous
		n.file.Between(func() { // each node of these tests has the same api block
			read := n.Load
			n.Load = func() (*config.Config, error) {
				cfg, err := read()
				cfg.API.Anonymous = config.AnonymousRead
				return cfg, err
			}
		})
		last.WantRefusal("POST reload", "{}", "is older")
		if n.current.config().API.Anonymous == was {
			t.Error("the access is unchanged")
		}
		if err := n.reload(t.Context(), "SIGHUP"); err != nil {
			t.Errorf("a signal fails, too: %v", err)
		}
		last.WantMetric("rota_config_last_reload_successful", 1)
	})
}
