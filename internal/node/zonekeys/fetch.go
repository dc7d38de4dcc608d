package zonekeys

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Path is where members of the cluster POST a Request.
const Path = "/v1/zone-keys"

// MaxRequest limits a Request, in bytes.
const MaxRequest = 1 << 20

const (
	zonesPerRequest = 200
	askTimeout      = 3 * time.Second
	tryAgainAfter   = time.Second
)

// Request asks another node about its keys.
type Request struct {
	Zones   []rota.Name `json:"zones"`
	Private bool        `json:"private,omitempty"`
}

// Reply has the keys of the zones of a Request.
type Reply map[rota.Name]zoneReply

type zoneReply struct {
	Has     []dnssec.PublicKey `json:"has"` // as in dnssec.NodeKeys
	Signs   []dnssec.PublicKey `json:"signs"`
	Private []key              `json:"private,omitempty"`
}

// Source has the newest state.
type Source interface {
	State() *state.State
	Changed() <-chan struct{} // closed when State has another result
}

// Peer is another node.
type Peer struct {
	Name string
	Ask  func(context.Context, Request) (Reply, error)
}

// Keeper gets the keys that the state names into the Store of a node.
type Keeper struct {
	*Store
	Source  Source
	Peers   func() []Peer       // all other nodes
	Answers func() *state.State // returns the state that the name server answers from, after it has taken over the newest state and keys
}

// Reply answers a request. The caller has checked that it comes from a node that is a member.
func (k *Keeper) Reply(r Request) Reply {
	out, answered := Reply{}, k.Answers().Revision().Signed()
	for _, zone := range r.Zones {
		z := zoneReply{Has: k.has(zone), Signs: slices.DeleteFunc(answered.Zone(zone).Signing(), k.lacks)}
		for _, public := range k.signed().Zone(zone).PublicKeys() {
			if private, ok := k.find(public.Key); ok && r.Private {
				z.Private = append(z.Private, private)
			}
		}
		out[zone] = z
	}
	return out
}

func (k *Keeper) signed() dnssec.SignedZones { return k.Source.State().Revision().Signed() }

func (k *Keeper) lacks(public dnssec.PublicKey) bool { return !k.knows(public) }

// Run follows the state until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	for before := k.signed(); ctx.Err() == nil; {
		now := k.Source.State().Revision()
		lacking := k.fetch(ctx, now.Signed())
		err := k.save(before, now.Signed(), now.Zones()) // Troubles reports it
		if err == nil {
			before = now.Signed()
		}
		var again <-chan time.Time
		if lacking || err != nil {
			again = time.After(tryAgainAfter)
		}
		k.awaitChange(ctx, now.Signed(), again, nil)
	}
	return nil
}

// fetch looks for the keys that the node lacks, and reports whether there were any.
func (k *Keeper) fetch(ctx context.Context, zones dnssec.SignedZones) bool {
	var lacking []rota.Name
	for _, z := range zones {
		if k.readMissing(z) {
			lacking = append(lacking, z.Name)
		}
	}
	if len(zones) > 0 {
		k.Answers() // a file may have brought a key
	}
	if len(lacking) == 0 {
		return false
	}
	ask(ctx, k.Peers(), Request{lacking, true}, func(_ int, r Reply) {
		for _, z := range r {
			for _, private := range z.Private {
				k.learn(private)
			}
		}
		k.Answers() // at once: another node may not answer
	})
	return true
}

// ask asks all peers at the same time. got is called for each part of a reply, in the goroutine of its peer.
func ask(ctx context.Context, peers []Peer, r Request, got func(peer int, r Reply)) {
	var wg sync.WaitGroup
	for i, p := range peers {
		wg.Go(func() {
			for zones := range slices.Chunk(r.Zones, zonesPerRequest) {
				ctx, cancel := context.WithTimeout(ctx, askTimeout)
				reply, err := p.Ask(ctx, Request{zones, r.Private})
				cancel()
				if err != nil { // the status of the cluster says why
					return
				}
				got(i, reply)
			}
		})
	}
	wg.Wait()
}

// awaitChange waits for other zones than these, for one of the channels, or for the end of ctx.
func (k *Keeper) awaitChange(ctx context.Context, zones dnssec.SignedZones, due <-chan time.Time, wake <-chan struct{}) {
	for {
		changed := k.Source.Changed()
		if now := k.signed(); len(now) != len(zones) || len(now) > 0 && &now[0] != &zones[0] {
			return
		}
		select {
		case <-changed:
			continue
		case <-due:
		case <-wake:
		case <-ctx.Done():
		}
		return
	}
}
