// Package timeouts has the timeouts for tests that run in real time. Such tests must pass on a busy machine, and must
// not wait long on an idle machine.
package timeouts

import "time"

// Patient is the timeout of a step that must succeed. It is half of the time that testhelp.Until waits, so that a step
// can be repeated after a lost datagram.
const Patient = 30 * time.Second

// Short is the timeout of a case that waits for it to expire. It leaves enough time for the steps that must succeed
// before then, such as a handshake or the start of a shell, at a load of twice the processors. Such cases should wait
// in parallel.
const Short = time.Second
