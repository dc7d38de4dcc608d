package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// The commands and the pages say the same about the next failover, so its words are here.

// Heading returns the state for people, or "" for a service that has no failover, or that is not ready only because it
// has just failed over.
func (s *ServiceFailover) Heading() string {
	if s.onlyRepeats() {
		return ""
	}
	switch s.State {
	case readiness.NoFailover:
		return ""
	case readiness.Ready:
		return "Failover: ready"
	case readiness.NotReady:
		return "Failover: not ready"
	}
	return "Failover: unknown, because " + s.Why
}

// onlyRepeats reports whether all failing conditions repeat the problem behind a failover.
func (s *ServiceFailover) onlyRepeats() bool {
	isOther := func(f readiness.Finding) bool { return f.Counts() && !isRepeat(f, s.Repeats) }
	return len(s.Repeats) > 0 && !slices.ContainsFunc(s.Findings, isOther)
}

// FailoverLine is a failing condition, or a reason why a condition was not tried, in words for people.
type FailoverLine struct {
	Level Level  // warning for a defect, note for a risk, and unknown for what was not tried
	Label string // such as "defect (standby)"
	Text  string
}

// Lines returns a line for each failing condition, followed by a line for each reason why a condition was not tried.
func (s *ServiceFailover) Lines() []FailoverLine {
	if s.onlyRepeats() {
		return nil
	}
	var out []FailoverLine
	untried := map[rota.FailoverCondition][]string{}
	for _, f := range s.Findings {
		switch {
		case isRepeat(f, s.Repeats):
		case f.Result == readiness.Fails:
			out = append(out, failureLine(f))
		default:
			untried[f.Condition] = append(untried[f.Condition], f.Evidence)
		}
	}
	for _, c := range rota.FailoverConditions() {
		for _, why := range humanize.Distinct(untried[c]) {
			out = append(out, FailoverLine{LevelUnknown, fmt.Sprintf("not tried (%s)", c), findingSentence(why)})
		}
	}
	return out
}

func failureLine(f readiness.Finding) FailoverLine {
	line := FailoverLine{Level: LevelNote, Label: fmt.Sprintf("%s (%s)", f.Severity, f.Condition)}
	line.Text = findingSentence(f.Evidence)
	if f.Accepted {
		line.Label = "accepted " + line.Label
		return line
	}
	if f.Severity == readiness.Defect {
		line.Level = LevelWarning
	}
	line.Text = joinSentences(line.Text, findingSentence(f.Cure))
	return line
}

// findingSentence makes a sentence of a text of the judge, which may quote another machine.
func findingSentence(s string) string {
	if s == "" {
		return ""
	}
	return sentence(strings.TrimSuffix(text.ReplaceUnsafe(s, ""), "."))
}

// Heading counts the services that are not ready, or is "" if there are none.
func (r *FailoverReport) Heading() string {
	withFailover := humanize.Count(r.Ready+r.NotReady+r.Unknown, "name")
	if r = r.WithoutRepeats(); r.NotReady == 0 {
		return ""
	}
	out := fmt.Sprintf("Failover: not ready for %d of %s", r.NotReady, withFailover)
	if names := r.NotReadyNames(); len(names) > 0 {
		out += " (" + someOf(ShortNames(names), r.NotReady) + ")"
	}
	return out
}

// Outlook says in one line whether the next failover would work. It is "" if no name has a failover, or if a problem
// in the summary already says why rota is not ready or cannot tell.
func (r *FailoverReport) Outlook(s *Summary) string {
	problems := s.Problems
	isDown := map[rota.Name]bool{}
	for i := range s.Services {
		if x := &s.Services[i]; x.Served.Gets.IsOutage() {
			isDown[rota.Name(x.Service+".")] = true
			for _, similar := range s.Unlisted[x.Service] {
				isDown[similar] = true
			}
		}
	}
	tellsMore := func(e readiness.Entry) bool {
		onlyDownNames := len(e.Names) > 0 && !slices.ContainsFunc(e.Names, func(n rota.Name) bool { return !isDown[n] })
		return e.Counts() && !onlyDownNames
	}
	isExplained := len(r.Repeats)+len(isDown) > 0 || slices.ContainsFunc(problems, func(p Problem) bool { return p.Alone })
	isExplained = isExplained || s.CrashLoop != nil
	hasOtherReason := slices.ContainsFunc(r.WithoutRepeats().Entries, tellsMore)
	mayBeOld := slices.ContainsFunc(problems, func(p Problem) bool { return p.StopsVerdicts() })
	switch notReady := r.Heading(); {
	case isExplained && !hasOtherReason:
		return ""
	case notReady != "":
		return notReady
	case r.Ready+r.Unknown == 0:
		return ""
	case r.Ready == 0 || mayBeOld:
		return "Failover: unknown"
	}
	out := "Failover: ready for " + humanize.Count(r.Ready, "name")
	if r.Unknown > 0 {
		out += fmt.Sprintf(", unknown for %d", r.Unknown)
	}
	if r.NoFailover > 0 {
		out += "; " + humanize.Counted(r.NoFailover, "name", "has", "have") + " no second server"
	}
	return out
}

// awaitedRepair says that names cannot fail over again until the dead hosts work, or returns "". The page leaves this
// out, because it would be a second entry for one cause.
func (r *FailoverReport) awaitedRepair(s *Summary) string {
	lacksServer := func(e readiness.Entry) bool {
		return isRepeat(e.Finding, r.Repeats) && e.Cause == readiness.StandbyDown
	}
	if len(s.HostsDown) == 0 || !slices.ContainsFunc(r.Entries, lacksServer) {
		return ""
	}
	return "Failover: not ready for " + humanize.Count(r.NotReady, "name") + " while " + hostsAre(s.HostsDown, "down")
}

// WithoutRepeats returns the report without the entries that only repeat the problem behind a failover. If an entry
// lists only some of its names, the number of the others that are not ready is unknown, so NotReady stays as it is.
func (r *FailoverReport) WithoutRepeats() *FailoverReport {
	out := *r
	out.Entries = where(r.Entries, func(e readiness.Entry) bool { return !isRepeat(e.Finding, r.Repeats) })
	isShortened := func(e readiness.Entry) bool { return e.Counts() && e.Count > len(e.Names) }
	if len(out.Entries) < len(r.Entries) && !slices.ContainsFunc(out.Entries, isShortened) {
		out.NotReady = len(out.NotReadyNames())
	}
	return &out
}

// maxNotes limits the risks in a summary.
const maxNotes = 10

// Notes returns the first risks that nobody has accepted, and the number of the others. They have the form of problems,
// but are in no list of problems: a risk must not change a level, page anybody or open an incident.
func (r *FailoverReport) Notes() (notes []Problem, more int) {
	risks := slices.DeleteFunc(slices.Clone(r.Entries), func(e readiness.Entry) bool { return !isNews(e.Finding, readiness.Risk) })
	for _, e := range risks[:min(len(risks), maxNotes)] {
		p := entryProblem(e)
		p.Kind, p.Level = "risk", LevelNote
		notes = append(notes, p)
	}
	return notes, len(risks) - len(notes)
}

// someOf names the first of count services, of which names may have only some.
func someOf(names []string, count int) string {
	if count <= len(names) {
		return humanize.Names(names, maxNamed)
	}
	shown := names[:min(len(names), maxNamed)]
	return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), count-len(shown))
}
