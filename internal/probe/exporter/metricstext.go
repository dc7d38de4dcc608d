package exporter

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
)

// Limits of a page of metrics. The check limits its size.
const (
	maxLine   = 16 << 10 // bytes of one line
	maxLabels = 64       // of one series
)

// label is valid until the next line is read.
type label struct{ name, value []byte }

// wantedMetric is a metric to look for. handle is called for each of its series.
type wantedMetric struct {
	name       string
	handle     func(r *Page, labels []label, value float64)
	handleLine func(r *Page, line []byte) // instead of handle: gets the line unparsed
}

// metricSelector finds the wanted metrics on a page.
type metricSelector struct {
	metrics  []wantedMetric
	prefixes []uint64 // first eight bytes of the names, to skip other lines quickly; empty: a name is shorter than that
}

func newMetricSelector(wanted []wantedMetric) *metricSelector {
	s := &metricSelector{metrics: wanted}
	for _, w := range wanted {
		if len(w.name) < 8 {
			s.prefixes = nil
			return s
		}
		if start := binary.LittleEndian.Uint64([]byte(w.name)); !slices.Contains(s.prefixes, start) {
			s.prefixes = append(s.prefixes, start)
		}
	}
	return s
}

// skips reports whether the first bytes of a line show that it has none of the wanted metrics.
func (s *metricSelector) skips(line []byte) bool {
	if len(line) < 8 {
		return len(s.prefixes) > 0
	}
	start := binary.LittleEndian.Uint64(line)
	for _, w := range s.prefixes {
		if w == start {
			return false
		}
	}
	return len(s.prefixes) > 0
}

var lineBuffers = sync.Pool{New: func() any { return new([maxLine]byte) }}

// TextError is an error in the text of a page.
type TextError struct {
	error
	Line []byte // the line that the error quotes, if it does
}

func metricsTextError(format string, args ...any) error {
	return TextError{error: fmt.Errorf(format, args...)}
}

// read parses metrics in Prometheus' text format (version 0.0.4) line by line, and gives the wanted ones to r. It reads
// at most limit bytes and returns how many there were. An error is a TextError or comes from in.
func (s *metricSelector) read(in io.Reader, limit int, r *Page) (int, error) {
	buf := lineBuffers.Get().(*[maxLine]byte)
	defer lineBuffers.Put(buf)
	var labels []label
	size, number, have := 0, 0, 0
	for {
		n, err := in.Read(buf[have:])
		size += n
		if size > limit {
			return size, metricsTextError("larger than %d bytes", limit)
		}
		rest := buf[:have+n]
		for {
			end := bytes.IndexByte(rest, '\n')
			if end < 0 {
				break
			}
			number++
			line := rest[:end]
			rest = rest[end+1:]
			if end == 0 || line[0] == '#' || nameBytes[line[0]] && s.skips(line) {
				continue
			}
			var bad error
			if labels, bad = s.parseLine(line, labels, r); bad != nil {
				return size, TextError{fmt.Errorf("line %d: %w", number, bad), bytes.Clone(line)}
			}
		}
		have = copy(buf[:], rest)
		switch {
		case errors.Is(err, io.EOF) && have > 0:
			return size, metricsTextError("cut off in line %d", number+1)
		case errors.Is(err, io.EOF):
			return size, nil
		case err != nil:
			return size, err
		case have == len(buf):
			return size, metricsTextError("line %d is longer than %d bytes", number+1, maxLine)
		}
	}
}

// parseLine parses one line. labels is memory for its labels.
func (s *metricSelector) parseLine(b []byte, labels []label, r *Page) ([]label, error) {
	b = trimBlanks(b)
	switch {
	case len(b) == 0 || b[0] == '#':
		return labels, nil
	case !nameBytes[b[0]]: // also {"NAME",…}, which is not part of version 0.0.4
		return labels, fmt.Errorf("%.40q is no metric; is this an exporter's page?", b)
	}
	var value float64
	parsed := false
	for i := range s.metrics {
		w := &s.metrics[i]
		if len(b) <= len(w.name) || string(b[:len(w.name)]) != w.name || nameBytes[b[len(w.name)]] {
			continue
		}
		if w.handleLine != nil {
			w.handleLine(r, b)
			continue
		}
		if !parsed {
			var err error
			if labels, value, err = parseSeries(b[len(w.name):], labels[:0]); err != nil {
				return labels, fmt.Errorf("%s: %w", w.name, err)
			}
			parsed = true
		}
		w.handle(r, labels, value)
	}
	return labels, nil
}

// nameBytes are the bytes that a metric's name may have.
var nameBytes = func() (is [256]bool) {
	for _, c := range []byte("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_:") {
		is[c] = true
	}
	return is
}()

func trimBlanks(b []byte) []byte { return bytes.TrimLeft(b, " \t") }

var (
	errLabels     = errors.New("malformed labels")
	errManyLabels = fmt.Errorf("more than %d labels", maxLabels)
)

// parseSeries parses what follows a metric's name: labels, a value and an optional timestamp.
func parseSeries(b []byte, labels []label) ([]label, float64, error) {
	b = trimBlanks(b)
	if len(b) > 0 && b[0] == '{' {
		b = trimBlanks(b[1:])
		for {
			if len(b) > 0 && b[0] == '}' {
				b = b[1:]
				break
			}
			var l label
			var ok bool
			if l, b, ok = parseLabel(b); !ok {
				return labels, 0, errLabels
			}
			if slices.ContainsFunc(labels, func(o label) bool { return bytes.Equal(o.name, l.name) }) {
				return labels, 0, errLabels
			}
			if labels = append(labels, l); len(labels) > maxLabels {
				return labels, 0, errManyLabels
			}
			b = trimBlanks(b)
			if len(b) > 0 && b[0] == ',' {
				b = trimBlanks(b[1:])
			} else if len(b) == 0 || b[0] != '}' {
				return labels, 0, errLabels
			}
		}
		b = trimBlanks(b)
	}
	end := bytes.IndexAny(b, " \t")
	if end < 0 {
		end = len(b)
	}
	text := b[:end]
	value, err := strconv.ParseFloat(string(text), 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) || bytes.ContainsAny(text, "pPxX_") {
		return labels, 0, fmt.Errorf("value %.40q is no number", text)
	}
	if stamp := bytes.TrimRight(trimBlanks(b[end:]), " \t"); len(stamp) > 0 {
		if _, err := strconv.ParseInt(string(stamp), 10, 64); err != nil {
			return labels, 0, fmt.Errorf("timestamp %.40q is no number of milliseconds", stamp)
		}
	}
	return labels, value, nil
}

func parseLabel(b []byte) (l label, rest []byte, ok bool) {
	end := 0
	for end < len(b) && nameBytes[b[end]] && b[end] != ':' {
		end++
	}
	l.name, b = b[:end], trimBlanks(b[end:])
	if end == 0 || l.name[0] <= '9' || len(b) == 0 || b[0] != '=' {
		return l, nil, false
	}
	b = trimBlanks(b[1:])
	if len(b) == 0 || b[0] != '"' {
		return l, nil, false
	}
	b = b[1:]
	end = bytes.IndexAny(b, `"\`)
	if end >= 0 && b[end] == '"' {
		l.value = b[:end]
		return l, b[end+1:], true
	}
	for i := 0; i < len(b); i++ {
		c := b[i]
		switch {
		case c == '"':
			return l, b[i+1:], true
		case c == '\\':
			if i++; i == len(b) {
				return l, nil, false
			}
			switch c = b[i]; c {
			case 'n':
				c = '\n'
			case '\\', '"':
			default:
				return l, nil, false
			}
		}
		l.value = append(l.value, c)
	}
	return l, nil, false
}
