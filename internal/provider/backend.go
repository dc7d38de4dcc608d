package provider

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// NotesOf returns notes of a backend about a zone, for the operator. It sends no request.
func NotesOf(b any, zone rota.Name) []string {
	if n, ok := b.(interface{ Notes(rota.Name) []string }); ok {
		return n.Notes(zone)
	}
	return nil
}

// FixedSerial describes a zone whose SOA serial stays the same when rota writes. Its secondaries then transfer no
// change, whereas servers that share a database need no serial.
type FixedSerial struct {
	Cure      string // the cause, and how to end it; empty: the serial grows, or the backend cannot tell
	IsPrimary bool   // the zone is set up to have secondaries
}

// FixedSerialText describes a FixedSerial, after the name of its zone.
const FixedSerialText = "its SOA serial stays the same when rota writes, so its secondaries do not transfer the changes"

// FixedSerialOf returns what the last Read has shown about the serial of a zone. It sends no request.
func FixedSerialOf(b any, zone rota.Name) FixedSerial {
	if s, ok := b.(interface{ FixedSerial(rota.Name) FixedSerial }); ok {
		return s.FixedSerial(zone)
	}
	return FixedSerial{}
}

// Backend reads from and writes to one DNS. Its methods may be called at the same time for different zones; for one
// zone the Publisher calls Read and Write one after the other.
//
// No method tries again by itself, except to send a packet again: the Publisher decides when to try again. Each
// method has a time limit of its own. When ctx ends it returns at once, unless a name would then be left without
// records. ctx also has the Urgency of the call. Errors are a *Reason if the cause is known; Write can also return
// ErrChanged.
type Backend interface {
	// Zone returns the zone of a name, which is the longest one that matches label by label. ctx may have a Writer.
	Zone(ctx context.Context, name rota.Name) (rota.Name, error)

	// Read returns the present RRsets of the keys. A Read that starts after a Write has returned sees that write. If one RRset cannot be
	// read, Read returns an error: an RRset that was not read is unknown, not empty.
	Read(ctx context.Context, zone rota.Name, keys []rota.Key) (Reading, error)

	// Write applies b.Fence and the first n of b.Changes in one transaction, and returns n. If n is less than len(b.Changes), the others
	// did not fit or were interrupted; the changes of one name always stay together. The transaction is applied only if the zone still has every Old, also
	// that of the fence; TTLs are not compared. Otherwise nothing is applied and the error is ErrChanged. Each transaction replaces the
	// fence that it requires, so it is applied at most once, even if its message arrives several times.
	//
	// A nil error means that the DNS accepted the transaction. The caller still has to read the records again. A *Reason with InDoubt
	// means that the transaction may have been applied, or may still be applied later.
	Write(ctx context.Context, b Batch) (n int, err error)

	// Capabilities say what the backend can promise. They never change.
	Capabilities() Capabilities
}

// ComparingBackend is a Backend whose Write compares the records itself, so that an outdated write usually does not reach the DNS.
type ComparingBackend interface {
	// DelayedWrite compares now, and returns a function that sends the batch, as if the network had delayed it. The batch must fit into one write.
	DelayedWrite(ctx context.Context, b Batch) (send func(context.Context) error, err error)
}

// The usual time limits of a Backend.
const (
	WriteWithin = time.Minute      // of a Write
	ReadWithin  = 30 * time.Second // of a Read with all its requests
)

// Capabilities describe what one kind of DNS can do. The API shows them.
type Capabilities struct {
	Fence  FenceKind   `json:"fence"`             // who refuses a writer that is no longer the leader
	Atomic bool        `json:"atomic"`            // one Write applies all its changes or none; otherwise it adds records before it removes others, unless Unordered
	Batch  int         `json:"batch,omitempty"`   // maximum number of changes in one Write, except for one name that has more; 0: no limit
	MinTTL uint32      `json:"min_ttl,omitempty"` // seconds; lower TTLs are raised to this
	Types  []rota.Type `json:"types,omitempty"`   // record types that can be written; nil: all

	// Addresses limits the records of a name. The limit is configured, so a backend does not set it.
	Addresses AddressLimit `json:"-"`

	// Unordered means that a write is one request to a program that may remove records before it adds others.
	Unordered bool `json:"unordered,omitempty"`

	// RefusesStarInLabel means that the DNS takes the name *.example.org, but refuses a-*.example.org. Setting it renames
	// the ownership records of wildcards, so it must stay false for a DNS that may have accepted such a name.
	RefusesStarInLabel bool `json:"-"`

	// ReadsByScript means that a Read calls a script or webhook of the operator. rota does not know what that does or costs, so trials leave it out.
	ReadsByScript bool `json:"-"`

	// Routes means that the DNS is to answer by area and by weight: its RRsets may have rota.RRset.Variants.
	Routes bool `json:"routes,omitempty"`
	// RouteLimits is needed with Routes.
	RouteLimits *RouteLimits `json:"-"`
}

// RouteLimits belongs to the settings of a publisher, because simulations need it without a backend.
type RouteLimits = settings.RouteLimits

// FenceKind says who refuses a writer that is no longer the leader.
type FenceKind string

// The kinds of fences, strongest first.
const (
	FenceServer  FenceKind = "server"  // the DNS server, when it gets the write
	FenceCompare FenceKind = "compare" // only rota: it compares before each write and reads again after it, so a delayed request can do harm for a short time
)

// Takes reports whether records of a type can be written.
func (c Capabilities) Takes(t rota.Type) bool { return c.Types == nil || slices.Contains(c.Types, t) }

// Reading is the result of a Read. Sets has no entry for an RRset that does not exist. If a name has a CNAME, Sets
// has it, whatever type was asked for.
type Reading struct {
	Sets    []rota.RRset
	Blocked map[rota.Name]*Reason // names that cannot be written, such as names below a delegation
	NoAlias map[rota.Name]*Reason // names whose CNAME was asked for, and that could not get one; as far as is known
	AnyTTL  map[rota.Key]bool     // RRsets for which the DNS chooses the TTL
	Proxied map[rota.Name]bool    // all names of the zone that are answered with the addresses of the provider's proxy
	Listed  time.Time             // when the records were listed, if zones share their lists (rest.SharedList); otherwise zero
	Pending bool                  // Sets may show a write that the DNS undoes later
	Failed  *Reason               // why an accepted write has failed; only one Read returns it

	Unwritable []Unwritable // at the names that were asked for, as far as is known

	Protections Protections // of the whole zone, as far as is known
	MinTTL      uint32      // seconds; the zone's own minimum, which may exceed Capabilities.MinTTL; 0: none is known

	Routed []RoutedRRset // of the Blocked names that could be written without them

	Beside    []rota.RRset // TypesWithAddresses that the names have, and that were not asked for
	OnlyAsked bool         // each RRset needs a query, so Beside is unknown, and the zone may change between two queries
}

// TypesWithAddresses are the types that can stand beside each other and lead clients to an address.
var TypesWithAddresses = []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeHTTPS}

// Batch has the changes for one zone. Each key occurs once, and the changes of one name follow each other. A DNS
// without transactions applies them in this order.
type Batch struct {
	Zone    rota.Name
	Fence   rota.Change // of FenceKey(Zone), except in a write trial; New has no data if the zone is released
	Changes []rota.Change

	// Replaces has, by the key of a change, what of Reading.Routed is deleted together with it. Old does not have these records.
	Replaces map[rota.Key][]RoutedRRset `json:"-"`
	// Subject returns the name that a change belongs to: a record of ownership belongs to that of its RRset. Nil: each belongs to its own.
	Subject func(rota.Key) rota.Name `json:"-"`
	// Retires reports whether an RRset is removed for ever, and not because its endpoints are down. Nil: none is.
	Retires func(rota.Key) bool `json:"-"`
	// MayDiffer reports whether an RRset only has to exist, and need not have the data of its Old. A backend may ignore it.
	// Nil: every RRset must have that data.
	MayDiffer func(rota.Key) bool `json:"-"`
}

// EndsTrial reports whether the batch removes the fence of a write trial. Further records that a driver keeps for this fence go with it. Those
// of a zone's fence stay, to refuse delayed requests.
func (b Batch) EndsTrial() bool {
	return b.Fence.Key() != FenceKey(b.Zone) && len(b.Fence.New.Data) == 0
}

// BySubject returns the changes in groups that do not depend on each other.
func (b Batch) BySubject() [][]rota.Change {
	if b.Subject == nil {
		return slices.Collect(ByName(b.Changes))
	}
	return slices.Collect(GroupNeighbors(b.Changes, func(c rota.Change) rota.Name { return b.Subject(c.Key()) }))
}

// SplitRefused returns the changes that were written although some names were refused, and the group of each refusal.
func (b Batch) SplitRefused(refusals []*Reason) (written []rota.Change, refused map[*Reason][]rota.Change) {
	refused = map[*Reason][]rota.Change{}
	for _, group := range b.BySubject() {
		i := slices.IndexFunc(refusals, func(r *Reason) bool {
			return slices.ContainsFunc(group, func(c rota.Change) bool { return c.Key().Name == r.Name })
		})
		if i >= 0 {
			refused[refusals[i]] = group
		} else {
			written = append(written, group...)
		}
	}
	return written, refused
}

// SplitServices separates the changes of the refused names, together with those of the records that are derived from
// them, from the other changes.
func (b Batch) SplitServices(refusals []*Reason) (others, refused []rota.Change) {
	isRefused := make(map[rota.Name]bool, len(refusals))
	for _, r := range refusals {
		isRefused[r.Name] = true
	}
	for _, group := range b.BySubject() {
		if slices.ContainsFunc(group, func(c rota.Change) bool { return isRefused[c.Key().Name] || isRefused[c.DerivedFrom] }) {
			refused = append(refused, group...)
		} else {
			others = append(others, group...)
		}
	}
	return others, refused
}

// ErrChanged means that the fence or an RRset has changed since it was read. Nothing was written.
var ErrChanged = errors.New("the records have changed since they were read")

// ErrFenced means that another node of the same installation has taken the fence. This node must confirm that it
// still leads before it writes again.
var ErrFenced = errors.New("another leader has taken the zone's fence")

// Refusal returns a reason if a change has a record type that the DNS does not take.
func (c Capabilities) Refusal(zone rota.Name, changes []rota.Change) *Reason {
	for _, one := range changes {
		if t := one.Key().Type; !c.Takes(t) {
			return &Reason{
				Code: CodeUnsupported, Zone: zone, Name: one.Key().Name, Text: fmt.Sprintf("records of the type %s cannot be written there", Mnemonic(t)),
				Advice: "publish the service to a DNS that takes them",
			}
		}
	}
	return nil
}
