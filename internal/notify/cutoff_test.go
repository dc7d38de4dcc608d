package notify

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// timedLine is a Line whose probes fail until a time, and whose verdicts are current from a later time.
type timedLine struct {
	silentFrom, silentUntil, recoversUntil time.Time
	contact                                time.Time // from which the node has a quorum; zero: never
}

const probeEvery = 10 * time.Second

func (l timedLine) Silence() Silence {
	if !time.Now().Before(l.silentUntil) {
		return Silence{}
	}
	return Silence{From: l.silentFrom, Until: time.Now().Add(-probeEvery)}
}

func (l timedLine) LastContact() time.Time {
	if l.contact.IsZero() || time.Now().Before(l.contact) {
		return time.Time{}
	}
	return time.Now()
}

func (l timedLine) IsRemote(a netip.Addr) bool { return !a.IsLoopback() }
func (l timedLine) MayRecover(time.Time) bool  { return time.Now().Before(l.recoversUntil) }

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
				w.line = timedLine{silentFrom: w.begun, silentUntil: w.begun.Add(c.silent), recoversUntil: w.begun.Add(c.recovers)}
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
			w.line = timedLine{silentFrom: w.begun, silentUntil: w.begun.Add(time.Hour)}
			w.run(t, func(n *Notifier) {
				time.Sleep(5 * time.Minute)
				if isCutOff := !n.CutOffSince().IsZero(); isCutOff != (len(others) == 0) {
					t.Errorf("with %d working receivers, cut off: %v", len(others), isCutOff)
				}
			})
		})
	}
}

// countedLine counts how often all targets are read.
type countedLine struct {
	timedLine
	reads *int
}

func (l countedLine) Silence() Silence {
	*l.reads++
	return l.timedLine.Silence()
}

func TestFailingReceiverReadsTheLineOnlyForItsAttempts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		reads := 0
		w.problems, w.fail, w.line = []string{"down a"}, errors.New("401 Unauthorized"), countedLine{reads: &reads}
		w.run(t, func(*Notifier) { time.Sleep(time.Hour) })
		if most := len(w.sent) + int(time.Minute/lookEvery); reads > most {
			t.Errorf("the line was read %d times for %d attempts", reads, len(w.sent))
		}
	})
}

// senderAt is a receiver that works, at an address.
type senderAt string

func (s senderAt) Send(ctx context.Context, _ Message) (string, error) {
	noteConnection(ctx, &net.TCPAddr{IP: net.ParseIP(string(s))})
	return "", nil
}

// returningSender is a receiver on another machine that is unreachable for a time after the start of the test.
type returningSender time.Duration

func (s returningSender) Send(ctx context.Context, m Message) (string, error) {
	start := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // of each synctest bubble
	time.Sleep(time.Until(start.Add(time.Duration(s))))
	return senderAt("192.0.2.8").Send(ctx, m)
}

// For 80 seconds, neither the endpoints nor the receiver answer. The name a may be down, and the name b may fail over.
func TestDeadSiteIsNoLostLine(t *testing.T) {
	const s, lost, never = time.Second, 80 * time.Second, time.Hour
	const cutOff, wasDown = "ams was cut off", "Over: a was down"
	made := func(*status.Finding) {}
	remote, oldOutage := senderAt("192.0.2.8"), -time.Hour
	for name, c := range map[string]struct {
		pager    Sender
		quorum   time.Duration // from when
		outage   time.Duration // since when a is down
		failover func(*status.Finding)
		want     string
	}{
		"a pager on another machine answers": {remote, never, 0, made, wasDown},
		"only the quorum answers":            {nil, 0, 0, made, cutOff},
		"the pager returns with the line":    {returningSender(lost - 5*s), 0, 0, made, cutOff},
		"the pager returns before the line":  {returningSender(30 * s), 0, 0, made, wasDown},
		"the pager is local":                 {senderAt("127.0.0.1"), 0, 0, made, cutOff},
		"the pager is a command":             {workingSender{}, 0, 0, made, cutOff},
		"nothing has failed over":            {remote, 0, 0, func(f *status.Finding) { f.FailedOver = false }, cutOff},
		"the quorum and an old outage":       {nil, 0, oldOutage, made, wasDown},
		"the contact comes late":             {nil, 65 * s, oldOutage, made, wasDown},
		"the contact is the line's return":   {nil, lost - 5*s, oldOutage, made, cutOff},
		"the DNS lacks the failover":         {remote, 0, 0, func(f *status.Finding) { f.StandbyUnread = true }, cutOff},
		"the failover is old":                {remote, 0, 0, func(f *status.Finding) { f.Since = f.Since.Add(-time.Hour) }, cutOff},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				a, b := noticeWith("down a"), noticeWith("degraded b")
				a.Since = w.begun.Add(c.outage)
				b.FailedOver, b.Since = true, w.begun
				c.failover(b.Finding)
				w.notices, w.fail = []Notice{a, b}, &UnreachableError{errors.New("timeout")}
				w.line = timedLine{silentFrom: w.begun, silentUntil: w.begun.Add(lost), contact: w.begun.Add(c.quorum)}
				if c.pager != nil {
					w.others = []Receiver{{Name: "pager", Kinds: []string{"down"}, Timing: timing, Sender: c.pager}}
				}
				time.AfterFunc(lost, func() { w.set(func() { w.notices, w.fail = nil, nil }) })
				w.run(t, func(*Notifier) { time.Sleep(10 * time.Minute) })

				got := slices.DeleteFunc(w.sent, func(line string) bool { return strings.HasSuffix(line, "FAILED") })
				if len(got) != 1 || !strings.Contains(got[0], c.want) {
					t.Errorf("sent %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestAttemptKnowsItsPeer(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	mail := &Email{Server: server.Listener.Addr().String(), TLS: TLSOn, From: "rota@example.org"}
	for _, s := range []Sender{&Webhook{HTTP: HTTP{URL: text.NewSecret(server.URL, "")}}, mail} {
		ctx, reached := watchConnection(t.Context())
		_, err := s.Send(ctx, Message{})
		if c := reached.Load(); c == nil || !c.peer.IsLoopback() {
			t.Errorf("%T has reached %v: %v", s, c, err)
		}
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
