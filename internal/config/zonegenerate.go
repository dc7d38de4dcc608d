package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
)

// generate writes a record for each number of a range, as BIND does: $GENERATE FIRST-LAST[/STEP] OWNER [TTL] [CLASS] TYPE DATA.
func (r *zoneReader) generate(words []string, at syntax.Place) {
	m := generateRange.FindStringSubmatch(words[0])
	if m == nil || len(words) < 4 {
		r.fail(at, "", "$GENERATE: want FIRST-LAST[/STEP] OWNER TYPE DATA")
		return
	}
	first, errFirst := strconv.ParseInt(m[1], 10, 32)
	last, errLast := strconv.ParseInt(m[2], 10, 32)
	step := int64(1)
	if m[3] != "" {
		step, _ = strconv.ParseInt(m[3], 10, 32)
	}
	if errFirst != nil || errLast != nil || first > last || step < 1 {
		r.fail(at, "", "$GENERATE %s is no range", short(words[0]))
		return
	}
	count := (last-first)/step + 1
	if r.generated += count; r.generated > maxZoneGenerated {
		r.fail(at, "generate fewer", "$GENERATE makes %d records, and a zone may have %d of them", r.generated, maxZoneGenerated)
		return
	}
	owner, pattern := r.owner, strings.Join(words[1:], " ")
	if strings.Count(pattern, `"`) == 2 && strings.HasSuffix(pattern, `"`) { // quotes around all of the data
		pattern = strings.ReplaceAll(pattern, `"`, "")
	}
	if r.counting {
		longest, _ := numbered(pattern, last)
		r.repeat(at, count, count*int64(len(longest)))
		return
	}
	for i := first; i <= last; i += step {
		text, err := numbered(pattern, i)
		if err != nil {
			r.fail(at, "", "$GENERATE: %v", err)
			return
		}
		wrong := r.wrong
		r.record(text, at)
		if r.wrong > wrong {
			break // the others have the same fault
		}
	}
	r.owner = owner
}

var (
	generateRange = regexp.MustCompile(`^(\d+)-(\d+)(?:/(\d+))?$`)
	generateField = regexp.MustCompile(`\\.|\$\$|\$\{(-?\d+)(?:,(\d+)(?:,([doxXnN]))?)?\}|\$`)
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
