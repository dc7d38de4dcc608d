package witness

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// ZoneStatus is the state of one subject.
type ZoneStatus struct {
	ProofZone                // its servers are sorted by address, its denials by name and type
	Name      rota.Name      // of the zone
	Denial    uint32         // seconds for which resolvers cache that a name does not exist; 0: unknown
	Visible   rota.Histogram // time from the decision until all servers showed it
	Trust     dnssec.Trust   // empty: rota does not sign it, or has not asked its parent yet
	Reach     Reach
}

func (z *zone) status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	out := ZoneStatus{Name: z.id.zone, Denial: z.negativeTTL(), Visible: z.took, Trust: z.parent.trust}
	out.Visible.Counts = slices.Clone(z.took.Counts)
	out.ProofZone = ProofZone{
		Publisher: z.id.publisher, Zone: z.id.zone.Short(), Findings: slices.Clone(z.findings), Blind: slices.Clone(z.delegation.Blind),
		Notes: slices.Clone(z.parent.notes), Pending: len(z.awaited()), Hidden: z.isHidden(),
	}
	if out.Hidden {
		out.Blind = append(out.Blind, HiddenText(out.Zone))
	}
	for _, f := range z.awaited() {
		if out.Oldest.IsZero() || f.heardAt.Before(out.Oldest) {
			out.Oldest = f.heardAt
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(z.tracked), compareKeys) {
		if d, ok := z.tracked[k].negativeCaching(time.Now()); ok {
			out.Denials = append(out.Denials, d)
		}
	}
	if z.searchError != "" {
		out.Blind = append(out.Blind, z.searchError)
	}
	v := view{servers: slices.SortedFunc(maps.Values(z.servers), func(a, b *serverState) int { return a.Addr.Compare(b.Addr) })}
	out.Reach = z.reach(v.servers)
	_, top := v.newest()
	if z.mayBeHidden() {
		v.hidden = z.publicServers()
	}
	for _, s := range v.servers {
		serial, known := s.lastSerial()
		x := ProofServer{
			Server: s.String(), Origin: s.Origin, State: ServerUnasked, Serial: serial, Asked: s.replies[UDP].At, RTT: s.replies[UDP].RTT,
		}
		udp, tcp := s.replies[UDP], s.replies[TCP]
		quiet := func(x *Reply) bool { return x.Trouble == Silent || x.Trouble == Blind }
		switch {
		case udp.At.IsZero():
		case slices.Contains(v.hidden, s):
			x.State = ServerBlind
		case s.mayBeOutOfReach():
			x.State = ServerBlind
			out.Blind = append(out.Blind, fmt.Sprintf("%s has never answered this node for the zone, so its state is unknown", s))
		case quiet(udp) && quiet(tcp) && (s.othersSilent || udp.Trouble == Blind && tcp.Trouble == Blind) && !z.foundSilent(s):
			x.State = ServerBlind
			x.Unanswered = udp.Trouble == Silent || tcp.Trouble == Silent
			out.Blind = append(out.Blind, fmt.Sprintf("no server answers over %s from here, so the state of %s is unknown", addressClasses[addressClass(s.Addr.Addr())], s))
		case udp.Trouble != "" && tcp.Trouble != "":
			x.State = ServerSilent
		case !known:
			x.State = ServerLame
		case serial != top:
			x.State = ServerBehind
		default:
			x.State = ServerInStep
		}
		out.Servers = append(out.Servers, x)
	}
	return out
}

// foundSilent reports whether it was reported that the server does not answer.
func (z *zone) foundSilent(s *serverState) bool {
	h := z.problems[problem{code: CodeLame, addr: s.Addr}]
	return h != nil && h.reported
}
