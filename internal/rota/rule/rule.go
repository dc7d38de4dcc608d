package rule

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Measure is the kind of number that a rule of a node_exporter check uses.
type Measure uint8

// The measures.
const (
	MeasureCPU    Measure = iota // how busy the CPU is in percent, the average of all running cores
	MeasureMemory                // free memory, in percent or in bytes
	MeasureLoad                  // load average over one minute
	MeasureNet                   // percent of a link's speed, for receiving and for sending
	MeasureMetric                // the value of a metric
)

// Units of a limit, besides those in sizes.
const (
	UnitNone    = ""
	UnitPercent = "%"
	UnitCores   = "cores" // multiplied by the number of running cores
)

// sizes are the units of sizes, in bytes.
var sizes = map[string]float64{
	"kB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

// LabelMatch is a condition for a label of a series. A missing label has the value "".
type LabelMatch struct {
	Name  string
	Value string
	Not   bool
}

// Parsed is a valid Rule: the number of Measure, compared by Op with Limit.
type Parsed struct {
	Measure Measure
	Of      string       // MeasureNet: the interface; MeasureMemory: MemAvailable or MemFree, as Linux calls them; MeasureMetric: the metric's name
	Labels  []LabelMatch // MeasureMetric: sorted; every series that matches them must keep the rule
	Op      string       // <, <=, >, >=, == or !=
	Limit   float64      // finite, in Unit
	Unit    string
}

// Bounds of rules.
const (
	MaxRules     = 32  // of a check
	MaxRuleName  = 512 // bytes
	MaxRuleWant  = 64  // bytes
	maxMatches   = 16
	maxInterface = 64 // bytes; 15 on Linux
)

const ruleNames = "cpu, mem_free, mem_free(MemFree), load1, net(INTERFACE), or a metric with its labels such as node_filesystem_avail_bytes{mountpoint=\"/\"}"

// Parse reads a rule. cpu, mem_free and net need a percentage; mem_free also allows a size; load1 needs a number or cores. For these four,
// the limit itself is allowed, whether the rule has < or <=, as in dynlbd. A metric is compared exactly as written, with a number, a size or
// cores. Cores may have a factor, as in "<= 1.5 cores".
func Parse(r Rule) (Parsed, error) {
	p, err := ParseMeasure(strings.TrimSpace(r.Name))
	if err != nil {
		return Parsed{}, err
	}
	if err := p.parseWant(strings.TrimSpace(r.Want)); err != nil {
		return Parsed{}, fmt.Errorf("rule %s: %w", p.Name(), err)
	}
	return p, nil
}

// Defaults returns the rules for a name without a limit: cpu < 90%, mem_free > 5%, load1 <= cores, net(INTERFACE) < 80%, and for "all" the
// first three. A metric has no default.
func Defaults(name string) ([]Rule, error) {
	name = strings.TrimSpace(name)
	if name == "all" {
		return []Rule{{"cpu", "< 90%"}, {"mem_free", "> 5%"}, {"load1", "<= cores"}}, nil
	}
	p, err := ParseMeasure(name)
	if err != nil {
		return nil, err
	}
	switch p.Measure {
	case MeasureCPU:
		return []Rule{{p.Name(), "< 90%"}}, nil
	case MeasureMemory:
		return []Rule{{p.Name(), "> 5%"}}, nil
	case MeasureLoad:
		return []Rule{{p.Name(), "<= cores"}}, nil
	case MeasureNet:
		return []Rule{{p.Name(), "< 80%"}}, nil
	}
	return nil, fmt.Errorf("rule %s: a metric needs a comparison, as in {%q: \"< 100\"}", p.Name(), p.Name())
}

// Rule returns the rule in canonical form, which is the same for equal rules.
func (p Parsed) Rule() Rule { return Rule{Name: p.Name(), Want: p.want()} }

// Holds reports whether a value keeps the rule on a machine with this many cores. Percentages of cpu and net are rounded first. NaN keeps no
// rule.
func (p Parsed) Holds(value float64, cores int) bool {
	limit := p.Limit
	switch {
	case p.Unit == UnitCores:
		limit *= float64(cores)
	case sizes[p.Unit] != 0:
		limit *= sizes[p.Unit]
	}
	op := p.Op
	switch p.Measure {
	case MeasureCPU, MeasureNet:
		value = math.Round(value)
		op = "<="
	case MeasureLoad:
		op = "<="
	case MeasureMemory:
		op = ">="
	}
	switch op {
	case "<":
		return value < limit
	case "<=":
		return value <= limit
	case ">":
		return value > limit
	case ">=":
		return value >= limit
	case "==":
		return value == limit
	}
	return value != limit && !math.IsNaN(value)
}

// NeedsCores reports whether the rule depends on the number of cores.
func (p Parsed) NeedsCores() bool { return p.Unit == UnitCores }

// Fits reports whether the rule applies to a series of the metric. label returns the value of a label, or "".
func (p Parsed) Fits(label func(name string) string) bool {
	for _, m := range p.Labels {
		if (label(m.Name) == m.Value) == m.Not {
			return false
		}
	}
	return true
}

// Show returns the value and the limit, for people: "cpu 93 %, want < 90 %".
func (p Parsed) Show(value float64, cores int) string {
	want := strings.TrimSuffix(p.want(), "%")
	var is string
	switch {
	case p.Unit == UnitPercent && p.Measure == MeasureMemory:
		is, want = strconv.FormatFloat(math.Floor(value*10)/10, 'f', 1, 64)+" %", want+" %" // 4.96 is less than 5
	case p.Unit == UnitPercent:
		is, want = strconv.FormatFloat(math.Round(value), 'f', 0, 64)+" %", want+" %"
	case p.Unit == UnitNone, p.Unit == UnitCores:
		is = strconv.FormatFloat(value, 'g', -1, 64)
	default:
		is = strconv.FormatFloat(value/sizes[p.Unit], 'g', 6, 64) + p.Unit
	}
	if p.Unit == UnitCores {
		want += fmt.Sprintf(" (%d)", cores)
	}
	return p.Name() + " " + is + ", want " + want
}

// Name returns the canonical Name.
func (p Parsed) Name() string {
	switch p.Measure {
	case MeasureCPU:
		return "cpu"
	case MeasureMemory:
		if p.Of == "MemFree" {
			return "mem_free(MemFree)"
		}
		return "mem_free"
	case MeasureLoad:
		return "load1"
	case MeasureNet:
		return "net(" + p.Of + ")"
	}
	if len(p.Labels) == 0 {
		if plain(p.Of) {
			return p.Of
		}
		return p.Of + "{}"
	}
	var b strings.Builder
	b.WriteString(p.Of)
	sep := byte('{')
	for _, m := range p.Labels {
		b.WriteByte(sep)
		sep = ','
		b.WriteString(m.Name)
		if m.Not {
			b.WriteByte('!')
		}
		b.WriteString(`="`)
		_, _ = labelEscapes.WriteString(&b, m.Value)
		b.WriteByte('"')
	}
	b.WriteByte('}')
	return b.String()
}

// labelEscapes are those of the Prometheus text format.
var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// want returns the canonical Want.
func (p Parsed) want() string {
	number := strconv.FormatFloat(p.Limit, 'g', -1, 64)
	switch {
	case p.Unit == UnitCores && p.Limit == 1:
		return p.Op + " cores"
	case p.Unit == UnitCores:
		return p.Op + " " + number + " cores"
	}
	return p.Op + " " + number + p.Unit
}

// ParseMeasure reads the name of a rule. The result has no limit yet.
func ParseMeasure(name string) (Parsed, error) {
	if len(name) > MaxRuleName {
		return Parsed{}, fmt.Errorf("rule %q… has %d bytes, the limit is %d", name[:32], len(name), MaxRuleName)
	}
	if !utf8.ValidString(name) {
		return Parsed{}, fmt.Errorf("rule %q is not UTF-8", name)
	}
	if of, want := misplacedWant(name); want != "" {
		return Parsed{}, fmt.Errorf("rule %q: write the name and its limit separately, as in {'%s': %q}", name, of, want)
	}
	if of, ok := strings.CutPrefix(name, "net("); ok {
		of, ok = strings.CutSuffix(of, ")")
		if !ok || of == "" || len(of) > maxInterface || strings.ContainsFunc(of, notInterface) {
			return Parsed{}, fmt.Errorf("rule %q: want the name of an interface, as in net(eth0)", name)
		}
		return Parsed{Measure: MeasureNet, Of: of}, nil
	}
	switch name {
	case "cpu":
		return Parsed{Measure: MeasureCPU}, nil
	case "mem_free", "mem_free(MemAvailable)":
		return Parsed{Measure: MeasureMemory, Of: "MemAvailable"}, nil
	case "mem_free(MemFree)":
		return Parsed{Measure: MeasureMemory, Of: "MemFree"}, nil
	case "load1":
		return Parsed{Measure: MeasureLoad}, nil
	}
	return parseSelector(name)
}

func notInterface(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`/"\(){},`, r) }

// plain reports whether a metric needs no braces, because its name does not look like a misspelled measure.
func plain(metric string) bool {
	first, _, several := strings.Cut(metric, "_")
	return several && !slices.Contains([]string{"", "all", "cpu", "mem", "load", "net"}, first)
}

// misplacedWant splits a name with a limit behind it, as in cpu < 90%. want is empty if there is none.
func misplacedWant(s string) (name, want string) {
	end := strings.LastIndexByte(s, '}') + 1
	i := strings.IndexAny(s[end:], "{<>=!")
	if i < 0 || end+i == 0 || s[end+i] == '{' {
		return s, ""
	}
	return strings.TrimSpace(s[:end+i]), s[end+i:]
}

// misspeltNet returns the interface in a misspelled net(eth0), such as net.eth0 or net[eth0], or "".
func misspeltNet(s string) string {
	rest, ok := strings.CutPrefix(s, "net")
	if !ok || rest == "" || !strings.ContainsRune(".:/-_=[ ", rune(rest[0])) {
		return ""
	}
	of := strings.TrimSuffix(strings.TrimSpace(rest[1:]), "]")
	if of == "" || len(of) > maxInterface || strings.ContainsFunc(of, notInterface) {
		return ""
	}
	return of
}

// parseSelector reads a metric's name and its labels.
func parseSelector(s string) (Parsed, error) {
	bad := func(format string, args ...any) (Parsed, error) {
		return Parsed{}, fmt.Errorf("rule %q: "+format, append([]any{s}, args...)...)
	}
	metric, rest, braces := strings.Cut(s, "{")
	metric = strings.TrimSpace(metric)
	p := Parsed{Measure: MeasureMetric, Of: metric}
	switch {
	case !isMetric(metric, true):
		if of := misspeltNet(s); of != "" {
			return bad("write net(%s)", of)
		}
		return bad("want %s", ruleNames)
	case !braces && !plain(metric):
		if of := misspeltNet(s); of != "" {
			return bad("write net(%s), or %s{} if that is a metric's name", of, metric)
		}
		return bad("want %s; if %s is a metric's name write %s{}", ruleNames, metric, metric)
	case !braces:
		return p, nil
	}
	for {
		rest = strings.TrimSpace(rest)
		if rest == "}" {
			break
		}
		end := strings.IndexAny(rest, "=! \t")
		if end < 0 || !isMetric(rest[:end], false) {
			return bad(`want labels as in {device="eth0",fstype!="tmpfs"}`)
		}
		m := LabelMatch{Name: rest[:end]}
		rest = strings.TrimSpace(rest[end:])
		rest, m.Not = strings.CutPrefix(rest, "!")
		var ok bool
		if rest, ok = strings.CutPrefix(rest, "="); !ok || strings.HasPrefix(rest, "~") {
			return bad("label %s: want = or != and a value in double quotes; there are no patterns", m.Name)
		}
		if m.Value, rest, ok = labelValue(strings.TrimSpace(rest)); !ok {
			return bad(`label %s: want a value in double quotes, with \" \\ and \n escaped`, m.Name)
		}
		if p.Labels = append(p.Labels, m); len(p.Labels) > maxMatches {
			return bad("more than %d labels", maxMatches)
		}
		rest = strings.TrimSpace(rest)
		if after, more := strings.CutPrefix(rest, ","); more {
			rest = after
		} else if rest != "}" {
			return bad("want , or } after label %s", m.Name)
		}
	}
	slices.SortFunc(p.Labels, func(a, b LabelMatch) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Value, b.Value), cmp.Compare(boolInt(a.Not), boolInt(b.Not)))
	})
	p.Labels = slices.Compact(p.Labels)
	if len(p.Name()) > MaxRuleName {
		return bad("it takes more than %d bytes", MaxRuleName)
	}
	return p, nil
}

func boolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// isMetric reports whether s is a valid name of a metric, or without colons of a label.
func isMetric(s string, colons bool) bool {
	for i, c := range []byte(s) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', c == '_', c == ':' && colons, '0' <= c && c <= '9' && i > 0:
		default:
			return false
		}
	}
	return s != ""
}

// labelValue reads a quoted value and returns what follows it.
func labelValue(s string) (value, rest string, ok bool) {
	if s == "" || s[0] != '"' {
		return "", "", false
	}
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch c := s[i]; c {
		case '"':
			return b.String(), s[i+1:], true
		case '\\':
			i++
			if i == len(s) {
				return "", "", false
			}
			switch s[i] {
			case 'n':
				b.WriteByte('\n')
			case '\\', '"':
				b.WriteByte(s[i])
			default:
				return "", "", false
			}
		default:
			b.WriteByte(c)
		}
	}
	return "", "", false
}

// parseWant reads the limit.
func (p *Parsed) parseWant(s string) error {
	ops, limits := []string{"<=", "<"}, "a percentage, as in < 90%"
	switch p.Measure {
	case MeasureMemory:
		ops, limits = []string{">=", ">"}, "a percentage or a size, as in > 5% or > 500MiB"
	case MeasureLoad:
		limits = "a number or cores, as in <= cores or <= 1.5 cores"
	case MeasureMetric:
		ops, limits = []string{"<=", "<", ">=", ">", "==", "!="}, "a number, a size or cores, as in < 100, > 500MiB or <= 2 cores"
	}
	want := fmt.Errorf("%q: want %s and %s", s[:min(len(s), MaxRuleWant)], strings.Join(ops, " or "), limits)
	if len(s) > MaxRuleWant {
		return fmt.Errorf("%w; it has %d bytes, the limit is %d", want, len(s), MaxRuleWant)
	}
	i := slices.IndexFunc(ops, func(op string) bool { return strings.HasPrefix(s, op) })
	if i < 0 {
		return want
	}
	p.Op = ops[i]
	limit := strings.TrimSpace(s[len(p.Op):])
	end := strings.LastIndexAny(limit, "0123456789.") + 1
	number, unit := limit[:end], strings.TrimSpace(limit[end:])
	if number == "" && unit == UnitCores {
		number = "1"
	}
	value, err := strconv.ParseFloat(number, 64)
	if err != nil || strings.ContainsAny(number, "_xXpPiInN") || math.IsInf(value, 0) {
		return want
	}
	p.Limit, p.Unit = value, unit
	if value == 0 {
		p.Limit = 0 // not -0
	}
	size, metric := sizes[unit] != 0, p.Measure == MeasureMetric
	var ok bool
	switch p.Measure {
	case MeasureCPU, MeasureNet:
		ok = unit == UnitPercent
	case MeasureMemory:
		ok = unit == UnitPercent || size
	case MeasureLoad:
		ok = unit == UnitNone || unit == UnitCores
	case MeasureMetric:
		ok = unit == UnitNone || unit == UnitCores || size
	}
	switch {
	case !ok && metric && unit == UnitPercent:
		return fmt.Errorf("%w; a metric has no percentage", want)
	case !ok:
		return want
	case unit == UnitPercent && (value < 0 || value > 100):
		return fmt.Errorf("%w; a percentage is between 0 and 100", want)
	case value < 0 && !metric, math.IsInf(value*cmp.Or(sizes[unit], 1), 0):
		return fmt.Errorf("%w; %g is out of range", want, value)
	}
	return nil
}

// Rule is a condition for one metric of a machine: see Parse.
type Rule struct {
	Name string `json:"name"` // cpu, mem_free, load1, net(IFACE), or a metric with its labels
	Want string `json:"want"` // such as "< 90%"
}

// Load returns the load for a value of the rule. Free memory counts as the percentage in use. A value whose limit is in cores counts in percent of the cores,
// so that machines of different sizes can be compared.
func (p Parsed) Load(value float64, cores int) float64 {
	switch {
	case p.Measure == MeasureMemory:
		return 100 - value
	case p.NeedsCores():
		return 100 * value / float64(cores)
	}
	return value
}
