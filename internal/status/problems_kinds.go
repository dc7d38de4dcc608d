package status

import "time"

// The kinds of problems.
const (
	problemOutdated    = "outdated"
	problemUndecided   = "undecided"
	problemFrozen      = "frozen"
	problemDown        = "down"
	problemPanic       = "panic"
	problemDead        = "dead"
	problemUnexpected  = "unexpected"
	problemFailing     = "failing"
	problemDiffers     = "differs"
	problemOverwritten = "overwritten"
	problemUnreachable = "unreachable"
	problemDegraded    = "degraded"
	problemHeld        = "held"
	problemFailback    = "failback"
	problemReturned    = "returned"
	problemAborted     = "aborted"
	problemUnrouted    = "unrouted"
	problemUnready     = "unready"
	problemSilent      = "silent"
	problemNode        = "node"
	problemWarmup      = "warmup"
	problemRemoved     = "removed"
)

// Kind is what all problems of one kind have in common.
type Kind struct {
	Name  string
	Level Level // unless the code that finds a problem knows better
	Scope Scope // likewise; a problem that names services has ScopeServices

	// Rank compares the kinds that follow each other while the endpoints of one service fail: higher is worse. To
	// receivers of notifications they are one problem. It is 0 for all other kinds.
	Rank int

	// Patience is how long it must last before people are told. Short problems of some kinds are normal, for example while a machine restarts.
	Patience time.Duration

	On        []string // the words of notify.on that select it
	Word      string   // for lists; empty: Name
	Title     string   // for the headline of a page
	Is, Was   string   // follow the subject in a notification; empty: Name does
	InMemory  bool     // it is about a past event that only the process of the leader remembers
	FoundLate bool     // rota finds it only with its next request to the DNS, which may be minutes away
	Doubt     bool     // while it lasts, nobody can say that names work, or will after the next failure
}

// kinds has all kinds. Problems of the same level are listed in this order.
var kinds = []Kind{
	{
		Name: problemOutdated, Level: LevelWarning, Scope: ScopeAll, On: []string{"undecided"}, Doubt: true,
		Title: "state unknown: this node is out of sync", Is: "may be outdated", Was: "may have been outdated",
	},
	{
		Name: problemUndecided, Level: LevelWarning, Scope: ScopeAll, On: []string{"undecided"}, Doubt: true,
		Word: "no decision", Title: "state unknown: failover has stopped", Is: "cannot decide", Was: "could not decide",
	},
	{
		Name: problemFrozen, Level: LevelWarning, Scope: ScopeAll, On: []string{"frozen"}, Doubt: true,
		Title: "failover is frozen",
	},
	{
		Name: problemDown, Level: LevelOutage, Scope: ScopeServices, Rank: 3, On: []string{"service_down"},
		Title: "a service is down", Is: "is DOWN", Was: "was down",
	},
	{
		Name: problemPanic, Level: LevelOutage, Scope: ScopeServices, Rank: 2, On: []string{"service_panic"},
		Title: "a service is in panic", Is: "is in PANIC", Was: "was in panic",
	},
	{
		Name: problemDead, Level: LevelOutage, Scope: ScopePublisher, Rank: 2, On: []string{"service_panic", "service_degraded"}, Patience: passingFor,
		Title: "some clients get a dead address", Is: "has a dead address in the answer", Was: "had a dead address in the answer",
	},
	{
		Name: problemUnexpected, Level: LevelOutage, Scope: ScopeServices, On: []string{"too_many_up"},
		Word: "too many up", Title: "too many endpoints are up", Is: "has too many endpoints up", Was: "had too many endpoints up",
	},
	{
		Name: problemFailing, Level: LevelWarning, Scope: ScopePublisher, On: []string{"publish_failed"}, Doubt: true, Patience: doubtPatience,
		Title: "DNS updates fail", Is: "cannot be written", Was: "could not be written", FoundLate: true,
	},
	{
		Name: problemDiffers, Level: LevelWarning, Scope: ScopeZones, On: []string{"dns_differs"}, Doubt: true, Patience: transferTime,
		Title: "name servers have a problem", Is: "has a name server problem", Was: "had a name server problem", FoundLate: true,
	},
	{
		Name: problemOverwritten, Level: LevelWarning, Scope: ScopeZones, On: []string{"dns_differs"}, InMemory: true,
		Title: "another program changes rota's records", Is: "has another writer", Was: "had another writer",
	},
	{
		Name: problemUnreachable, Level: LevelWarning, Scope: ScopeServices, On: []string{"service_down", "service_degraded"},
		Title: "some vantages cannot reach an endpoint", Is: "is unreachable", Was: "was unreachable",
	},
	{
		Name: problemDegraded, Level: LevelWarning, Scope: ScopeServices, Rank: 1, On: []string{"service_degraded"}, Patience: restartTime,
		Title: "too few endpoints are up", Is: "is degraded", Was: "was degraded",
	},
	{
		Name: problemHeld, Level: LevelWarning, Scope: ScopePublisher, On: []string{"change_held"},
		Title: "a change is held", Is: "has a DNS change on hold", Was: "had a DNS change on hold",
	},
	{
		Name: problemFailback, Level: LevelWarning, Scope: ScopeServices, On: []string{"failback_waits"},
		Title: "a failback is waiting", Is: "is waiting for a manual failback", Was: "was waiting for a manual failback",
	},
	{
		Name: problemReturned, Level: LevelWarning, Scope: ScopeServices, On: []string{"failback_waits", "service_degraded"},
		Title: "clients have returned without a failback", Is: "has failed back without a person", Was: "had failed back without a person",
	},
	{
		Name: problemAborted, Level: LevelWarning, Scope: ScopeServices, On: []string{OnFailover, "service_degraded"},
		Word: "shift ended", Title: "rota has ended a shift early", Is: "has an aborted shift", Was: "had an aborted shift",
	},
	{
		Name: problemUnrouted, Level: LevelWarning, Scope: ScopeServices, On: []string{"failover_not_ready"}, Doubt: true, Patience: doubtPatience,
		Word: "no route", Title: "a cluster has no route for /", Is: "may lack a front page", Was: "may have lacked a front page",
	},
	{
		Name: problemUnready, Level: LevelWarning, Scope: ScopeServices, On: []string{"failover_not_ready"}, Patience: doubtPatience,
		Word: "not ready", Title: "the next failover may not work", Is: "is not ready for a failover", Was: "was not ready for a failover",
	},
	{
		Name: problemSilent, Level: LevelWarning, Scope: ScopeCluster, On: []string{"vantage_silent"}, Patience: doubtPatience,
		Title: "a vantage does not vote", Is: "is silent", Was: "was silent",
	},
	{
		Name: problemNode, Level: LevelWarning, Scope: ScopeCluster, On: []string{"node_trouble"}, Patience: doubtPatience,
		Title: "a node has a problem", Is: "has a problem", Was: "had a problem",
	},
	{Name: problemWarmup, Level: LevelUnknown, Scope: ScopeServices, Title: "an endpoint has no verdict yet"},
	{Name: problemRemoved, Level: LevelNote, Scope: ScopeCluster}, // whoever removed the service knows it
}

func kindIndex(name string) int {
	for i := range kinds {
		if kinds[i].Name == name {
			return i
		}
	}
	return -1
}

// KindOf returns a kind by its name. One that only a newer node knows is a warning.
func KindOf(name string) Kind {
	if i := kindIndex(name); i >= 0 {
		return kinds[i]
	}
	return Kind{Name: name, Level: LevelWarning, Scope: ScopeCluster}
}
