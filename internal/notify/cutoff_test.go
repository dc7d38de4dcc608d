package notify

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/util/text"
)

// timedLine is a Line whose probes fail until a time, and whose verdicts are current from a later time.
type timedLine struct{ silentUntil, recoversUntil time.Time }

func (l timedLine) ReachesNobody() bool       { return time.Now().Before(l.silentUntil) }
func (l timedLine) MayRecover(time.Time) bool { return time.Now().Before(l.recoversUntil) }

func TestNodeThatWasCutOff(t *testing.T) {
	const (
		s, never = time.Second, time.Hour
		lost     = 80 * s // for which the receiver fails
		cutOff   = "Already over: ams was cut off from its endpoints and from this receiver, and does not know what clients got"
	)
	noConnection := &UnreachableError{errors.New("timeout")}
	for name, c := range map[string]struct {
		fail                   error
		silent, recovers, down time.Duration
		want                   []string
	}{
		"the servers have worked":   {noConnection, lost, 105 * s, 105 * s, []string{cutOff}},
		"a server has really died":  {noConnection, lost, 105 * s, never, []string{cutOff, "a is DOWN"}},
		"all servers stay silent":   {noConnection, never, 105 * s, never, []string{cutOff, "a is DOWN"}},
		"a verdict never recovers":  {noConnection, lost, never, never, []string{cutOff, "a is DOWN"}},
		"other servers have worked": {noConnection, 0, 0, 60 * s, []string{"Over: a was down"}},
		"the receiver has refused":  {errors.New("HTTP 503"), lost, 105 * s, 105 * s, []string{"a is DOWN", "Over: a was down"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.problems, w.fail = []string{"down a"}, c.fail
				w.line = timedLine{w.begun.Add(c.silent), w.begun.Add(c.recovers)}
				time.AfterFunc(lost, func() { w.set(func() { w.fail = nil }) })
				defer time.AfterFunc(c.down-s, func() { w.set(func() { w.problems = nil }) }).Stop()
				w.run(t, func(*Notifier) { time.Sleep(10 * time.Minute) })
				var got []string
				for _, line := range w.sent {
					if _, title, _ := strings.Cut(line, " "); !strings.HasSuffix(title, "FAILED") {
						got = append(got, title)
					}
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("sent %q, want %q", w.sent, c.want)
				}
				if c.down != never { // the next process must find no alert to resolve
					w.sent = nil
					w.run(t, func(*Notifier) { time.Sleep(10 * time.Minute) })
					w.expect(t)
				}
			})
		})
	}
}

type workingSender struct{}

func (workingSender) Send(context.Context, Message) (string, error) { return "", nil }

// Incidents leave out the time of a cut-off. One receiver that has died with the servers must not hide their outage.
func TestNodeIsNotCutOffIfAnotherReceiverAnswers(t *testing.T) {
	chat := Receiver{Name: "chat", Kinds: []string{"down"}, Timing: timing, Sender: workingSender{}}
	for _, others := range [][]Receiver{nil, {chat}} {
		inWorld(t, func(t *testing.T, w *world) {
			w.problems, w.fail, w.others = []string{"down a"}, &UnreachableError{errors.New("timeout")}, others
			w.line = timedLine{silentUntil: w.begun.Add(time.Hour)}
			w.run(t, func(n *Notifier) {
				time.Sleep(5 * time.Minute)
				if isCutOff := !n.CutOffSince().IsZero(); isCutOff != (len(others) == 0) {
					t.Errorf("with %d working receivers, cut off: %v", len(others), isCutOff)
				}
			})
		})
	}
}

func TestRefusedCertificateIsNoLostLine(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	err := (&HTTP{URL: text.NewSecret(server.URL, "")}).post(t.Context(), request{})
	if _, isUnreachable := errors.AsType[*UnreachableError](err); isUnreachable || err == nil {
		t.Errorf("got %T: %v", err, err)
	}
}
