package cluster

import (
	"bytes"
	"sync/atomic"

	"github.com/rota-dns/rota/internal/rota/state"
)

// ownEvent passes a large configuration from Append to the state machine of a single node. Decoding 100,000 services
// again would take seconds, during which a first start answers no query. The nodes of a cluster always decode, so that
// all of them apply exactly the same values.
type ownEvent struct {
	offered atomic.Pointer[encodedEvent] // nil: there is none
}

// encodedEvent is an event with the results of encodeEvent.
type encodedEvent struct {
	event state.Event
	frame []byte
	size  int
}

// offer keeps an event until it is applied, or until withdraw is called.
func (o *ownEvent) offer(x *encodedEvent) (withdraw func()) {
	o.offered.Store(x)
	return func() { o.offered.Store(nil) }
}

// decode is decodeEvent, but returns the offered event for its frame.
func (o *ownEvent) decode(frame []byte) (e state.Event, size int, err error) {
	if x := o.offered.Load(); x != nil && bytes.Equal(x.frame, frame) {
		o.offered.Store(nil)
		return x.event, x.size, nil
	}
	return decodeEvent(frame)
}
