package build

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
)

// A node sends only secrets that its own file names in a check, with their current values.
func TestNodeSecrets(t *testing.T) {
	got := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { got <- r.Header.Get("Authorization") }))
	defer server.Close()
	at := netip.MustParseAddrPort(strings.TrimPrefix(server.URL, "http://"))
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write("token", "one\n")
	other := write("other", "private\n")
	file := write("rota.yaml", `
node: {name: a}
dns: {listen: ["127.0.0.1:0"], zones: {example.org: {ns: [ns1.example.net]}}}
services:
  www.example.org:
    endpoints: ["`+at.Addr().String()+`"]
    check: {type: http, port: `+strings.TrimPrefix(at.String(), at.Addr().String()+":")+`, auth: {bearer: {file: token}}}
`)
	cfg, err := config.Load(file, WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	place := nodeSecrets(func() *config.Config { return cfg })
	check := *cfg.Services.Services()[0].Endpoints[0].Checks[0].Check
	once := func(c rota.Check) rota.Observation {
		return probe.New(probe.Options{Secret: place}).Once(t.Context(), rota.NewTarget(at.Addr(), c)).Observation
	}
	for _, want := range []string{"one", "two"} {
		write("token", want+"\n")
		if o := once(check); o.Status != rota.Up {
			t.Fatal(o)
		}
		if sent := <-got; sent != "Bearer "+want {
			t.Errorf("sent %q, want %q", sent, want)
		}
	}
	for _, p := range []rota.SecretSource{rota.SecretSource("file:" + other), "env:PATH", "credential:x", "file:" + rota.SecretSource(dir) + "/../" + rota.SecretSource(filepath.Base(dir)) + "/token"} {
		check.Auth.Secret = p
		o := once(check)
		if o.Status != rota.Unknown || o.Class != rota.ClassPermission || !strings.Contains(o.Reason, "write this check into the file of this node") {
			t.Errorf("%s: %v", p, o)
		}
	}
	if len(got) > 0 {
		t.Errorf("sent %q", <-got)
	}
}

// plugin writes a script that works like a Nagios plugin, and returns its path.
func plugin(t *testing.T, dir, name, script string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	syscall.ForkLock.RLock() // a child process of another test could keep the file open for writing, and then it cannot be run (ETXTBSY)
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func anyCommand(argv []string) (string, error) { return argv[0], nil }

func sameUser() string { return "" }

// execOnce runs one probe with a command.
func execOnce(t *testing.T, exec probe.Exec, timeout time.Duration, argv ...string) probe.Trace {
	t.Helper()
	check := rota.Check{Kind: rota.KindExec, Command: argv, Timing: rota.Timing{Timeout: timeout}}
	return probe.New(probe.Options{Exec: exec}).Once(t.Context(), rota.NewTarget(netip.MustParseAddr("192.0.2.7"), check))
}

func said(tr probe.Trace) string {
	o := tr.Observation
	return fmt.Sprintf("%v %s: %s", o.Status, o.Class, o.Reason)
}

func TestExecChecks(t *testing.T) {
	dir := t.TempDir()
	exec := ExecRunner(anyCommand, sameUser)
	const patient, hasty = timeouts.Patient, timeouts.Short
	for _, c := range []struct {
		name, script string
		args         []string
		timeout      time.Duration
		want         string
	}{
		{"ok", `echo "PING OK - $2 is alive|rta=0.1ms"`, []string{"-H", "{}"}, patient, "up ok: exit 0: PING OK - 192.0.2.7 is alive"},
		{"warning", "echo slow; exit 1", nil, patient, "down exit: exit 1: slow"},
		{"critical", "echo gone; exit 2", nil, patient, "down exit: exit 2: gone"},
		{"unknown", "echo what; exit 3", nil, patient, "down exit: exit 3: what"},
		{"no such command", "exec /no/such/thing", nil, patient, "down exit: exit 127: "},
		{"environment", `echo "$(env | sort | tr '\n' ' ')"`, nil, patient, "up ok: exit 0: LANG=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin PWD=/ ROTA_ADDRESS=192.0.2.7 ROTA_FAMILY=4 ROTA_TIMEOUT=30"},
		{"no shell", `test "$1" = '$(id); 192.0.2.7 *' && echo $#`, []string{"$(id); {} *"}, patient, "up ok: exit 0: 1"},
		{"repeats arguments", `echo "no login: $*"; exit 2`, []string{"{}", "-p", "sesame"}, patient, "down exit: exit 2: no login: 192.0.2.7 -p ***"},
		{"no input", `read x; echo "[$x]"; exit 2`, nil, patient, "down exit: exit 2: []"},
		{"a signal", "kill -9 $$", nil, patient, "down exit: command: "},
		{"late", "echo waiting; sleep 1000", nil, hasty, "down timeout: command: not done within 1s: waiting"},
		{"late and deaf", "trap '' TERM; echo deaf; while :; do sleep 0.05; done", nil, hasty, "down timeout: command: not done within 1s: deaf"},
		{"late in another group", "echo waiting; timeout 3 sleep 3; sleep 1000", nil, hasty, "down timeout: command: not done within 1s: waiting"},
		{"much output", "head -c 67108864 /dev/zero; exit 2", nil, patient, "down exit: exit 2: " + strings.Repeat("?", text.MaxReason-len("exit 2: "))},
		{"many errors", "head -c 67108864 /dev/zero >&2; echo x; exit 2", nil, patient, "down exit: exit 2: x"},
		{"for ever", "yes", nil, hasty, "down timeout: command: not done within 1s: y"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			path := plugin(t, dir, strings.ReplaceAll(c.name, " ", "-"), c.script)
			tr := execOnce(t, exec, c.timeout, append([]string{path}, c.args...)...)
			if n := len(tr.Received); n > 3<<10 {
				t.Errorf("%d bytes were kept", n)
			}
			if got := said(tr); got != c.want && !(strings.HasSuffix(c.want, ": ") && strings.HasPrefix(got, c.want)) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
	if tr := execOnce(t, exec, patient, filepath.Join(dir, "none")); tr.Observation.Class != rota.ClassPermission || !strings.Contains(tr.Observation.Reason, "check the path") {
		t.Error(said(tr))
	}
}

// When a command ends, its children are killed, and theirs too.
func TestExecLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	pids := filepath.Join(dir, "pids")
	fork := `sh -c 'trap "" TERM HUP; echo $$ >>` + pids + `; sleep 1000; sleep 1000' &
sh -c 'sh -c "echo \$\$ >>` + pids + `; sleep 1000; sleep 1000" & echo $$ >>` + pids + `; wait' &
while [ "$(wc -l <` + pids + `)" -lt 3 ]; do sleep 0.01; done
`
	exec := ExecRunner(anyCommand, sameUser)
	var children []string
	run := func(end string, timeout time.Duration, want rota.Class) {
		if err := os.WriteFile(pids, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		tr := execOnce(t, exec, timeout, plugin(t, dir, "fork", fork+end))
		b, err := os.ReadFile(pids)
		if err != nil {
			t.Fatal(err)
		}
		begun := strings.Fields(string(b))
		children = append(children, begun...)
		if tr.Observation.Class != want || len(begun) != 3 {
			t.Errorf("with %q at its end, the command had %d of 3 children: %s", end, len(begun), said(tr))
		}
	}
	run("exit 0", timeouts.Patient, rota.ClassOK)
	run("wait", 2*timeouts.Short, rota.ClassTimeout) // several shells must start before the timeout
	for _, pid := range children {
		testhelp.Until(t, "process "+pid+" has ended", func() bool {
			stat, err := os.ReadFile("/proc/" + pid + "/stat")
			_, state, _ := strings.Cut(string(stat), ") ")
			return err != nil || strings.HasPrefix(state, "Z") || strings.HasPrefix(state, "X")
		})
	}
}

// If more commands are due than may run at once, none that waits counts as a failure.
func TestExecWaits(t *testing.T) {
	path := plugin(t, t.TempDir(), "slow", "sleep 1000")
	exec := ExecRunner(anyCommand, sameUser)
	ctx, cancel := context.WithCancel(t.Context())
	var held sync.WaitGroup
	for range execsAtOnce {
		started := make(chan struct{})
		held.Go(func() {
			close(started)
			_, _ = exec(ctx, []string{path}, process.Command{Argv: []string{path}, Timeout: time.Minute})
		})
		<-started
	}
	// Some of them may start later than the first one.
	for deadline := time.Now().Add(20 * time.Second); ; {
		tr := execOnce(t, exec, 300*time.Millisecond, path)
		if said(tr) == "unknown resource: command: not started within 300ms: too many others are running" {
			break
		}
		if time.Now().After(deadline) {
			t.Errorf("a command is never kept waiting: %s", said(tr))
			break
		}
	}
	cancel()
	held.Wait()
}

func TestOwnCommands(t *testing.T) {
	cfg := &config.Config{Commands: [][]string{{"/bin/check", "-H", "{}"}, {"sh", "{}"}}}
	find := nodeCommands(func() *config.Config { return cfg })
	if path, err := find([]string{"/bin/check", "-H", "{}"}); err != nil || path != "/bin/check" {
		t.Error(path, err)
	}
	if path, err := find([]string{"sh", "{}"}); err != nil || !filepath.IsAbs(path) || filepath.Base(path) != "sh" {
		t.Error(path, err)
	}
	for _, argv := range [][]string{{"/bin/check"}, {"/bin/check", "-H", "{}", "-x"}, {"/bin/check", "-H {}"}, {"/bin/other", "-H", "{}"}, {"/bin/check", "-H", "192.0.2.1"}, {"sh", "-c"}} {
		if _, err := find(argv); err == nil || !strings.Contains(err.Error(), "its own configuration file must have") {
			t.Errorf("%q: %v", argv, err)
		}
	}
	cfg = &config.Config{Commands: [][]string{{"/bin/other"}, {"no-such-program"}}}
	if _, err := find([]string{"/bin/check", "-H", "{}"}); err == nil {
		t.Error("a new configuration is not heeded")
	}
	if _, err := find([]string{"no-such-program"}); err == nil || !strings.Contains(err.Error(), "install it") {
		t.Errorf("a program that is not there: %v", err)
	}
}

// The programs of checks and of publishers run as node.program_user.
func TestProgramUser(t *testing.T) {
	text := `
node: {program_user: nobody}
publish: {script: {type: exec, command: [/bin/sh, -c, "echo user $(id -u) >&2; exit 1"], zones: [example.org]}}
services: {www.example.org: {endpoints: [192.0.2.1], publish: script, check: {type: exec, command: [/bin/sh, -c, "echo user $(id -u)"]}}}
`
	var asked string
	cfg, err := config.Parse("rota.yaml", []byte(text), WithKinds(config.Options{HostName: "here", User: func(name string) error {
		asked = name
		return process.ErrCannotSwitchUser
	}}))
	if err != nil || asked != "nobody" || len(cfg.Warnings) != 1 || cfg.Warnings[0].Line != 2 || !strings.Contains(cfg.Warnings[0].Message, "node.program_user: rota may not run programs") {
		t.Fatalf("asked of %q: %v, %v", asked, cfg.Warnings, err)
	}
	want := "user 65534"
	if uid := os.Geteuid(); uid != 0 && uid != 65534 {
		want = process.ErrCannotSwitchUser.Error()
	}
	own := func() *config.Config { return cfg }
	tr := execOnce(t, ExecRunner(nodeCommands(own), nodeProgramUser(own)), 30*time.Second, cfg.Commands[0]...)
	if !strings.Contains(said(tr), want) {
		t.Errorf("a check's: %s", said(tr))
	}
	script, err := BackendOf(cfg.Publishers[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := script.Read(t.Context(), "example.org.", []rota.Key{{Name: "www.example.org.", Type: 1}}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a publisher's: %v", err)
	}
}
