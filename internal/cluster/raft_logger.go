package cluster

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// raftLogger writes raft's messages to slog. raft's information and warnings are about normal events, such as an election
// at each start, so they are logged one level lower.
type raftLogger struct {
	log     *slog.Logger
	name    string
	args    []any
	repeats *repeatFilter
}

// repeatFilter suppresses repeated messages: raft reports an unreachable node twice a second.
type repeatFilter struct {
	mu   sync.Mutex // guards last
	last map[string]*repeatedMessage
}

// repeatedMessage is a message about one node.
type repeatedMessage struct {
	at         time.Time
	suppressed int
}

// Limits of repeatFilter.
const (
	repeatInterval      = time.Minute
	maxRepeatedMessages = 256
)

func newRaftLogger(l *slog.Logger) *raftLogger {
	return &raftLogger{log: l, repeats: &repeatFilter{last: map[string]*repeatedMessage{}}}
}

// suppress reports whether a message was logged lately, and otherwise how many were suppressed since.
func (s *repeatFilter) suppress(key string, now time.Time) (lately bool, dropped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.last) >= maxRepeatedMessages {
		clear(s.last)
	}
	x := s.last[key]
	if x == nil {
		s.last[key] = &repeatedMessage{at: now}
		return false, 0
	}
	if now.Sub(x.at) < repeatInterval {
		x.suppressed++
		return true, 0
	}
	dropped = x.suppressed
	x.at, x.suppressed = now, 0
	return false, dropped
}

var _ hclog.Logger = (*raftLogger)(nil)

func (l *raftLogger) level(h hclog.Level) slog.Level {
	switch {
	case h >= hclog.Error:
		return slog.LevelError
	case h == hclog.Warn:
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

func (l *raftLogger) Log(h hclog.Level, msg string, args ...any) {
	level := l.level(h)
	if !l.log.Enabled(context.Background(), level) {
		return
	}
	key := msg
	clean := make([]any, len(args), len(args)+2)
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			a = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
		if server, ok := a.(raft.Server); ok {
			a = fmt.Sprintf("%s at %s", server.ID, server.Address)
			key += string(server.ID)
		}
		if s, ok := a.(fmt.Stringer); ok {
			a = s.String() // formatted now, because raft may change the value later
		}
		clean[i] = a
		if i%2 == 0 && (a == slog.TimeKey || a == slog.LevelKey || a == slog.MessageKey) {
			clean[i] = fmt.Sprintf("raft-%s", a) // slog uses these keys itself
		}
	}
	lately, dropped := l.repeats.suppress(key, time.Now())
	if lately {
		return
	}
	if dropped > 0 {
		clean = append(clean, "repeated", dropped)
	}
	l.log.Log(context.Background(), level, msg, clean...)
}

func (l *raftLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *raftLogger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *raftLogger) enabled(h hclog.Level) bool {
	return l.log.Enabled(context.Background(), l.level(h))
}

func (l *raftLogger) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l *raftLogger) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l *raftLogger) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l *raftLogger) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l *raftLogger) IsError() bool { return l.enabled(hclog.Error) }

func (l *raftLogger) ImpliedArgs() []any { return l.args }

func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{l.log.With(args...), l.name, append(l.args[:len(l.args):len(l.args)], args...), l.repeats}
}

func (l *raftLogger) Name() string { return l.name }

func (l *raftLogger) Named(name string) hclog.Logger {
	return &raftLogger{l.log, l.name + name, l.args, l.repeats}
}

func (l *raftLogger) ResetNamed(name string) hclog.Logger {
	return &raftLogger{l.log, name, l.args, l.repeats}
}
func (l *raftLogger) SetLevel(hclog.Level)  {} // the slog handler decides
func (l *raftLogger) GetLevel() hclog.Level { return hclog.Trace }

func (l *raftLogger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(l.log.Handler(), slog.LevelDebug)
}

func (l *raftLogger) StandardWriter(o *hclog.StandardLoggerOptions) io.Writer {
	return l.StandardLogger(o).Writer()
}
