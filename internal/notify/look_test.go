package notify

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// period is a time in which every look finds the same problems.
type period struct {
	lasts time.Duration
	found []Notice
}

// endsAfter looks during the periods, and returns the phrases of all problems that the messages call over.
func endsAfter(periods ...period) (ends []string) {
	var m Memory
	now := t0
	for _, p := range periods {
		for end := now.Add(p.lasts); now.Before(end); now = now.Add(lookEvery) {
			m = m.Look(now, p.found, timing)
			news := m.Next(now, p.found, timing)
			if news == nil {
				continue
			}
			for i := range news.Over {
				ends = append(ends, news.Over[i].phrase())
			}
			m = m.After(now, news)
		}
	}
	return ends
}

// The end names the whole duration, so it must not call a long warning an outage.
func TestEndHasTheMildestKnownWords(t *testing.T) {
	nameServer := func(level problem.Level) []Notice {
		p := noticeWith("differs example.org")
		p.Level, p.Scope, p.Zones = level, problem.ScopeZones, []string{"example.org"}
		return []Notice{p}
	}
	warning, outage := nameServer(problem.LevelWarning), nameServer(problem.LevelOutage)
	const wasDown, hadProblem = "example.org was down because of a name server problem", "example.org had a name server problem"
	for _, c := range []struct {
		name          string
		first, second period
		want          string
	}{
		{"a warning ends in an outage", period{3 * time.Hour, warning}, period{10 * time.Minute, outage}, hadProblem},
		{"an outage ends in a warning", period{10 * time.Minute, outage}, period{5 * time.Hour, warning}, hadProblem},
		{"the servers return seconds apart", period{10 * time.Minute, outage}, period{lookEvery, warning}, wasDown},
	} {
		if got := endsAfter(c.first, c.second, period{lasts: time.Hour}); !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s: the ends are %q, want %q", c.name, got, c.want)
		}
	}
}

// A follower learns only the first names with dead addresses from the leader.
func TestIncompleteFindingEndsNoProblemOfItsKind(t *testing.T) {
	alone := period{10 * time.Minute, []Notice{noticeWith("dead a"), noticeWith("dead b"), noticeWith("held c")}}
	for omitsSome, wantEnds := range map[bool]int{false: 2, true: 1} {
		atLeader := noticeWith("dead a")
		atLeader.Muted, atLeader.OmitsSome = true, omitsSome
		if got := endsAfter(alone, period{time.Hour, []Notice{atLeader}}); len(got) != wantEnds {
			t.Errorf("with OmitsSome %t, the ends are %q, want %d", omitsSome, got, wantEnds)
		}
	}
}
