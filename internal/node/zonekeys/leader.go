package zonekeys

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

const (
	lookEvery = time.Minute            // for another day, and other TTLs
	settleFor = 100 * time.Millisecond // after a step, so that most nodes have it when they are asked

	parentsAtOnce               = 8
	parentSoonest, parentLatest = 2 * time.Second, 5 * time.Minute
	parentIdle                  = time.Hour
)

// Leader takes the steps of all zones during one term.
type Leader struct {
	*Keeper
	Name    string // of this node
	Log     *slog.Logger
	Append  func(context.Context, state.Event) (state.Event, error)
	Parent  func(context.Context, rota.Name) dnssec.ParentView // asks now
	Lagging func(zone rota.Name, serial uint32) []string       // the secondaries that were not seen with this serial or a later one
	Frozen  func() bool                                        // this node alone

	asking  sync.WaitGroup
	turns   chan struct{} // has a value for each parent that is being asked
	arrived lifecycle.Signal

	// Only Run uses these.
	watches map[rota.Name]*watch
	made    map[rota.Name]dnssec.PublicKey // keys that the state does not have yet
}

// watch is what the leader knows about a zone while the same keys sign.
type watch struct {
	signing []dnssec.PublicKey
	serial  uint32 // the first that the leader saw with them

	version uint64 // the fields below begin anew with each
	since   time.Time
	askAt   time.Time              // when to ask the parent
	view    chan dnssec.ParentView // nil: the parent is not being asked
}

// Run runs until ctx ends.
func (l *Leader) Run(ctx context.Context) error {
	l.turns, l.watches, l.made = make(chan struct{}, parentsAtOnce), map[rota.Name]*watch{}, map[rota.Name]dnssec.PublicKey{}
	defer l.asking.Wait()
	for failed := false; ; {
		st, arrived := l.Source.State(), l.arrived.Wait()
		var due <-chan time.Time
		if len(st.Revision().Signed()) > 0 {
			l.heldSince(st) // before a step moves that time
			wait, err := l.step(ctx, st)
			if err != nil && !failed && ctx.Err() == nil && !errors.Is(err, dnssec.ErrKeysChanged) {
				l.Log.Warn("a change of DNSSEC keys or a renewal could not be stored; trying again", "err", err)
			}
			if failed = err != nil; failed {
				wait = tryAgainAfter
			}
			due = time.After(wait)
		}
		l.awaitChange(ctx, st.Revision().Signed(), due, arrived)
		if clock.Pause(ctx, settleFor, nil) != nil {
			return nil
		}
	}
}

// step appends the changes that are due, and returns when to look again.
func (l *Leader) step(ctx context.Context, st *state.State) (wait time.Duration, err error) {
	zones, ttls := st.Revision().Signed(), st.LargestTTLs()
	maps.DeleteFunc(l.watches, func(n rota.Name, w *watch) bool { return !slices.Equal(zones.Zone(n).Signing(), w.signing) })
	maps.DeleteFunc(l.made, func(n rota.Name, k dnssec.PublicKey) bool {
		return zones.Zone(n) == nil || slices.Contains(zones.Zone(n).PublicKeys(), k)
	})
	changed, err := l.addKeys(zones) // other steps go on without them
	nodes := l.askNodes(ctx, zones)
	added, wait := changed, lookEvery
	for _, z := range zones {
		if added.Zone(z.Name) != nil {
			continue
		}
		w := l.watches[z.Name]
		if w == nil {
			w = &watch{signing: z.Signing(), serial: st.ZoneSerial(z.Name)}
			l.watches[z.Name] = w
		}
		if w.version != z.Version {
			w.version, w.since, w.askAt, w.view = z.Version, time.Now(), time.Time{}, nil
		}
		f := dnssec.KeyFacts{
			Elapsed: time.Since(w.since), Now: time.Now(), Frozen: st.Frozen() != nil || l.Frozen(), TTL: ttls[z.Name], Parent: l.parentView(ctx, &z, w),
		}
		if z.Hold != "" { // never later: a forged answer could bring back a key that was stolen
			f.Found = l.namedBy(z.Name, f.Parent)
		}
		if nodes[z.Name] != nil {
			f.Nodes, f.Lagging, wait = nodes[z.Name], l.Lagging(z.Name, w.serial), 0
		}
		if z.Wait > 0 {
			wait = min(wait, z.Wait-f.Elapsed)
		}
		if w.view == nil {
			wait = min(wait, time.Until(w.askAt))
		}
		if next, due := z.Next(f); due {
			changed = append(changed, next)
		}
	}
	return max(wait, tryAgainAfter), errors.Join(err, l.order(ctx, zones, changed))
}

func (l *Leader) order(ctx context.Context, zones, changed dnssec.SignedZones) error {
	if len(changed) == 0 {
		return nil
	}
	if _, err := l.Append(ctx, state.Event{Kind: state.EventDNSSEC, Actor: l.Name, Signed: changed}); err != nil {
		clear(l.watches) // what a parent said is lost, so no wait may end by them
		return err
	}
	for _, z := range changed {
		if !slices.Equal(z.Keys, zones.Zone(z.Name).Keys) {
			l.Log.Info("the DNSSEC keys of a zone have changed", "zone", z.String())
		}
	}
	return nil
}

// addKeys returns the zones that need a key, with it. A key that is made here is on the disk before any event names it.
func (l *Leader) addKeys(zones dnssec.SignedZones) (out dnssec.SignedZones, err error) {
	for _, z := range zones {
		if !z.NeedsKey() {
			continue
		}
		made, wasMade := l.made[z.Name]
		switch configured, isConfigured := dnssec.ConfiguredKey(z.Policy); {
		case len(z.Keys) == 0 && !wasMade && len(l.has(z.Name)) > 0:
			z = z.WithFormerKeys(l.has(z.Name))
		case isConfigured:
			z = z.WithKey(configured)
		case z.Hold != "":
			continue
		case made.Algorithm == z.Policy.Algorithm:
			z = z.WithKey(made)
		default:
			k, err := generate(z.Policy.Algorithm)
			if err != nil {
				return nil, err
			}
			l.learn(k)
			z, l.made[z.Name] = z.WithKey(k.public), k.public
		}
		out = append(out, z)
	}
	if len(out) > 0 {
		if err := l.save(nil, out, nil); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// askNodes returns what all nodes say about the zones that wait for them, or that may have lost a key.
func (l *Leader) askNodes(ctx context.Context, zones dnssec.SignedZones) map[rota.Name][]dnssec.NodeKeys {
	all := append(l.Peers(), Peer{l.Name, func(_ context.Context, r Request) (Reply, error) { return l.Reply(r), nil }})
	out := map[rota.Name][]dnssec.NodeKeys{}
	for _, z := range zones {
		for _, p := range all {
			if z.AwaitsNodes() || slices.ContainsFunc(z.Signing(), l.lacks) {
				out[z.Name] = append(out[z.Name], dnssec.NodeKeys{Name: p.Name})
			}
		}
	}
	ask(ctx, all, Request{Zones: slices.Sorted(maps.Keys(out))}, func(i int, r Reply) {
		for zone, z := range r {
			if nodes := out[zone]; nodes != nil {
				nodes[i].Answered, nodes[i].Has, nodes[i].Signs = true, z.Has, z.Signs
			}
		}
	})
	return out
}

// parentView returns a view that has just arrived, or an empty one, and asks again when it is time. A settled zone's parent is asked, too: when a DS is
// removed, its TTL can no longer be seen.
func (l *Leader) parentView(ctx context.Context, z *dnssec.SignedZone, w *watch) (view dnssec.ParentView) {
	select {
	case view = <-w.view:
		pause := min(max(time.Since(w.since)/4, parentSoonest), parentLatest)
		if z.Settled() && z.DSTTL > 0 {
			pause = parentIdle
		}
		if left := z.Wait - time.Since(w.since); left > 0 { // a wait ends only with a new view
			pause = min(pause, left)
		}
		w.view, w.askAt = nil, time.Now().Add(pause)
	default:
	}
	if w.view == nil && !time.Now().Before(w.askAt) && (len(z.Signing()) > 0 || z.Hold != "") {
		result, zone := make(chan dnssec.ParentView, 1), z.Name
		w.view = result
		l.asking.Go(func() {
			select {
			case l.turns <- struct{}{}:
				result <- l.Parent(ctx, zone)
				<-l.turns
				l.arrived.Fire()
			case <-ctx.Done():
			}
		})
	}
	return view
}
