package node

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// The kinds of troubles with publishers. The subject of each begins with the publisher's name.
const (
	troubleCannotWrite      = "cannot_write"
	troublePublisherMissing = "publisher_missing"
	troublePublisherDiffers = "publisher_differs"
)

// troubles says why this node could not write a failover. It leaves out what the leader shows as a failing zone.
func (t *trials) troubles() []rota.Trouble {
	own, _ := t.results().troubles(t.leads())
	if t.clustered {
		own = append(own, differenceTroubles(t.members.PublisherModes())...)
	}
	return own
}

// leaderTroubles returns what troubles leaves out. Other nodes do not see the zones of the leader, so they get these.
func (t *trials) leaderTroubles() []rota.Trouble {
	_, shownAsZones := t.results().troubles(true)
	return shownAsZones
}

// troubles returns at most one trouble for each publisher. A leader shows some of the faults as failing zones.
func (r trialResults) troubles(leads bool) (own, shownAsZones []rota.Trouble) {
	add := func(trouble rota.Trouble, hasFailingZone bool) {
		if leads && hasFailingZone {
			shownAsZones = append(shownAsZones, trouble)
		} else {
			own = append(own, trouble)
		}
	}
	for _, name := range r.Missing {
		add(rota.Trouble{
			Kind: troublePublisherMissing, Subject: name,
			Cause:  fmt.Sprintf("this node could not write a failover, because services name the publisher %s, which its configuration lacks", name),
			Advice: "copy the newest configuration file to this node, and run `rota reload` there",
		}, true)
	}
	for _, report := range r.Publishers {
		faults := slices.DeleteFunc(slices.Clone(report.Faults), func(f publish.Fault) bool { return !f.Confirmed })
		if len(faults) > 0 {
			add(cannotWrite(report.Publisher, faults, leads), faults[0].Source == publish.FoundByRound)
		}
	}
	return own, shownAsZones
}

// cannotWrite describes the first of the faults in the provider's words.
func cannotWrite(publisher string, faults []publish.Fault, leads bool) rota.Trouble {
	where := "publisher " + publisher
	if len(faults) > 1 {
		where += fmt.Sprintf(" in %d zones, for example", len(faults))
	}
	trouble := rota.Trouble{
		Kind: troubleCannotWrite, Subject: publisher,
		Cause: fmt.Sprintf("this node could not write a failover with %s: %v", where, faults[0].Reason),
	}
	if faults[0].Source == publish.FoundByWrite {
		retry := "`rota cluster transfer` to this node"
		if leads {
			retry = "`rota reload`"
		}
		trouble.Cause += "."
		trouble.Advice = "This was the reply to its last write, so the warning stays until its credentials change or it writes again. " +
			"If you have corrected the permissions at the DNS, " + retry + " makes it write"
	}
	return trouble
}

// differenceTroubles compares the publishers of the voters. Only the first node that has the unusual value reports a
// difference, so that every node shows it once.
func differenceTroubles(self string, voters map[string]leader.PublisherModes) []rota.Trouble {
	var out []rota.Trouble
	for _, d := range leader.ModeDifferences(voters) {
		if d.With[0] != self {
			continue
		}
		out = append(out, rota.Trouble{
			Kind: troublePublisherDiffers, Subject: d.Publisher + " " + d.Key,
			Cause: fmt.Sprintf("publisher %s has `%s: %s` on %s, but not on %s, so a failover depends on which node has to write it",
				d.Publisher, d.Key, d.Value, humanize.Names(d.With, 10), humanize.Names(d.Without, 10)),
			Advice: "write the same value into the configuration of every node, and run `rota reload` there",
		})
	}
	return out
}

// publisherModes returns what other nodes compare with their own publishers.
func (c *currentConfig) publisherModes() leader.PublisherModes {
	modes := leader.PublisherModes{}
	for _, p := range c.config().Publishers {
		modes[p.Name] = leader.PublisherMode{DryRun: p.DryRun, WritesAlone: p.WritesAlone()}
	}
	return modes
}
