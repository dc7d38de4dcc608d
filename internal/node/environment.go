package node

import (
	"context"
	"net/netip"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/chance"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/sockets"
	"github.com/rota-dns/rota/internal/witness"
)

// environment connects a node with the world outside. Tests in virtual time replace it, since real connections would
// not follow their clock.
type environment struct {
	network    sockets.Network                                                            // for the cluster port, the API, the name server and probes; nil: that of the operating system
	reap       func(context.Context) error                                                // reaps orphaned processes, for which it waits for signals
	nodes      func(*membership.Network) *cluster.Network                                 // connects to other nodes
	backend    func(config.Publisher, provider.ServiceStatuses) (provider.Backend, error) // connects to the DNS of a publisher
	lookup     discover.Lookup                                                            // finds the addresses of host names
	addresses  func(*config.Config) []netip.Addr                                          // lists the addresses of this machine
	exchange   witness.Exchange                                                           // asks name servers as any client does; nil: over the network
	sender     func(settings.Receiver, notify.Run) notify.Sender                          // connects to a receiver of notifications
	disk       func(cluster.Store) cluster.Store                                          // see cluster.Options.Disk
	kubernetes kube.API                                                                   // has the Lease; nil: the API server of the pod
	restart    *Restart                                                                   // nil: the node takes over nothing, and cannot be replaced
	jitter     chance.Seed                                                                // of probes, and of queries to name servers; 0: random
}

var realEnvironment = environment{
	reap: process.ReapOrphans, nodes: (*membership.Network).Options, backend: build.BackendOf, sender: notify.NewSender, lookup: new(discover.Resolver).Lookup,
	addresses: evidence.MachineAddresses,
}
