package rota

// NewestFormat is the newest format of events that this version writes and reads.
//
//	1  the first release
//	2  Event.Author and Event.Guarded: several people can have overrides of one endpoint, and an override may be refused;
//	   an endpoint that a person drains serves if it is up and no other is
//	   Check.PathFrom, DataFrom and SendFrom, and Header.From: vantages read parts of a request from files or variables
//	   RegisterTemplate.Agents: which hosts may register themselves
//	   EventJoin and Event.Keys: certificates of replaced joins and of removed nodes are recognized
//	   EventAuthority: changes of the trusted root certificates
//	3  EventDiscover and Service.SameAs: services that sources find, with several names
//	   Check.AcceptRefused
//	4  EventTold: what receivers of notifications know
//	   EventResolve and Service.ByName: endpoints by host name
//	   Discovered.Leave: services that files name
//	   Check.BodyNot, Greeting and ProxyProtocol
//	   Policy.Families: one priority for both address families
//	   with OnAllDownFallback, a family without an endpoint that is up has no address while the other family serves
//	   Spec.Maintenance and Event.Planned: planned maintenance, and who ended it
//	   State.ZoneSerial: a serial for each zone
//	   Publishing.Unmanaged: records of services that were removed from the configuration; VerbRemove and VerbKeep
//	5  a new configuration decides only services again that it changes
//	   Event.Edit: only what an edit of the configuration changed
//	6  the same events; all nodes read reports in the format ReportCompact
//	7  Verdict.Unreachable and lost sites; Safety.FailOpenBelowSet and MaxChangeSet
//	   the answer from before the trouble when no endpoint is up; removed endpoints serve until a new one is up
//	   a hold that grows; slow start between priorities; a shorter warm-up
//	   EventFailback and Policy.Failback; Policy.ExpectUp
//	   Check.Source, Upgrade, SendHex, ExpectHex and StartTLS; KindUDP; WantOneOf
//	   EventLoad; EventDNSSEC
//	   EventService, Event.Added and Spec.Offer: services and endpoints that requests add
//	   EventUpdate and Event.Updated: records from UPDATE messages
//	   Discovered.Inputs: which discover blocks and files with targets are in force
//	   Endpoint.Conditions; Service.Namespace, Shared and RemovalDelay
//	   Window.TimeZone and Shifts, and SERVICE/HOST in its patterns
//	   Override.Match; a weaker override does not replace a stricter one of its author, and is lifted first
//	   Spec.Sites, Policy.Place and Stay, Verdict.UnreachableFrom; PickSticky; Endpoint.Alias; Service.Records
//	   Event.Zones and SharedZones: static records
//	8  Quorum.Dynamic and Written; Policy.WithoutLeader; Event.Ends
//	   SignedZone.Hold, GiveUp and Others, and ZoneKey.NoDS; a zone that comes back without dnssec is still signed
//	   Event.Backup; NodeZones.Serials
//	   ResolvedName.Failing and Conditions.NameFails
//	   a site that answers with errors can be lost; a drained endpoint that is up counts against a panic;
//	   endpoints that were unreachable before the others failed stay out when none is up
//
// All nodes of a cluster must get the same state from an event, and an older node would ignore fields that it does not know. So each leader
// says in EventLead which format all nodes support, and events of newer formats are refused until then. Increase NewestFormat for each new
// kind of event, each new field that Apply uses, and each changed rule of Apply.
const NewestFormat = 8
