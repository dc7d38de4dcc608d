package problem

import (
	"cmp"
	"iter"
	"slices"
	"time"
)

//go:generate go run ../../../tools/enum/main.go

// Kind says what a problem is about. Each kind also needs a row in kinds.
//
//rota:enum
type Kind string

const (
	// KindOutdated means that the state of this node may be old.
	KindOutdated Kind = "outdated"

	// KindUndecided means that nothing can be decided now.
	KindUndecided Kind = "undecided"

	// KindFrozen means that somebody has stopped all automatic changes, or those of one node. That is an outage if
	// another node reports a dead address in its answers.
	KindFrozen Kind = "frozen"

	// KindDown means that no endpoint of a service, or of one of its address families, is up, or that the service has
	// no endpoint.
	KindDown Kind = "down"

	// KindPanic means that too few endpoints of a service are up, so their health is ignored.
	KindPanic Kind = "panic"

	// KindDead means that clients get an address that fails its checks, although the service is neither down nor in
	// panic.
	KindDead Kind = "dead"

	// KindUnexpected means that more endpoints are up than expect_up allows.
	KindUnexpected Kind = "unexpected"

	// KindFailing means that a publisher cannot write.
	KindFailing Kind = "failing"

	// KindDiffers means that name servers do not answer what rota wants.
	KindDiffers Kind = "differs"

	// KindOverwritten means that within the last hour, rota has undone a change that somebody else made to its records.
	KindOverwritten Kind = "overwritten"

	// KindUnreachable means that a site is up but the vantages of another site cannot reach it, that the votes on an
	// endpoint are tied, or that two nodes have lost only their connection.
	KindUnreachable Kind = "unreachable"

	// KindDegraded means that some endpoints are down.
	KindDegraded Kind = "degraded"

	// KindHeld means that a safety limit delays a change, or that removed addresses serve because no new address is up.
	KindHeld Kind = "held"

	// KindFailback means that a better priority or a nearer site is up again, and waits for a person.
	KindFailback Kind = "failback"

	// KindReturned means that within the last hour, a manual failback has ended without a person because the standby
	// failed.
	KindReturned Kind = "returned"

	// KindAborted means that within the last hour, rota has ended a shift early, for example because a check of its
	// target failed.
	KindAborted Kind = "aborted"

	// KindUnrouted means that an address in Kubernetes has no route for /, although another address of the name has
	// such a route, and no HTTP check asks the first address.
	KindUnrouted Kind = "unrouted"

	// KindUnready means that something that the next failover needs does not work, or will soon stop working, and no
	// other problem shows that.
	KindUnready Kind = "unready"

	// KindSilent means that a vantage does not vote.
	KindSilent Kind = "silent"

	// KindNode means that anything else is wrong with a node, its GeoIP database, or the vantages of a site.
	KindNode Kind = "node"

	// KindWarmup means that there is no verdict yet.
	KindWarmup Kind = "warmup"

	// KindRemoved means that a service was removed from the configuration, and its records stay in another DNS.
	KindRemoved Kind = "removed"
)

// Traits is what all problems of one kind have in common.
type Traits struct {
	Kind  Kind
	Level Level // unless the code that finds a problem knows better
	Scope Scope // likewise; a problem that names services has ScopeServices

	// Rank compares the kinds that follow each other while the endpoints of one service fail: higher is worse. To
	// receivers of notifications they are one problem. It is 0 for all other kinds.
	Rank int

	// Patience is how long it must last before people are told. Short problems of some kinds are normal, for example while a machine restarts.
	Patience time.Duration

	On        []string // the words of notify.on that select it
	Word      string   // for lists; empty: Kind
	Title     string   // for the headline of a page
	Is, Was   string   // follow the subject in a notification; empty: Kind does
	InMemory  bool     // it is about a past event that only the process of the leader remembers
	FoundLate bool     // rota finds it only with its next request to the DNS, which may be minutes away
	Doubt     bool     // while it lasts, nobody can say that names work, or will after the next failure

	Handled    bool // rota still protects the clients without a person
	OfServices bool // the pages of the services show it, so it is never the heading of the cluster's page
}

// kinds has all kinds. Problems of the same level are listed in this order.
var kinds = []Traits{
	{
		Kind: KindOutdated, Level: LevelWarning, Scope: ScopeAll, On: []string{"undecided"}, Doubt: true,
		Title: "state unknown: this node is out of sync", Is: "may be outdated", Was: "may have been outdated",
	},
	{
		Kind: KindUndecided, Level: LevelWarning, Scope: ScopeAll, On: []string{"undecided"}, Doubt: true,
		Word: "no decision", Title: "state unknown: failover has stopped", Is: "cannot decide", Was: "could not decide",
	},
	{
		Kind: KindFrozen, Level: LevelWarning, Scope: ScopeAll, On: []string{"frozen"}, Doubt: true,
		Title: "failover is frozen",
	},
	{
		Kind: KindDown, Level: LevelOutage, Scope: ScopeServices, Rank: 3, On: []string{"service_down"},
		Title: "a service is down", Is: "is DOWN", Was: "was down",
		OfServices: true,
	},
	{
		Kind: KindPanic, Level: LevelOutage, Scope: ScopeServices, Rank: 2, On: []string{"service_panic"},
		Title: "a service is in panic", Is: "is in PANIC", Was: "was in panic",
		OfServices: true,
	},
	{
		Kind: KindDead, Level: LevelOutage, Scope: ScopePublisher, Rank: 2, On: []string{"service_panic", "service_degraded"}, Patience: PassingFor,
		Title: "some clients get a dead address", Is: "has a dead address in the answer", Was: "had a dead address in the answer",
		OfServices: true,
	},
	{
		Kind: KindUnexpected, Level: LevelOutage, Scope: ScopeServices, On: []string{"too_many_up"},
		Word: "too many up", Title: "too many endpoints are up", Is: "has too many endpoints up", Was: "had too many endpoints up",
		OfServices: true,
	},
	{
		Kind: KindFailing, Level: LevelWarning, Scope: ScopePublisher, On: []string{"publish_failed"}, Doubt: true, Patience: DoubtPatience,
		Title: "DNS updates fail", Is: "cannot be written", Was: "could not be written", FoundLate: true,
	},
	{
		Kind: KindDiffers, Level: LevelWarning, Scope: ScopeZones, On: []string{"dns_differs"}, Doubt: true, Patience: TransferTime,
		Title: "name servers have a problem", Is: "has a name server problem", Was: "had a name server problem", FoundLate: true,
	},
	{
		Kind: KindOverwritten, Level: LevelWarning, Scope: ScopeZones, On: []string{"dns_differs"}, InMemory: true,
		Title: "another program changes rota's records", Is: "has another writer", Was: "had another writer",
	},
	{
		Kind: KindUnreachable, Level: LevelWarning, Scope: ScopeServices, On: []string{"service_down", "service_degraded"},
		Title: "some vantages cannot reach an endpoint", Is: "is unreachable", Was: "was unreachable",
	},
	{
		Kind: KindDegraded, Level: LevelWarning, Scope: ScopeServices, Rank: 1, On: []string{"service_degraded"}, Patience: RestartTime,
		Title: "too few endpoints are up", Is: "is degraded", Was: "was degraded",
		Handled: true, OfServices: true,
	},
	{
		Kind: KindHeld, Level: LevelWarning, Scope: ScopePublisher, On: []string{"change_held"},
		Title: "a change is held", Is: "has a DNS change on hold", Was: "had a DNS change on hold",
	},
	{
		Kind: KindFailback, Level: LevelWarning, Scope: ScopeServices, On: []string{"failback_waits"},
		Title: "a failback is waiting", Is: "is waiting for a manual failback", Was: "was waiting for a manual failback",
		Handled: true, OfServices: true,
	},
	{
		Kind: KindReturned, Level: LevelWarning, Scope: ScopeServices, On: []string{"failback_waits", "service_degraded"},
		Title: "clients have returned without a failback", Is: "has failed back without a person", Was: "had failed back without a person",
		OfServices: true,
	},
	{
		Kind: KindAborted, Level: LevelWarning, Scope: ScopeServices, On: []string{OnFailover, "service_degraded"},
		Word: "shift ended", Title: "rota has ended a shift early", Is: "has an aborted shift", Was: "had an aborted shift",
		Handled: true, OfServices: true,
	},
	{
		Kind: KindUnrouted, Level: LevelWarning, Scope: ScopeServices, On: []string{"failover_not_ready"}, Doubt: true, Patience: DoubtPatience,
		Word: "no route", Title: "a cluster has no route for /", Is: "may lack a front page", Was: "may have lacked a front page",
		OfServices: true,
	},
	{
		Kind: KindUnready, Level: LevelWarning, Scope: ScopeServices, On: []string{"failover_not_ready"}, Patience: DoubtPatience,
		Word: "not ready", Title: "the next failover may not work", Is: "is not ready for a failover", Was: "was not ready for a failover",
	},
	{
		Kind: KindSilent, Level: LevelWarning, Scope: ScopeCluster, On: []string{"vantage_silent"}, Patience: DoubtPatience,
		Title: "a vantage does not vote", Is: "is silent", Was: "was silent",
		Handled: true,
	},
	{
		Kind: KindNode, Level: LevelWarning, Scope: ScopeCluster, On: []string{"node_trouble"}, Patience: DoubtPatience,
		Title: "a node has a problem", Is: "has a problem", Was: "had a problem",
	},
	{Kind: KindWarmup, Level: LevelUnknown, Scope: ScopeServices, Title: "an endpoint has no verdict yet", OfServices: true},
	{Kind: KindRemoved, Level: LevelNote, Scope: ScopeCluster, OfServices: true}, // whoever removed the service knows it
}

// AllTraits yields the traits of each kind.
func AllTraits() iter.Seq[Traits] { return slices.Values(kinds) }

// TraitsOf returns the traits of a kind. A kind that only a newer node knows is a warning.
func TraitsOf(k Kind) Traits {
	if i := k.index(); i >= 0 {
		return kinds[i]
	}
	return Traits{Kind: k, Level: LevelWarning, Scope: ScopeCluster}
}

// Compare orders kinds as problems of the same level are listed.
func (k Kind) Compare(other Kind) int { return cmp.Compare(k.index(), other.index()) }

func (k Kind) index() int {
	for i := range kinds {
		if kinds[i].Kind == k {
			return i
		}
	}
	return -1
}

// OnFailover is the word of notify.on for problems with Finding.FailedOver, whatever their kind is.
const OnFailover = "failover"
