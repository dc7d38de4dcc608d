package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// event is a line of `go test -json`; see `go doc test2json`.
type event struct {
	Action, Test string
	Output       string
	Key          string
	Elapsed      float64
}

// result is what became of a test or subtest.
type result struct {
	action   string // pass, fail or skip; empty if it did not end
	seconds  float64
	lastLog  string // of a skipped test, the reason
	onlyFull bool   // it was skipped for the full run
	printed  bool   // it has output that is not its log
}

// binaryRun collects the events of one test binary.
type binaryRun struct {
	folder  string
	results map[string]result
	output  []event
}

var (
	progressLine = regexp.MustCompile(`^(=== [A-Z]+| *--- (PASS|SKIP):) `)
	logPrefix    = regexp.MustCompile(`^ +\S+\.go:\d+: `)
)

// follow runs a command that prints events, and prints each failed test at once.
func (b *binaryRun) follow(cmd *exec.Cmd) error {
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for decoder := json.NewDecoder(events); err == nil && decoder.More(); {
		var e event
		err = decoder.Decode(&e)
		b.add(e)
		if e.Action == "fail" && e.Test != "" && !strings.Contains(e.Test, "/") {
			fmt.Print(b.takeFailure(e.Test))
		}
	}
	events.Close() // after an error, the command must not wait for a reader
	return errors.Join(err, cmd.Wait())
}

func (e event) isEnd() bool { return e.Action == "pass" || e.Action == "fail" || e.Action == "skip" }

func (b *binaryRun) add(e event) {
	r := b.results[e.Test]
	switch {
	case e.isEnd():
		r.action, r.seconds = e.Action, e.Elapsed
	case e.Key == testhelp.AttrFull:
		r.onlyFull = true
	case e.Action == "output" && !progressLine.MatchString(e.Output):
		if last := len(b.output) - 1; last >= 0 && b.output[last].Test == e.Test && !strings.HasSuffix(b.output[last].Output, "\n") {
			b.output[last].Output += e.Output // long lines come in pieces
			return
		}
		b.output = append(b.output, e)
		r.printed = r.printed || !strings.HasPrefix(e.Output, "    ")
		if prefix := logPrefix.FindString(e.Output); prefix != "" {
			r.lastLog = strings.TrimSpace(e.Output[len(prefix):])
		}
	}
	if e.Test != "" {
		b.results[e.Test] = r
	}
}

// takeFailure returns the output of a failed test and its subtests, and leaves it out of later texts. Some packages run
// for an hour, and nobody should wait so long to learn of a failure.
func (b *binaryRun) takeFailure(test string) string {
	failure := binaryRun{results: b.results}
	var others []event
	for _, e := range b.output {
		if top, _, _ := strings.Cut(e.Test, "/"); top == test {
			failure.output = append(failure.output, e)
		} else {
			others = append(others, e)
		}
	}
	b.output = others
	return "in " + b.folder + ":\n" + failure.text()
}

// text returns all output but the logs of good tests. Go may attribute a panic or a data race to a test that passed, so
// a test with other output than its log is shown, too.
func (b *binaryRun) text() string {
	var text strings.Builder
	previous := ""
	for _, e := range b.output {
		if r := b.results[e.Test]; (r.action == "pass" || r.action == "skip") && !r.printed {
			continue
		}
		if e.Test != previous && e.Test != "" {
			fmt.Fprintln(&text, "=== NAME ", e.Test)
		}
		previous = e.Test
		text.WriteString(e.Output)
	}
	return text.String()
}
