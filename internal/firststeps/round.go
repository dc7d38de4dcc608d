package firststeps

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Result is what a probe has found.
type Result struct {
	rota.Observation
	Redirect string // where the page redirects to
	Partial  bool   // it is up, but a part of the check could not be judged
}

// Round is one probe of each target, and what rota would decide from it.
type Round struct {
	State *state.State // with the results as verdicts

	healthy *state.State // with all targets up
	results map[rota.TargetID]Result
}

// NewRound applies results to a state without verdicts.
func NewRound(st *state.State, results map[rota.TargetID]Result) (*Round, error) {
	st, err := st.Apply(state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventLead, Lead: &state.Lead{Node: "doctor", Term: 1, Format: rota.NewestFormat}})
	if err != nil {
		return nil, err
	}
	var found, allUp []rota.Verdict
	for _, id := range st.TargetIDs() {
		allUp = append(allUp, rota.Verdict{Target: id, Status: rota.Up})
		if r := results[id]; r.Status != rota.Unknown {
			found = append(found, rota.Verdict{Target: id, Status: r.Status, Unreachable: r.Class.Unreachable()})
		}
	}
	r := &Round{results: results}
	if r.State, err = withVerdicts(st, found, 0); err != nil {
		return nil, err
	}
	r.healthy, err = withVerdicts(st, allUp, 0)
	return r, err
}

func withVerdicts(st *state.State, verdicts []rota.Verdict, after time.Duration) (*state.State, error) {
	if len(verdicts) == 0 {
		return st, nil
	}
	at := st.At().Add(after)
	for i := range verdicts {
		verdicts[i].Since, verdicts[i].Need = at, 1
	}
	return st.Apply(state.Event{Index: st.Index() + 1, At: at, Kind: state.EventVerdicts, Verdicts: verdicts})
}

// Findings judges the checks of each service, and whether it would fail over.
func (r *Round) Findings() ([]Finding, error) {
	var out []Finding
	for name := range r.State.ServiceList().Names() {
		v := r.State.Service(name)
		failover, err := r.failoverFindings(v)
		if err != nil {
			return nil, err
		}
		for _, f := range append(r.checkFindings(v), failover...) {
			f.About = name.Short()
			out = append(out, f)
		}
	}
	return merged(out, func(f *Finding, names string) { f.About = names }), nil
}

// merged makes one finding of those that differ only in About, and calls name with the list of these.
func merged(findings []Finding, name func(f *Finding, list string)) (out []Finding) {
	about := map[Finding][]string{}
	for _, f := range findings {
		one := f.About
		if f.About = ""; about[f] == nil {
			out = append(out, f)
		}
		about[f] = append(about[f], one)
	}
	for i, f := range out {
		name(&out[i], humanize.Names(about[f], 3))
	}
	return out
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
				f.Doubt, f.Text = !u.Observe, "could not be tried: "+found.Reason
			case found.Status != rota.Up, found.Partial:
				f.Text = fmt.Sprintf("is %v: %s", found.Status, found.Reason)
			case !u.Observe && r.seesOnlyRedirects(e):
				f.Doubt, f.Text, f.Cure = true, "sees only the redirect to https, and would pass even if the application were down", "check https instead"
			default:
				continue
			}
			f.Text = "the check " + text.Hide(u.Check.Name) + " " + f.Text
			out = append(out, f)
		}
	}
	return merged(out, func(f *Finding, addresses string) { f.Text = "at " + addresses + ", " + f.Text })
}

// seesOnlyRedirects reports whether each required check of an endpoint is sent from http to https of the same host.
func (r *Round) seesOnlyRedirects(e rota.Endpoint) bool {
	return !slices.ContainsFunc(required(e), func(t rota.Target) bool {
		to, err := url.Parse(r.results[t.ID].Redirect)
		return err != nil || t.Check.Kind != rota.KindHTTP || to.Scheme != "https" ||
			!strings.EqualFold(to.Hostname(), t.Check.Host) && to.Hostname() != t.Address.String()
	})
}

// required returns the targets that decide about an endpoint.
func required(e rota.Endpoint) (out []rota.Target) {
	for _, u := range e.Checks {
		if !u.Observe && !u.Unresolved() {
			out = append(out, e.Target(u))
		}
	}
	return out
}
