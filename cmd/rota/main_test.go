package main

import (
	"bytes"
	"context"
	"flag"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

func TestMain(m *testing.M) {
	cobra.EnableCommandSorting = false // as in main
	// The slow tests wait for TTLs and timeouts, so more of them can run than there are processors. -parallel replaces this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	nodetest.Main(m, func(s nodetest.Setup) (nodetest.Program, error) { return node.NewIn(s.Environment, s.Config, s.Log) })
}

func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			return serve(env, filepath.Join(env.WorkDir, "data", api.SocketName))
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// rota CODE ARG...: runs the command in this process, expects the exit code, and leaves what it wrote in the files out and err.
			"rota": func(ts *testscript.TestScript, _ bool, args []string) {
				want, err := strconv.Atoi(args[0])
				ts.Check(err)
				var out, errs bytes.Buffer
				a := &app{
					out: &out, err: &errs, terminal: ts.Getenv("TERMINAL") != "", getenv: ts.Getenv, version: "v1.2.3", now: func() time.Time { return t0.Add(time.Minute) },
					once: func(_ context.Context, _ *config.Config, t rota.Target) status.Probe {
						return status.Probe{
							Observation: rota.Observation{Status: rota.Up, Took: 12 * time.Millisecond},
							Steps:       []rota.ProbeStep{{Name: "connect", Took: 3 * time.Millisecond, Note: "to " + t.Address.String()}},
						}
					},
				}
				if columns, err := strconv.Atoi(ts.Getenv("TERMINAL_COLUMNS")); err == nil {
					a.terminal, a.screen, a.errScreen = true, view.Screen{Width: columns, Height: 24}, view.Screen{Width: columns}
				}
				args = slices.Clone(args[1:])
				if !slices.ContainsFunc(args, func(s string) bool {
					return strings.HasPrefix(s, "--data-dir") || strings.HasPrefix(s, "--addr") && s != "--address" || s == "bootstrap" || s == "join"
				}) {
					args = append(args, "--data-dir="+ts.MkAbs("data"))
				}
				if !slices.ContainsFunc(args, func(s string) bool { return strings.HasPrefix(s, "--config") }) {
					args = append(args, "--config="+ts.MkAbs("rota.yaml"))
				}
				code := a.main(context.Background(), args)
				ts.Check(os.WriteFile(ts.MkAbs("out"), out.Bytes(), 0o600))
				ts.Check(os.WriteFile(ts.MkAbs("err"), errs.Bytes(), 0o600))
				if code != want {
					ts.Fatalf("exit code %d, want %d\n%s%s", code, want, out.String(), errs.String())
				}
			},
		},
		UpdateScripts: os.Getenv("UPDATE_SCRIPTS") != "",
	})
}

// serve runs an API with the state of night on a socket until the script ends.
func serve(env *testscript.Env, socket string) error {
	o, f := nightOptions()
	o.Socket = socket
	if filepath.Base(env.WorkDir) == "script-ask" {
		withPublishers(&o, f, filepath.Dir(socket))
	}
	if filepath.Base(env.WorkDir) == "script-check" {
		o.Probes = remembered
	}
	if filepath.Base(env.WorkDir) == "script-login" {
		o.Listen = "127.0.0.1:0"
	}
	s, err := api.New(o)
	if err != nil {
		return err
	}
	if err := s.Listen(context.Background()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	env.Defer(func() {
		cancel()
		<-done
	})
	return nil
}

// Commands that only show something, and all commands with --dry-run, change nothing. Only those for overrides let the node do the dry run.
func TestNoWriteInADryRun(t *testing.T) {
	o, f := nightOptions()
	dir := t.TempDir()
	withPublishers(&o, f, dir)
	h, a := apiFor(t, o, auth.RoleAdmin)
	var mu sync.Mutex
	var sent []string
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		sent = append(sent, r.Method+" "+r.URL.Path)
		mu.Unlock()
		h.ServeHTTP(w, r)
	}))
	defer srv.Close()
	before := f.State().Index()
	var out bytes.Buffer
	a.out, a.err = &out, &out
	lines := map[string]int{
		"plan": 1, "plan bind": 4, "plan bind/example.org -o json": 4, "drift": 1, "drift --publisher bind --detailed-exitcode": 3,
		"records": 1, "records example.org": 0, "get changes --held": 0, "get instructions": 0,
		"apply --dry-run": 0, "apply bind --force --reason x --dry-run": 0, "apply bind --force --reason x --yes --dry-run": 0,
		"import example.net --from them --dry-run": 0, "import example.net --from them --reason x --yes --dry-run": 0,
		"release example.org --dry-run": 0, "release example.org --reason x --yes --to them --dry-run": 0,
		"refresh www.example.org --dry-run": 0, "freeze --dry-run": 0, "freeze --reason x --dry-run": 0, "thaw --dry-run": 0,
		"drain www.example.org/192.0.2.10 --dry-run": 0, "maint www.example.org/192.0.2.10 --reason x --dry-run": 0, "ready www.example.org --dry-run": 0,
		"force up www.example.org --dry-run": 0, "remove www.example.org --dry-run": 1, "get removed-services": 0, "failback www.example.org --dry-run": 0,
		"failover www.example.org --dry-run": 4, "reload --dry-run": 0,
		"shift www.example.org --to 198.51.100.10 100% --dry-run": 4,
	}
	for _, c := range a.root(a.parts()).Commands() {
		here := func(line string) bool {
			return strings.HasPrefix(line, c.Name()+" ") && strings.Contains(line, "--dry-run")
		}
		elsewhere := slices.Contains([]string{"register", "deregister", "init"}, c.Name()) // TestRegisterDirect, TestInitChoices: they speak to the DNS themselves
		if c.Flags().Lookup("dry-run") != nil && !elsewhere && !slices.ContainsFunc(slices.Collect(maps.Keys(lines)), here) {
			t.Errorf("rota %s --dry-run is not tried here", c.Name())
		}
	}
	for line, want := range lines {
		out.Reset()
		mu.Lock()
		sent = nil
		mu.Unlock()
		if code := a.main(t.Context(), append(strings.Fields(line), "--addr="+srv.URL)); code != want {
			t.Errorf("%s: exit code %d, want %d\n%s", line, code, want, &out)
		}
		for _, x := range sent {
			asks := strings.HasPrefix(x, "GET ") || x == "POST /api/v1/what-if"
			_, route, _ := strings.Cut(x, " /api/v1/")
			hasDryRun := slices.Contains([]string{"overrides", "failback", "failover", "shift"}, route)
			if !asks && !hasDryRun {
				t.Errorf("%s sends %s", line, x)
			}
		}
		if len(sent) == 0 && !strings.HasPrefix(line, "freeze") {
			t.Errorf("%s asks nothing:\n%s", line, &out)
		}
	}
	if f.State().Index() != before || node.ReadFreeze(dir) != nil {
		t.Error("something happened")
	}
}
