package configfile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Mismatch says which parts of a file differ from what is in force for its node. Another node's view of a zone is no
// mismatch, because both views are in force.
type Mismatch struct {
	Services bool
	Settings []string // the other parts that the nodes share, in words for people
}

// MismatchOf compares a file with the state. A node without a cluster port has no file to compete with.
func MismatchOf(st *state.State, cfg *config.Config, zones Zones) (m Mismatch) {
	if !zones.Clustered {
		return m
	}
	inForce := st.SpecWithoutServices()
	if len(inForce.Vantages) == 0 && !IsConfigured(st) { // no file was applied yet
		return m
	}
	same, _ := st.Revision().HasInForce(inForce, cfg.Services) // a file that cannot be compared is not in force
	m.Services = !same
	m.Settings = differingSettings(st, cfg)
	if own := st.Revision().Zones().Of(zones.NodeID); len(own) > 0 { // otherwise the node answers from its file
		sameZone := func(a, b rota.StaticZone) bool { return a.Name == b.Name && a.Hash == b.Hash }
		if !slices.EqualFunc(own, zones.of(st, cfg, false).Zones, sameZone) {
			m.Settings = append(m.Settings, "dns.zones")
		}
	}
	return m
}

// differingSettings names the shared settings of a file that are not in force, apart from services and zones.
func differingSettings(st *state.State, cfg *config.Config) (names []string) {
	file, inForce := cfg.Spec, st.SpecWithoutServices()
	if st.Revision().LacksMarks() {
		file, inForce = state.UnmarkedSpec(file), state.UnmarkedSpec(inForce)
	}
	for _, part := range []struct {
		name          string
		file, inForce rota.Spec
	}{
		{"vantage", rota.Spec{Quorum: file.Quorum}, rota.Spec{Quorum: inForce.Quorum}},
		{"sites", rota.Spec{Sites: file.Sites}, rota.Spec{Sites: inForce.Sites}},
		{"maintenance", rota.Spec{Maintenance: file.Maintenance}, rota.Spec{Maintenance: inForce.Maintenance}},
		{"settings for hosts that register", rota.Spec{Registers: file.Registers}, rota.Spec{Registers: inForce.Registers}},
		{"settings for services from the API", rota.Spec{Offer: file.Offer}, rota.Spec{Offer: inForce.Offer}},
	} {
		// The state was read from JSON, so only its text is comparable.
		a, errA := json.Marshal(part.file)
		b, errB := json.Marshal(part.inForce)
		if errA != nil || errB != nil || !slices.Equal(a, b) {
			names = append(names, part.name)
		}
	}
	return names
}

// Parts names all that differs. It is empty if the file is in force.
func (m Mismatch) Parts() []string {
	if m.Services {
		return slices.Concat([]string{"services"}, m.Settings)
	}
	return m.Settings
}

// OlderError returns the reply to the reload of an older file. parts names what differs, and edit is the event that
// has put something else in force, or nil if the node no longer has that event.
func OlderError(parts []string, edit *state.Event) error {
	origin := "The edit in force is no longer among the events that this node keeps."
	if edit != nil {
		origin = fmt.Sprintf("The edit in force is event %d, of %s: %s.",
			edit.Index, edit.At.UTC().Format(time.DateTime+"Z"), describeEdit(edit))
	}
	return fmt.Errorf("the file of this node is older than the configuration in force, and differs in %s.\n%s\n%s",
		humanize.Names(parts, 5), origin, olderAdvice)
}

const olderAdvice = "Only the node's own settings, such as tokens and certificates, were reloaded. " +
	"`rota reload --dry-run` shows the differences. " +
	"Copy the newer file to this node, or run `rota reload --force` to put this file in force"

func describeEdit(e *state.Event) string {
	switch e.Kind {
	case state.EventRestore:
		return "a backup that " + e.Actor + " has restored"
	case state.EventDiscover:
		return "the discover block of node " + e.Actor
	}
	return strings.TrimSpace(e.Reason + " (by " + e.Actor + ")")
}

// LastEdit returns the newest event that has put a configuration in force, or nil.
func LastEdit(records []explain.Record) *state.Event {
	for _, r := range slices.Backward(records) {
		e := &r.Event
		changesServices := e.Spec != nil || e.Edit != nil
		changesZones := e.Zones != nil && e.Zones.Edited
		isEdit := e.Kind == state.EventSpec && (changesServices || changesZones)
		if r.Refused == "" && (isEdit || e.Kind == state.EventRestore) {
			return e
		}
	}
	return nil
}
