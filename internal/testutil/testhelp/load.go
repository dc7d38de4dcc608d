package testhelp

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// A test in real time begins when the processors have been idle for idleShare of idleWindow. The limit is no fixed
// number of tests, because one test of Kubernetes needs as much processor time as dozens of tests that wait for a TTL.
const (
	idleWindow = 500 * time.Millisecond
	idleShare  = 0.5

	maxIdleWait = 30 * time.Second // so that a run also ends on a machine that other programs keep busy
)

// nextTest lets tests begin one after the other, so that each test sees the load of the test before.
var nextTest sync.Mutex

// Parallel is t.Parallel for tests that start nodes or servers as processes. In test/run, the test also waits until the
// processors have time for it.
func Parallel(t *testing.T) {
	t.Parallel()
	if os.Getenv(RunnerVariable) == "" {
		return
	}
	nextTest.Lock()
	defer nextTest.Unlock()
	AwaitIdleProcessors()
}

// AwaitIdleProcessors waits until the machine has time for another test. It returns at once if the system is not Linux.
func AwaitIdleProcessors() {
	enough := idleShare * idleWindow.Seconds() * float64(runtime.NumCPU())
	for range maxIdleWait / idleWindow {
		before, err := idleSeconds()
		if err != nil {
			return
		}
		time.Sleep(idleWindow)
		after, err := idleSeconds()
		if err != nil || after-before >= enough {
			return
		}
	}
}

// idleSeconds returns the sum of the times for which the processors have been idle since the boot.
func idleSeconds() (idle float64, err error) {
	text, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return 0, err
	}
	var uptime float64
	_, err = fmt.Sscan(string(text), &uptime, &idle)
	return idle, err
}
