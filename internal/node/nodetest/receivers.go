package nodetest

import (
	"context"
	"net"
	"slices"

	"github.com/rota-dns/rota/internal/notify"
)

// sender connects a process with all receivers of notifications.
type sender struct{ from *Process }

// Send notes what the node tells a receiver.
func (s sender) Send(ctx context.Context, x notify.Message) (string, error) {
	if s.from.killed.Load() {
		return "", net.ErrClosed
	}
	m := s.from.node
	c := m.Cluster
	if c.Receiver != nil {
		if err := c.Receiver(ctx, m, x); err != nil {
			return "", err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.messages = append(c.messages, x)
	if x.AllClear {
		x.Title += " (all clear)"
	}
	c.told = append(c.told, m.Name+": "+x.Title)
	return "", nil
}

// Messages returns the notifications that receivers have accepted.
func (w *Machines) Messages() []notify.Message {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	return slices.Clone(w.messages)
}

// Told returns the titles of the Messages, each after the name of the node that sent it.
func (w *Machines) Told() []string {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	return slices.Clone(w.told)
}

// TakeTold returns Told, and forgets all messages.
func (w *Machines) TakeTold() []string {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	told := w.told
	w.messages, w.told = nil, nil
	return told
}
