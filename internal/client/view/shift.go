package view

import (
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// WriteShift writes the running or last shift of a service, which may be nil.
func WriteShift(b *strings.Builder, service string, x *status.ShiftView) {
	if x == nil {
		fmt.Fprintf(b, "%s has no shift\n", service)
		return
	}
	fmt.Fprintf(b, "%s: %s\n", service, x.Text)
}

// WriteShares writes a line for the clients of each place, with the shares that they get behind a resolver.
func WriteShares(b *strings.Builder, answers []status.AnswerShares) {
	for _, a := range answers[:min(len(answers), MaxListed)] {
		var records []string
		for _, r := range a.Records {
			records = append(records, fmt.Sprintf("%s (%.3g %%)", r.Data, 100*r.Shuffled))
		}
		label := "answers"
		if a.Clients != "" {
			label += " for " + a.Clients
		}
		fmt.Fprintf(b, "  %s: %s\n", label, humanize.Names(records, MaxListed))
	}
	if more := len(answers) - MaxListed; more > 0 {
		fmt.Fprintf(b, "  and %s\n", humanize.Count(more, "more place"))
	}
}
