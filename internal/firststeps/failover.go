package firststeps

import (
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const certificateCure = "for a private certificate, write `ca: FILE` or `verify: none` in the check, as in {type: https, verify: none}; for another name, `server_name: NAME`"

// tally counts the endpoints of a service that have a required check.
type tally struct {
	checked, down, unknown int
	untrusted, wrongCheck  int // of those that are down
}

func (r *Round) tally(v *rota.Service) (n tally) {
	for _, e := range v.Endpoints {
		e.Checks = r.State.Health().BestChecks(&e)
		if slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return !u.Observe && u.Unresolved() }) {
			n.checked, n.unknown = n.checked+1, n.unknown+1
			continue
		}
		targets := required(e)
		count := func(to *int, is func(Result) bool) {
			if slices.ContainsFunc(targets, func(t rota.Target) bool { return is(r.results[t.ID]) }) {
				*to++
			}
		}
		count(&n.checked, func(Result) bool { return true })
		count(&n.down, func(x Result) bool { return x.Status == rota.Down })
		count(&n.unknown, func(x Result) bool { return x.Status == rota.Unknown })
		count(&n.wrongCheck, Result.showsWrongCheck)
		count(&n.untrusted, func(x Result) bool { return x.Class == rota.ClassCertificate })
	}
	return n
}

// showsWrongCheck reports whether a server runs, and does not accept the request of the check. Any other failure may end when the server or its
// application is started.
func (r Result) showsWrongCheck() bool {
	return r.Status == rota.Down && (r.Class == rota.ClassRedirect || r.Class == rota.ClassStatus && strings.HasPrefix(r.Reason, "status 4"))
}

func doubt(text, cure string) []Finding { return []Finding{{Doubt: true, Text: text, Cure: cure}} }
func fault(text, cure string) []Finding { return []Finding{{Fault: true, Text: text, Cure: cure}} }

// failoverFindings says why a service would not fail over. It is a fault only if a failover is meant, and the return of a host would not help.
func (r *Round) failoverFindings(v *rota.Service) ([]Finding, error) {
	const noneUp = "no endpoint passes its checks, so rota cannot tell a failed server from a working server"
	switch n := r.tally(v); {
	case len(v.Endpoints) == 0:
		return doubt("it has no endpoint yet", ""), nil
	case v.Disabled:
		return doubt("the service is disabled, so its answer does not change", ""), nil
	case n.checked == 0:
		return doubt("it has no required check, so rota cannot detect a failure", "add one, such as `check: https://{}/`"), nil
	case n.down == n.checked && n.untrusted > 0:
		return fault(noneUp, certificateCure), nil
	case n.wrongCheck == n.checked && n.checked > 1:
		return fault(noneUp, "correct the check; `rota check NAME -v` has details"), nil
	case n.down == n.checked:
		return doubt("no endpoint passes its checks now, as seen from this machine", "start the servers, or correct the check or the firewall; `rota check NAME -v` has details"), nil
	case n.untrusted > 0 && n.untrusted == len(v.Endpoints)-1:
		return fault("only one endpoint has a certificate that the check accepts, so no other endpoint can take over", certificateCure), nil
	case n.unknown > 0: // checkFindings names them
		return nil, nil
	case v.Policy.ExpectUp > 0:
		return []Finding{{Text: "a change of the primary was not simulated, because with expect_up the servers choose the primary themselves"}}, nil
	default:
		return r.selectionFindings(v, n)
	}
}

// selectionFindings lets the endpoints in the answer fail.
func (r *Round) selectionFindings(v *rota.Service, n tally) ([]Finding, error) {
	stuck, _, err := tryFailures(r.State, v)
	if err != nil || len(stuck) == 0 {
		return nil, err
	}
	text := "clients would not leave " + humanize.Names(stuck, 3) + " after a failure"
	switch always, replaced, err := tryFailures(r.healthy, v); {
	case err != nil:
		return nil, err
	case len(always) == 0:
		return doubt(text+", because too few endpoints are up now", ""), nil
	case replaced == 0 && n.checked == len(v.Endpoints) && hasSpare(v) && !v.IsPlaced():
		return fault(text+", even if all other endpoints are up", "`rota test` names the setting that prevents the failover"), nil
	}
	return doubt(text, "each endpoint needs a check, and a second endpoint with the same IP version to fail over to; `rota test` has details"), nil
}

// hasSpare reports whether a service has two addresses of one family.
func hasSpare(v *rota.Service) bool {
	byFamily := map[bool]int{}
	for _, e := range v.Endpoints {
		if !e.Alias {
			byFamily[e.Address.Is4()]++
		}
	}
	return max(byFamily[true], byFamily[false]) > 1
}

// maxFailures limits the records of one RRset that fail in turn: each takes a selection among all endpoints.
const maxFailures = 8

// tryFailures lets each record of the answer fail alone. It returns those that stay or leave no other, and the number of the rest.
func tryFailures(st *state.State, v *rota.Service) (stuck []string, replaced int, err error) {
	for _, set := range st.Records(v.Name) {
		for _, rr := range set.RRs[:min(len(set.RRs), maxFailures)] {
			after, err := withVerdicts(st, failureOf(v, rr), time.Hour) // long after the start
			switch {
			case err != nil:
				return nil, 0, err
			case isReplaced(after.Records(v.Name), rr):
				replaced++
			case rr.Target != "":
				stuck = append(stuck, rr.Target.Short())
			default:
				stuck = append(stuck, rr.Address.String())
			}
		}
	}
	return stuck, replaced, nil
}

// failureOf returns the verdicts after the endpoint of a record has died.
func failureOf(v *rota.Service, rr selection.RR) (out []rota.Verdict) {
	for _, e := range v.Endpoints {
		if e.Address != rr.Address && (!e.Alias || e.Name != rr.Target) {
			continue
		}
		e.Checks = slices.DeleteFunc(slices.Clone(e.Checks), e.IsDependency)
		for _, t := range required(e) {
			if !slices.ContainsFunc(out, func(x rota.Verdict) bool { return x.Target == t.ID }) {
				out = append(out, rota.Verdict{Target: t.ID, Status: rota.Down, Unreachable: true})
			}
		}
	}
	return out
}

func isReplaced(answer selection.Records, dead selection.RR) bool {
	others := false
	for _, set := range answer {
		if slices.ContainsFunc(set.RRs, func(rr selection.RR) bool { return rr.Address == dead.Address && rr.Target == dead.Target }) {
			return false
		}
		others = others || len(set.RRs) > 0
	}
	return others
}
