package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// maxFailing is the number of reasons of one kind that `rota status` shows for a service. Each endpoint can have its own: they may contain numbers.
const maxFailing = 3

func newServiceTable(screen Screen) *Table {
	return &Table{Head: []string{"SERVICE", "STATUS", "UP", "ANSWER", "CHANGED"}, Screen: screen, Long: "ANSWER", Spare: []string{"CHANGED"}}
}

func addServiceRow(t *Table, s *status.ServiceView, state string, now time.Time) {
	answer := humanize.Few(s.ShownClients(), " ") + WantedMark(s)
	t.Add(s.Service, state, fmt.Sprintf("%d/%d", s.Up, s.Endpoints), answer, Age(s.LastChange(), now))
}

// wantedNote says what rota wants in the DNS, if clients get something else.
func wantedNote(s *status.ServiceView) []string {
	if !s.ClientsGetOther() {
		return nil
	}
	return []string{fmt.Sprintf("rota wants %s: %s", cmp.Or(humanize.Few(s.ShownWanted(), " "), "no address"), s.Obstacle)}
}

// failureNotes says which endpoints fail, and what follows for the answer. A problem of the service says the same.
func failureNotes(s *status.ServiceView, hints Hints) (notes []string) {
	if text := panicText(s); text != "" {
		notes = append(notes, text)
	}
	for _, reasons := range [][]string{otherNotes(s), s.Failing, s.Undecided} {
		notes = append(notes, firstReasons(reasons, s, hints)...)
	}
	return notes
}

// checkNotes says what is unusual about the checks of a service, which no problem reports.
func checkNotes(s *status.ServiceView, hints Hints) []string {
	return slices.Concat(firstReasons(s.Unstable, s, hints), firstReasons(s.Observed, s, hints), untestedNotes(s))
}

// untestedNotes says which checks cannot remove an endpoint now.
func untestedNotes(s *status.ServiceView) []string {
	notes := slices.Concat(s.Unprobed, s.Unsaid)
	if len(s.Trials) > 0 {
		notes = append(notes, "checks on trial (ignored until an endpoint passes them): "+strings.Join(s.Trials, ", "))
	}
	return notes
}

// firstReasons returns maxFailing reasons, and a note that counts the others.
func firstReasons(reasons []string, s *status.ServiceView, hints Hints) []string {
	if len(reasons) <= maxFailing {
		return reasons
	}
	rest := fmt.Sprintf("%s: see `%s`", humanize.Count(len(reasons)-maxFailing, "more reason"), hints.Command("rota explain "+s.Service))
	return append(slices.Clone(reasons[:maxFailing]), rest)
}
