// Package timeouts has the timeouts for tests that run in real time. Such tests must pass on a busy machine, and must
// not wait long on an idle machine.
package timeouts

import (
	"testing"
	"time"
)

// Patient is the timeout of a step that must succeed. It is half of the time that testhelp.Until waits, so that a step
// can be repeated after a lost datagram.
const Patient = 30 * time.Second

// Short is the first timeout that [Grow] tries.
const Short = 100 * time.Millisecond

const growth = 5

// Grow is for a case that waits for a timeout, but needs other steps to succeed before then. It calls try with [Short],
// and with longer timeouts for as long as try returns an error. The test fails with the error of the longest timeout.
//
// try returns only the errors that a busy machine can cause, and reports others to the test. An attempt must not
// profit from the earlier ones, because a wrong program could then pass the second.
func Grow(t testing.TB, try func(timeout time.Duration) error) {
	t.Helper()
	var err error
	for timeout := Short; timeout < Patient; timeout *= growth {
		if err = try(timeout); err == nil {
			return
		}
		t.Logf("with a timeout of %v: %v", timeout, err)
	}
	t.Fatal(err)
}
