package publish

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var services []rota.Service
		for i := range 50 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%02d.example.test", i), "192.0.2.1", "2001:db8::1"))
		}
		f := newFake(t)
		f.limit = 7
		w := publishtest.NewSource(t, services...).Up("192.0.2.1", "2001:db8::1")
		run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Second)
		if got := f.written(); got < 12 || got > 15 {
			t.Errorf("%d writes", got)
		}
		if e := w.Recorded(); len(e) != 1 || len(e[0].Changes) != 100 {
			t.Errorf("%d events", len(e))
		}
	})
}
