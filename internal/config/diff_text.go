package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// maxUncompared is how many of the files that were not compared the text names. The JSON has all.
const maxUncompared = 10

// Text returns the list of changes for people. It names all services, since a reviewer must not miss a dropped name.
func (d *Diff) Text() string {
	var b strings.Builder
	if d.IsEqual() {
		b.WriteString("The effective configuration does not change.\n")
	}
	for _, x := range d.Changes {
		fmt.Fprintf(&b, "%s %s\n", x.Kind, x.subject())
		for _, k := range x.Keys {
			fmt.Fprintf(&b, "  %s\n", k.text())
		}
		if x.Kind == kindRemoved {
			fmt.Fprintf(&b, "  %s\n", x.loss())
		}
	}
	if len(d.Restart) > 0 {
		fmt.Fprintf(&b, "needs a restart: %s\n", strings.Join(d.Restart, ", "))
	}
	if d.Held {
		b.WriteString("  The other changes wait for the restart too, unless they are in api or vantage.agents.healthagent.\n")
	}
	if uncompared := sortedUnion(d.NotCompared, d.Unread); len(uncompared) > 0 {
		why := "missing, or the same file for both versions"
		if slices.ContainsFunc(d.NotCompared, filepath.IsAbs) {
			why += "; write relative paths, and keep each version in its own folder"
		}
		fmt.Fprintf(&b, "not compared: %s (%s)\n", humanize.Names(uncompared, maxUncompared), why)
	}
	if len(d.MayDiffer) > 0 {
		fmt.Fprintf(&b, "These files count as a difference, because one version lacks them or they cannot be read: %s\n",
			humanize.Names(d.MayDiffer, maxUncompared))
	}
	return b.String()
}

func (x Difference) subject() string {
	if x.Source != "" {
		return "discover source " + x.Source
	}
	if x.File != "" {
		return "file " + x.File
	}
	if len(x.Services) == 0 {
		return "settings"
	}
	text := "service " + x.Services[0]
	if len(x.Services) > 1 {
		text = fmt.Sprintf("%d services: %s", len(x.Services), strings.Join(x.Services, ", "))
	}
	switch {
	case len(x.Endpoints) > 0 && x.Check == "":
		return fmt.Sprintf("%s at %s", text, strings.Join(x.Endpoints, ", "))
	case len(x.Endpoints) > 0:
		return fmt.Sprintf("check %s at %s of %s", x.Check, strings.Join(x.Endpoints, ", "), text)
	case x.Check != "":
		return fmt.Sprintf("check %s of %s", x.Check, text)
	}
	return text
}

// loss says what follows from a removal.
func (x Difference) loss() string {
	switch {
	case x.Source != "":
		return "The failover ends for the names that only this source provides."
	case x.File != "":
		return "The failover ends for the names that only this file provides."
	case x.Check != "" && x.FailoverEnds:
		return "The failover ends: without a check, an endpoint always counts as up."
	case x.Check != "":
		return "The failover by this check ends. Other checks remain."
	}
	text := "The failover ends."
	if slices.Contains(x.Publishers, rota.Embedded) {
		text += " rota's name server drops the records."
	}
	others := slices.DeleteFunc(slices.Clone(x.Publishers), func(p string) bool { return p == rota.Embedded })
	if len(others) > 0 {
		text += " The records stay at " + strings.Join(others, ", ") + ", without checks, until you run `rota remove`."
	}
	return text
}

func (k KeyDifference) text() string {
	switch {
	case k.Old == "":
		return "+ " + k.Key + ": " + k.New
	case k.New == "":
		return "- " + k.Key + ": " + k.Old
	case k.Old == k.New:
		return "~ " + k.Key + ": " + k.New + " (the secret differs)"
	}
	return "~ " + k.Key + ": " + k.Old + " -> " + k.New
}
