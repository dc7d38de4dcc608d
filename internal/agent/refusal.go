package agent

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/util/text"
)

// Values of Refusal.Code, with status 409. They tell the sender what to do.
const (
	RefusedOtherTargets  = "table"  // get the targets again, and send a new report at once
	RefusedOldReport     = "replay" // a newer report was accepted; send a new one
	RefusedDuplicateName = "twice"  // another process reports with the same name
)

// Refusal is the error of a refused request. Between processes of rota it is sent as an HTTP response: programs read
// the status and the code, people read the text. With the code RefusedOtherTargets, errors.Is reports that it is
// reportwire.ErrTable.
type Refusal struct {
	Status int    // HTTP status
	Code   string // RefusedOtherTargets, RefusedOldReport, RefusedDuplicateName or empty
	Text   string // one line
}

func refuse(status int, format string, args ...any) *Refusal {
	return &Refusal{Status: status, Text: fmt.Sprintf(format, args...)}
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("%d %s: %s", r.Status, http.StatusText(r.Status), r.Text)
}

func (r *Refusal) Is(target error) bool {
	return target == reportwire.ErrTable && r.Code == RefusedOtherTargets
}

// RefusalOf returns the Refusal in an error. Other errors become one with status 503, after which the sender tries
// another node.
func RefusalOf(err error) *Refusal {
	if r, ok := errors.AsType[*Refusal](err); ok {
		return r
	}
	return refuse(http.StatusServiceUnavailable, "%s", text.CleanReason("%v", err))
}

// Answer sends the refusal. It closes the connection, since the rest of the request is not read.
func (r *Refusal) Answer(w http.ResponseWriter) {
	if r.Code != "" {
		w.Header().Set(RefusedHeader, r.Code)
	}
	w.Header().Set("Connection", "close")
	http.Error(w, r.Text, r.Status)
}

// ReadRefusal converts an HTTP answer. It reads at most 4 KiB of the body and does not close it.
func ReadRefusal(resp *http.Response) *Refusal {
	s, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusal))
	return &Refusal{
		Status: resp.StatusCode, Code: text.CleanReason("%.16s", resp.Header.Get(RefusedHeader)),
		Text: text.CleanReason("%s", cmp.Or(strings.TrimSpace(string(s)), "no reason given")),
	}
}

// Limits for log lines about refusals, so that an agent cannot fill the disk.
const (
	refusalLogInterval = 10 * time.Second // for one agent
	maxLoggedAgents    = 1024             // agents
)

// refusalLog logs refused requests, at most one line for each agent in refusalLogInterval.
type refusalLog struct {
	log *slog.Logger

	mu     sync.Mutex // guards what follows
	agents map[string]*loggedAgent
}

// loggedAgent says when a refusal of an agent was last logged.
type loggedAgent struct {
	at         time.Time
	suppressed int // refusals that were not logged since then
}

func (s *refusalLog) add(what, agent, from string, bad *Refusal) {
	s.mu.Lock()
	now := time.Now()
	a := s.agents[agent]
	if a == nil {
		if len(s.agents) >= maxLoggedAgents {
			s.agents = nil
		}
		if s.agents == nil {
			s.agents = map[string]*loggedAgent{}
		}
		a = &loggedAgent{}
		s.agents[agent] = a
	}
	if !a.at.IsZero() && now.Sub(a.at) < refusalLogInterval {
		a.suppressed++
		s.mu.Unlock()
		return
	}
	more := a.suppressed
	*a = loggedAgent{at: now}
	s.mu.Unlock()
	args := []any{"agent", text.CleanReason("%s", agent), "from", from, "status", bad.Status, "why", bad.Text}
	if more > 0 {
		args = append(args, "more_like_it", more)
	}
	s.log.Info(what, args...)
}
