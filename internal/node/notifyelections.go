package node

import (
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/notify"
)

// electionWatch makes one problem of elections that follow each other. A disk that is nearly full takes the small entries of each new leader, and no
// verdicts. So each election would interrupt the problem, before it has lasted long enough for a message.
type electionWatch struct {
	mu          sync.Mutex // guards the fields below
	term        uint64
	first, last time.Time      // of these elections
	stall       *notify.Notice // the first that was found between them
}

// lastingStall returns the problem, or nil. problems returns those of this moment.
func (w *electionWatch) lastingStall(now time.Time, term uint64, problems func() []notify.Notice) *notify.Notice {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.last) > 2*electedWithin {
		w.first, w.stall = now, nil
	}
	if term != w.term {
		w.term, w.last = term, now
	}
	if w.last.Sub(w.first) < electedWithin {
		return nil
	}
	if i := slices.IndexFunc(problems(), stopsVerdicts); i >= 0 && (w.stall == nil || slices.Equal(w.stall.IDs(), problems()[i].IDs())) {
		w.stall = &problems()[i]
	}
	return w.stall
}

func stopsVerdicts(p notify.Notice) bool { return p.StopsVerdicts() }
