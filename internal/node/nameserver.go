package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
)

// nameserverZones returns the zones of rota's own name server.
func nameserverZones(d *config.DNS) []nameserver.Zone {
	if d == nil {
		return nil
	}
	out := make([]nameserver.Zone, len(d.Zones))
	for i, z := range d.Zones {
		out[i] = nameserver.Zone{Name: z.Name, SOA: z.SOA(), Records: z.Answers()}
	}
	return out
}

func nameserverGuards(d *config.DNS) nameserver.Guards {
	if d == nil {
		return nameserver.Guards{}
	}
	return nameserver.Guards{PerSecond: d.RateLimit.PerSecond, Slip: d.RateLimit.Slip, NoCookies: d.NoCookies, Exempt: d.ExemptClients}
}

// mergeZones returns next, together with the static names that only old has.
func mergeZones(old, next []nameserver.Zone) []nameserver.Zone {
	both := slices.Clone(next)
	for _, was := range old {
		i := slices.IndexFunc(both, func(z nameserver.Zone) bool { return z.Name == was.Name })
		if i < 0 {
			both = append(both, was)
			continue
		}
		ofZone := func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeNS && rr.Header().Name == was.Name.String() }
		names := map[string]bool{}
		for _, rr := range both[i].Records {
			names[rr.Header().Name] = names[rr.Header().Name] || !ofZone(rr)
		}
		both[i].Records = slices.Clone(both[i].Records)
		for _, rr := range was.Records {
			if !names[rr.Header().Name] && !ofZone(rr) {
				both[i].Records = append(both[i].Records, rr)
			}
		}
	}
	return both
}

// newServiceWait is how long queries wait after a start if the state on disk does not have all configured services.
const newServiceWait = time.Second

// runNameServer starts the name server. Resolvers keep an answer that a name does not exist, so it must not be given too
// early. A node without any state does not answer until it has one. A node with new services waits for newServiceWait,
// but not longer, since there may be no leader. A node that has just joined waits until it has all events, because the
// older ones are outdated.
func (n *Node) runNameServer(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-n.raft.CaughtUp():
	}
	enough := time.NewTimer(newServiceWait)
	defer enough.Stop()
	late := false
	for ctx.Err() == nil {
		changed := n.raft.Changed()
		st := n.raft.State()
		if n.hasAllServices(st) || late && st.CountServices() > 0 {
			break
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(newServiceWait): // a Kubernetes cluster without Services changes no state
		case <-enough.C:
			late = true
		}
	}
	n.dns.Refresh()
	var storing sync.WaitGroup
	defer storing.Wait()
	if ctx.Err() == nil {
		storing.Go(func() { n.storeAnswers(ctx) })
	}
	return n.dns.Run(ctx)
}

// refreshAnswers lets the name server answer from each new state.
func (n *Node) refreshAnswers(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := n.raft.Changed()
		n.dns.Refresh()
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
	return nil
}

// hasAllServices reports whether the state has all configured services, and those of the Kubernetes clusters.
func (n *Node) hasAllServices(st *rota.State) bool {
	now := n.current.Load()
	return now.cfg.IsIn(st) && now.kubernetes.unread(st) == ""
}
