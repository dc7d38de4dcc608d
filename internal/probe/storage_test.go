package probe

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/patience"
)

func TestAllowancesOutlastARestart(t *testing.T) {
	withCrowdedServer(t, quickName(), func(t *testing.T, s *crowdedServer) {
		for range 5 {
			s.runs(serverRefuses, 4*time.Second)
			s.runs(serverWorks, 20*time.Second)
		}
		data, _ := s.prober.encodeAllowances()
		for after, want := range map[time.Duration]bool{0: true, 12 * time.Minute: true, 14 * time.Minute: false, -time.Hour: false} {
			read := decodeAllowances(data, time.Now().Add(after))
			if got := read.byKey[portKey{to: crowdedPort}.allowance()].UsedUp(0); got != want {
				t.Errorf("after %v: used up: %v", after, got)
			}
		}
	})
}

func FuzzStoredAllowances(f *testing.F) {
	f.Add(make([]byte, 100))
	f.Add([]byte("an address, 16 b and 8 B" + "\x00\x00\x00\x00\x00\x00\x10\x00" + "\x7f234567812345678123456781234567 and a rest"))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, a := range decodeAllowances(data, time.Unix(0, 0)).byKey {
			if a.Unused(0) || !a.Unused(patience.Window) || a.UsedUp(patience.Window) {
				t.Errorf("%v counts for too short or too long a time", a)
			}
		}
	})
}
