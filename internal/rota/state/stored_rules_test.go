package state_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Today's rules may select other answers for an old log, but what people have stored must stay the same after each event.
// The hashes were made by releases that still had the rules of these formats. A sequence ends where its format falls,
// because that release then removed the newer settings.
func TestOldLogsKeepTheirFacts(t *testing.T) {
	testhelp.Long(t)
	for release, want := range map[string]string{
		"1118d54d": "0a0c843f4c05f1ef",
		"d2cfa608": "8d7bc0083bc59075",
		"583a5539": "8e159c6e778cfba0",
		"6300c5d8": "7b944e6cc40378d5",
		"92ff4be3": "291c496bcbd48d42",
		"a33e1a64": "7c5b55ef39e03dda",
	} {
		facts := sha256.New()
		var s *state.State
		for _, line := range readRecording(t, "testdata/released/"+release+".jsonl.gz") {
			e := line.Event
			if e.Index == 1 {
				s = new(state.State)
			}
			if s == nil || e.Lead != nil && e.Lead.Format < s.Format() {
				s = nil
				continue
			}
			s, _ = s.Apply(e) // some are refused
			x := s.Snapshot()
			facts.Write(asJSON(t, []any{x.Spec, x.Discovered, x.Overrides, x.Weaker, x.Frozen, x.Registrations, x.Updates, x.Nodes}))
		}
		if got := fmt.Sprintf("%.8x", facts.Sum(nil)); got != want {
			t.Errorf("the log of %s gives facts with the hash %s, want %s", release, got, want)
		}
	}
}
