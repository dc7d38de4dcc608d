package timers

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestDueTimers(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		var readers sync.WaitGroup
		for range 8 {
			readers.Go(func() {
				for range 50_000 {
					<-time.After(0)
				}
			})
		}
		readers.Wait()
	})
}
