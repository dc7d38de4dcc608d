package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// raft uses the key "time" for a duration. It must not replace the time of the log line.
func TestRaftLogKeepsTimeOfLine(t *testing.T) {
	var out bytes.Buffer
	newRaftLogger(slog.New(slog.NewJSONHandler(&out, nil))).Warn("failed to contact", "server-id", "time", "time", 500*time.Millisecond)
	line := out.String()
	if strings.Count(line, `"time":`) != 1 || !strings.Contains(line, `"server-id":"time","raft-time":"500ms"`) {
		t.Error(line)
	}
}

// A repeated message of raft is logged once a minute for each node, with the number of repetitions.
func TestRepeatedRaftMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := newRaftLogger(slog.New(slog.NewTextHandler(&out, nil)))
		b, c := raft.Server{ID: "b", Address: "192.0.2.2:1"}, raft.Server{ID: "c", Address: "192.0.2.3:1"}
		for range 120 {
			l.Error("no answer", "peer", b)
			l.Named("x").Error("no answer", "peer", c)
			time.Sleep(time.Second)
		}
		got := strings.Split(strings.TrimSpace(out.String()), "\n")
		if len(got) != 4 {
			t.Fatalf("%d lines:\n%s", len(got), out.String())
		}
		for i, want := range []string{`peer="b at 192.0.2.2:1"`, `peer="c at 192.0.2.3:1"`, "repeated=59", "repeated=59"} {
			if !strings.Contains(got[i], want) {
				t.Errorf("line %d is %s, want %s in it", i, got[i], want)
			}
		}
		for i := range 10 * maxRepeatedMessages {
			l.Error("no answer", "peer", raft.Server{ID: raft.ServerID(rune(i))})
		}
		if n := len(l.repeats.last); n > maxRepeatedMessages {
			t.Errorf("%d messages are remembered", n)
		}
	})
}
