package state

import (
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/text"
)

// EventKind is the type of an event.
type EventKind string

// The kinds of events. Apply refuses kinds that it does not know.
const (
	EventSpec      EventKind = "spec"      // a configuration, or an edit of the one in force
	EventVerdicts  EventKind = "verdicts"  // verdicts that changed
	EventOverride  EventKind = "override"  // a person set overrides
	EventLift      EventKind = "lift"      // a person ended overrides
	EventTick      EventKind = "tick"      // a time came: overrides expire, min_hold ends
	EventSerial    EventKind = "serial"    // a secondary has a higher serial than its zone
	EventLead      EventKind = "lead"      // a node began to lead
	EventPublished EventKind = "published" // a publisher changed a DNS
	EventVantages  EventKind = "vantages"  // all vantages; the rest of the configuration stays
	EventNodes     EventKind = "nodes"     // nodes joined, left or changed their name
	EventRestore   EventKind = "restore"   // the state is replaced by a backup
	EventFreeze    EventKind = "freeze"    // a person stopped all automatic changes
	EventThaw      EventKind = "thaw"      // a person ended the freeze
	EventInstruct  EventKind = "instruct"  // a person gave an instruction to publishers

	EventRegister   EventKind = "register"   // hosts registered or renewed their lease
	EventDeregister EventKind = "deregister" // hosts left
	EventUpdate     EventKind = "update"     // a client sent an UPDATE message to the name server

	EventJoin      EventKind = "join"      // an agent joined with a join token
	EventAuthority EventKind = "authority" // a change of the trusted root certificates

	EventDiscover EventKind = "discover" // a source outside the configuration found, changed or lost services
	EventService  EventKind = "service"  // a request created, changed or deleted a service or an endpoint
	EventDNSSEC   EventKind = "dnssec"   // keys of zones took a step, or signatures are renewed
	EventTold     EventKind = "told"     // a receiver of notifications was told what is wrong
	EventResolve  EventKind = "resolve"  // host names of endpoints have other addresses
	EventFailback EventKind = "failback" // a person let services return to their best priority
	EventHold     EventKind = "hold"     // a node has failed over services with manual failback, ended shifts or followed promotions, and could not commit that
	EventShift    EventKind = "shift"    // a person began, changed or ended a shift
	EventLoad     EventKind = "load"     // shares or spills that follow the load have moved
)

// Known reports whether this version knows the kind.
func (k EventKind) Known() bool {
	switch k {
	case EventSpec, EventVerdicts, EventOverride, EventLift, EventTick, EventSerial, EventLead, EventPublished, EventUpdate, EventVantages, EventNodes, EventRestore,
		EventFreeze, EventThaw, EventInstruct, EventRegister, EventDeregister, EventJoin, EventAuthority, EventDiscover, EventTold, EventResolve,
		EventFailback, EventHold, EventLoad, EventService, EventDNSSEC, EventShift:
		return true
	}
	return false
}

// Event is the only thing that changes the State. It contains its time, so applying it again gives the same State.
type Event struct {
	Index     uint64            `json:"index"`        // position in the log; set by internal/cluster
	ID        string            `json:"id,omitempty"` // set by the sender, so that an event that is sent twice is applied once
	At        time.Time         `json:"at"`
	Kind      EventKind         `json:"kind"`
	Actor     string            `json:"actor,omitempty"`  // a node or a person
	Reason    string            `json:"reason,omitempty"` // for people
	Spec      *rota.Spec        `json:"spec,omitempty"`
	Edit      *SpecEdit         `json:"edit,omitempty"` // in place of Spec
	Verdicts  []rota.Verdict    `json:"verdicts,omitempty"`
	Overrides []rota.Override   `json:"overrides,omitempty"`
	Lift      []rota.EndpointID `json:"lift,omitempty"`
	Ends      []rota.Override   `json:"ends,omitempty"`    // of lift: it ends no others, so it may come late or twice; empty: no limit
	Author    string            `json:"author,omitempty"`  // of override and lift: whose overrides are replaced or ended; empty: those of all people
	Guarded   bool              `json:"guarded,omitempty"` // of override: refuse it (ErrHeld) if a service would lose its last serving address
	Planned   bool              `json:"planned,omitempty"` // of lift: no planned maintenance has the endpoints any more; otherwise a person ended them
	Lead      *Lead             `json:"lead,omitempty"`
	Published *Published        `json:"published,omitempty"`
	Vantages  []rota.Vantage    `json:"vantages,omitempty"`
	Nodes     []Node            `json:"nodes,omitempty"`
	Keys      []NodeKey         `json:"keys,omitempty"`    // new keys of nodes
	Removed   []Removed         `json:"removed,omitempty"` // from a backup
	Join      *Join             `json:"join,omitempty"`

	Given     time.Time  `json:"given,omitzero"`      // when a person gave the order or edited the file; it undoes no later one
	Requested time.Time  `json:"requested,omitzero"`  // since when a failback has waited for verdicts; only incidents use it
	Failovers []Failover `json:"failovers,omitempty"` // of hold; of failback: those that the person saw

	Following []Event `json:"following,omitempty" hidden:"true"` // later orders of the same node, which take effect with this one; no Record has them

	SecretTexts text.SecretTexts `json:"secret_texts,omitempty" hidden:"true"` // of spec and discover; no Record has them

	Backup *Snapshot `json:"backup,omitempty" hidden:"true"` // of restore, in place of its other fields; no Record has it

	Registrations []rota.Registration `json:"registrations,omitempty"` // of register, deregister and restore

	Added []AddedChange `json:"added,omitempty"` // of service and restore, sorted by name

	Update  *Update         `json:"update,omitempty"`
	Updated []UpdatedRecord `json:"updated,omitempty"` // of restore

	Zones       *NodeZones         `json:"zones,omitempty"`        // of spec, also without Spec and Edit
	Signed      dnssec.SignedZones `json:"signed,omitempty"`       // of dnssec: each replaces the zone with its Version
	SharedZones SharedZones        `json:"shared_zones,omitempty"` // of restore

	Authority   *Authority          `json:"authority,omitempty"`
	Discovered  *rota.Discovered    `json:"discovered,omitempty"`
	Instruction *Instruction        `json:"instruction,omitempty"`
	Told        *Told               `json:"told,omitempty"`
	Resolved    []rota.ResolvedName `json:"resolved,omitempty"`
	Failback    []rota.Name         `json:"failback,omitempty"`
	Shift       *rota.ShiftOrder    `json:"shift,omitempty"`
	Balances    []rota.Balance      `json:"balances,omitempty"`
	Frozen      *rota.Freeze        `json:"frozen,omitempty"`      // of restore: the freeze in the backup
	Instructed  []Instructed        `json:"instructed,omitempty"`  // of restore: the releases in the backup
	Serial      *ZoneSerial         `json:"serial,omitempty"`      // of a secondary
	LacksMarks  bool                `json:"lacks_marks,omitempty"` // of an old restore: the backup lacks the marks of services
}

// Lead is the leader and its term. Terms only grow.
type Lead struct {
	Node   string `json:"node"`
	Term   uint64 `json:"term"`
	Format int    `json:"format,omitempty"` // newest format that events may have from now on, see NewestFormat; 0 means 1

	// Downgrade is only in old data: a person had lowered the format. Apply does not use it.
	Downgrade bool `json:"downgrade,omitempty"`
}

// Published is one write of a publisher to one zone. The publisher has read the result.
type Published struct {
	Publisher string        `json:"publisher"`
	Zone      rota.Name     `json:"zone"`
	Epoch     uint64        `json:"epoch"` // of the fence record during the write
	Changes   []rota.Change `json:"changes"`
	Took      time.Duration `json:"took_ns"` // from the start of the round until the result was read
}

// ProxyActor begins the Actor of a person who has signed in through a proxy. The person's name follows.
const ProxyActor = "proxy:"

// orderedBy returns the name that a shift, a freeze or an instruction keeps. Like the author of an override, that name
// does not say how the person has signed in.
func (t *transaction) orderedBy(e Event) string {
	return text.CleanReason("%s", strings.TrimPrefix(e.Actor, ProxyActor))
}
