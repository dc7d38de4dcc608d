package logging

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// withSummaries runs a test with a log that summarizes repeated lines. written returns the lines since its last call, without their times.
func withSummaries(t *testing.T, test func(t *testing.T, log *slog.Logger, written func() []string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := testhelp.Buffer{}
		log, out, err := New(slog.LevelDebug, "json", "", &b)
		if err != nil {
			t.Fatal(err)
		}
		defer out.StartQueue()()
		written := func() []string {
			synctest.Wait()
			text := strings.TrimSpace(b.Take())
			if text == "" {
				return nil
			}
			lines := strings.Split(text, "\n")
			for i, l := range lines {
				_, l, _ = strings.Cut(l, `,"level":`)
				lines[i] = l
			}
			return lines
		}
		test(t, log, written)
	})
}

// The failure of a host with sixty services gives one line at once, and soon a summary with the host, the cause and the services.
func TestOneCauseGivesOneSummary(t *testing.T) {
	withSummaries(t, func(t *testing.T, log *slog.Logger, written func() []string) {
		died := func(host string, services int) {
			for i := range services {
				log.Info("answer", "service", fmt.Sprintf("w%d.example.org", i), "type", "A", "before", []string{host, fmt.Sprintf("198.51.100.%d", i)},
					"after", []string{fmt.Sprintf("198.51.100.%d", i)}, "mode", "normal",
					"why", []string{fmt.Sprintf("%s down by 2 of 3 (https://{}/ host w%d.example.org: connect: refused)", host, i)}, "event", 7+i)
				time.Sleep(10 * time.Millisecond)
			}
		}
		died("192.0.2.10", 60)
		died("192.0.2.11", 2)
		if got := written(); len(got) != 2 || !strings.Contains(got[0], `"service":"w0.example.org"`) || !strings.Contains(got[1], "192.0.2.11") {
			t.Errorf("at once there is %q", got)
		}
		time.Sleep(firstInterval)
		got := written()
		if len(got) != 2 {
			t.Fatalf("then there is %q", got)
		}
		for _, want := range []string{
			`"msg":"the same again: answer","same_times":59,"same_for":"w1.example.org, w2.example.org, `, `w59.example.org"`,
			`192.0.2.10 down by`, `connect: refused`, `"type":"A"`,
		} {
			if !strings.Contains(got[0], want) {
				t.Errorf("%s is not in %s", want, got[0])
			}
		}
		// A single line is written as it is.
		if !strings.Contains(got[1], `"msg":"answer","service":"w1.example.org","type":"A","before":["192.0.2.11","198.51.100.1"]`) {
			t.Errorf("the other host's second service: %s", got[1])
		}
	})
}

// A second incident of the same service is written at once, and so are actions of a person. An endpoint that flaps many times is summarized.
func TestNewIncidentIsLoggedAtOnce(t *testing.T) {
	withSummaries(t, func(t *testing.T, log *slog.Logger, written func() []string) {
		flap := func(times int) {
			for i := range times {
				log.Info("answer", "service", "www.example.org", "why", fmt.Sprintf("192.0.2.10 down after %v and %d failures", time.Duration(i)*time.Millisecond, i))
				log.Info("answer", "service", "www.example.org", "why", "192.0.2.10 up")
				log.Info("cluster operation", "what", "remove", "author", "alice", "node", "b1")
				log.Debug("stopping", "part", "a1")
			}
		}
		flap(3)
		if got := written(); len(got) != 12 {
			t.Errorf("%d lines: %q", len(got), got)
		}
		time.Sleep(firstInterval + time.Second)
		flap(100)
		time.Sleep(firstInterval + time.Second)
		got := written()
		text := strings.Join(got, "\n")
		if len(got) != 2*100+2*(humanize.MaxWhole+1) || strings.Count(text, `"same_times":97,"service":"www.example.org"`) != 2 || !strings.Contains(text, "192.0.2.10 down after * and * failures") {
			t.Errorf("%d lines: %q", len(got), got[len(got)-2:])
		}
	})
}

// An error that lasts is written once, and then summarized. After a pause it is written at once again.
func TestLastingErrorIsSummarized(t *testing.T) {
	withSummaries(t, func(t *testing.T, log *slog.Logger, written func() []string) {
		fail := func(zone string, n int) {
			for range n {
				log.Warn("tried again", "zone", zone, "again_in", time.Second, "err", errors.New("dial 192.0.2.1:53: refused"))
				time.Sleep(997 * time.Millisecond) // never at the moment of a timer
			}
		}
		fail("example.org", 600)
		if got := written(); len(got) < 3 || len(got) > 15 || !strings.Contains(got[len(got)-1], `"same_times":60,"zone":"example.org","err":"dial 192.0.2.1:53: refused"`) {
			t.Errorf("%d lines: %q", len(got), got)
		}
		fail("example.net", 6)
		if got := written(); len(got) != 1 || !strings.Contains(got[0], "example.net") {
			t.Errorf("a new zone was not written at once: %q", got)
		}
		time.Sleep(2 * maxInterval)
		written()
		fail("example.org", 1)
		if got := written(); len(got) != 1 {
			t.Errorf("after a pause: %q", got)
		}
	})
}

// At the end of the process all collected lines are written.
func TestSummaryAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		log, out, err := New(slog.LevelInfo, "json", "", &b)
		if err != nil {
			t.Fatal(err)
		}
		stop := out.StartQueue()
		for i := range 300 {
			log.Warn("configuration", "where", fmt.Sprintf("rota.yaml:%d:3", i), "warning", fmt.Sprintf(`service "s%d.example.org" has no check`, i))
		}
		stop()
		if text := b.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, `"same_times":299,"same_for":"s1.example.org, `) || !strings.Contains(text, ", …") {
			t.Errorf("%s", text)
		}
	})
}
