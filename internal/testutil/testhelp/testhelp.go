// Package testhelp waits for conditions, collects output, and decides which tests are skipped. A plain `go test` skips long tests and those that
// run other programs. With -run or -bench they run, unless a program or a right is missing. With ROTA_TESTS=all they run, and what is missing is a failure.
// ROTA_TESTS=short is the same without the tests that are marked [Full].
//
// # Files
//
//   - Waiting and collecting: testhelp.go
//   - Skipping: skip.go
//   - Random choices: seed.go
//   - The two runs of test/all, and the race detector: runs.go
//   - Keeping the load low for tests in real time: load.go
//   - What only Linux has: system_linux.go, system_other.go
package testhelp

import (
	"bytes"
	"sync"
	"testing"
	"time"
)

// Buffer is a buffer for several goroutines.
type Buffer struct {
	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

// Write appends to the buffer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

// String returns the text since the last Take.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// Take returns the text since the last Take, and empties the buffer.
func (b *Buffer) Take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.buf.Reset()
	return b.buf.String()
}

// Until waits until ok returns true, and fails the test after a minute. The pauses between the calls grow, because
// with virtual time only the calls cost time.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	pause := time.Millisecond
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(pause) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
		pause = min(pause*5/4, 50*time.Millisecond)
	}
}
