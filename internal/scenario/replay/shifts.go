package replay

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// addShifts adds a step for the beginning and for the end of each shift. Every end becomes --back, because the test
// lacks some of the reasons: edits, and checks that only observe.
func (r *replay) addShifts() {
	last := map[rota.Name]*rota.ClientShift{}
	add := func(x *rota.ClientShift) {
		if x == nil || r.byName[x.Service] == nil || x.Began.After(r.Until) {
			return
		}
		was := last[x.Service]
		last[x.Service] = x
		isNew := was == nil || !was.Began.Equal(x.Began)
		if isNew {
			r.addShiftBeginning(x)
		}
		if !x.Runs() && (isNew || was.Runs()) && !x.Ended.After(r.Until) {
			r.addShiftStep(line{at: rota.Later(r.longAgo(), x.Ended)}, rota.ShiftOrder{Service: x.Service, Back: true})
		}
	}
	for _, record := range r.Records {
		for _, t := range record.Transitions {
			add(t.Shift)
		}
	}
	for x := range r.State.Shifts() { // it may be older than all events
		add(x)
	}
}

func (r *replay) addShiftBeginning(x *rota.ClientShift) {
	v := r.byName[x.Service]
	order := rota.ShiftOrder{Service: x.Service, To: r.shiftTarget(v, x.To), Percent: x.Percent}
	at := rota.Later(r.longAgo(), x.Began)
	if last := x.Began.Add(x.Over); last.After(r.Since) { // the test shortens the time before Since
		order.Over = last.Sub(rota.Later(r.Since.Add(-settled), at))
	}
	noWeights := func(string) bool { return false }
	switch {
	case len(order.To) > 0 && order.CheckDNS(v.Service, noWeights, nil, false) == nil:
		r.addShiftStep(line{at: at}, order)
	case x.Runs() || r.isRecent(x.Ended):
		r.note("A shift is left out, because %s lacks its target or the weights of its publisher.", ConfigFile)
	}
}

func (r *replay) addShiftStep(l line, order rota.ShiftOrder) {
	name := r.names.pattern(order.Service)
	l.service, l.subject = r.byName[order.Service], "shift "+name
	r.addStep(l, scenario.Step{Verb: scenario.Shift, Targets: []string{name}, Shift: order})
}

// shiftTarget names a target by sites and addresses, because the configuration of the test has no labels.
func (r *replay) shiftTarget(v *service, to []string) (out []string) {
	inTarget := r.State.Matcher().InShiftTarget(to, v.Service)
	for i := range v.Endpoints {
		switch e := &v.Endpoints[i]; {
		case slices.Contains(to, "site:"+e.Site):
			out = append(out, "site:"+r.names.site(e.Site))
		case inTarget(e):
			out = append(out, r.names.item(e.Key()))
		}
	}
	return sortedSet(out)
}
