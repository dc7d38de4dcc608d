package readiness

import (
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Facts is everything that the judge looks at. `rota doctor` gathers the facts once, and a running node keeps them
// current. The zero value of each piece of evidence means "not tried", so a forgotten fact is never taken as good news.
type Facts struct {
	Now   time.Time
	State *state.State // with the verdicts, the vantages and the quorum

	// Started is when the node began to wait for verdicts. It is zero for `rota doctor`, which waits for nothing.
	Started time.Time

	OldTTLs OldTTLs

	// Probe returns what this machine's probes of a target have seen. It may be nil.
	Probe func(rota.TargetID) Probe

	// IdlePattern says why this machine's file has switched off a pattern of a check, or returns "". It may be nil.
	IdlePattern func(service rota.Name, check *rota.Check) string

	// These say that the caller has made the trials of clientpath.go, and reports their results itself.
	PagesCompared bool // of the ComparedServers of each service
	HostsLookedUp bool // the CheckedHosts of each service

	Election Election
	Nodes    []Node // all nodes that are known, and at least this node
	// OtherNodesUnknown is set if the installation has or may have further nodes, about which nothing is known. That is
	// so for `rota doctor` with a raft configuration and no running node.
	OtherNodesUnknown bool
	Frozen            bool // this node alone is frozen; the freeze of the whole cluster is in State

	// SilentVantages names the nodes and agents that cast no vote now, and that the quorum counts nevertheless.
	SilentVantages []string

	// Publishers has the configured publishers, and rota's own name server under the name rota.Embedded.
	Publishers []Publisher
}

// Election says how a failed leader is replaced.
type Election int

// The kinds of elections.
const (
	SingleNode Election = iota // it is not replaced
	Raft                       // by a majority of the voters
	Lease                      // by Kubernetes, which also restarts the pod on another machine
)

// Evidence is the result of something that was tried, or that could not be tried.
type Evidence struct {
	Result Result // empty: NotTried
	Text   string // why it fails or was not tried, as a sentence without a final period; may quote the other side
	Cure   string // what helps, if it fails

	// Passing marks a failure that may end without an edit: by itself, when rota runs, or by a command such as `rota import`.
	// Its finding is then not marked as Never.
	Passing bool

	// MayBeIntended marks a failure of a delegation that a layout which rota cannot see would explain, such as split DNS
	// or a forwarded port. Its finding is a risk, so it pages nobody and can be accepted.
	MayBeIntended bool

	// Pending marks evidence that was not tried, but that a write will settle and that looks like a failure so far. For
	// example, a secondary lacks rota's first write, and may be either slow or cut off.
	Pending bool
}

// Probe is what the probes of one target have seen.
type Probe struct {
	Last rota.Observation // of the newest probe; its Status is Unknown if there was none

	// HTTPStatus is the status for which the newest probe has failed, or 0. It is also 0 for a gRPC check, whose
	// statuses have other meanings. It stays in this process: votes and events do not have it.
	HTTPStatus int

	// Redirect is the absolute URL to which the last successful probe was redirected, if the check accepted that
	// redirect as its result. If the check follows redirects, it is empty unless the last page is a login, which a
	// proxy may serve by itself.
	Redirect string

	// SawHTTPS says that a check of port 80 was redirected to https, and got a page or a further redirect there. Redirect
	// then describes that second response.
	SawHTTPS bool

	// PageWasSilent says that the https page behind a redirect has not answered. Only a single probe sets it.
	PageWasSilent bool

	// Unexamined says which part of the check the last successful probe could not apply, as a sentence without a final
	// period. An example is body_not with a page that is longer than max_body.
	Unexamined string

	// Certificate is from the last TLS handshake, also if the check refused it. It is zero if the check does not verify
	// certificates.
	Certificate Certificate
}

// Certificate describes the certificate of an endpoint. If an intermediate certificate that the chain needs ends
// earlier, the times are those of the intermediate certificate.
type Certificate struct {
	NotBefore, NotAfter time.Time
	Fault               CertificateFault
}

// CertificateFault says why a check refuses a certificate. The causes need different cures.
type CertificateFault uint8

// The faults of certificates.
const (
	CertificateAccepted CertificateFault = iota
	CertificateExpired
	CertificateNotYetValid
	CertificateWrongName
	CertificateSelfSigned
	CertificateUnknownIssuer // an intermediate certificate is missing, or the authority is private
	CertificateEndsTooSoon   // for cert_days of the check
	CertificateInvalid       // for another reason
)

// Node is one node of the installation.
type Node struct {
	Name     string
	Nonvoter bool // it never leads

	// Addresses has the addresses of the node's machine, without loopback and link-local addresses. It is empty if
	// they are unknown.
	Addresses []netip.Addr

	// Down is set if the node is known to be out of contact now.
	Down bool

	// Uplink says whether the node's check vantage.uplink has ever answered. It is nil if the node has no such check.
	Uplink *Evidence

	// Writes has the result of the node's own trial of each publisher, by the publisher's name. Holds needs an accepted
	// write, or a name server that has confirmed the right.
	Writes map[string]Evidence

	// UnwritableZones limits a failure in Writes to some zones, by the publisher's name. A name whose zone was not found
	// stands for that zone. Without an entry, the failure counts for all zones.
	UnwritableZones map[string][]rota.Name
}

// PublisherKind says where the DNS of a publisher runs.
type PublisherKind int

// The kinds of publishers.
const (
	Opaque        PublisherKind = iota // rota cannot know it, as with a script or a webhook
	Hosted                             // at a provider, or in Kubernetes, so no endpoint's failure affects it
	OwnServers                         // on the machines in Primaries
	OwnNameServer                      // on rota's nodes
)

// Publisher is a DNS in which rota publishes.
type Publisher struct {
	Name        string
	Kind        PublisherKind
	DryRun      bool
	WritesAlone bool   // it has without_leader: failover
	MinTTL      uint32 // seconds; shorter TTLs are raised to it

	WriteTime time.Duration // that a change may need, including the pause after the change before

	// ProxiesNew is as in settings.Proxying. It is nil if the publisher has no proxy.
	ProxiesNew func(nameIsProxied bool) bool

	// Primaries has the servers to which rota sends its changes, where they are the same for all zones. One of them is
	// enough. For a zone file, it has one server with the address 127.0.0.1.
	Primaries []Server

	// Zones has the zones that are known. A name belongs to the longest zone that contains it.
	Zones []Zone

	// Refused has the names that the publisher cannot write although it can write their zones, for example because a
	// CNAME is in the way. Only failures count.
	Refused map[rota.Name]Evidence

	// Unmanaged has the names that also have a record of this type, which leads clients to an address and which rota does
	// not change. An example is an AAAA record at a service with only IPv4 endpoints.
	Unmanaged map[rota.Name]rota.Type

	// Overwritten has the names whose records another program has changed again and again, and lately.
	Overwritten map[rota.Name]bool
}

// Server is a name server, or the server of an API.
type Server struct {
	Name string // host name; may be empty

	// Addresses is empty if the name could not be resolved. A loopback address stands for the machine of the node that
	// writes.
	Addresses []netip.Addr
}

// Zone is one zone of a publisher.
type Zone struct {
	Name rota.Name

	Primaries   []Server // if they differ from those of the publisher, for example because they come from the SOA record
	NameServers []Server // that clients ask; empty: unknown

	// Transferred is set for a zone of rota's own name server that has secondaries.
	Transferred bool

	// The texts of Delegation and Secondaries name the zone, because the judge shows them as they are.
	//
	// Delegation says whether the parent zone leads clients to servers that have what rota writes. With rota's own name
	// server, that includes whether rota listens on an address that the delegation names.
	Delegation Evidence

	// Secondaries says whether all name servers of the zone have the primary's serial. It holds if there is no secondary.
	Secondaries Evidence

	// Write is evidence for this zone only, in addition to Node.Writes. Only a failure counts: a refused trial write,
	// another installation that owns the zone, or a change that the publisher cannot plan.
	Write Evidence

	// FixedTTLs has the RRsets whose TTL the DNS chooses. At a publisher with a proxy, these are the proxied RRsets.
	FixedTTLs map[rota.Key]bool

	// MinTTL is the zone's own minimum in seconds, which may exceed that of the publisher. 0: none is known.
	MinTTL uint32

	// ChangedTTLs has the TTLs that the DNS has made of those that rota has written, if they differ.
	ChangedTTLs map[rota.Key]uint32
}
