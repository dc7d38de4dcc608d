package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/forecast"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// whatIf simulates a question on what this node knows. It asks no other machine.
func (n *Node) whatIf(ctx context.Context, q api.Question) (*api.Forecast, error) {
	own := n.own.Load()
	if own == nil {
		return nil, fmt.Errorf("%w here: only the holder of the Lease simulates. Open its page, or run `rota explain --if` in any replica", api.ErrNoLeader)
	}
	p := forecast.Present{
		Now: n.mode.Now(), Config: n.current.config(), HasLeaderFacts: n.Leads(), Frozen: n.freeze.current() != nil && q.State.Frozen() == nil,
		Members: own.members.List(), Reports: n.knownReports(), Publishers: n.current.publisherStatus(),
		OldTTLs: n.oldTTLs.current(), Failures: n.prober.RecentFailures(),
	}
	if facts := n.api.Reader.CopiedFacts(); facts != nil {
		p.HasLeaderFacts, p.Reports, p.Publishers = true, facts.Reports, facts.Publishers
	}
	for _, e := range pastWrites(own.storage, own.raft) {
		p.Writes = append(p.Writes, publish.PastWrite{At: e.At, Published: *e.Published})
	}
	if q.Reload {
		return own.previewReload(ctx, q, p)
	}
	return forecast.Make(ctx, q, p)
}

// previewReload adds the list of changes to the forecast of a reload, or to the reason why there is no forecast.
func (own *ownLog) previewReload(ctx context.Context, q api.Question, p forecast.Present) (out *api.Forecast, err error) {
	if p.Edit, err = own.readDraft(ctx, q.State, p.Config); err == nil {
		out, err = forecast.Make(ctx, q, p)
	}
	switch {
	case err == nil:
		out.Edit = p.Edit.Diff
		out.OlderTargets = p.Edit.OlderTargets
	case p.Edit.Diff != nil:
		err = fmt.Errorf("%w\n\n%s", err, strings.TrimSpace(p.Edit.Diff.Text()))
	}
	return out, err
}

// readDraft returns what a reload would put in force if the drafts had replaced their files.
func (own *ownLog) readDraft(ctx context.Context, st *state.State, old *config.Config) (edit forecast.Edit, err error) {
	n := own.node
	if n.LoadDraft == nil {
		return edit, errNoFile
	}
	next, drafts, err := n.LoadDraft()
	read := "No draft was found, so the node read its own files; --config only selects the node. To try an edit of FILE, save it as FILE.draft.tmp."
	if len(drafts) > 0 {
		read = "Read in place of the file: " + humanize.Names(drafts, 5)
	}
	applies := false
	if err == nil {
		applies, err = n.file.Judge(ctx, next)
		err = errors.Join(old.Sources.Lost(next.Sources), st.Catalog().Validate(next.Spec, next.Services), err)
	}
	if err != nil {
		return edit, fmt.Errorf("%w\n%s", err, read)
	}
	inForce := *old
	mismatch := configfile.MismatchOf(st, next, n.zones)
	if applies || mismatch.Services { // the services in force may come from the file of another node
		inForce.Services = st.Catalog().ConfiguredServices()
	}
	edit.Diff = configfile.Diff(&inForce, next)
	own.addUnlisted(edit.Diff, st, old, next, mismatch)
	next, held, later := configfile.UntilRestart(old, next)
	if held {
		return edit, fmt.Errorf("the reload would say: %w", later)
	}
	edit.Notes = []string{read}
	if later = errors.Join(later, build.NeedsRestart(n.Limits, next)); later != nil {
		edit.Notes = append(edit.Notes, "The reload would say: "+configfile.FirstError(later))
	}
	isOlder := !applies && len(mismatch.Parts()) > 0
	if isOlder {
		edit.Notes = append(edit.Notes, "The file is older than the configuration in force, so only `rota reload --force` makes these changes.")
	}
	edit.OlderTargets = own.discovery.OlderTargets(next)
	if applies || isOlder {
		edit.Config = next
		edit.Spec, _ = configfile.SpecOf(next)
		edit.Spec.Vantages = own.vantages.of(st, next)
	}
	return edit, nil
}

// addUnlisted adds the differences that a comparison of two files of this node cannot show, because the file in use is
// not in force either. The state lacks the text of those settings, so only their names are listed.
func (own *ownLog) addUnlisted(d *config.Diff, st *state.State, inUse, next *config.Config, ofNext configfile.Mismatch) {
	before := slices.Concat(configfile.MismatchOf(st, inUse, own.node.zones).Settings, own.discovery.NotInForce(inUse))
	var keys []config.KeyDifference
	for _, name := range slices.Concat(ofNext.Settings, own.discovery.NotInForce(next)) {
		if slices.Contains(before, name) {
			keys = append(keys, config.KeyDifference{Key: name, Old: "the version in force", New: "this node's version"})
		}
	}
	if len(keys) > 0 {
		d.Changes = append(d.Changes, config.Difference{Kind: "changed", Keys: keys})
	}
}
