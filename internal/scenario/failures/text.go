package failures

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// The size of a screen. Only assumptions are wrapped: other lines have steps and positions that people copy.
const (
	screenLines = 24
	screenWidth = 120
)

// Lines returns the report for people. Without all it has the worst case of each class, and as many groups of equal findings as fit on a screen.
func (r *Report) Lines(all bool) []string {
	lines, end := r.table(all), wrap(r.Assumed)
	if r.PairsLeftOut > 0 {
		end = append(end, fmt.Sprintf("Pairs left out: %d. Those that share a majority or a name come first; --pairs tries more.", r.PairsLeftOut))
	}
	end = append(end, r.summary())
	if len(r.Findings) == 0 {
		return append(lines, end...)
	}
	lines = append(lines, "")
	if all {
		for _, f := range r.Findings {
			lines = append(lines, group{Finding: f}.lines()...)
		}
		return slices.Concat(lines, []string{""}, end)
	}
	groups, hidden := groupsOf(r.Findings), len(r.Findings)
	room := max((screenLines-len(lines)-len(end)-2)/2, 1)
	for _, g := range groups[:min(room, len(groups))] {
		lines, hidden = append(lines, g.lines()...), hidden-1
	}
	if hidden > 0 {
		lines = append(lines, fmt.Sprintf("--all shows %d more.", hidden))
	}
	return slices.Concat(lines, []string{""}, end)
}

func (r *Report) table(all bool) []string {
	t, cases := view.Table{Head: []string{"FAILURE", "NAME", "CLIENTS GET", "FAILOVER"}}, r.Cases
	if !all {
		t.Head[0], cases = "WORST FAILURES", r.worstCases()
	}
	for _, c := range cases {
		name := c.Name.Short()
		if c.Clients != "" {
			name += " at " + c.Clients
		}
		if c.Name != "" {
			t.Add(strings.Join(c.Steps, "; "), name, c.answerText(), c.failoverText())
		}
	}
	return t.Lines()
}

// worstCases returns the worst case of each class. If no single failure among them has a failover, the slowest failover comes first, so that a time is shown.
func (r *Report) worstCases() []Case {
	worst := make([]Case, len(classes))
	var slowest Case
	for _, c := range r.Cases {
		if i := slices.Index(classes, c.Class); c.worseThan(worst[i]) {
			worst[i] = c
		}
		if c.isSingleFailover() && c.worseThan(slowest) {
			slowest = c
		}
	}
	if slices.ContainsFunc(worst, Case.isSingleFailover) {
		return worst
	}
	return slices.Insert(worst, 0, slowest)
}

func (c Case) isSingleFailover() bool { return c.Seconds > 0 && c.Class != Pair }

func (c Case) answerText() string {
	switch {
	case len(c.Dead) == 0:
		return cmp.Or(humanize.Names(c.Working, 1), "nothing")
	case len(c.Dead) == 1 && len(c.Working) == 0:
		return c.Dead[0] + " (dead)"
	}
	return fmt.Sprintf("%d of %d dead", len(c.Dead), len(c.Dead)+len(c.Working))
}

func (c Case) failoverText() string {
	switch {
	case c.Seconds > 0:
		return span(c.Seconds) + " + TTL " + span(c.TTL)
	case c.Cause == Held:
		return "held"
	}
	return "none: " + c.Cause.words()
}

func span[T int | uint32](seconds T) string {
	return humanize.Span(time.Duration(seconds) * time.Second)
}

// group is the first of some findings that have the same kind and cure.
type group struct {
	Finding
	size    int
	repeats bool // another group has the same kind
}

// groupsOf groups sorted findings. The first group of each kind comes first, so that one kind cannot fill the screen.
func groupsOf(findings []Finding) (out []group) {
	for _, f := range findings {
		if i := slices.IndexFunc(out, func(g group) bool { return g.rank() == f.rank() && g.Cure == f.Cure }); i >= 0 {
			out[i].size++
		} else {
			out = append(out, group{f, 1, len(out) > 0 && out[len(out)-1].rank() == f.rank()})
		}
	}
	later := slices.DeleteFunc(slices.Clone(out), func(g group) bool { return !g.repeats && !g.Note })
	out = slices.DeleteFunc(out, func(g group) bool { return g.repeats || g.Note })
	return append(out, later...)
}

func (g group) lines() []string {
	var note, more string
	if g.Note {
		note = "note: "
	}
	if g.size > 1 {
		more = fmt.Sprintf(", %d times", g.size)
	}
	if len(g.Steps) > 0 {
		note += "after `" + strings.Join(g.Steps, "; ") + "`, "
	}
	return []string{fmt.Sprintf("%s: %s%s (%s%s)", g.Position, note, g.Text, g.Kind, more), "  " + g.Cure}
}

func wrap(assumed []string) (lines []string) {
	if len(assumed) == 0 {
		return nil
	}
	line := "Assumed:"
	for word := range strings.FieldsSeq(strings.Join(assumed, " ")) {
		if len(line)+1+len(word) > screenWidth {
			lines, line = append(lines, line), " "
		}
		line += " " + word
	}
	return append(lines, line)
}

func (r *Report) summary() string {
	count := map[Class]int{}
	for _, c := range r.Cases {
		count[c.Class]++
	}
	var tried []string
	for _, class := range classes {
		if count[class] > 0 {
			tried = append(tried, humanize.Count(count[class], string(class)))
		}
	}
	var found []string
	if n := r.Faults(); n > 0 {
		found = append(found, humanize.Count(n, "finding"))
	}
	if n := len(r.Findings) - r.Faults(); n > 0 {
		found = append(found, humanize.Count(n, "note"))
	}
	if len(found) == 0 {
		found = []string{"no findings"}
	}
	if r.Ignored > 0 {
		found = append(found, fmt.Sprint(r.Ignored, " ignored"))
	}
	return fmt.Sprintf("Tried %s: %s.", humanize.Names(tried, len(tried)), strings.Join(found, ", "))
}
