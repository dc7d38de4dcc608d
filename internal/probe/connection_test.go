package probe

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// Whether a kernel loses lines depends on timing, so this server cuts off every other answer itself.
func TestCutOffAnswerIsAskedAgainOnce(t *testing.T) {
	var asked atomic.Int32
	at := serve(t, func(c net.Conn) {
		readHead(c)
		answer := page200
		if asked.Add(1)%2 == 1 {
			answer = "HTTP/1.1 200 OK\r\n"
			_ = c.(*net.TCPConn).SetLinger(0)
		}
		_, _ = io.WriteString(c, answer)
	})
	plan := newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Timing: rota.Timing{Timeout: patient}})
	for _, want := range []string{"up ok: status 200", "down reset: answer: reset by the target"} {
		if got := verdict(*New(Options{}).observe(t.Context(), "", at.Addr(), plan, nil, nil)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
