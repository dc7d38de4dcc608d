package publish

import (
	"context"
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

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

// send is the only function that calls Backend.Write for records. If this process was stopped meanwhile, or has no leader, send first
// confirms that it may still write.
func (z *zone) send(ctx context.Context, b provider.Batch) (int, error) {
	if r := z.writeStop(); r != nil {
		return 0, r
	}
	if n := z.o.CountLongStops(); n != z.longStops || z.alone != nil {
		if err := z.o.Confirm(ctx, z.term); err != nil {
			z.ownsFence = false
			return 0, &provider.Reason{
				Code: provider.CodeFenced, Transient: true, Zone: z.name,
				Text: text.CleanReason("this process cannot confirm that it may still write: %v", err),
			}
		}
		z.longStops = n
	}
	n, err := z.o.Backend.Write(ctx, b)
	if err == nil {
		z.o.Access.noteWrite(z.name)
	}
	z.writeRefused = err != nil && provider.ReasonOf(err).RefusesCredentials()
	return n, err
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

func (d dryRun) Notes(zone rota.Name) []string { return provider.NotesOf(d.zoneReader, zone) }
