package state

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Verb is the kind of an instruction to publishers.
type Verb string

// The kinds of instructions.
const (
	VerbApply   Verb = "apply"   // check the zone now; with Names: write their delayed changes, until Until
	VerbRefresh Verb = "refresh" // correct the RRsets of Names in two steps: first add what is missing, then delete the rest
	VerbImport  Verb = "import"  // become the owner of the zone, if its owner is From or there is none; with a registry also of the existing RRsets of Names (without Names: all)
	VerbRelease Verb = "release" // stop writing to the zone; with To: let that owner take it
	VerbRemove  Verb = "remove"  // remove the records of Names, which are removed services (Publishing.Unmanaged); safety limits do not delay this
	VerbKeep    Verb = "keep"    // leave the records of Names, which are removed services, and forget them
)

// ParseVerb reads the name of a verb.
func ParseVerb(s string) (Verb, error) {
	switch v := Verb(s); v {
	case VerbApply, VerbRefresh, VerbImport, VerbRelease, VerbRemove, VerbKeep:
		return v, nil
	}
	return "", fmt.Errorf("unknown verb %q: want apply, refresh, import, release, remove or keep", s)
}

// Instruction is what a person asks the publishers of a zone to do. It is part of the state, so each new leader has it.
type Instruction struct {
	Verb      Verb        `json:"verb"`
	Publisher string      `json:"publisher,omitempty"` // empty, not of import and release: all
	Zone      rota.Name   `json:"zone,omitempty"`      // empty, not of import and release: all; always of remove and keep
	Names     []rota.Name `json:"names,omitempty"`     // at most MaxInstructionNames
	From      string      `json:"from,omitempty"`      // of import: the present owner
	To        string      `json:"to,omitempty"`        // of release: the next owner
	Until     time.Time   `json:"until,omitzero"`      // zero: DefaultInstruction after the event; a release never ends
	Replace   []string    `json:"replace,omitempty"`   // of import: the ids of the routing records that may be replaced
}

// Instructed is an instruction that is in force, and who gave it.
type Instructed struct {
	Instruction
	Index  uint64    `json:"index"` // of its event
	At     time.Time `json:"at"`
	Actor  string    `json:"actor"`
	Reason string    `json:"reason"`
}

// Bounds of instructions.
const (
	DefaultInstruction  = 10 * time.Minute
	MaxInstruction      = 24 * time.Hour // longest time until Until
	MaxInstructionNames = 20_000         // of one instruction
	MaxInstructed       = 1000           // in force; the oldest are dropped first, except releases
	MaxInstructedNames  = 100_000        // of all in force; the oldest are dropped first, except releases
	maxParty            = 128            // bytes of a publisher's or an owner's name
)

// Publishing is what publishers need besides the records of services and hosts: instructions of people, and records that were left behind.
type Publishing struct {
	instructed []Instructed // in force, oldest first
	leftovers  []Leftover   // sorted by name, type and publisher
	unmanaged  []Leftover   // of removed services, sorted likewise; publishers do not touch them
}

// Publishing returns the instructions and leftovers.
func (s *State) Publishing() *Publishing { return &s.publishing }

// dropExpired forgets old instructions and leftovers.
func (p *Publishing) dropExpired(now time.Time) {
	p.instructed = immutable.WithoutFunc(p.instructed, func(x Instructed) bool { return x.expired(now) })
	p.leftovers = immutable.WithoutFunc(p.leftovers, func(l Leftover) bool { return now.Sub(l.Since) > rota.LeftoverLife })
}

// Instructions returns the instructions in force for a publisher and a zone, the newest last. Instructions without a publisher or a zone are
// for all. A release is in force until an import of the same zone by the same publisher.
func (p *Publishing) Instructions(publisher string, zone rota.Name) []Instructed {
	var out []Instructed
	for _, x := range p.instructed {
		if (x.Publisher == "" || x.Publisher == publisher) && (x.Zone == "" || x.Zone == zone) {
			out = append(out, x)
		}
	}
	return out
}

// Instructed returns all instructions in force, the newest last. The slice must not be changed.
func (p *Publishing) Instructed() []Instructed { return p.instructed }

// instruct adds an instruction, and removes those that it replaces.
func (t *transaction) instruct(e Event) error {
	if e.Instruction == nil {
		return errors.New("holds no instruction")
	}
	x := Instructed{*e.Instruction, t.state.index, t.now, t.orderedBy(e), text.CleanReason("%s", e.Reason)}
	if x.Until.IsZero() && x.Verb != VerbRelease {
		x.Until = t.now.Add(DefaultInstruction)
	}
	if x.Verb == VerbRemove || x.Verb == VerbKeep {
		if err := x.check(t.now); err != nil {
			return err
		}
		if err := t.endUnmanaged(x.Instruction); err != nil || x.Verb == VerbKeep {
			return err
		}
	}
	if x.Verb == VerbApply {
		t.releaseReplaced(x.Names)
	}
	return t.state.publishing.addInstruction(x, t.now)
}

func (p *Publishing) addInstruction(x Instructed, now time.Time) error {
	x.Until = x.Until.Round(0).UTC()
	x.Names = slices.Compact(slices.Sorted(slices.Values(x.Names)))
	if err := x.check(now); err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(p.instructed), x.supersedes)
	names := x.size()
	for _, o := range kept {
		names += o.size()
	}
	for len(kept) >= MaxInstructed || names > MaxInstructedNames {
		i := slices.IndexFunc(kept, func(o Instructed) bool { return o.Verb != VerbRelease })
		if i < 0 {
			return fmt.Errorf("%d zones are released, which is the limit: import those that rota may use again", len(kept))
		}
		names -= kept[i].size()
		kept = slices.Delete(kept, i, i+1)
	}
	p.instructed = append(kept, x)
	return nil
}

// size is what counts against MaxInstructedNames.
func (x Instruction) size() int { return len(x.Names) + len(x.Replace) }

// supersedes reports whether x, which is newer, replaces o.
func (x Instructed) supersedes(o Instructed) bool {
	same := x.Publisher == o.Publisher && x.Zone == o.Zone
	return same && (x.Verb == VerbRelease || x.Verb == VerbImport && o.Verb == VerbRelease)
}

func (x Instructed) expired(now time.Time) bool { return x.Verb != VerbRelease && !now.Before(x.Until) }

// check returns an error if the instruction is invalid at now.
func (x Instruction) check(now time.Time) error {
	if _, err := ParseVerb(string(x.Verb)); err != nil {
		return err
	}
	whole, removed := x.Verb == VerbImport || x.Verb == VerbRelease, x.Verb == VerbRemove || x.Verb == VerbKeep
	switch {
	case whole && (x.Publisher == "" || x.Zone == ""):
		return fmt.Errorf("%s: name the publisher and the zone", x.Verb)
	case (x.Verb == VerbRefresh || removed) && len(x.Names) == 0:
		return fmt.Errorf("%s: name at least one name", x.Verb)
	case removed && x.Zone != "":
		return fmt.Errorf("%s: it is for names, not for a zone", x.Verb)
	case x.Verb == VerbRelease && (len(x.Names) > 0 || !x.Until.IsZero()):
		return errors.New("release: it is for the whole zone until an import, so it has neither names nor an end")
	case x.From != "" && x.Verb != VerbImport:
		return fmt.Errorf("%s has a previous owner %q: only import can have one", x.Verb, x.From)
	case len(x.Replace) > 0 && x.Verb != VerbImport:
		return fmt.Errorf("%s names records to replace: only import can replace them", x.Verb)
	case len(x.Replace) > MaxInstructionNames || slices.ContainsFunc(x.Replace, func(id string) bool { return len(id) > maxParty }):
		return fmt.Errorf("%s: replace takes at most %d ids, as the plan has them", x.Verb, MaxInstructionNames)
	case x.To != "" && x.Verb != VerbRelease:
		return fmt.Errorf("%s has a next owner %q: only release can have one", x.Verb, x.To)
	case len(x.Names) > MaxInstructionNames:
		return fmt.Errorf("%s: %d names, want at most %d: ask for them in parts", x.Verb, len(x.Names), MaxInstructionNames)
	}
	if left := x.Until.Sub(now); x.Verb != VerbRelease && (left <= 0 || left > MaxInstruction) {
		return fmt.Errorf("%s would be in force for %v, want more than 0 and at most %v", x.Verb, left, MaxInstruction)
	}
	for _, party := range []string{x.Publisher, x.From, x.To} {
		if len(party) > maxParty || text.CleanReason("%s", party) != party {
			return fmt.Errorf("%s: %q is not a name of a publisher or an owner: want at most %d bytes, without control characters", x.Verb, text.CleanReason("%s", party), maxParty)
		}
	}
	names := x.Names
	if x.Zone != "" {
		names = append(names[:len(names):len(names)], x.Zone)
	}
	for _, n := range names {
		switch c, err := rota.ParseName(string(n)); {
		case err != nil:
			return fmt.Errorf("%s: %w", x.Verb, err)
		case c != n:
			return fmt.Errorf("%s: the name %s is not in canonical form, which is %s", x.Verb, n.Short(), c)
		}
	}
	return nil
}

// restoreInstructions restores the freeze and the releases of a backup, which keep rota from writing. Newer imports and releases of the same
// zone stay.
func (t *transaction) restoreInstructions(e Event) error {
	if f := e.Frozen; f != nil {
		t.applyFreeze(f.Actor, f.Reason)
	}
	for _, x := range e.Instructed {
		spoken := slices.ContainsFunc(t.state.publishing.instructed, func(o Instructed) bool {
			return o.Publisher == x.Publisher && o.Zone == x.Zone && (o.Verb == VerbImport || o.Verb == VerbRelease)
		})
		if x.Verb != VerbRelease || spoken {
			continue
		}
		x.Index, x.At = t.state.index, x.At.Round(0).UTC()
		x.Actor, x.Reason = text.CleanReason("%s", x.Actor), text.CleanReason("%s", x.Reason)
		if err := t.state.publishing.addInstruction(x, t.now); err != nil {
			return err
		}
	}
	return nil
}
