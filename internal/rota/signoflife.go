package rota

import (
	"net/netip"
	"time"
)

// SignOfLife is an address that this node finds down, and that the other of two nodes has written to a DNS while neither
// had a leader. It proves that the other node was running at that time, and that it found the address up.
type SignOfLife struct {
	Address netip.Addr
	Site    string    // of the endpoint; empty: it has none
	Seen    time.Time // when this node read the record
	Until   time.Time // the address counts as up until then
}
