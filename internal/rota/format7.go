package rota

import (
	"slices"
	"time"
)

// needsFormat7 reports whether a service has settings that nodes before format 7 do not know.
func needsFormat7(v Service) bool { return v.Safety.marked() || v.Policy.needsFormat7() }

func (p Policy) needsFormat7() bool { return p.Failback != FailbackAutomatic || p.ExpectUp != 0 }

func (s *Spec) needsFormat7() bool {
	return slices.ContainsFunc(s.Services, needsFormat7) ||
		slices.ContainsFunc(s.Registers, func(r RegisterTemplate) bool { return needsFormat7(r.Service) })
}

func (x *SpecEdit) needsFormat7() bool {
	return slices.ContainsFunc(x.Services, needsFormat7) || x.Rest != nil && x.Rest.needsFormat7()
}

// forgetFormat7 removes from the state what older nodes do not know, and decides the services again by their rules.
func (t *transaction) forgetFormat7() error {
	t.lacksMarks = false
	for _, verdicts := range []*pmap[TargetID, *Verdict]{&t.verdicts, &t.frozenVerdicts} {
		for id, v := range verdicts.all() {
			if v.Unreachable {
				plain := *v
				plain.Unreachable = false
				*verdicts = verdicts.with(id, &plain)
			}
		}
	}
	for n, packed := range t.selections.all() {
		sel := packed.unpack(n)
		sel.V4.forgetFormat7()
		sel.V6.forgetFormat7()
		t.selections = t.selections.with(n, t.selectionPacker.pack(sel, packed.addresses))
	}
	t.decideAll()
	t.inputs = nil

	s, err := t.compiled().edit(func(v *Service) bool { return needsFormat7(*v) }, (*Service).forgetFormat7)
	if err != nil {
		return err
	}
	s.spec.Registers = slices.Clone(s.spec.Registers)
	for i := range s.spec.Registers {
		s.spec.Registers[i].Service.forgetFormat7()
	}
	discovered := slices.Clone(t.discovered)
	for i := range discovered {
		discovered[i].Service.forgetFormat7()
	}
	return t.useServices(s, discovered, nil)
}

func (v *Service) forgetFormat7() {
	v.dropMarks()
	v.Policy.Failback, v.Policy.ExpectUp = FailbackAutomatic, 0
}

// forgetFormat7 keeps the answer, which a freeze may need for longer.
func (p *FamilyPick) forgetFormat7() {
	p.FailedOverTo = 0
	for i := range p.Candidates {
		m := &p.Candidates[i]
		m.Takes, m.Fell, m.Flaps, m.Unreachable, m.SiteLost = 0, time.Time{}, 0, false, false
		switch m.Cause {
		case CauseReplaced, CauseHandingBack:
			m.Cause = CauseNone
		case CauseAwaitsFailback, CauseUnexpected:
			m.Cause = CauseLowerPriority
		}
	}
}
