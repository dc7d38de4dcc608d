// Package logging makes the logger of a process. It has several formats, reopens the log file after a rotation, writes in the background, so that a slow
// terminal or disk blocks nothing, and summarizes repeated messages. It removes control characters and secrets from all messages.
//
// # Files
//
//   - Formats and summaries: logging.go, summary.go, change.go
//   - Output: queue.go, file.go
package logging

import (
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/journal"
	"github.com/lmittmann/tint"
	"github.com/mattn/go-isatty"

	"github.com/rota-dns/rota/internal/util/text"
)

// New makes the logger of a process. The format is one of
//
//	auto      journald when w is the journal's stream, terminal when w is a terminal, json otherwise and in a file
//	terminal  one line for people, in colour when w is a terminal and NO_COLOR is not set
//	json      one JSON object a line
//	journald  the journal's own protocol; json on w when the journal's socket is not there
//
// An empty format is auto. If file is not empty, the log is appended to it, and w gets only the lines that cannot be written there.
// All formats escape control characters, so that a logged value cannot begin a new line or move the cursor. The caller must close the returned output,
// and calls its Reopen after log rotation.
func New(level slog.Level, format, file string, w io.Writer) (*slog.Logger, *Output, error) {
	out := &Output{w: w, path: file}
	// After a permission error rota starts anyway: logrotate may have created the file as root. Other errors are mistakes in the configuration.
	if err := out.Reopen(); err != nil && !errors.Is(err, fs.ErrPermission) {
		return nil, nil, err
	}
	if format == "" || format == "auto" {
		format = autoFormat(file, w)
	}
	var h slog.Handler
	switch format {
	case "terminal":
		h = tint.NewTextHandler(out, &tint.Options{Level: level, TimeFormat: "2006-01-02T15:04:05.000Z07:00", NoColor: !colour(file, w)})
	case "json":
		h = slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level})
	case "journald":
		h = slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level})
		if journal.Enabled() {
			h = &journalHandler{level: level, send: journal.Send, fallback: h}
		}
	default:
		out.Close()
		return nil, nil, fmt.Errorf("log format %q: want auto, terminal, json or journald", format)
	}
	out.lines = queuedHandler{h, &logQueue{}}
	out.log = slog.New(cleanHandler{summaryHandler{Handler: out.lines, g: &out.summaries}})
	return out.log, out, nil
}

func autoFormat(file string, w io.Writer) string {
	switch {
	case file != "":
		return "json"
	case isJournal(w):
		return "journald"
	case isTerminal(w):
		return "terminal"
	}
	return "json"
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// colour reports whether to use colours. Any value of NO_COLOR turns them off (no-color.org).
func colour(file string, w io.Writer) bool {
	return file == "" && isTerminal(w) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// isJournal reports whether systemd has connected w to the journal. $JOURNAL_STREAM has the device and inode of that stream (systemd.exec(5)). Child
// processes inherit the variable even if their stderr is another file, so the numbers are compared.
func isJournal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &stat); err != nil {
		return false
	}
	return os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// cleanHandler escapes control characters and hides secrets in every record, and passes it to the next handler.
type cleanHandler struct{ next slog.Handler }

func (h cleanHandler) Enabled(ctx context.Context, l slog.Level) bool { return h.next.Enabled(ctx, l) }

func (h cleanHandler) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, logSafe(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		clean.AddAttrs(cleanAttr(a))
		return true
	})
	return h.next.Handle(ctx, clean)
}

func (h cleanHandler) WithAttrs(as []slog.Attr) slog.Handler {
	clean := make([]slog.Attr, len(as))
	for i, a := range as {
		clean[i] = cleanAttr(a)
	}
	return cleanHandler{h.next.WithAttrs(clean)}
}

func (h cleanHandler) WithGroup(name string) slog.Handler {
	return cleanHandler{h.next.WithGroup(logSafe(name))}
}

func cleanAttr(a slog.Attr) slog.Attr {
	v := a.Value.Resolve() // secrets implement slog.LogValuer, which hides them here
	switch v.Kind() {
	case slog.KindString:
		v = slog.StringValue(logSafe(v.String()))
	case slog.KindGroup:
		group := make([]slog.Attr, len(v.Group()))
		for i, m := range v.Group() {
			group[i] = cleanAttr(m)
		}
		v = slog.GroupValue(group...)
	case slog.KindDuration: // JSON would have a number of nanoseconds
		v = slog.StringValue(v.Duration().String())
	case slog.KindAny:
		v = slog.AnyValue(cleanAny(v.Any()))
	}
	return slog.Attr{Key: logSafe(a.Key), Value: v}
}

// cleanAny returns a value of any type without control characters and secrets. Errors, Stringers and TextMarshalers become their text, all other types
// the value that they have in JSON.
func cleanAny(v any) (clean any) {
	defer func() {
		if p := recover(); p != nil { // such as a nil pointer in an interface; a log line must not end the process
			clean = logSafe(fmt.Sprintf("!PANIC: %v", p))
		}
	}()
	switch v := v.(type) {
	case nil:
		return nil
	case error:
		return logSafe(v.Error())
	case encoding.TextMarshaler:
		if text, err := v.MarshalText(); err == nil {
			return logSafe(string(text))
		}
	case fmt.Stringer:
		return logSafe(v.String())
	}
	if r := reflect.ValueOf(v); r.Kind() == reflect.Slice && r.IsNil() {
		return []any{} // an empty list; JSON would have null
	}
	text, err := json.Marshal(v)
	if err != nil {
		return logSafe(fmt.Sprintf("%T: %v", v, err))
	}
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		return logSafe(string(text))
	}
	return cleanTree(tree)
}

func cleanTree(v any) any {
	switch v := v.(type) {
	case string:
		return logSafe(v)
	case []any:
		for i := range v {
			v[i] = cleanTree(v[i])
		}
	case map[string]any:
		clean := make(map[string]any, len(v))
		for k, m := range v {
			clean[logSafe(k)] = cleanTree(m)
		}
		return clean
	}
	return v
}

// logSafe escapes control characters and hides secrets.
func logSafe(s string) string {
	// With colours, tint replaces the four characters \x1b in a quoted value by a real escape character. So the escape is written in another way.
	return logEscapes.Replace(text.EscapeUnsafe(text.Hide(s), ""))
}

var logEscapes = strings.NewReplacer(`\x1b`, `\u001b`, "\ufffd", `\ufffd`)

// journalHandler sends records to the journal, with a field for each attribute. The field's name is ROTA_ and the attribute's name in capitals, with _ between
// groups. So `journalctl ROTA_SERVICE=www.example.org` finds the messages about a service.
type journalHandler struct {
	level    slog.Level
	send     func(message string, priority journal.Priority, vars map[string]string) error
	fallback slog.Handler // gets records that the journal refuses
	prefix   string       // from the groups of the logger
	fields   []field
}

type field struct{ name, value string }

func (h *journalHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level }

func (h *journalHandler) Handle(ctx context.Context, r slog.Record) error {
	fields := slices.Clone(h.fields)
	r.Attrs(func(a slog.Attr) bool {
		fields = appendFields(fields, h.prefix, a)
		return true
	})
	vars := make(map[string]string, len(fields)+1)
	vars["SYSLOG_IDENTIFIER"] = "rota"
	if at := r.Source(); at != nil {
		vars["CODE_FILE"], vars["CODE_LINE"], vars["CODE_FUNC"] = at.File, strconv.Itoa(at.Line), at.Function
	}
	var line strings.Builder
	line.WriteString(r.Message)
	for _, f := range fields {
		vars[f.name] = f.value
		fmt.Fprintf(&line, " %s=%s", strings.ToLower(strings.TrimPrefix(f.name, fieldPrefix)), quoted(f.value))
	}
	if err := h.send(line.String(), priority(r.Level), vars); err != nil {
		return h.fallback.Handle(ctx, r)
	}
	return nil
}

func (h *journalHandler) WithAttrs(as []slog.Attr) slog.Handler {
	next := *h
	next.fields = slices.Clone(h.fields)
	for _, a := range as {
		next.fields = appendFields(next.fields, h.prefix, a)
	}
	next.fallback = h.fallback.WithAttrs(as)
	return &next
}

func (h *journalHandler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	next := *h
	next.prefix = h.prefix + name + "_"
	next.fallback = h.fallback.WithGroup(name)
	return &next
}

// fieldPrefix prevents that an attribute replaces a field of systemd.
const fieldPrefix = "ROTA_"

func appendFields(fields []field, prefix string, a slog.Attr) []field {
	v := a.Value.Resolve()
	switch v.Kind() {
	case slog.KindGroup:
		if a.Key != "" {
			prefix += a.Key + "_"
		}
		for _, m := range v.Group() {
			fields = appendFields(fields, prefix, m)
		}
		return fields
	case slog.KindTime:
		return append(fields, field{fieldName(prefix + a.Key), v.Time().UTC().Format(time.RFC3339Nano)})
	case slog.KindAny:
		if s, ok := v.Any().(string); ok {
			return append(fields, field{fieldName(prefix + a.Key), s})
		}
		if text, err := json.Marshal(v.Any()); err == nil {
			return append(fields, field{fieldName(prefix + a.Key), string(text)})
		}
	}
	if a.Key == "" {
		return fields
	}
	return append(fields, field{fieldName(prefix + a.Key), v.String()})
}

// fieldName returns a valid field name for the journal: at most 64 capitals, digits and underscores.
func fieldName(s string) string {
	name := fieldPrefix + strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z':
			return r - 'a' + 'A'
		case r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return r
		}
		return '_'
	}, s)
	return name[:min(len(name), 64)]
}

// quoted puts quotes around a value that is empty or has spaces, quotes or =.
func quoted(s string) string {
	if s == "" || strings.ContainsAny(s, " =\"") {
		return `"` + strings.ReplaceAll(s, `"`, `\"`) + `"`
	}
	return s
}

func priority(l slog.Level) journal.Priority {
	switch {
	case l >= slog.LevelError:
		return journal.PriErr
	case l >= slog.LevelWarn:
		return journal.PriWarning
	case l >= slog.LevelInfo:
		return journal.PriInfo
	}
	return journal.PriDebug
}
