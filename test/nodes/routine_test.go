package nodes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestRoutine measures what ordinary work costs: deploys, reboots, replaced machines and keys. It runs each case of
// routineTable in each of routineLayouts, with whole nodes and the default settings. The subtests are named
// ROW/LAYOUT/VARIANT, and -v prints their measures and the text of each message:
//
//	go test ./test/nodes -run 'TestRoutine/^6$/two' -v
func TestRoutine(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	t.Parallel()
	byRow := map[int][]routineCase{}
	for _, c := range routineTable {
		byRow[c.row] = append(byRow[c.row], c)
	}
	for _, row := range slices.Sorted(maps.Keys(byRow)) {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			t.Parallel()
			for _, layout := range routineLayouts {
				t.Run(layout.name, func(t *testing.T) {
					for _, c := range byRow[row] {
						if c.runsIn(layout) {
							t.Run(c.variant, func(t *testing.T) { c.test(t, layout) })
						}
					}
				})
			}
		})
	}
}

// name returns the name of the subtest, by which exceptions refer to the case.
func (c routineCase) name(layout routineLayout) string {
	return fmt.Sprintf("%d/%s/%s", c.row, layout.name, c.variant)
}

func (c routineCase) runsIn(layout routineLayout) bool { return c.only == "" || c.only == layout.name }

// goals returns all upper bounds of the case in a layout.
func (c routineCase) goals(layout routineLayout) routineValues {
	all := maps.Clone(everyGoal)
	if c.interrupted {
		delete(all, neverCalm)
		delete(all, namesChangedInOutage)
	}
	maps.Copy(all, c.goal)
	maps.Copy(all, c.goalIn[layout.name])
	return all
}

func (c routineCase) test(t *testing.T, layout routineLayout) {
	if c.short != layout.name {
		testhelp.Full(t)
	}
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		r := newRoutineRun(t, dir, layout, c.byAPI)
		c.happens(r)
		if c.interrupted {
			time.Sleep(routineInterruption)
		} else {
			r.calmDown()
		}
		r.measureClients()
		r.measureMessages()
		r.printMessages(r.Begun)

		died := time.Now()
		fmt.Fprintf(t.Output(), "%4.0f s  both servers die\n", died.Sub(r.Begun).Seconds())
		r.killBothServers()
		r.printMessages(died)

		goals := c.goals(layout)
		fmt.Fprintf(t.Output(), "%s: %s\n", c.name(layout), r.measured.summary(goals))
		for _, m := range slices.Sorted(maps.Keys(goals)) {
			value, measured := r.measured[m]
			if !measured {
				t.Errorf("%s: the case has a goal, but does not measure it", m)
			} else if err := judgeRoutine(value, goals[m], exceptionFor(c.name(layout), m)); err != nil {
				t.Errorf("%s: %v", m, err)
			}
		}
	})
}

// printMessages prints the time, the sender and the title of each message, and with -v its text.
func (r *routineRun) printMessages(since time.Time) {
	for _, m := range r.messagesSince(since) {
		fmt.Fprintf(r.T.Output(), "%4.0f s  %s from %s: %s\n", m.At.Sub(r.Begun).Seconds(), m.Event, m.Node, m.Title)
		if testhelp.Verbose() {
			fmt.Fprint(r.T.Output(), quotedText(m))
		}
	}
}

func quotedText(m notify.Message) string {
	var out strings.Builder
	for line := range strings.SplitSeq(strings.TrimSpace(m.Text), "\n") {
		fmt.Fprintf(&out, "          | %s\n", line)
	}
	return out.String()
}

// summary lists the main measures, followed by the other measures that have a goal, unless they are zero.
func (v routineValues) summary(goals routineValues) string {
	shown := []routineMeasure{lostSeconds, needlessSeconds, namesMoved, messagesSent}
	for _, m := range slices.Sorted(maps.Keys(goals)) {
		if v[m] != 0 && !slices.Contains(shown, m) {
			shown = append(shown, m)
		}
	}
	var parts []string
	for _, m := range shown {
		parts = append(parts, fmt.Sprintf("%s %.0f", m, v[m]))
	}
	return strings.Join(parts, ", ")
}
