package incident

import (
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// maxParts is how many services of an incident are followed separately. The room beyond maxNames is reserved for
// services with an outage, so that a few of them do not spoil the result of thousands that have failed over.
const maxParts = 2 * maxNames

// parts follows an incident for each service. A part is an entry that gets only the faults of its service, so the
// same rules judge a service and the whole incident.
type parts struct {
	ByName map[string]*entry `json:"by_name,omitempty"`
	Rest   *entry            `json:"rest,omitempty"` // of all services for which there was no room
}

func fullName(short string) rota.Name { return rota.Name(short + ".") }

// names returns the services that have a part, sorted. Like of and all, it accepts nil.
func (p *parts) names() []string {
	if p == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(p.ByName))
}

func (p *parts) of(name string) *entry {
	if p == nil {
		return nil
	}
	return p.ByName[name]
}

func (p *parts) all() []*entry {
	if p == nil {
		return nil
	}
	out := slices.Collect(maps.Values(p.ByName))
	if p.Rest != nil {
		out = append(out, p.Rest)
	}
	return out
}

func (p *parts) set(name string, part *entry) {
	if p.ByName == nil {
		p.ByName = map[string]*entry{}
	}
	p.ByName[name] = part
}

// share is some faults with the services that have them.
type share struct {
	faults status.Faults
	names  []string // sorted
	harms  bool
	alike  bool // status has examined one service in place of several
}

func sharesOf(faults status.Faults) (out []share) {
	var problems status.Faults
	for _, f := range faults {
		if !f.IsEndpoint() && f.Undone == nil {
			problems = append(problems, f)
			continue
		}
		s := share{faults: status.Faults{f}, harms: f.Harm() != "" || f.Undone != nil, alike: f.Services > 1}
		s.names, _, _ = s.faults.Services()
		out = append(out, s)
	}
	// Each problem may name all services, so a great number of problems is read in batches.
	for batch := range slices.Chunk(problems, 1+len(problems)/maxMembers) {
		s := share{faults: batch}
		s.harms = slices.ContainsFunc(batch, func(f *status.Fault) bool { return f.Level == status.LevelOutage })
		s.names, _, _ = batch.Services()
		out = append(out, s)
	}
	return out
}

// choose returns the services that have a part, and those for which there is room.
func (p *parts) choose(shares []share) map[string]bool {
	chosen := map[string]bool{}
	for name := range p.ByName {
		chosen[name] = true
	}
	fill := func(harms bool, room int) {
		for _, s := range shares {
			for _, name := range s.names {
				if s.harms != harms || len(chosen) >= room {
					break
				}
				chosen[name] = true
			}
		}
	}
	fill(false, maxNames) // first, so that many outages leave room for the services that have failed over
	fill(true, maxParts)
	return chosen
}

// divide returns the faults of each chosen service, and those of all other services.
func divide(shares []share, chosen map[string]bool) (own map[string]status.Faults, rest status.Faults) {
	own = map[string]status.Faults{}
	var common status.Faults
	for _, s := range shares {
		if len(s.names) == 0 && s.harms { // an outage that names no service may affect them all
			common = append(common, s.faults...)
		}
		hasOthers := false
		for _, name := range s.names {
			if chosen[name] && !s.alike {
				own[name] = append(own[name], s.faults...)
			} else {
				hasOthers = true
			}
		}
		if hasOthers {
			rest = append(rest, s.faults...)
		}
	}
	for name := range own {
		own[name] = append(own[name], common...)
	}
	if rest != nil {
		rest = append(rest, common...)
	}
	return own, rest
}

// updateParts gives each part its faults. A part needs the addresses and times of its own service. If status may have
// examined another service in its place, updateParts asks for a second look instead.
func (m *moment) updateParts(e *entry, faults status.Faults) {
	if e.Parts == nil {
		return
	}
	shares := sharesOf(faults)
	chosen := e.Parts.choose(shares)
	sampled := e.AtLeast || slices.ContainsFunc(shares, func(s share) bool { return s.alike })
	if sampled && faults != nil && m.look.askFor(chosen) {
		return
	}
	own, rest := divide(shares, chosen)
	for name := range chosen {
		part := m.updatePart(e.Parts.of(name), own[name])
		if part == nil {
			continue
		}
		if e.Parts.of(name) == nil && e.Parts.Rest != nil {
			part.last().leaveRest(e.last().Number)
		}
		part.describe(own[name].Endpoints()) // the texts of other problems may name other services
		e.Parts.set(name, part)
	}
	e.Parts.Rest = m.updatePart(e.Parts.Rest, rest)
	e.endParts()
}

// leaveRest corrects the first episode of a service whose past is recorded in parts.Rest. Such a service gets its part
// when its outage begins, which can be long after its first endpoint has failed. failures is that of the incident.
func (p *episode) leaveRest(failures int) {
	p.AtLeast = p.AtLeast || failures > 1
	beforeOutage := p.Harm.From.Sub(p.Down)
	if p.Calm == 0 && beforeOutage >= settling {
		p.Calm = beforeOutage
		p.AtLeast = true
	}
}

// updatePart returns the part after this moment. A part is nil until it has had a fault.
func (m *moment) updatePart(part *entry, faults status.Faults) *entry {
	if part == nil {
		if faults == nil {
			return nil
		}
		part = &entry{Episodes: []episode{newEpisode(m.view, faults, time.Time{})}}
	}
	if faults != nil {
		m.follow(part, faults)
	} else if part.isOpen() {
		m.end(part)
	}
	m.noteReturn(part)
	return part
}

// endParts makes sure that no part outlasts its incident.
func (e *entry) endParts() {
	for _, part := range e.Parts.all() {
		if part.isOpen() && !e.isOpen() {
			part.last().end(e.last().Ended, "The incident is over.", true)
		}
	}
}

// merge adds the parts of another entry of the same incident.
func (p *parts) merge(o *parts) {
	for _, name := range o.names() {
		if p.of(name) != nil || len(p.ByName) < maxParts {
			p.set(name, mergedPart(p.of(name), o.of(name)))
		} else {
			p.Rest = mergedPart(p.Rest, o.of(name))
		}
	}
	p.Rest = mergedPart(p.Rest, o.Rest)
}

func mergedPart(part, other *entry) *entry {
	if part == nil {
		return other
	}
	if other != nil {
		part.merge(other)
	}
	return part
}

// extent has the facts of an incident that its parts must know about.
type extent struct {
	services, failures, out int
	harmFrom, harmUntil     int64
}

func (e *entry) extent() extent {
	p := e.last()
	return extent{e.Count, p.Number, p.Failover.Out, p.Harm.From.UnixMilli(), p.Harm.Until.UnixMilli()}
}

// mergeParts completes entry.merge. An older release records no parts. If its entry has added something, the parts
// are incomplete and would understate the impact, so they are dropped.
func (e *entry) mergeParts(o *entry, before extent) {
	if e.Parts != nil && o.Parts != nil {
		e.Parts.merge(o.Parts)
	} else if e.extent() != before {
		e.Parts = nil
	}
	e.endParts()
}
