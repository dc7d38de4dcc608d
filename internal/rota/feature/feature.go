// Package feature says what came with each format of events after the first.
//
// All nodes of a cluster must get the same state from an event, and an older node would ignore fields that it does not know.
// So each leader says in its first event which format all nodes support. Events of newer formats are refused until then,
// and the old rules apply. They also apply when an old log is read, so no rule of a released format may change.
//
// For a new kind of event, a new field that State.Apply uses, or a changed rule of State.Apply: increase rota.NewestFormat
// if that format is released, and add the change here.
package feature

// Feature is a rule that nodes follow only if all of them know it. Its value is the first format that has it.
type Feature int

// In reports whether a format has the feature.
func (f Feature) In(format int) bool { return format >= int(f) }

// Format 2 also has:
//   - Event.Author and Event.Guarded: several people can have overrides of one endpoint, and an override may be refused
//   - an endpoint that a person drains serves if it is up and no other is
//   - Check.PathFrom, DataFrom and SendFrom, and Header.From: parts of a request from files or variables
//   - RegisterTemplate.Agents: which hosts may register themselves
//   - EventAuthority: changes of the trusted root certificates
const (
	MemberKeys Feature = 2 // EventJoin and Event.Keys: certificates of replaced joins and of removed nodes are recognized
)

// Format 3 also has Check.AcceptRefused.
const (
	Discovery Feature = 3 // EventDiscover and Service.SameAs: services that sources find, with several names
)

// Format 4 also has:
//   - EventTold: what receivers of notifications know
//   - EventResolve and Service.ByName: endpoints by host name
//   - Discovered.Leave: services that files name
//   - Check.BodyNot, Greeting and ProxyProtocol
//   - Policy.Families: one priority for both address families
const (
	FallbackForBothFamilies Feature = 4 // a family without an endpoint that is up gets no fallback while the other serves
	PlannedMaintenance      Feature = 4 // Spec.Maintenance and Event.Planned
	SerialPerZone           Feature = 4 // State.ZoneSerial
	UnmanagedRecords        Feature = 4 // records of removed services are remembered; VerbRemove and VerbKeep
)

// Format 5.
const (
	SpecEdits Feature = 5 // Event.Edit has only what changed in a configuration, and only changed services are decided again
)

// Format 6 has the same events as format 5.
const (
	CompactReports Feature = 6 // all nodes read reportwire.Compact
)

// Format 7 also has:
//   - EventDNSSEC
//   - Check.Source, Upgrade, SendHex, ExpectHex and StartTLS; KindUDP; WantOneOf
//   - Endpoint.Conditions; Service.Namespace, Shared and RemovalDelay
//   - Window.TimeZone and Shifts, and SERVICE/HOST in its patterns
//   - Spec.Sites, Policy.Place and Stay, Verdict.UnreachableFrom; PickSticky; Endpoint.Alias
const (
	LostSites              Feature = 7 // Verdict.Unreachable; what is lost with its site counts against no limit
	WrittenKeys            Feature = 7 // Safety.FailOpenBelowSet and MaxChangeSet
	AnswerBeforeFailures   Feature = 7 // when no endpoint is up, the answer from before the first failure is kept
	ReplacedEndpointsServe Feature = 7 // removed endpoints serve until a new one is up
	GrowingDelay           Feature = 7 // min_hold grows with repeated failures, and counts for whole priorities
	SlowStartAfterFailover Feature = 7 // slow start also applies between priorities
	ShortWarmUp            Feature = 7 // a warm-up waits for three probes at most, and a fallback waits for it
	ProvenFallback         Feature = 7 // a fallback or an empty answer needs verdicts on all endpoints
	ManualFailback         Feature = 7 // EventFailback and Policy.Failback; Policy.ExpectUp
	Load                   Feature = 7 // EventLoad, and load in reports
	AddedServices          Feature = 7 // EventService, Event.Added and Spec.Offer: what requests to the API add
	DynamicUpdates         Feature = 7 // EventUpdate and Event.Updated: records from UPDATE messages
	SourceInputs           Feature = 7 // Discovered.Inputs: which discover blocks, files and SRV records are in force
	StackedOverrides       Feature = 7 // a weaker override does not replace a stricter one of its author; Override.Match
	DerivedRecords         Feature = 7 // Service.Records
	RecordVariants         Feature = 7 // a name can have several RRsets of one type at a provider
	StaticZones            Feature = 7 // Event.Zones and SharedZones
)

// Format 8 also has Policy.WithoutLeader and Conditions.NameFails.
const (
	DynamicQuorum       Feature = 8 // Quorum.Dynamic and Written
	OverrideEnds        Feature = 8 // Event.Ends
	LeaderConfirms      Feature = 8 // the leader answers a node that has decided alone
	SigningHolds        Feature = 8 // SignedZone.Hold, GiveUp and Others, and ZoneKey.NoDS; a zone that returns is still signed
	WholeBackups        Feature = 8 // Event.Backup
	ZoneFileSerials     Feature = 8 // NodeZones.Serials
	FailingNames        Feature = 8 // ResolvedName.Failing
	SitesLostByErrors   Feature = 8 // a site that answers with errors can be lost
	DrainedAgainstPanic Feature = 8 // a drained endpoint that is up counts against a panic
	HoldForBothFamilies Feature = 8 // a manual failback also holds the endpoints of a family that has no standby
	SeveralSpills       Feature = 8 // a place can spill to several sites
	LeastLoaded         Feature = 8 // load chooses the addresses for a DNS without weights
	StickySites         Feature = 8 // a sticky client gets both families at one site
	WiderPlaces         Feature = 8 // clients whose sites a service lacks belong to the next wider entry
	EarlierLossesStay   Feature = 8 // endpoints that were unreachable before the others failed stay out when none is up
)

// Format 9 also has:
//   - Endpoint.Flattened and MonitorName, Use.Monitor and MonitorName, and Endpoint.Monitor beside Alias
//   - SRVRecord.Domain and ToHosts
//   - Instruction.Replace
const (
	NamesFailAsOne       Feature = 9 // the failed addresses of a host name count as one for fail_open_below
	MonitoredAliases     Feature = 9 // the overrides of an alias move between its addresses and its placeholder
	SameHostsInFamilies  Feature = 9 // Policy.Answers keeps the IPv6 addresses of the hosts whose IPv4 addresses it keeps
	LastingHolds         Feature = 9 // the hold of a manual failback outlasts drains, and counts for both families with places and aliases; EventHold
	TakeOver             Feature = 9 // a request may define a service that the file still has
	SpillAmongEquals     Feature = 9 // a place can spill to some of the sites that serve it together
	LateOrders           Feature = 9 // Event.Given, Failovers and Following: an order does not undo a later one
	SerialsAfterRollback Feature = 9 // EventSerial; a new leader adds the time since the last event to a serial that is far ahead of the clock
	TellsOfCopy          Feature = 9 // a node tells the leader whether it still decides alone
)

// Format 10 also has Service.AcceptRisks, Endpoint.State and Check.UnknownIfSilent.
const (
	ObjectWeights  Feature = 10 // WeightOfLabel
	Disputes       Feature = 10 // Verdict.Disputed
	Shifts         Feature = 10 // EventShift
	StrictFailback Feature = 10 // FailbackStrict; the state notes when a manual failback has ended without a person
)

// Format 11.
const (
	WithdrawnFailures Feature = 11 // Verdict.Withdrawn
	StartingServers   Feature = 11 // Verdict.Starting
	PanicKnowsShifts  Feature = 11 // the last good answer of a panic is the answer that a shift of 100 % gave to clients
	SharedShiftEnds   Feature = 11 // Failover.EndedShift: a shift that a node has ended alone ends in the whole cluster
	KeptHolds         Feature = 11 // the hold of a manual failback outlasts the absence of its endpoints and of its service
	ProxyActors       Feature = 11 // a shift, a freeze and an instruction keep their author without state.ProxyActor
)
