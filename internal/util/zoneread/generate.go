package zoneread

import (
	"errors"
	"fmt"
	"iter"
	"regexp"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/util/zonelex"
)

// Range is the directive $GENERATE FIRST-LAST[/STEP] OWNER [TTL] [CLASS] TYPE DATA, which makes a record for each number.
type Range struct {
	first, last, step int64
	pattern           string
}

// ParseRange reads the arguments of $GENERATE.
func ParseRange(arguments []zonelex.Word) (Range, error) {
	m := generateRange.FindStringSubmatch(arguments[0].Raw)
	if m == nil || len(arguments) < 4 {
		return Range{}, errors.New("$GENERATE: want FIRST-LAST[/STEP] OWNER TYPE DATA")
	}
	first, errFirst := strconv.ParseInt(m[1], 10, 32)
	last, errLast := strconv.ParseInt(m[2], 10, 32)
	step := int64(1)
	if m[3] != "" {
		step, _ = strconv.ParseInt(m[3], 10, 32)
	}
	if errFirst != nil || errLast != nil || first > last || step < 1 {
		return Range{}, fmt.Errorf("$GENERATE %s is no range", short(arguments[0].Raw))
	}
	pattern := strings.Join(Texts(arguments[1:]), " ")
	if strings.Count(pattern, `"`) == 2 && strings.HasSuffix(pattern, `"`) { // quotes around all of the data
		pattern = strings.ReplaceAll(pattern, `"`, "")
	}
	return Range{first: first, last: last, step: step, pattern: pattern}, nil
}

// Count returns the number of records. The caller must limit it.
func (g Range) Count() int64 { return (g.last-g.first)/g.step + 1 }

// Size returns about how many bytes the records have as text.
func (g Range) Size() int64 {
	longest, _ := numbered(g.pattern, g.last)
	return g.Count() * int64(len(longest))
}

// Records yields the records of a range, and ends after the first error. They do not become the previous owner.
func (r *Reader) Records(g Range) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for i := g.first; i <= g.last; i += g.step {
			x, err := r.generated(g, i)
			if !yield(x, err) || err != nil {
				return
			}
		}
	}
}

func (r *Reader) generated(g Range, n int64) (Record, error) {
	text, err := numbered(g.pattern, n)
	if err != nil {
		return Record{}, fmt.Errorf("$GENERATE: %w", err)
	}
	words := zonelex.Entry{Text: text}.Words()
	if len(words) == 0 {
		return Record{}, errIncomplete
	}
	separate := Reader{Origin: r.Origin}
	return separate.Split(words, true)
}

var (
	generateRange = regexp.MustCompile(`^(\d+)-(\d+)(?:/(\d+))?$`)
	generateField = regexp.MustCompile(`\\.|\$\$|\$\{([-+]?\d+)(?:,(\d+)(?:,([doxXnN]))?)?\}|\$`)
)

// numbered puts a number in the place of each $ and ${OFFSET,WIDTH,BASE}. The bases n and N write reversed hexadecimal digits with dots between.
func numbered(pattern string, n int64) (string, error) {
	var failed error
	out := generateField.ReplaceAllStringFunc(pattern, func(field string) string {
		switch {
		case field == `\$` || field == "$$":
			return "$"
		case field[0] == '\\':
			return field
		}
		m := generateField.FindStringSubmatch(field)
		offset, _ := strconv.ParseInt(m[1], 10, 32)
		width, _ := strconv.Atoi(m[2])
		v := n + offset
		if v < 0 || width > 255 {
			failed = fmt.Errorf("%s gives %d, want 0 or more, and at most 255 digits", field, v)
			return ""
		}
		switch m[3] {
		case "o":
			return fmt.Sprintf("%0*o", width, v)
		case "x":
			return fmt.Sprintf("%0*x", width, v)
		case "X":
			return fmt.Sprintf("%0*X", width, v)
		case "n", "N":
			text := reversedDigits(v, width)
			if m[3] == "N" {
				text = strings.ToUpper(text)
			}
			return text
		}
		return fmt.Sprintf("%0*d", width, v)
	})
	return out, failed
}

// reversedDigits returns hexadecimal digits, the last one first, with dots between, as for names below ip6.arpa. The dots count for the width, so one may be at the
// end.
func reversedDigits(v int64, width int) string {
	var b strings.Builder
	for {
		b.WriteString(strconv.FormatInt(v&0xf, 16))
		if v >>= 4; v == 0 && b.Len() >= width {
			return b.String()
		}
		if b.WriteByte('.'); v == 0 && b.Len() >= width {
			return b.String()
		}
	}
}
