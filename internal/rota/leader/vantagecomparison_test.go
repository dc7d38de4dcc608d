package leader_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// votingState returns a state with n endpoints and five vantages, and reports in which all are up.
func votingState(tb testing.TB, n int) (*state.State, []*rota.Report) {
	tb.Helper()
	s, _ := statetest.Grown(tb, n)
	spec := s.Spec()
	spec.Vantages = nil
	var reports []*rota.Report
	for i := range 5 {
		name := fmt.Sprintf("v%d", i)
		spec.Vantages = append(spec.Vantages, rota.Vantage{Name: name, Site: name})
	}
	s, err := s.Apply(state.Event{Index: s.Index() + 1, At: statetest.Epoch.Add(time.Hour), Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		tb.Fatal(err)
	}
	for _, v := range spec.Vantages {
		r := statetest.UpReport(reportwire.TableOfSet(s.TargetSet(), nil).Targets())
		r.Vantage = v.Name
		got, err := new(reportwire.Unpacker).Unpack(reportwire.TableOfSet(s.TargetSet(), nil), reportwire.TableOfSet(s.TargetSet(), nil).Pack(r), statetest.Epoch)
		if err != nil {
			tb.Fatal(err)
		}
		reports = append(reports, got)
	}
	return s, reports
}

// Judge and CompareVantages go through all targets at once. This test compares them with Votes, which counts one target.
func TestJudgeAndCompareVantagesCountLikeVotes(t *testing.T) {
	s, reports := votingState(t, 100)
	rng := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		for _, r := range reports {
			r.Abstain, r.At = "", statetest.Epoch
			switch rng.IntN(12) {
			case 0:
				r.Abstain = "uplink"
			case 1:
				r.At = statetest.Epoch.Add(-time.Hour)
			}
			r.Opinions = nil
			for _, id := range reportwire.TableOfSet(s.TargetSet(), nil).Targets() {
				if rng.IntN(10) > 0 {
					r.Opinions = append(r.Opinions, &rota.Opinion{Target: id, Status: rota.Status(rng.IntN(4))})
				}
			}
		}
		heard := reports[rng.IntN(2):]
		ids := slices.Clone(reportwire.TableOfSet(s.TargetSet(), nil).Targets())
		if rng.IntN(2) == 0 {
			rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		}
		changed := map[rota.TargetID]rota.Verdict{}
		for _, v := range leader.NewBallot(s, heard, statetest.Epoch).Judge(ids) {
			changed[v.Target] = v
		}
		split, claims, against := 0, map[string]int{}, map[string]int{}
		for _, id := range ids {
			votes := leader.NewBallot(s, heard, statetest.Epoch).Votes(id)
			up, down, draining := 0, 0, 0
			for _, v := range votes {
				switch v.Status {
				case rota.Up:
					up++
				case rota.Down:
					down++
				case rota.Draining:
					down++
					draining++
				}
			}
			want := s.Verdict(id).Status
			if up >= 3 {
				want = rota.Up
			}
			if down >= 3 {
				want = rota.Down
			}
			if draining >= 3 {
				want = rota.Draining
			}
			v, moved := changed[id]
			if moved != (want != s.Verdict(id).Status) || moved && (v.Status != want || !slices.Equal(v.Votes, votes)) {
				t.Fatalf("%d up, %d down, was %v: judged %+v", up, down, s.Verdict(id).Status, v)
			}
			if up > 0 && down > 0 {
				split++
			}
			for _, v := range votes {
				if v.Status != rota.Unknown && up+down > 1 {
					claims[v.Vantage]++
					if v.Status == rota.Up && 2*down > up+down-1 || v.Status != rota.Up && 2*up > up+down-1 {
						against[v.Vantage]++
					}
				}
			}
		}
		d := leader.NewBallot(s, heard, statetest.Epoch).CompareVantages()
		if len(d.Vantages) != 5 {
			t.Fatalf("%+v", d)
		}
		for _, x := range d.Services {
			split -= x.Split
			if x.Split < 1 || x.Split > 10 {
				t.Fatalf("%+v", x)
			}
		}
		for _, x := range d.Vantages {
			if x.Claims != claims[x.Vantage] || x.Against != against[x.Vantage] || (x.Why != "") && x.Claims > 0 {
				t.Fatalf("%+v, want %d of %d", x, against[x.Vantage], claims[x.Vantage])
			}
		}
		if split != 0 {
			t.Fatalf("off by %d targets", split)
		}
	}
}

func TestNoisyVantageFailsOftenWithoutAChange(t *testing.T) {
	for _, c := range []struct {
		failing, up int
		want        bool
	}{{0, 0, false}, {2, 2, false}, {3, 3, true}, {3, 15, true}, {3, 16, false}, {20, 100, true}, {19, 100, false}} {
		if got := leader.NoisyVantage(c.failing, c.up); got != c.want {
			t.Errorf("%d of %d failing: noisy %v", c.failing, c.up, got)
		}
	}
}
