package docs_test

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The pages whose console blocks are run.
const (
	labs        = "test/docs/sessions/*.md"
	testingPage = "docs/guides/testing.md"
	startPages  = "docs/start/*-name-server.md"
)

// A block with the name chatMessage shows the last message that the chat server of start.sh has written to chatLog.
const (
	chatMessage = "chat"
	chatLog     = "/run/chat.log"
)

// onTerminal is a script that runs rota with its arguments on a terminal of the usual size.
const onTerminal = `set -o pipefail; script -qec "stty cols 80 rows 24; rota ${*@Q}" /dev/null | tr -d '\r'`

// Each lab runs in an empty folder and a network of its own.
func TestSessions(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	for _, page := range files(t, labs, testingPage) {
		t.Run(filepath.Base(page), func(t *testing.T) {
			testhelp.Parallel(t)
			s := begin(t)
			if page == testingPage {
				s.must(t, "a terminal for rota", "rota() ("+onTerminal+")")
			}
			s.follow(t, page)
		})
	}
}

// followed returns the blocks that TestSessions and TestStart run.
func followed(t *testing.T) (all []block) {
	t.Helper()
	for _, page := range files(t, labs, testingPage, startPages) {
		all = append(all, blocks(t, page)...)
		for _, next := range nextSteps[page] {
			all = append(all, blocksOf(t, next.page)...)
		}
	}
	return all
}

// blocksOf returns the blocks of a page, or with PAGE#ANCHOR those between that heading and the next.
func blocksOf(t *testing.T, name string) []block {
	t.Helper()
	page, anchor, _ := strings.Cut(name, "#")
	found := slices.DeleteFunc(blocks(t, page), func(b block) bool { return anchor != "" && b.anchor != anchor })
	if len(found) == 0 {
		t.Fatalf("%s has no block", name)
	}
	return found
}

func TestEveryConsoleBlockIsRun(t *testing.T) {
	run := followed(t)
	each(t, "console", func(t *testing.T, b block) {
		if !slices.Contains(run, b) {
			t.Errorf("no test runs this block: add its page to nextSteps; or write it as sh, and run its commands in %s", labs)
		}
	})
}

// follow writes the files of a page or section and runs its commands, in their order.
func (s *session) follow(t *testing.T, page string) {
	t.Helper()
	for _, b := range blocksOf(t, page) {
		switch {
		case b.file == chatMessage:
			s.do(t, step{at: b.at(), command: "cat " + chatLog + " | last_message", shown: strings.Split(strings.TrimSuffix(b.text, "\n"), "\n")})
		case b.file != "":
			s.must(t, b.at(), fmt.Sprintf("save '%s' <<'END OF FILE'\n%sEND OF FILE", b.file, b.text))
		case b.lang == "console":
			for _, st := range steps(b) {
				s.do(t, st)
			}
		}
	}
}

// step is a command of a session with its expected output.
type step struct {
	at      string
	command string
	shown   []string // nil: not checked
}

func steps(b block) []step {
	var out []step
	for i, line := range strings.Split(strings.TrimSuffix(b.text, "\n"), "\n") {
		if c, ok := strings.CutPrefix(line, "$ "); ok {
			out = append(out, step{at: fmt.Sprintf("%s:%d", b.page, b.line+1+i), command: c})
		} else if len(out) > 0 {
			last := &out[len(out)-1]
			if strings.HasSuffix(last.command, "\\") && len(last.shown) == 0 {
				last.command += "\n" + line
			} else {
				last.shown = append(last.shown, line)
			}
		}
	}
	return out
}

// looks reports whether a command changes nothing, so it may be repeated.
func (s step) looks() bool {
	first := commands(s.command)[0]
	if len(first) > 2 && first[0] == "rota" && (first[1] == "cluster" || first[1] == "dnssec") {
		return slices.Contains([]string{"status", "verify", "tokens", "ds"}, first[2])
	}
	if first[0] == "rota" && len(first) > 1 {
		return slices.Contains([]string{"status", "get", "explain", "plan", "events", "dig", "check", "validate", "version", "propagation"}, first[1])
	}
	return slices.Contains([]string{"dig", "curl", "cat", "ls"}, first[0])
}

// pattern matches the whole output; nil matches everything.
func (s step) pattern() *regexp.Regexp {
	if s.shown == nil {
		return nil
	}
	var b strings.Builder
	for _, line := range s.shown {
		if strings.TrimSpace(line) == "…" {
			b.WriteString(`(?:[^\n]*\n)*?`)
			continue
		}
		var words []string
		for _, w := range strings.Fields(line) {
			words = append(words, strings.ReplaceAll(regexp.QuoteMeta(w), "…", `[^\n]*?`))
		}
		b.WriteString(`[ \t]*` + strings.Join(words, `[ \t]+`) + `[ \t]*\n`)
	}
	return regexp.MustCompile(`\A` + b.String() + `\z`)
}

// session is a shell with its own network and process table: every port is free, and no process survives it.
type session struct {
	in    io.Writer
	done  *bufio.Reader
	shell *exec.Cmd
}

func begin(t *testing.T) *session {
	t.Helper()
	peers.Program(t, "named", "bind9")
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	shell := exec.Command("unshare", "--net", "--pid", "--fork", "--kill-child", "bash", "--noprofile", "--norc")
	if os.Getuid() != 0 {
		shell.Args = slices.Insert(shell.Args, 1, "--map-root-user")
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	shell.Dir = t.TempDir()
	shell.Env = append(os.Environ(), "PATH="+filepath.Dir(path)+":"+os.Getenv("PATH")+":/usr/sbin:/sbin", "LC_ALL=C.UTF-8",
		"NO_COLOR=1", "HOME="+shell.Dir, "LABS="+here)
	s := startShell(t, shell)
	s.must(t, "a network of its own", `ip link set lo up && save() { install -D -m 0600 /dev/stdin "$1"; }`)
	// A process has its ports and writes its files until it has ended. On a busy machine that takes longer than the next commands.
	s.must(t, "kill", `kill() { builtin kill "$@" || return; case $1 in -9) shift ;; -*) return ;; esac; wait "$@" 2>/dev/null; true; }`)
	return s
}

// startShell starts a bash that may write in its HOME. The caller defines the function save FILE in it, for blocks with a file name.
func startShell(t *testing.T, shell *exec.Cmd) *session {
	t.Helper()
	s := &session{shell: shell}
	in, err := s.shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := s.shell.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	s.shell.Stderr, s.shell.WaitDelay = &stderr, time.Second
	s.in, s.done = in, bufio.NewReader(out)
	if err := s.shell.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// The shell ends after its input and after all its background processes, so nothing writes to the folder any more.
		in.Close()
		late := time.AfterFunc(10*time.Second, func() { s.shell.Process.Kill() })
		s.shell.Wait()
		late.Stop()
		if t.Failed() {
			t.Logf("the shell said: %s", stderr.String())
		}
	})
	return s
}

// run runs a command in the shell and returns its output and status. Its background processes continue to write to the same file.
func (s *session) run(t *testing.T, command string) (output, status string) {
	t.Helper()
	fmt.Fprintf(s.in, "base64 -d <<<%s >~/.command; rm -f ~/.output; source ~/.command >~/.output 2>&1 </dev/null; echo $? $(base64 -w 0 ~/.output)\n",
		base64.StdEncoding.EncodeToString([]byte(command+"\n")))
	type answer struct {
		line string
		err  error
	}
	got := make(chan answer, 1)
	go func() {
		line, err := s.done.ReadString('\n')
		got <- answer{line, err}
	}()
	select {
	case a := <-got:
		if a.err != nil {
			t.Fatalf("the shell is gone after %q: %v", command, a.err)
		}
		status, encoded, _ := strings.Cut(strings.TrimSpace(a.line), " ")
		text, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil {
			t.Fatal(err)
		}
		return string(text), status
	case <-time.After(5 * time.Minute):
		t.Fatalf("%q does not end", command)
		return "", ""
	}
}

func (s *session) do(t *testing.T, st step) {
	t.Helper()
	patience := time.Now()
	if st.looks() {
		patience = patience.Add(3 * time.Minute)
	}
	want := st.pattern()
	for {
		out, status := s.run(t, st.command)
		if status == "0" && (want == nil || want.MatchString(out)) {
			return
		}
		if time.Now().After(patience) {
			logs, _ := s.run(t, "tail -v -n 5 ./*.log")
			t.Fatalf("%s: $ %s\nexit status %s, shown:\n%s\nthe page has:\n%s\n\n%s", st.at, st.command, status, out, strings.Join(st.shown, "\n"), logs)
		}
		time.Sleep(200 * time.Millisecond) // other processes have no virtual time
	}
}
