package publish

import (
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// Status is how a publisher stands.
type Status struct {
	Publisher    string                `json:"publisher"`
	Leading      bool                  `json:"leading"`         // false: the zones have only the counts of the term in which this node last led
	Alone        bool                  `json:"alone,omitempty"` // with Leading: it writes although no node leads
	Term         uint64                `json:"term,omitempty"`
	DryRun       bool                  `json:"dry_run,omitempty"` // it never writes
	Frozen       string                `json:"frozen,omitempty"`  // why it writes nothing now
	Capabilities provider.Capabilities `json:"capabilities"`
	Zones        []ZoneStatus          `json:"zones"` // sorted
	Lost         []*provider.Reason    `json:"lost"`  // names whose zone was not found, sorted
}

// ZoneStatus describes one zone. A time is zero if the event has not happened in this term.
type ZoneStatus struct {
	Zone         rota.Name          `json:"zone"`
	RRsets       int                `json:"rrsets"` // number of RRsets that rota writes in the zone
	Fence        string             `json:"fence,omitempty"`
	LastTry      time.Time          `json:"last_try,omitzero"`
	LastSuccess  time.Time          `json:"last_success,omitzero"` // last read in which all records were as wanted
	LastRight    time.Time          `json:"last_right,omitzero"`   // last time when the records that were read last were as wanted; the wanted ones may have changed after the read
	LastWrite    time.Time          `json:"last_write,omitzero"`
	Failures     int                `json:"failures"`               // number of failed rounds since the last success
	FailingSince time.Time          `json:"failing_since,omitzero"` // while the DNS has a fault: since when
	Reasons      []*provider.Reason `json:"reasons"`                // of the last round; those of the whole zone come first
	Records      []rota.RRset       `json:"records"`                // the records that rota writes, as last read, sorted; do not change them
	Held         []HeldChange       `json:"held"`                   // changes that a safety limit delayed in the last round, sorted by name; do not change them
	Drift        int                `json:"drift"`                  // number of RRsets that were not as wanted in the last read
	Repairs      uint64             `json:"repairs"`                // writes that undid changes of somebody else
	Damage       *provider.Reason   `json:"damage,omitempty"`       // the last write that has damaged a name, for some minutes; the name may be right again
	Damaged      time.Time          `json:"damaged,omitzero"`       // the time of that write
	Writes       uint64             `json:"writes"`
	Changes      uint64             `json:"changes"`
	Notes        []string           `json:"notes,omitempty"` // further notes for the operator
	Lag          time.Duration      `json:"lag_ns"`          // time from the last decision until its change was read again

	Foreseen map[rota.Name]*provider.Reason `json:"-"` // as in ZonePlan; do not change it

	Unmanaged []rota.RRset         `json:"-"` // as in ZonePlan, sorted by name; do not change it
	Settling  map[rota.Key]bool    `json:"-"` // as in ZonePlan; do not change it
	Unproven  map[rota.Key]bool    `json:"-"` // likewise
	Waits     map[rota.Name]string `json:"-"` // without a leader: why names keep records that this node would change; do not change it

	Foreign []rota.ForeignChange `json:"-"` // that rota has undone in the last hour, the newest first; do not change it

	SignsOfLife []rota.SignOfLife `json:"-"` // without a leader; do not change it

	FixedSerial provider.FixedSerial `json:"-"`

	AnyTTL      map[rota.Key]bool   `json:"-"` // as in the last provider.Reading; do not change it
	Proxied     map[rota.Name]bool  `json:"-"` // likewise
	MinTTL      uint32              `json:"-"` // likewise
	ChangedTTLs map[rota.Key]uint32 `json:"-"` // what the DNS has made of the wanted TTLs, if they differ; do not change it
}

// Status returns the present status. After its term it says nothing about the DNS: another leader may have changed that since.
func (p *Publisher) Status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := Status{
		Publisher: p.o.Name, Leading: p.leading, Alone: p.alone != nil, Term: p.term, DryRun: p.o.DryRun, Frozen: p.o.Frozen(),
		Capabilities: p.o.capabilities(), Zones: []ZoneStatus{}, Lost: []*provider.Reason{},
	}
	for _, n := range slices.Sorted(maps.Keys(p.zones)) {
		z := p.zones[n].Status()
		if !p.leading {
			z = ZoneStatus{Zone: n, Reasons: []*provider.Reason{}, Held: []HeldChange{}, Repairs: z.Repairs, Writes: z.Writes, Changes: z.Changes}
		}
		z.Notes = slices.Concat(provider.NotesOf(p.o.Backend, n), z.Notes)
		z.FixedSerial = provider.FixedSerialOf(p.o.Backend, n)
		out.Zones = append(out.Zones, z)
	}
	if !p.leading {
		return out
	}
	for _, n := range slices.Sorted(maps.Keys(p.zoneless)) {
		r := *p.zoneless[n]
		r.Name = n
		out.Lost = append(out.Lost, &r)
	}
	return out
}

func (z *zone) Status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	s := z.status
	s.Reasons, s.Notes = slices.Clone(s.Reasons), slices.Concat(s.Notes, z.unmanagedNotes)
	s.Foreign = z.shownForeignChanges()
	if s.Damage != nil && z.o.Now().Sub(s.Damaged) > damageShownFor {
		s.Damage, s.Damaged = nil, time.Time{}
	}
	return s
}

// endWarningsAboutPast stops showing what rota has already repaired, because an operator has seen it. A further foreign
// change still counts as a repetition.
func (z *zone) endWarningsAboutPast() {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.foreignEnded = z.o.Now()
	z.status.Damage, z.status.Damaged = nil, time.Time{}
}

// setNotes replaces a list of notes, and logs the new ones. z.mu must be held.
func (z *zone) setNotes(list *[]string, notes []string) {
	for _, text := range notes {
		if !slices.Contains(*list, text) {
			z.o.Log.Info(text, "publisher", z.o.Name, "zone", z.name.Short())
		}
	}
	*list = notes
}

// updateHeldReasons replaces the texts about delayed changes. They contain times, which change even if the records do
// not.
func (z *zone) updateHeldReasons(p ZonePlan) {
	z.mu.Lock()
	defer z.mu.Unlock()
	held := func(r *provider.Reason) bool { return r.Code == provider.CodeHeld }
	if !slices.ContainsFunc(z.status.Reasons, held) {
		return
	}
	now := slices.DeleteFunc(slices.Clone(z.status.Reasons), held)
	for _, r := range p.Reasons {
		if held(r) {
			now = append(now, r)
		}
	}
	z.status.Reasons = now
}

// clearStatus resets the status of a zone without wanted records.
func (z *zone) clearStatus() {
	z.dns.forget()
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.RRsets, z.status.Drift, z.status.Failures, z.status.FailingSince = 0, 0, 0, time.Time{}
	z.status.Reasons, z.status.Held, z.status.Notes = []*provider.Reason{}, []HeldChange{}, nil
	z.status.Unmanaged, z.unmanagedNotes = nil, nil
}

// noteOutcome stores the result of a round in the status, and returns all reasons. It logs only new reasons.
func (z *zone) noteOutcome(d desire, whole *provider.Reason, names []*provider.Reason) []*provider.Reason {
	reasons := names
	if whole != nil {
		reasons = slices.Concat([]*provider.Reason{whole}, names)
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	was := z.status.Reasons
	z.status.LastTry = time.Now()
	z.status.RRsets = len(d.wants)
	z.status.Fence = ""
	if z.ownsFence {
		z.status.Fence = z.fence.String()
	}
	z.status.Reasons = reasons
	for _, r := range reasons {
		if !slices.ContainsFunc(was, func(o *provider.Reason) bool { return sameReason(r, o) }) {
			z.o.Log.Warn("the DNS is not as it should be", "publisher", z.o.Name, "zone", z.name.Short(), "code", string(r.Code), "reason", r.Error())
		}
	}
	if !slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return !isIntended(r) }) {
		z.status.FailingSince = time.Time{}
	} else if z.status.FailingSince.IsZero() {
		z.status.FailingSince = z.o.Now()
	}
	if len(reasons) > 0 {
		if z.status.Failures++; z.status.FailingSince.IsZero() {
			z.status.Failures = 0
		}
		return reasons
	}
	if len(was) > 0 {
		z.o.Log.Info("the DNS is as it should be again", "publisher", z.o.Name, "zone", z.name.Short(), "failures", z.status.Failures)
	}
	z.status.Reasons = []*provider.Reason{}
	z.status.Failures, z.status.LastSuccess, z.status.LastRight = 0, z.status.LastTry, z.status.LastTry
	z.lastDone = desire{wants: d.wants}
	clear(z.repairs)
	return nil
}

// showPlan copies the findings of a plan into the status. The caller must lock z.mu.
func (z *zone) showPlan(d desire, have provider.Reading, plan ZonePlan) {
	z.status.AnyTTL = have.AnyTTL
	z.status.MinTTL = have.MinTTL
	z.status.Drift = plan.drift()
	z.status.Held = plan.Held
	z.status.Settling = plan.Settling
	z.status.Unproven = plan.Unproven
	z.status.Foreseen = plan.Foreseen
	notes := notesOn(plan.strangers)
	notes = append(notes, d.notesOnAliases(z.name, d.refusedAliases(have))...)
	notes = append(notes, d.notesOnMinTTL(have.MinTTL)...)
	z.setNotes(&z.status.Notes, notes)
}
