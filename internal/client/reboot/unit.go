package reboot

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// testEvery is the time between two tests of whether a shutdown could drain the server.
const testEvery = 30 * time.Second

// Unit is the main process of rota-drain@.service. It does not fail: systemd would skip the drain of a failed unit at
// the next shutdown, even if the cause has been repaired by then. The line Status of `systemctl status` has the trouble
// instead.
type Unit struct {
	Name          string // with its instance
	Match         string
	HasRemoteNode bool

	Connect     func() (*client.Client, error) // reads the token again at each call
	Systemctl   func(ctx context.Context, args ...string) (string, error)
	ReadMachine func() (Machine, error)
	Tell        func(line string) // logs
	SetStatus   func(line string)
}

// Run ends the drains of the last shutdown, and reports whether the next shutdown would work. It goes on until ctx
// ends, because a substitute can fail and a token can be revoked at any time.
func (u Unit) Run(ctx context.Context) {
	warning := u.checkStopOrder(ctx)
	show := func(state string) { u.SetStatus(state + warning) }
	tellAndShow := func(line string) {
		u.Tell(line)
		show(line)
	}

	hasReturned, shown := false, ""
	for {
		// The same lines would fill the journal, so only the first attempt logs its progress.
		var unlogged []string
		tell := func(line string) { unlogged = append(unlogged, line) }
		if shown == "" {
			tell = tellAndShow
		}
		preview, err := u.attempt(ctx, hasReturned, tell)
		if ctx.Err() != nil {
			return
		}
		hasReturned = hasReturned || err == nil

		state := u.stateAfter(preview, err)
		if err == nil {
			state += u.checkUndrained(ctx)
		}
		if state != shown {
			for _, line := range append(unlogged, state) {
				u.Tell(line)
			}
			shown = state
		}
		show(state)

		if clock.Pause(ctx, testEvery, nil) != nil {
			return
		}
	}
}

// attempt only previews once the server has returned, because a later drain belongs to the next reboot.
func (u Unit) attempt(ctx context.Context, hasReturned bool, tell func(string)) (api.OverrideReply, error) {
	cl, err := u.Connect()
	if err != nil {
		return api.OverrideReply{}, err
	}
	defer cl.Close()
	server := Server{Client: cl, Match: u.Match, Tell: tell}
	if !hasReturned {
		if err := server.endAllDrains(ctx); err != nil {
			return api.OverrideReply{}, err
		}
	}
	return server.preview(ctx)
}

func (u Unit) stateAfter(preview api.OverrideReply, err error) string {
	switch {
	case err == nil:
		return readinessOf(preview)
	case exitcode.Of(err) == exitcode.Denied && u.HasRemoteNode:
		return fmt.Sprintf("NOT WORKING: the node refuses the token, so a shutdown would drain nothing: %v", err)
	}
	return fmt.Sprintf("NOT WORKING: a shutdown would drain nothing: %v", err)
}

// readinessOf says how much of the server a shutdown would drain. An endpoint whose substitute reboots counts as
// drained, because the shutdown waits for that substitute. An endpoint that is left out as down has no clients to lose.
func readinessOf(preview api.OverrideReply) string {
	const ready = "ready for the next shutdown"
	skipped := map[api.LeftOutCause][]rota.EndpointID{}
	for _, left := range preview.LeftOut {
		if !left.Awaits.IsValid() {
			skipped[left.Cause] = append(skipped[left.Cause], left.Endpoint)
		}
	}
	if len(skipped) == 0 {
		return ready
	}
	var groups []string
	for _, cause := range slices.Sorted(maps.Keys(skipped)) {
		groups = append(groups, few(skipped[cause])+leftOutReasons[cause])
	}
	leftOut := strings.Join(groups, ", and ")
	areAllDown := len(skipped) == 1 && len(skipped[api.LeftOutDown]) > 0
	drainsNothing := len(preview.Set) == 0 && len(awaiting(preview)) == 0
	switch {
	case areAllDown:
		return ready + ", which would leave out " + leftOut
	case drainsNothing:
		return "NOT READY: a shutdown would drain nothing: it would leave out " + leftOut
	}
	return "ONLY PARTLY READY: a shutdown would leave out " + leftOut
}

// checkStopOrder logs the services that would stop too early, and returns a short warning for the end of the status.
func (u Unit) checkStopOrder(ctx context.Context) string {
	shown, err := u.Systemctl(ctx, "show", "--property="+shownProperties, "*")
	units := parseUnits(shown)
	if err == nil && !slices.ContainsFunc(units, func(s systemdUnit) bool { return s.name == u.Name }) {
		err = fmt.Errorf("systemctl does not list %s", u.Name)
	}
	if err != nil {
		u.Tell(fmt.Sprintf("warning: could not check which services would stop before the drain is over: %v", err))
		return "; the order of the shutdown was not checked"
	}
	early := stoppingEarly(units, u.Name, lingers)
	if len(early) == 0 {
		return ""
	}
	u.Tell(fmt.Sprintf("warning: a shutdown would stop these services before the clients have moved. If clients need them, "+
		"run `%s`, add this line below [Unit], and restart this unit: After=%s", editCommand, strings.Join(early, " ")))
	return "; WARNING: a shutdown would stop " + humanize.Few(early, ", ") + " too early"
}
