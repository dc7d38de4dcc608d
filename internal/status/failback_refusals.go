package status

import (
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// FailbackRefused is the FailedBack.Result of a service whose strict failback would not move the clients at once.
const FailbackRefused = "refused"

// RefusedFailback returns the result for such a service.
func (v *View) RefusedFailback(r state.RefusedFailback) FailedBack {
	words := FailbackRefusalText(r)
	if v.State.Frozen() != nil && r.Obstacle == state.MainIsDown {
		words += ". During a freeze, a server that has recovered counts only after `rota thaw`"
	}
	return FailedBack{
		Service: r.Service.Short(), Result: FailbackRefused, Answer: answerOf(v.State.Records(r.Service)), Text: words,
	}
}

// FailbackRefusalText says why a service stays at its standby, and what to do. The text follows the name of the service.
func FailbackRefusalText(r state.RefusedFailback) string {
	const stays, again = "stays at the standby, because ", ", and then run the failback again"
	servers := humanize.Names(humanize.Strings(r.Endpoints), maxNamed)
	switch {
	case r.Obstacle == state.SecondPrimaryUp:
		// With a long interval, the verdict may be older than the stop. The main server is then the only primary.
		return stays + "the server " + servers + " also passes the checks as a primary, and the main server may lack its data. " +
			"If you have just stopped " + servers + ", wait for its next checks" + again + ". " +
			"Otherwise, make the main server a replica. When it has caught up, stop " + servers + ", promote the main server" + again
	case r.Obstacle == state.MainIsTakenOut && r.Override.IsConfigured():
		return stays + "the main server " + servers + " has `state: " + string(r.Override.Action) + "`. Remove that key" + again
	case r.Obstacle == state.MainIsTakenOut:
		return stays + "the main server " + servers + " has an override (" + string(r.Override.Action) + " by " +
			text.Clean(r.Override.Author) + "). End it with `" + EndCommand(r.Override) + "`" + again
	case len(r.Endpoints) == 0:
		return stays + "the main servers cannot take all its clients. See `rota explain " + text.ShellWord(r.Service.Short()) + "`"
	}
	return stays + "the main server " + servers + " does not pass its checks. " +
		"Start or promote it when it has the current data, wait for its next checks" + again
}
