package nameserver

import (
	"context"
	"reflect"
	"slices"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
)

// Interim answers from the stored zones until a Server runs, which takes over its sockets. A nil *Interim does nothing.
type Interim struct {
	server *Server
	zones  map[rota.Name]*zoneCounts
	end    context.CancelFunc // nil: it has stopped
	ended  sync.WaitGroup
	taken  bool // the sockets belong to another server
}

// StartInterim listens on the stored addresses, and answers from what a Journal has written, if that is of the event with this index. sockets and keys may be nil.
func StartInterim(journal []byte, index uint64, sockets *Sockets, keys PrivateKeys) (*Interim, error) {
	s, err := readJournal(journal, index, keys)
	if err != nil {
		return nil, err
	}
	s.opts.Sockets = sockets
	if err := s.Listen(); err != nil {
		return nil, err
	}
	i := &Interim{server: s, zones: map[rota.Name]*zoneCounts{}}
	for n, v := range s.source.Load().index.views {
		i.zones[n] = v.counts
	}
	i.start()
	return i, nil
}

func (i *Interim) start() {
	ctx, end := context.WithCancel(context.Background())
	i.end, i.server.conns = end, connTable{}
	i.ended.Go(func() { _ = i.server.answer(ctx) }) // it only ends with ctx, without an error
}

// pause ends the answers, and closes the sockets unless another server has them.
func (i *Interim) pause() {
	i.end()
	i.ended.Wait()
	if !i.taken {
		i.server.close()
		i.taken = true
	}
}

// Stop ends the answers. It may be called again.
func (i *Interim) Stop() {
	if i == nil || i.end == nil {
		return
	}
	i.pause()
	i.end = nil
	i.server.source.Store(nil) // frees the memory
	i.server.guards.Store(nil) // the same
}

// listenFor gives s its sockets. The interim answers on them until s runs, also if they have other addresses than before.
func (i *Interim) listenFor(s *Server) error {
	if i == nil || i.end == nil {
		return s.bindAll()
	}
	if slices.Equal(i.server.opts.Listen, s.opts.Listen) && reflect.DeepEqual(i.server.opts.Encrypted, s.opts.Encrypted) {
		s.listeners, i.taken = i.server.listeners, true
		return nil
	}
	i.pause()
	if err := s.bindAll(); err != nil {
		return err
	}
	i.server.listeners = s.listeners
	i.start()
	return nil
}

// counts returns the counters for a zone, with the answers that were already given.
func (i *Interim) counts(zone rota.Name) *zoneCounts {
	if i != nil && i.zones[zone] != nil {
		return i.zones[zone]
	}
	return new(zoneCounts)
}
