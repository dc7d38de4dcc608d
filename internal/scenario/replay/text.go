package replay

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// settled is how long a step is taken to have effects after its end, such as a hold.
const settled = 10 * time.Minute

const testHead = `# Written by ` + "`rota replay`" + `. Expectations are the answers that rota recorded.
#
# The history cannot give:
# - when a failure began or ended. Each is dated back from its verdict by the longest time that the checks need.
# - failures without a verdict: short ones, those that few vantages saw, and those while no node led.
# - whether clients failed too, and why a vantage had no vote. An endpoint that announced draining is fail-check.
# - errors of publishers, load, weights, and the answers for each site.
# - edits, and changes that discovery, host names and the API made to endpoints.
`

// line is a step or an expectation.
type line struct {
	at     time.Time
	expect string
	step   scenario.Step

	service *service   // nil: the step is for all
	address netip.Addr // of the endpoint, if the step is for one
	subject string     // the next step with the same subject ends this one; empty: it does not last
}

func (r *replay) addStep(l line, s scenario.Step) {
	l.step = s
	r.lines = append(r.lines, l)
}

func (r *replay) isRecent(t time.Time) bool { return r.Since.Sub(t) <= settled }

// dropOldSteps leaves of the steps long before Since only those that made the state of then.
func (r *replay) dropOldSteps() {
	r.sortLines()
	var kept []line
	ended, failedBack := map[string]bool{}, map[*service]bool{}
	for _, l := range slices.Backward(r.lines) {
		if r.isRecent(l.at) {
			kept = append(kept, l)
			continue
		}
		var policy rota.Policy
		if l.service != nil {
			policy = l.service.Policy
		}
		isNormal := l.step.Verb == scenario.Up && policy.ExpectUp == 0 || l.step.Verb == scenario.Ready || l.step.Verb == scenario.Thaw ||
			l.step.Shift.Back
		if policy.Failback.TakesPerson() && !failedBack[l.service] { // it remembers failures that are over
			kept, failedBack[l.service] = append(kept, l), l.step.Verb == scenario.Failback
			continue
		}
		if l.subject != "" && !ended[l.subject] && !isNormal {
			kept = append(kept, l)
		}
		ended[l.subject] = true
	}
	slices.Reverse(kept)
	r.lines = kept
}

func (r *replay) sortLines() {
	slices.SortStableFunc(r.lines, func(a, b line) int { return a.at.Compare(b.at) })
}

func (r *replay) testText() string {
	var b strings.Builder
	b.WriteString(testHead)
	for _, note := range r.notes {
		fmt.Fprintf(&b, "#\n# %s\n", note)
	}
	fmt.Fprintf(&b, "config: %s\n", ConfigFile)
	r.writeNodes(&b)
	r.writeHosts(&b)
	fmt.Fprintf(&b, "tests:\n  - name: from %s to %s\n    steps:\n", stamp(r.Since), stamp(r.Until))
	r.writeSteps(&b)
	return b.String()
}

func (r *replay) writeNodes(b *strings.Builder) {
	b.WriteString("nodes:\n")
	for _, n := range r.Nodes {
		site := quote(r.names.site(cmp.Or(n.Site, n.Name)))
		if n.Nonvoter {
			site = "{site: " + site + ", voter: false}"
		}
		fmt.Fprintf(b, "  %s: %s\n", quote(r.names.vantage(n.Name)), site)
	}
}

func (r *replay) writeHosts(b *strings.Builder) {
	var hosts []string
	for _, v := range r.services {
		for _, e := range v.ByName {
			if all := each(r.State.Resolved().AddressesFor(&e), r.names.address); len(all) > 0 {
				hosts = append(hosts, fmt.Sprintf("  %s: %s\n", quote(r.names.domain(e.Name).Short()), list(each(all, netip.Addr.String))))
			}
		}
	}
	if len(hosts) > 0 {
		b.WriteString("hosts:\n" + strings.Join(sortedSet(hosts), ""))
	}
}

// writeSteps writes each line with its real time as a comment. Before Since, long pauses are shortened.
func (r *replay) writeSteps(b *strings.Builder) {
	r.sortLines()
	var elapsed time.Duration
	last := r.lines[0].at.Truncate(time.Second)
	for _, l := range joined(r.byWholeAddresses()) {
		at, comment := l.at.Truncate(time.Second), l.at.UTC().Format("15:04:05Z")
		elapsed += at.Sub(last)
		if before := min(at.Sub(last), r.Since.Sub(last).Truncate(time.Second)); before > settled {
			elapsed -= before - settled
		}
		if last = at; l.at.Before(r.Since) {
			comment = "before the beginning"
		}
		fmt.Fprintf(b, "      - %s: %s # %s\n", config.FormatDuration(elapsed), cmp.Or(l.expect, quoteStep(l.step.String())), comment)
	}
}

// maxTargets keeps a step within the length that a test file allows.
const maxTargets = 10

// byWholeAddresses returns the lines with one step for an address of many services, where the same happens to all of them. A step for each would make
// the test long and slow.
func (r *replay) byWholeAddresses() (out []line) {
	uses := map[netip.Addr]int{}
	for _, v := range r.services {
		for _, e := range v.Endpoints {
			uses[e.Address]++
		}
	}
	type moment struct {
		at      int64
		address netip.Addr
	}
	steps := map[moment]map[*service]string{}
	for _, l := range r.lines {
		if m := (moment{l.at.UnixNano(), l.address}); uses[l.address] > maxTargets {
			if steps[m] == nil {
				steps[m] = map[*service]string{}
			}
			l.step.Targets = nil
			steps[m][l.service] += l.step.String() + "\n"
		}
	}
	maps.DeleteFunc(steps, func(m moment, of map[*service]string) bool {
		return len(of) < uses[m.address] || len(sortedSet(slices.Collect(maps.Values(of)))) > 1
	})
	first := map[moment]*service{}
	for _, l := range r.lines {
		if m := (moment{l.at.UnixNano(), l.address}); steps[m] != nil {
			if first[m] = cmp.Or(first[m], l.service); first[m] != l.service {
				continue
			}
			l.step.Targets = []string{r.names.address(l.address).String()}
		}
		out = append(out, l)
	}
	return out
}

// joined makes one step of neighbours that differ only in their targets.
func joined(lines []line) (out []line) {
	kind := func(l line) string {
		l.step.Targets = nil
		return fmt.Sprint(l.at.Unix(), l.step, l.service == nil)
	}
	for _, l := range lines {
		if n := len(out) - 1; n >= 0 && l.expect == "" && len(out[n].step.Targets) < maxTargets && kind(out[n]) == kind(l) {
			out[n].step.Targets = slices.Concat(out[n].step.Targets, l.step.Targets)
		} else {
			out = append(out, l)
		}
	}
	return out
}

var plainWord = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]*$`)

// quote returns a text as a YAML scalar.
func quote(s string) string {
	if plainWord.MatchString(s) && s != "null" {
		return s
	}
	return strconv.Quote(s)
}

// quoteStep quotes a step with an address that ends with a colon.
func quoteStep(s string) string {
	if strings.Contains(s+" ", ": ") {
		return strconv.Quote(s)
	}
	return s
}

func list(items []string) string { return "[" + strings.Join(each(items, quote), ", ") + "]" }
