package discover

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// How long an address stays that the answers lack.
const (
	leastStay   = 10 * time.Minute
	longestStay = 24 * time.Hour
	stayFactor  = 3 // times the longest absence after which an address came back
	leastLacks  = 3 // answers without it, since a resolver that is silent for some time proves nothing
)

// maxRemembered limits how many addresses of one name are remembered.
const maxRemembered = 10 * rota.MaxResolved

// memory knows which addresses the answers for one host name had. Some name servers return another part of the addresses each time. So an address that an
// answer lacks is not gone yet: it stays for ten minutes, or three times as long as others were absent that came back, but at most for a day.
type memory struct {
	lacking map[netip.Addr]absence
	back    time.Duration // the longest absence after which an address came back
}

// absence says how long the answers have lacked an address. The zero value is for one that the last answer had.
type absence struct {
	since   time.Time
	answers int
}

// add notes an answer, and returns the addresses that the name has then, sorted. before are those that it had, which may be from another leader. Only
// addresses for which asked is true were asked for: a lookup may have failed for one family.
func (m *memory) add(now time.Time, answer, before []netip.Addr, asked func(netip.Addr) bool) []netip.Addr {
	if m.lacking == nil {
		m.lacking = map[netip.Addr]absence{}
	}
	for _, a := range before {
		if _, known := m.lacking[a]; !known {
			m.lacking[a] = absence{}
		}
	}
	for _, a := range answer {
		if x := m.lacking[a]; x.answers > 0 {
			m.back = max(m.back, now.Sub(x.since))
		}
		m.lacking[a] = absence{}
	}
	for a, x := range m.lacking {
		if !asked(a) || slices.Contains(answer, a) {
			continue
		}
		if x.answers == 0 {
			x.since = now
		}
		x.answers++
		m.lacking[a] = x
	}
	stay := min(max(leastStay, stayFactor*m.back), longestStay)
	var out []netip.Addr
	for a, x := range m.lacking {
		switch gone := now.Sub(x.since); {
		case x.answers == 0, slices.Contains(before, a) && (x.answers < leastLacks || gone < stay || !asked(a)):
			out = append(out, a)
		case gone > longestStay || len(m.lacking) > maxRemembered:
			delete(m.lacking, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	if len(out) > rota.MaxResolved {
		// Those that it had stay, so that the choice does not change with each answer.
		slices.SortStableFunc(out, func(a, b netip.Addr) int { return rank(before, a) - rank(before, b) })
		out = out[:rota.MaxResolved]
		slices.SortFunc(out, netip.Addr.Compare)
	}
	return out
}

// former returns those of the addresses that the last answer lacked.
func (m *memory) former(of []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(of), func(a netip.Addr) bool { return m.lacking[a].answers == 0 })
}

func rank(first []netip.Addr, a netip.Addr) int {
	if slices.Contains(first, a) {
		return 0
	}
	return 1
}
