package node

import (
	"cmp"
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/geo"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// openNameServer binds the sockets of rota's own name server. node is as in state.NodeZones. doubts, after and network may be nil.
func openNameServer(d *config.DNS, node string, st func() *state.State, doubts *nameserver.Doubts, keys *zonekeys.Store, after *Restart, network sockets.Network, log *slog.Logger) (*nameserver.Server, error) {
	after = cmp.Or(after, new(Restart))
	s, err := nameserver.New(nameserver.Options{
		Node: node, Listen: d.Listen, Zones: nameserverZones(d), Guards: nameserverGuards(d), ECS: d.ECS, State: func() *state.State { return keys.Answered(node, st()) },
		Doubts:      doubts,
		PrivateKeys: keys.Signer, Encrypted: encryptedListeners(d), Interim: after.interim, Sockets: after.sockets, Network: network, Log: log.With("component", "nameserver"),
	})
	if err == nil {
		s.Transfers.SetRules(transferRules(d))
		setUpdateAccess(s, d)
		err = s.Listen()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// reconfigureNameServer applies everything of the dns block that needs no restart.
func reconfigureNameServer(s *nameserver.Server, database *geo.File, d *config.DNS) {
	s.SetZones(nameserverZones(d))
	s.SetGuards(nameserverGuards(d))
	s.SetECS(d.ECS)
	s.Transfers.SetRules(transferRules(d))
	database.Use(d.GeoIP)
}

// locationsFile has the last good database of dns.geoip.
const locationsFile = "locations"

// openGeoIP passes the database to set before it returns, so that the first answers are right. A file that cannot be used does not stop a node: clients
// are better off at a distant site than without an answer.
func openGeoIP(cfg *config.Config, log *slog.Logger, set func(*clients.Locations)) *geo.File {
	return geo.Open(cfg.DNS.GeoIP, geo.Options{Stored: filepath.Join(cfg.Node.DataDir, locationsFile), Changed: set, Log: log.With("component", "geoip")})
}

// watchGeoIP returns the part that notices a new database. A stop does not wait until a large one is read.
func watchGeoIP(f *geo.File) func(context.Context) error {
	return func(ctx context.Context) error { return lifecycle.RunDetached(ctx, func() { f.Watch(ctx) }) }
}

// nameserverZones returns the zones of rota's own name server.
func nameserverZones(d *config.DNS) []nameserver.Zone {
	if d == nil {
		return nil
	}
	out := make([]nameserver.Zone, len(d.Zones))
	for i, z := range d.Zones {
		out[i] = nameserver.Zone{Name: z.Name, SOA: z.SOA(), Records: z.Answers(), Hash: d.Packed[i].Hash}
	}
	return out
}

func encryptedListeners(d *config.DNS) (out []nameserver.Encrypted) {
	for _, e := range []*config.Encrypted{d.DoT, d.DoH} {
		if e != nil {
			out = append(out, nameserver.Encrypted(*e))
		}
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
				both[i].Records, both[i].Hash = append(both[i].Records, rr), ""
			}
		}
	}
	return both
}

// answerer runs a node's name server, and stores its answers for the next start.
type answerer struct {
	log              *slog.Logger
	journal          string        // path of answersFile; empty: the answers are not stored
	waitForFile      time.Duration // see newServiceWait
	events           eventLog
	dns              *nameserver.Server
	current          *currentConfig
	zones            configfile.Zones
	decisionsChanged *lifecycle.Signal
	local            *localDecider
	surge            *surge
	unread           func(*state.State) string // see discovery.unread
}

// newServiceWait is how long queries wait after a start if the state on disk does not have all configured services.
const newServiceWait = time.Second

// run starts the name server. Resolvers keep an answer that a name does not exist, so it must not be given too
// early. A node without any state does not answer until it has one. A node with new services or records waits for newServiceWait,
// but not longer, since there may be no leader. A node that has just joined waits until it has all events, because the
// older ones are outdated.
func (a *answerer) run(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-a.events.CaughtUp():
	}
	enough := time.NewTimer(a.waitForFile)
	defer enough.Stop()
	late := false
	for ctx.Err() == nil {
		changed := a.events.Changed()
		st := a.events.State()
		if a.hasAllServices(st) && (late || a.zones.AreIn(st, a.current.config())) || late && st.ServiceList().Len() > 0 {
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
	a.dns.RefreshForStart()
	if ctx.Err() != nil || a.journal == "" {
		return a.dns.Run(ctx) // it also closes the sockets
	}
	// The server answers until the last change is stored.
	ctx, stopStoring := context.WithCancel(ctx)
	answering, stopAnswering := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer stopAnswering()
		a.storeZones(ctx)
	}()
	err := a.dns.Run(answering)
	stopStoring()
	<-answering.Done()
	return err
}

// refreshAnswers lets the name server answer from each new state.
func (a *answerer) refreshAnswers(ctx context.Context) error {
	for decided := a.local.changed.Wait(); ; {
		applied := a.events.Changed()
		a.dns.Refresh()
		select {
		case <-ctx.Done():
			return nil
		case <-applied:
		case <-decided:
			decided = a.local.changed.Wait()
			a.decisionsChanged.Fire()
		}
	}
}

// hasAllServices reports whether the state has all configured services, and those of the Kubernetes clusters.
func (a *answerer) hasAllServices(st *state.State) bool {
	return a.current.config().IsIn(st) && a.unread(st) == ""
}

func transferRules(d *config.DNS) map[rota.Name]nameserver.TransferRule {
	out := map[rota.Name]nameserver.TransferRule{}
	for _, z := range d.Zones {
		if t := z.Transfer; t != nil {
			out[z.Name] = nameserver.TransferRule{Key: t.Key, Clients: t.Clients(), Notify: t.Notify}
		}
	}
	return out
}

const (
	compareSerialsEvery = 2 * time.Second
	raiseSerialEvery    = time.Hour // at most: a secondary that signs the zone itself, or has a second primary, is ahead again and again
)

// raiseSerials gives a zone a serial above that of a secondary which stays ahead, as after a return to an older state. It runs until ctx ends.
func raiseSerials(ctx context.Context, committed func() *state.State, secondaries func() []nameserver.SecondaryStatus,
	order func(context.Context, state.Event) (state.Event, error),
) error {
	type secondary struct {
		zone    rota.Name
		address string
	}
	raised := map[secondary]time.Time{}
	for clock.Pause(ctx, clock.Aligned(compareSerialsEvery), nil) == nil {
		for _, s := range secondaries() {
			seen := state.ZoneSerial{Zone: s.Zone, Serial: s.Serial}
			if !s.Ahead || !committed().CanPassSerial(seen) {
				continue
			}
			if id := (secondary{s.Zone, s.Addr.String()}); time.Since(raised[id]) > raiseSerialEvery {
				if _, err := order(ctx, state.Event{Kind: state.EventSerial, Reason: "secondary " + id.address + " has it", Serial: &seen}); err != nil {
					break // the secondary is reported as stuck until a later try succeeds
				}
				raised[id] = time.Now()
			}
		}
	}
	return nil
}
