package explain

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestCompactRecordIsTheSame(t *testing.T) {
	s, _ := statetest.Grown(t, 20)
	var r Record
	for i := range 3 * keptElements {
		r.Event.Verdicts = append(r.Event.Verdicts, rota.Verdict{Target: []rota.TargetID{s.Targets()[i%20].ID, "gone"}[i%2]})
		r.Transitions = append(r.Transitions, Transition{
			Service: []rota.Name{s.ServiceList().Services()[0].Name, "gone."}[i%2], Before: []string{}, After: []string{fmt.Sprint(i), "b"}, Why: make([]string, i*3),
		})
	}
	want, _ := json.Marshal(r)
	r.Compact(s)
	_ = append(r.Transitions[0].After, "must not change the next list")
	if got, _ := json.Marshal(r); string(got) != string(want) {
		t.Errorf("got %.300s\nwant %.300s", got, want)
	}
}
