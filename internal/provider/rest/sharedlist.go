package rest

import (
	"context"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// SharedList serves the zones of an API that can only list all of them together. A routine read takes the newest list
// if it was requested after the last one of its zone, so no zone gets a list twice or one from before its own write.
// All other reads make a request. The zones count read_every from the time of their list (Reading.Listed), so they
// become due together, and one request serves all.
type SharedList[T any] struct {
	request func(context.Context) (T, error)
	turn    chan struct{} // held by a routine read, so that those that are due together wait for the first

	mu     sync.Mutex // guards what follows
	count  uint64     // of requests
	newest numberedList[T]
	last   map[rota.Name]listNumber // of each zone
}

type listNumber struct {
	number uint64    // of the request
	at     time.Time // of the answer; zero: there was none
}

type numberedList[T any] struct {
	listNumber
	value T
}

// NewSharedList returns a SharedList that gets its lists from request.
func NewSharedList[T any](request func(context.Context) (T, error)) *SharedList[T] {
	return &SharedList[T]{request: request, turn: make(chan struct{}, 1), last: map[rota.Name]listNumber{}}
}

// Get returns the list for a zone. The caller must not change it.
func (s *SharedList[T]) Get(ctx context.Context, zone rota.Name) (T, error) {
	if provider.UrgencyOf(ctx).IsRoutine() {
		select {
		case s.turn <- struct{}{}:
			defer func() { <-s.turn }()
		case <-ctx.Done(): // the request below fails, and has the reason
		}
	}
	s.mu.Lock()
	if provider.UrgencyOf(ctx).IsRoutine() && s.newest.number > s.last[zone].number {
		defer s.mu.Unlock()
		s.last[zone] = s.newest.listNumber
		return s.newest.value, nil
	}
	s.count++
	mine := listNumber{number: s.count}
	s.last[zone] = mine
	s.mu.Unlock()
	value, err := s.request(ctx)
	if err != nil {
		return value, err
	}
	mine.at = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last[zone].number == mine.number {
		s.last[zone] = mine
	}
	if mine.number > s.newest.number {
		s.newest = numberedList[T]{mine, value}
	}
	return value, nil
}

// ListedAt returns when the list arrived that a zone got last.
func (s *SharedList[T]) ListedAt(zone rota.Name) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last[zone].at
}
