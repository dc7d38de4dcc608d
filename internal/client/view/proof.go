package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// maxNoted is the number of zones whose notes `rota status` shows: thousands of zones may have the same note.
const maxNoted = 3

// writeProof writes the problems for `rota status` that rota found by asking the name servers of all zones.
func writeProof(b *strings.Builder, p *status.Proof, now time.Time) {
	if p == nil {
		return
	}
	noted := 0
	for _, z := range p.Zones {
		for _, f := range OldestFirst(z.Findings) {
			fmt.Fprintf(b, "propagation: %s %s\n", z.Zone, FindingLine(f, now))
		}
		if len(z.Notes) > 0 {
			noted++
		}
		for _, text := range z.Notes {
			if noted <= maxNoted {
				fmt.Fprintf(b, "propagation: %s note: %s\n", z.Zone, text)
			}
		}
		writeDenials(b, z, now)
		if z.Pending > 0 && now.Sub(z.Oldest) > time.Minute {
			fmt.Fprintf(b, "propagation: %s by %s: %s not on all name servers after %s: see `rota propagation NAME`\n", z.Zone, z.Publisher,
				humanize.Count(z.Pending, "change"), Age(z.Oldest, now))
		}
	}
	if more := noted - maxNoted; more > 0 {
		fmt.Fprintf(b, "propagation: %s with notes: see `rota explain NAME`\n", humanize.Count(more, "more zone"))
	}
	for _, d := range p.Disagreements {
		fmt.Fprintf(b, "DISAGREE: %s: %s, for %s\n", d.Service, d.Text, Age(d.Since, now))
	}
}

// WriteServiceProof writes the problems for `rota explain` that rota found by asking the name servers of the service's zones.
func WriteServiceProof(b *strings.Builder, p *status.Proof, service string, now time.Time) {
	if p == nil {
		return
	}
	for _, z := range p.Zones {
		if !rota.Name(service + ".").In(rota.Name(strings.TrimSuffix(z.Zone, ".") + ".")) {
			continue
		}
		for _, f := range OldestFirst(z.Findings) {
			if f.Name == "" || f.Name == service {
				fmt.Fprintf(b, "propagation: %s %s\n", z.Zone, FindingLine(f, now))
			}
		}
		for _, text := range z.Notes {
			fmt.Fprintf(b, "propagation: %s note: %s\n", z.Zone, text)
		}
		for _, d := range z.Denials {
			if d.Name == service && longDenial(d) {
				fmt.Fprintf(b, "propagation: %s\n", DenialLine(d, now))
			}
		}
	}
}

// FindingLine writes a problem of a name server, with advice.
func FindingLine(f witness.ProofFinding, now time.Time) string {
	where := ""
	if f.Server != "" {
		where = f.Server + " "
	}
	return fmt.Sprintf("%s: %s%s, for %s; %s", strings.ToUpper(f.Code), where, f.Text, Age(f.Since, now), f.Advice)
}

func longDenial(d witness.Denial) bool {
	return time.Duration(d.TTL)*time.Second > witness.ShortNegativeTTL
}

// DenialLine writes until when resolvers may answer as if a name had no records.
func DenialLine(d witness.Denial, now time.Time) string {
	answer, until := "that it does not exist", d.Until.UTC().Format("15:04:05Z")
	if d.Says != "" {
		answer = d.Says + " from a wildcard record"
	}
	if d.Open {
		until = "at least " + until
	}
	return fmt.Sprintf("%s %s has records again; resolvers that asked before may answer %s until %s (for %s)", d.Name, d.Type, answer, until, humanize.Span(d.Until.Sub(now)))
}

// maxDenials is the number of names in one zone that `rota status` lists: an outage may affect hundreds.
const maxDenials = 3

// writeDenials writes, for `rota status`, names that have records again but that resolvers may still have cached as nonexistent.
func writeDenials(b *strings.Builder, z witness.ProofZone, now time.Time) {
	long := slices.DeleteFunc(slices.Clone(z.Denials), func(d witness.Denial) bool { return !longDenial(d) })
	for _, d := range long[:min(len(long), maxDenials)] {
		fmt.Fprintf(b, "propagation: %s\n", DenialLine(d, now))
	}
	if more := len(long) - maxDenials; more > 0 {
		fmt.Fprintf(b, "propagation: %s: the same for %s: see `rota propagation NAME`\n", z.Zone, humanize.Count(more, "more name"))
	}
}

// OldestFirst sorts findings by their age.
func OldestFirst(all []witness.ProofFinding) []witness.ProofFinding {
	return slices.SortedStableFunc(slices.Values(all), func(a, b witness.ProofFinding) int { return a.Since.Compare(b.Since) })
}
