package node

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
)

// An endpoint that fails is in the history, and still is after a restart.
func TestHistoryOfFailedEndpoint(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		target := f.listen("127.0.0.1:0")
		f.begin(1, func(int) string {
			return fmt.Sprintf("defaults: {interval: 1s, timeout: 500ms, fall: 1, rise: 1}\n"+
				"services: {www.example.test: {endpoints: [127.0.0.1], check: \"tcp://{}:%d\"}}\n", target.Addr().(*net.TCPAddr).Port)
		})
		m := f.members[0]
		past := func(state string) func() bool { // the service, its endpoint and the vote all had this state
			return func() bool {
				all := m.history.Strips("www.example.test.", true, time.Now().Add(-59*time.Minute), time.Hour, 1)
				return len(all) == 3 && all[0].States[0] == state && all[1].States[0] == state && all[2].Vantage == "n0" && all[2].States[0] == state
			}
		}
		f.await("it is up", func() bool { return m.State().Verdict(m.State().Targets()[0].ID).Status == rota.Up })
		_ = target.Close()
		f.await("the failure is recorded", past("down"))
		m.end()
		m.start()
		f.await("the file was read", past("down"))
		if d := m.history.Days("www.example.test."); len(d) != history.KeptDays {
			t.Errorf("%d days", len(d))
		}
	})
}
