package leader_test

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// Counts the votes of five vantages on every target, none of which changes a verdict, and their disagreements.
func BenchmarkJudgeAll5(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		s, reports := votingState(b, n)
		b.Run(fmt.Sprintf("%d/judge", n), func(b *testing.B) {
			targets := reportwire.TableOfSet(s.TargetSet(), nil).Targets()
			for b.Loop() {
				if vs := leader.NewBallot(s, reports, statetest.Epoch).Judge(targets); len(vs) != 0 {
					b.Fatal(len(vs))
				}
			}
		})
		b.Run(fmt.Sprintf("%d/dissent", n), func(b *testing.B) {
			for b.Loop() {
				leader.NewBallot(s, reports, statetest.Epoch).CompareVantages()
			}
		})
	}
}
