package firststeps

import (
	"fmt"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Result is what a probe has found.
type Result struct {
	rota.Observation
	Evidence readiness.Probe
	Partial  bool // it is up, but a part of the check could not be judged
}

// Round is one probe of each target, and what rota would decide from it.
type Round struct {
	State *state.State // with the results as verdicts

	results map[rota.TargetID]Result
}

// NewRound applies results to a state without verdicts.
func NewRound(st *state.State, results map[rota.TargetID]Result) (*Round, error) {
	st, err := st.Apply(state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventLead, Lead: &state.Lead{Node: "doctor", Term: 1, Format: rota.NewestFormat}})
	if err != nil {
		return nil, err
	}
	var found []rota.Verdict
	for _, id := range st.TargetIDs() {
		if r := results[id]; r.Status != rota.Unknown {
			found = append(found, rota.Verdict{
				Target: id, Status: r.Status, Since: st.At(), Need: 1,
				Unreachable: r.Class.Unreachable(), Closed: rota.IsClosed(r.Class, r.Cause),
			})
		}
	}
	if len(found) > 0 {
		st, err = st.Apply(state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventVerdicts, Verdicts: found})
	}
	return &Round{State: st, results: results}, err
}

// Evidence is readiness.Facts.Probe.
func (r *Round) Evidence(id rota.TargetID) readiness.Probe {
	evidence := r.results[id].Evidence
	evidence.Last = r.results[id].Observation
	return evidence
}

// Findings notes the results of the checks that are not simply up. The judge of readiness says what follows from them.
func (r *Round) Findings() []Finding {
	var out []Finding
	for name := range r.State.ServiceList().Names() {
		v := r.State.Service(name)
		found := r.checkFindings(v)
		if len(v.Endpoints) == 0 {
			found = append(found, Finding{Doubt: true, Text: "it has no endpoint yet"})
		}
		for _, f := range found {
			f.About = name.Short()
			out = append(out, f)
		}
	}
	return merged(out, (*Finding).setAbout)
}

// merged makes one finding of those that differ only in About, and calls name with the list of these.
func merged(findings []Finding, name func(f *Finding, list []string)) (out []Finding) {
	about := map[Finding][]string{}
	for _, f := range findings {
		one := f.About
		if f.About = ""; about[f] == nil {
			out = append(out, f)
		}
		about[f] = append(about[f], one)
	}
	for i, f := range out {
		name(&out[i], about[f])
	}
	return out
}

func (f *Finding) setAbout(names []string) {
	f.About = humanize.Names(names, 3)
	f.firstName = names[0]
}

// checkFindings notes each result that is not simply up.
func (r *Round) checkFindings(v *rota.Service) []Finding {
	var out []Finding
	for _, e := range v.Endpoints {
		for _, u := range r.State.Health().BestChecks(&e) {
			found, f := r.results[e.Target(u).ID], Finding{About: e.Address.String()}
			switch {
			case u.Unresolved():
				f.Doubt, f.Text = !u.Observe, "could not be tried: rota knows no address for the monitor "+u.MonitorName.Short()
				if f.Doubt {
					f.Text += "; without a result, a new endpoint stays out of the answer while another endpoint is up"
				}
			case found.Status == rota.Unknown:
				// The judge is silent about a single endpoint, but rota cannot watch the name then.
				f.Doubt = found.Class == rota.ClassUnroutable && !u.Observe && hasOneServer(v)
				f.NotTried, f.Text = !f.Doubt, "could not be tried: "+found.Reason
			case found.Status != rota.Up, found.Partial:
				// The judge is silent about a single endpoint, but the name has no working server then.
				f.Doubt = found.Status == rota.Down && !u.Observe && hasOneServer(v)
				f.Text = fmt.Sprintf("is %v: %s", found.Status, found.Reason)
			default:
				continue
			}
			f.Text = "the check " + u.Check.ShownName() + " " + f.Text
			out = append(out, f)
		}
	}
	return merged(out, func(f *Finding, addresses []string) {
		f.Text = "at " + humanize.Names(addresses, 3) + ", " + f.Text
	})
}

// hasOneServer reports whether a service has at most one address of each IP version.
func hasOneServer(v *rota.Service) bool {
	return len(v.Endpoints) == 1 || len(v.Endpoints) == 2 && v.Endpoints[0].Address.Is4() != v.Endpoints[1].Address.Is4()
}
