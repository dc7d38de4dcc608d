package testhelp

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// A test in real time begins when the processors have been idle for idleShare of idleWindow, and the load average is
// below maxLoad for each processor. The idle time reacts at once, and the load average also covers a short lull.
//
// The limit is no fixed number of tests, because one test of Kubernetes needs as much processor time as dozens of tests
// that wait for a TTL.
const (
	idleWindow = 500 * time.Millisecond
	idleShare  = 0.5
	maxLoad    = 1.75

	maxIdleWait = time.Minute // so that a run also ends on a machine that other programs keep busy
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
// In a container, it sees the figures of the host.
func AwaitIdleProcessors() {
	processors := float64(runtime.NumCPU())
	before, err := readLoad()
	for waited := time.Duration(0); err == nil && waited < maxIdleWait; waited += idleWindow {
		time.Sleep(idleWindow)
		var now machineLoad
		now, err = readLoad()
		wasIdle := now.idleSeconds-before.idleSeconds >= idleShare*idleWindow.Seconds()*processors
		if wasIdle && now.average < maxLoad*processors {
			return
		}
		before = now
	}
}

type machineLoad struct {
	idleSeconds float64 // of all processors since the boot
	average     float64 // of the last minute
}

func readLoad() (l machineLoad, err error) {
	var uptime float64
	if err := scanFile("/proc/uptime", &uptime, &l.idleSeconds); err != nil {
		return l, err
	}
	err = scanFile("/proc/loadavg", &l.average)
	return l, err
}

func scanFile(path string, numbers ...any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	_, err = fmt.Sscan(string(text), numbers...)
	return err
}
