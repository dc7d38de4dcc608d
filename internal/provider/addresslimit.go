package provider

import "github.com/rota-dns/rota/internal/rota"

// AddressLimit says how many addresses of one IP version a DNS takes at a name. A field that is 0 sets no limit.
type AddressLimit struct {
	AtAnyName int
	AtApex    int
}

// Of returns the limit for an RRset in a zone, or 0 if it has none.
func (l AddressLimit) Of(zone rota.Name, k rota.Key) int {
	switch {
	case k.Type != rota.TypeA && k.Type != rota.TypeAAAA:
		return 0
	case k.Name == zone && l.AtApex > 0:
		return l.AtApex
	}
	return l.AtAnyName
}

// Unwritable is a record that the DNS lacks, and that it is known to refuse.
type Unwritable struct {
	Key    rota.Key
	Data   string
	Reason *Reason
}
