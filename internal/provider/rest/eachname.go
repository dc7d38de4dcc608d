package rest

import (
	"cmp"
	"sync"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// ConcurrentEditor is a RecordEditor that may be called for several names at the same time.
type ConcurrentEditor interface {
	NamesAtOnce() int
}

// UsualNamesAtOnce is enough to use up the request limit of an API that answers within a second.
const UsualNamesAtOnce = 5

// EachName calls write for the changes of each name, for so many at the same time. before, which may be nil, is called between the starts.
// refused is the first error that is only about its name. Any other error is failed, and no further name begins after it.
func EachName(atOnce int, names [][]rota.Change, before func() error, write func([]rota.Change) error) (refused, failed error) {
	var mu sync.Mutex // guards the results
	note := func(err error) (goesOn bool) {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
		case provider.ReasonOf(err).RefusesName():
			refused = cmp.Or(refused, err)
		default:
			failed = cmp.Or(failed, err)
		}
		return failed == nil
	}
	var running sync.WaitGroup
	turns := make(chan struct{}, atOnce)
	for _, changes := range names {
		if turns <- struct{}{}; !note(nil) || before != nil && !note(before()) {
			break
		}
		running.Go(func() {
			note(write(changes))
			<-turns
		})
	}
	running.Wait()
	return refused, failed
}
