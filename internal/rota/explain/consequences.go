package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// Consequence is an effect of a command or an edit that undoing the change does not take back.
type Consequence struct {
	Service string `json:"service"`
	Code    string `json:"code" doc:"For programs: shift_ends, failed_addresses_return, needs_failback or second_primary."`
	Text    string `json:"text" doc:"For people. Its wording may change."`
}

// The codes of consequences.
const (
	ShiftEnds             = "shift_ends"
	FailedAddressesReturn = "failed_addresses_return"
	NeedsFailback         = "needs_failback"
	SecondPrimaryServes   = "second_primary"
)

// Consequences compares the states before and after one change, and returns its lasting effects.
func Consequences(before, after *state.State) (out []Consequence) {
	for x := range before.Shifts() {
		if ended := after.Shift(x.Service); x.Runs() && ended != nil && !ended.Runs() {
			out = append(out, endOfShift(before, after, ended)...)
		}
	}
	for _, n := range state.ChangedSelections(before, after) {
		out = append(out, movesToSecondPrimary(before, after, n)...)
		if next := after.Selection(n); next.CountHeld() > 0 && next.CountHeld() > before.Selection(n).CountHeld() {
			out = append(out, WaitForFailback(after.Service(n)))
		}
	}
	return out
}

// WaitForFailback returns the consequence for a service whose clients stay at the standby.
func WaitForFailback(v *rota.Service) Consequence {
	name := v.Name.Short()
	words := fmt.Sprintf("%s stays at the standby until you run `rota failback %s`", name, text.ShellWord(name))
	return Consequence{name, NeedsFailback, words + FailbackRisk(v.Policy.Failback.IsStrict())}
}

// movesToSecondPrimary warns if the clients get an endpoint that rota has left out as a second primary.
func movesToSecondPrimary(before, after *state.State, n rota.Name) []Consequence {
	was, is := before.Selection(n), after.Selection(n)
	if was == nil || is == nil {
		return nil
	}
	var servers []string
	for _, address := range slices.Concat(was.Unexpected(), was.HeldBack()) {
		if m := is.Candidate(address); m != nil && m.Serves() {
			servers = append(servers, address.String())
		}
	}
	if len(servers) == 0 {
		return nil
	}
	words := fmt.Sprintf("clients of %s get %s, which has been running as a second primary and may have old data",
		n.Short(), strings.Join(servers, " "))
	return []Consequence{{n.Short(), SecondPrimaryServes, words}}
}

func endOfShift(before, after *state.State, x *rota.ClientShift) []Consequence {
	name := x.Service.Short()
	words := fmt.Sprintf("the shift of %s to %s ends and does not resume, because %s", name, x.Target(), x.Why)
	out := []Consequence{{name, ShiftEnds, text.Clean(words)}}
	if failed := returnedFailures(before, after, x.Service); len(failed) > 0 {
		const most = 5
		words = fmt.Sprintf("without the shift, clients of %s get addresses that fail their checks: %s",
			name, strings.Join(failed[:min(len(failed), most)], " "))
		if more := len(failed) - most; more > 0 {
			words += fmt.Sprintf(" and %d more", more)
		}
		out = append(out, Consequence{name, FailedAddressesReturn, words})
	}
	return out
}

// returnedFailures returns the failed addresses that have joined the answer. That happens with `on_all_down: all`, if no
// other endpoint is left, and during a freeze, in which the selection does not know of newer failures.
func returnedFailures(before, after *state.State, n rota.Name) (out []string) {
	was, is, endpoints := before.Selection(n), after.Selection(n), after.Service(n).Endpoints
	for i := range endpoints {
		address := endpoints[i].Address
		old, m := was.Candidate(address), is.Candidate(address)
		if m == nil || !m.Serves() || old != nil && old.Serves() {
			continue
		}
		if m.Health == rota.Down || after.Frozen() != nil && after.PresentHealth(n, &endpoints[i], m.Health) == rota.Down {
			out = append(out, address.String())
		}
	}
	return out
}
