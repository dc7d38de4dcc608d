package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// troubles says why this node would be unable to write a failover.
func (t *trials) troubles() []rota.Trouble {
	out := t.results().troubles(t.name, t.leads())
	if t.clustered {
		out = append(out, differenceTroubles(t.members.PublisherModes())...)
	}
	return out
}

// troubles returns at most one trouble for each publisher. It leaves out what a leader shows as a failing zone, and
// tells the other nodes by status.View.LeaderTroubles. The texts name the node, because the summary of `rota status` on
// another node shows only the text.
func (r trialResults) troubles(node string, leads bool) (out []rota.Trouble) {
	if !leads {
		for _, name := range r.Missing {
			out = append(out, rota.Trouble{
				Kind: rota.TroublePublisherMissing, Subject: name, Concerns: &rota.Concerned{Publisher: name},
				Cause: fmt.Sprintf("node %s would be unable to write a failover, because services name the publisher %s, "+
					"which its configuration lacks", node, name),
				Advice: "copy the newest configuration file to that node, and run `rota reload` there",
			})
		}
	}
	for _, report := range r.Publishers {
		faults := slices.DeleteFunc(slices.Clone(report.Faults), func(f publish.Fault) bool { return !f.Confirmed })
		if len(faults) == 0 {
			continue
		}
		if isFailingZone := leads && faults[0].Source == publish.FoundByRound; !isFailingZone {
			trouble := cannotWrite(node, report.Publisher, faults, leads)
			trouble.Concerns = &rota.Concerned{Publisher: report.Publisher, Zones: unwritableZones(report)}
			out = append(out, trouble)
		}
	}
	return out
}

// unwritableZones returns the zones with a confirmed fault, sorted. It returns nil if the other zones are no better:
// trials take one zone after the other, so most zones have not yet shown a fault of the key or of the network.
func unwritableZones(report publish.AccessReport) (zones []rota.Name) {
	if report.FailsEverywhere() {
		return nil
	}
	for _, f := range report.Faults {
		if !f.Confirmed {
			continue
		}
		switch f.Reason.Code {
		case provider.CodeUnreachable, provider.CodeBadKey, provider.CodeBadSig, provider.CodeBadTime:
			return nil
		}
		zones = append(zones, f.Zone)
	}
	slices.Sort(zones)
	return zones
}

// cannotWrite describes the first of the faults in the provider's words.
func cannotWrite(node, publisher string, faults []publish.Fault, leads bool) rota.Trouble {
	where := "publisher " + publisher
	if len(faults) > 1 {
		where += " for several names, for example"
	}
	trouble := rota.Trouble{
		Kind: rota.TroubleCannotWrite, Subject: publisher,
		Cause: fmt.Sprintf("node %s would be unable to write a failover with %s: %s", node, where, text.Clean(faults[0].Reason.Error())),
	}
	if faults[0].Source == publish.FoundByTrial && faults[0].Reason.RefusesCredentials() {
		trouble.Cause = strings.TrimSuffix(trouble.Cause, ".") + "."
		trouble.Advice = "If another node has newer credentials, copy them to " + node + " and run `rota reload` there"
	}
	if faults[0].Source == publish.FoundByWrite {
		retry := "`rota cluster transfer " + node + "`"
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
			Kind: rota.TroublePublisherDiffers, Subject: d.Publisher + " " + d.Key, Concerns: &rota.Concerned{Publisher: d.Publisher},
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
