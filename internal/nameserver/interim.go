package nameserver

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Interim answers what is known until a Server runs, which takes over its sockets. Other queries get no answer, so that clients ask again later.
type Interim struct {
	server *Server
	zones  map[rota.Name]*zoneCounts
	end    context.CancelFunc
	ended  sync.WaitGroup
	taken  bool // the sockets belong to another server
}

// interimIOTimeout is shorter than DefaultIOTimeout, because nobody answers while Stop waits for clients that do not read their answers.
const interimIOTimeout = 500 * time.Millisecond

// StartInterim listens on the stored addresses and answers from what StoreAnswers has written.
func StartInterim(stored io.Reader) (*Interim, error) {
	s, zones, err := readStored(stored)
	if err != nil {
		return nil, err
	}
	if err := s.Listen(); err != nil {
		return nil, err
	}
	i := &Interim{server: s, zones: zones}
	ctx, end := context.WithCancel(context.Background())
	i.end = end
	i.ended.Go(func() { _ = s.answer(ctx) }) // it only ends with ctx, without an error
	return i, nil
}

// Stop ends the answers. It may be called again.
func (i *Interim) Stop() {
	i.end()
	i.ended.Wait()
	i.server.source.Store(nil) // frees the memory
	i.server.guards.Store(nil) // the same
	if !i.taken {
		i.server.close()
		i.taken = true
	}
}

// giveSockets lets s have the sockets, if it has the same addresses. Otherwise they are closed, so that s can listen on them.
func (i *Interim) giveSockets(s *Server) bool {
	if i.taken || !slices.Equal(i.server.opts.Listen, s.opts.Listen) {
		i.Stop()
		return false
	}
	s.udp, s.tcp, i.taken = i.server.udp, i.server.tcp, true
	return true
}

// counts returns the counters for a zone, with the answers that were already given. i may be nil.
func (i *Interim) counts(zone rota.Name) *zoneCounts {
	if i != nil && i.zones[zone] != nil {
		return i.zones[zone]
	}
	return new(zoneCounts)
}
