package client

import (
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Which node a command is for that names none.
func TestWhichNode(t *testing.T) {
	for _, c := range []struct {
		who           string
		here, service presence
		isHere        bool
		doubtful      bool
	}{
		{who: "nobody runs anything", isHere: true},
		{who: "somebody with a node of his own in this folder", here: runningNode, isHere: true},
		{who: "the same, beside a service that he may not use", here: runningNode, service: closedNode, isHere: true},
		{who: "root with both", here: runningNode, service: runningNode, doubtful: true},
		{who: "root with a service", service: runningNode},
		{who: "root with a service, in a folder where his own node ran once", here: deadNode, service: runningNode, doubtful: true},
		{who: "root with a service, in a folder with another's node", here: foreignNode, service: runningNode, doubtful: true},
		{who: "root in a folder with another's node", here: foreignNode, isHere: true},
		{who: "somebody who may not use the service", service: closedNode},
		{who: "the same, in a folder with another's node", here: foreignNode, service: closedNode, doubtful: true},
		{who: "the same, whose own node ended", here: deadNode, service: closedNode, isHere: true},
		{who: "root, whose service ended", service: deadNode},
		{who: "somebody in a folder with a node that he may not use", here: closedNode, isHere: true},
	} {
		if isHere, doubtful := whichNode(c.here, c.service); isHere != c.isHere || doubtful != c.doubtful {
			t.Errorf("%s: in this folder %v, doubtful %v; want %v, %v", c.who, isHere, doubtful, c.isHere, c.doubtful)
		}
	}
}

// nodeAt answers on the socket of a data directory, and hands on what tokens it is sent.
func nodeAt(t *testing.T, dir string) (tokens <-chan string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", filepath.Join(dir, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan string, 1)
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got <- r.Header.Get("Authorization")
		_, _ = w.Write([]byte("{}"))
	})}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	return got
}

// A command is not for the node of a stranger in the current folder, nor does it take his configuration's word for where to ask.
func TestStrangersNode(t *testing.T) {
	testhelp.Root(t, "only root can give a folder away")
	const stranger = 12345
	top := t.TempDir()
	public := filepath.Join(top, "tmp") // anybody may put something into it
	service := filepath.Join(top, "service")
	nodeAt(t, filepath.Join(public, localData))
	if err := os.Chmod(public, 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(filepath.Join(public, localData), stranger, stranger); err != nil {
		t.Fatal(err)
	}
	t.Chdir(public)
	env := map[string]string{}
	o := Options{ServiceDir: service, Getenv: func(k string) string { return env[k] }}
	if dir, err := o.DataDirectory(); err == nil || !strings.Contains(err.Error(), "rota-data belongs to user 12345; if that node is meant, name it by --data-dir rota-data") {
		t.Errorf("%+v, %v", dir, err)
	}
	env["SUDO_UID"] = "12345"
	if dir, err := o.DataDirectory(); dir.Path != localData || err != nil {
		t.Errorf("who became root by sudo, beside his own node: %+v, %v", dir, err)
	}
	delete(env, "SUDO_UID")
	nodeAt(t, service)
	if dir, err := o.DataDirectory(); dir.Path != service || !strings.Contains(dir.Doubt, "belongs to user 12345") || err != nil {
		t.Errorf("beside a service: %+v, %v", dir, err)
	}
	const trap = "trap"
	nodeAt(t, trap)
	if err := os.WriteFile(localConfig, []byte("node: {data_dir: trap}\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if dir, err := o.DataDirectory(); dir.Path != trap || err != nil {
		t.Errorf("a configuration of one's own: %+v, %v", dir, err)
	}
	if err := os.Chown(localConfig, stranger, stranger); err != nil {
		t.Fatal(err)
	}
	if dir, err := o.DataDirectory(); dir.Path != service || dir.WhyGuessed() == nil || err != nil {
		t.Errorf("a stranger's configuration: %+v, %v", dir, err)
	}
	o.Config = localConfig
	if dir, err := o.DataDirectory(); dir.Path != trap || err != nil {
		t.Errorf("a configuration that was named: %+v, %v", dir, err)
	}
}

// Who may use a node's socket needs no token, and it is sent over one only that was named as an address.
func TestTokenOverSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	tokens := nodeAt(t, localData)
	socket := "unix://" + filepath.Join(localData, api.SocketName)
	for name, c := range map[string]struct {
		o    Options
		env  string // ROTA_ADDR
		want string
	}{
		"found":      {},
		"--data-dir": {o: Options{DataDir: localData}},
		"--addr":     {o: Options{Addr: socket}, want: "Bearer 0123456789abcdef"},
		"ROTA_ADDR":  {env: socket, want: "Bearer 0123456789abcdef"},
	} {
		o := c.o
		o.Getenv = func(k string) string {
			return map[string]string{"ROTA_TOKEN": "0123456789abcdef", "ROTA_ADDR": c.env}[k]
		}
		cl, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		if err := cl.Get(t.Context(), "/api/v1/services", nil, new(struct{})); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := <-tokens; got != c.want {
			t.Errorf("%s: sent %q, want %q", name, got, c.want)
		}
		cl.http.CloseIdleConnections()
	}
}

// Who asks with a configuration that cannot be read is not told that no rota runs: it may run elsewhere.
func TestDataDirectoryIsGuessed(t *testing.T) {
	t.Chdir(t.TempDir())
	for file, text := range map[string]string{
		"typo.yaml": "node: {data_dir: right}\nbogus: 1\n", "wrong.yaml": "node: {data_dir: right\nbogus: 1\n", "silent.yaml": "bogus: 1\n", "list.yaml": "node: {data_dir: [right]}\n",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	typo := Options{Config: "typo.yaml", Getenv: func(string) string { return "" }}
	if dir, err := typo.DataDirectory(); filepath.Base(dir.Path) != "right" || dir.WhyGuessed() != nil || err != nil {
		t.Errorf("an error elsewhere in the configuration: %+v, %v", dir, err)
	}
	for file, want := range map[string]string{
		"wrong.yaml":  "wrong.yaml has errors, which `rota validate` shows; name the right directory with --data-dir",
		"silent.yaml": "silent.yaml has errors, which `rota validate` shows; name the right directory with --data-dir",
		"list.yaml":   "list.yaml has errors, which `rota validate` shows; name the right directory with --data-dir",
		"absent.yaml": "absent.yaml: no such file or directory; name the right directory with --data-dir",
	} {
		o := Options{Config: file, Getenv: func(string) string { return "" }}
		c, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.explainDial(fs.ErrNotExist); !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", file, err, want)
		}
	}
	if err := os.WriteFile("service.yaml", []byte("services:\n  www.example.org: {endpoints: [192.0.2.10]}\ndns: {listen: \":53\", zones: {example.org: {ns: [ns1.example.org]}}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o := Options{Getenv: func(k string) string { return map[string]string{"STATE_DIRECTORY": "of-the-service"}[k] }, Config: "service.yaml"}
	if dir, err := o.DataDirectory(); dir.Path != "of-the-service" || dir.WhyGuessed() != nil || err != nil {
		t.Errorf("no data_dir in the configuration: %+v, %v", dir, err)
	}
	o = Options{Getenv: func(string) string { return "" }, DataDir: "there", Config: "wrong.yaml"}
	if dir, err := o.DataDirectory(); dir.Path != "there" || dir.WhyGuessed() != nil || err != nil {
		t.Errorf("--data-dir there: %+v, %v", dir, err)
	}
}

// BenchmarkDataDirectory is the work of every command before it asks the node, if node.data_dir is not set.
func BenchmarkDataDirectory(b *testing.B) {
	var services strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&services, "  s%d.example.org: {check: 'http://{}/', endpoints: [192.0.2.1, 192.0.2.2]}\n", i)
	}
	b.Chdir(b.TempDir())
	for file, text := range map[string]string{
		"one.yaml":       "services:\n" + services.String(),
		"including.yaml": "include: one.yaml\n",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			b.Fatal(err)
		}
	}
	for _, file := range []string{"one.yaml", "including.yaml"} {
		b.Run(file, func(b *testing.B) {
			o := Options{Config: file, Getenv: func(string) string { return "" }}
			for b.Loop() {
				if _, err := o.DataDirectory(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
