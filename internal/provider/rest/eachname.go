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

// EachName calls write for the changes of each name in some groups, as from Batch.BySubject: for so many groups at the same time, and within one in order, until
// an error. before, which may be nil, is called between the starts. refused has the errors that are only about their names. Any other one is failed, and no
// further group begins after it, or after the interruption.
func EachName(atOnce int, groups [][]rota.Change, stop *provider.Interruption, before func() error, write func([]rota.Change) error) (refused provider.NamesRefused, failed error) {
	var mu sync.Mutex // guards the results
	note := func(err error) (goesOn bool) {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
		case provider.ReasonOf(err).RefusesName():
			refused = append(refused, provider.ReasonOf(err))
		default:
			failed = cmp.Or(failed, err)
		}
		return failed == nil
	}
	var running sync.WaitGroup
	turns := make(chan struct{}, atOnce)
	for _, changes := range groups {
		if turns <- struct{}{}; !note(nil) || !stop.Begin(changes) || before != nil && !note(before()) {
			break
		}
		running.Go(func() {
			defer func() { <-turns }()
			for name := range provider.ByName(changes) {
				if err := write(name); err != nil {
					note(err)
					return
				}
			}
		})
	}
	running.Wait()
	return refused, failed
}
