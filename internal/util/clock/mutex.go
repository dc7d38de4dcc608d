package clock

import "sync"

// Mutex is a lock that may be held while time passes, as during a request. Virtual time stands still while a goroutine waits for a sync.Mutex, so
// the holder would never continue. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the lock is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees the lock.
func (m *Mutex) Unlock() { <-m.held }
