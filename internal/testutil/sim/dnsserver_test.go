package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// dnsServer is a DNS server with one zone. It follows RFC 2136 and checks each write against rota's rules.
type dnsServer struct {
	w       *simulation
	pending sync.WaitGroup // delayed messages

	mu            sync.Mutex // guards the fields below
	rnd           *rand.Rand
	zone          map[rota.Key]rota.RRset
	term          uint64 // the highest term in which a leader has written
	released      bool   // the zone is released
	takingBack    bool   // an operator has begun to take the zone back
	delayedWrites int    // number of next writes that arrive late and are not answered
	lostAnswers   int    // number of next writes whose answers are lost
	dark          time.Time
}

func newServer(w *simulation) *dnsServer {
	return &dnsServer{w: w, rnd: rand.New(rand.NewPCG(w.seed, 3)), zone: map[rota.Key]rota.RRset{}}
}

// dnsClient is the connection of one node to the server.
type dnsClient struct {
	w    *simulation
	from string
}

func (e *dnsClient) Zone(context.Context, rota.Name) (rota.Name, error) { return zoneName, nil }

func timeoutError(write bool) error {
	return &provider.Reason{Code: provider.CodeUnreachable, Transient: true, InDoubt: write, Text: "no answer"}
}

func (e *dnsClient) Read(ctx context.Context, _ rota.Name, keys []rota.Key) (out provider.Reading, err error) {
	d := e.w.dns
	err = e.w.net.Call(ctx, e.from, "dns", func(context.Context) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if time.Now().Before(d.dark) {
			return errSilence
		}
		for _, k := range keys {
			if s, ok := d.zone[k]; ok {
				s.Data = slices.Clone(s.Data)
				out.Sets = append(out.Sets, s)
			}
		}
		return nil
	})
	if err != nil {
		return provider.Reading{}, timeoutError(false)
	}
	return out, nil
}

// Capabilities returns those of a server that checks each message.
func (e *dnsClient) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Atomic: true}
}

func (e *dnsClient) Write(ctx context.Context, b provider.Batch) (int, error) {
	d := e.w.dns
	term, _ := ctx.Value(termKey{}).(uint64)
	var moved bool
	err := e.w.net.Call(ctx, e.from, "dns", func(context.Context) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		switch {
		case time.Now().Before(d.dark):
			return errSilence
		case d.delayedWrites > 0:
			d.delayedWrites--
			late := time.Duration(1+d.rnd.IntN(40)) * time.Second
			d.pending.Go(func() {
				time.Sleep(late)
				d.mu.Lock()
				defer d.mu.Unlock()
				_ = d.apply(e.from, term, b)
			})
			return errSilence
		}
		err := d.apply(e.from, term, b)
		if d.lostAnswers > 0 {
			d.lostAnswers--
			return errSilence
		}
		moved = errors.Is(err, provider.ErrChanged)
		return err
	})
	switch {
	case moved:
		return len(b.Changes), provider.ErrChanged
	case err != nil:
		return len(b.Changes), timeoutError(true)
	}
	return len(b.Changes), nil
}

// apply applies a write completely or refuses it, and records violated rules. d.mu is held.
func (d *dnsServer) apply(from string, term uint64, b provider.Batch) error {
	changes := append([]rota.Change{b.Fence}, b.Changes...)
	if d.w.flaw != noFence {
		for _, c := range changes {
			if !slices.Equal(d.zone[c.Key()].Data, c.Old.Data) {
				d.w.record("%s is refused in term %d: %v", from, term, changes)
				return provider.ErrChanged
			}
		}
	}
	was, _ := provider.ParseFence(d.zone[provider.FenceKey(zoneName)])
	is, err := provider.ParseFence(b.Fence.New)
	gives := len(b.Fence.New.Data) == 0 && len(b.Changes) == 0
	if err != nil && !gives {
		d.w.violated("%s wrote a fence that cannot be read: %v", from, err)
	}
	if d.released && !d.takingBack {
		d.w.violated("%s wrote in term %d to a zone that was released: %v", from, term, changes)
	}
	d.released = gives || is.Offer != ""
	if is.Epoch < was.Epoch && !gives {
		d.w.violated("%s took the fence back from epoch %d to %d", from, was.Epoch, is.Epoch)
	}
	if term < d.term {
		d.w.violated("%s wrote as leader of term %d after the leader of term %d had: %v", from, term, d.term, b.Changes)
	}
	d.term = max(d.term, term)
	d.w.record("%s writes in term %d: %v", from, term, changes)
	for _, c := range changes {
		if len(c.New.Data) == 0 {
			delete(d.zone, c.Key())
		} else {
			d.zone[c.Key()] = c.New
		}
		if c.Key() == provider.FenceKey(zoneName) {
			continue
		}
		if len(c.New.Data) == 0 {
			d.w.violated("%s emptied %v", from, c.Key())
		}
		for _, x := range c.New.Data {
			if !configured(c.New.Name, x) {
				d.w.violated("%s published %s at %s", from, x, c.New.Name)
			}
		}
	}
	return nil
}

func configured(n rota.Name, address string) bool {
	for _, v := range spec(1, noBrokenRule).Services {
		if v.Name == n {
			return slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address.String() == address })
		}
	}
	return false
}

func (d *dnsServer) set(f func(*dnsServer)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(d)
}
