package build

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/config"
)

// Whatever may run programs keeps the rights of programs, and every file that is written is known.
func TestNeedsOf(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	const service = "services: {www.example.org: {endpoints: [192.0.2.1], publish: x}}\n"
	dir := t.TempDir()
	for _, c := range []struct {
		text     string
		programs string
		write    []string
	}{
		{"services: {www.example.org: {endpoints: [192.0.2.1], check: 'tcp://{}:80', publish: 'rfc2136://192.0.2.53/example.org'}}", "", nil},
		{"log: {file: l/rota.log}", "", []string{"l/rota.log"}},
		{"services: {www.example.org: {endpoints: [192.0.2.1], check: {type: exec, command: [/bin/true]}, publish: 'rfc2136://192.0.2.53/example.org'}}", "checks of type exec", nil},
		{"notify: [{type: command, name: pager, command: [/bin/true]}]", "notify pager", nil},
		{service + "publish: {x: {type: exec, command: [/bin/true], zones: [example.org]}}", "publish.x", nil},
		{service + "publish: {x: {type: nsupdate, command: /bin/true, servers: 192.0.2.53}}", "publish.x", nil},
		{service + "publish: {x: {type: zonefile, path: z/example.org}}", "", []string{"z/example.org"}},
		{service + "publish: {x: {type: zonefile, path: z/example.org, reload: [/bin/true]}}", "publish.x", []string{"z/example.org"}},
		{service + "publish: {x: {type: mockjson, zones: zones.yaml, state: s/state.json}}", "", []string{"s/state.json"}},
		{service + "publish: {x: {type: route53}}", "publish.x", nil},
		{"publish: {idle: {type: exec, command: [/bin/true], zones: [example.org]}}", "publish.idle", nil},
	} {
		cfg, err := config.Parse(filepath.Join(dir, "rota.yaml"), []byte("node: {data_dir: /data}\n"+c.text), WithKinds(config.Options{HostName: "here"}))
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		n := needsOf(cfg)
		var write []string
		for _, path := range n.Files {
			write = append(write, strings.TrimPrefix(path, dir+"/"))
		}
		if d := cmp.Diff(c.write, write); d != "" || n.DataDir != "/data" || strings.Join(n.Programs, ", ") != c.programs {
			t.Errorf("%s: programs %q, want %q; files %s", c.text, n.Programs, c.programs, d)
		}
	}
}
