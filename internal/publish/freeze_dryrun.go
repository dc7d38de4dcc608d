package publish

import (
	"context"
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// writeStop returns why nothing may be written to the zone now, or nil.
func (z *zone) writeStop() *provider.Reason { return z.o.writeStop(z.name) }

func (o *Options) writeStop(zone rota.Name) *provider.Reason {
	if o.DryRun {
		return &provider.Reason{Code: provider.CodeDryRun, Zone: zone, Text: "dry run", Advice: "turn dry_run off to write"}
	}
	if why := o.Frozen(); why != "" {
		advice := "rota thaw lets publishers write again"
		if strings.Contains(why, "`rota ") { // the text already says which command to use
			advice = ""
		}
		return &provider.Reason{Code: provider.CodeFrozen, Zone: zone, Text: "frozen (" + text.CleanReason("%s", why) + ")", Advice: advice}
	}
	return nil
}

// finishWithoutWriting ends an attempt during a freeze or a dry run, and reports the changes that remain unwritten.
// A frozen leader still answers questions in the fence, because the fence does not affect clients.
func (z *zone) finishWithoutWriting(
	ctx context.Context, d desire, have provider.Reading, plan ZonePlan, stopped *provider.Reason,
) *provider.Reason {
	// Another installation may have asked in the fence whether the owner of the zone is still running.
	z.answerQuestion(ctx, have.Sets)
	if _, conflict := d.fenceOwner(z.name, &z.o, have.Sets, z.imported); conflict != nil {
		return conflict
	}
	return withUnwritten(stopped, plan.Changes)
}

// maxShownChanges is how many changes a reason lists. The status has all of them.
const maxShownChanges = 5

// withUnwritten returns r with the changes that are not written because of it, or nil if there are none.
func withUnwritten(r *provider.Reason, changes []rota.Change) *provider.Reason {
	if len(changes) == 0 {
		return nil
	}
	parts := make([]string, 0, maxShownChanges+1)
	for _, c := range changes[:min(len(changes), maxShownChanges)] {
		parts = append(parts, c.String())
	}
	if more := len(changes) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	out := *r
	out.Text += ": would write " + strings.Join(parts, ", ")
	return &out
}

// zoneReader has the methods of Backend that do not write.
type zoneReader interface {
	Zone(ctx context.Context, name rota.Name) (rota.Name, error)
	Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error)
	Capabilities() provider.Capabilities
}

// dryRun is a Backend that cannot write, because it has no access to the Write of the real one.
type dryRun struct{ zoneReader }

// Write always fails.
func (dryRun) Write(_ context.Context, b provider.Batch) (int, error) {
	return 0, &provider.Reason{Code: provider.CodeDryRun, Zone: b.Zone, Text: "this is a dry run: nothing is written"}
}

func (d dryRun) Notes(zone rota.Name) []string { return provider.NotesOf(d.zoneReader, zone) }
