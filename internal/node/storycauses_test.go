package node

import "github.com/rota-dns/rota/internal/testutil/promises"

// storySample is what ./test/all plays. Its stories are not close to any limit, and keep the promises that rota once
// broke in them.
var storySample = []string{
	"one/line-fails",
	"one/drain+standby-dies",
	"one/drain+api-fails-briefly",
	"one/name-servers-die+node-restarts",
	"one/main-dies+receiver-refuses",
	"one/main-reboots,standby-reboots",
	"two/main-stays-away",
	"two/drain+standby-dies",
	"three/main-dies",
}

// Some events, for the causes below. With two or three nodes, these events also take a node away.
var (
	reboots      = []string{"*-reboots", "main-stays-away"}
	serverLosses = []string{"*-reboots", "main-stays-away", "*-dies", "line-fails"}
	apiFailures  = []string{"api-fails*"}
)

// knownCauses are the reasons why rota still breaks promises. Each comment says what the cause costs, and why it stays.
var knownCauses = promises.Causes{
	// rota finds dead name servers up to proof.every late, and opens an incident only 5 minutes later, so an outage of
	// 8 minutes is often missing. People are paged in time. Only more queries could date the start and the end.
	{
		Title:    "Incidents miss or misdate dead name servers",
		Promises: []promises.Promise{promises.RecordIsTrue},
		Events:   []string{"name-servers-die"},
	},
	// The standby's checks can pass a few seconds before the main server's. Names then move for one hold, and a strict
	// name stays at the standby and asks for a failback. A mend changes the selection, so it needs a new format.
	{
		Title:    "After a lost line, the standby is found up first",
		Promises: []promises.Promise{promises.NobodyMovesNeedlessly, promises.NothingIsInvented},
		Events:   []string{"line-fails"},
		Layouts:  []string{"one"},
		Names:    []string{""},
	},
	{
		Title:    "After a lost line, the standby is found up first",
		Promises: []promises.Promise{promises.NobodyMovesNeedlessly},
		Events:   []string{"line-fails"},
	},
	// The main server's node leaves in order, so the other node starts its probes and its patience late. The message
	// is 4 or 5 seconds late. A shorter patience would report dead addresses that are about to be removed.
	{
		Title:    "Without a leader, a strict name's outage is told late",
		Promises: []promises.Promise{promises.OutagesAreTold},
		Events:   reboots,
		Layouts:  []string{"two"},
		Names:    []string{storyStrict},
	},
	// The node cannot read the records, and does not know what the leader last wrote. It guesses, so it can miss an
	// outage of two minutes, or call a working name down. A mend would pass the leader's readings to the other node.
	{
		Title: "A node without a leader cannot read the failing DNS",
		Promises: []promises.Promise{
			promises.OutagesAreTold, promises.NothingIsInvented, promises.NothingEndsEarly, promises.NoFlood, promises.RecordIsTrue,
		},
		Events:  apiFailures,
		With:    serverLosses,
		Layouts: []string{"two"},
	},
	// A node trusts an address that the other node has written alone for two minutes, because only the line between
	// them may be down. If the servers fail one after the other, clients can lose those two minutes.
	{
		Title: "A node trusts what the other node wrote before it died",
		Promises: []promises.Promise{
			promises.ClientsAreServed, promises.OutagesAreTold, promises.NothingEndsEarly, promises.RecordIsTrue,
		},
		Events:  []string{"main-dies", "main-reboots", "main-stays-away", "line-fails"},
		With:    []string{"standby-*"},
		Layouts: []string{"two"},
	},
	// A failed write is repeated after a growing pause, which spares a provider in trouble. Clients lose up to
	// 15 seconds more than the bound, and a move can come after its reason has ended.
	{
		Title:    "A write waits for its next attempt",
		Promises: []promises.Promise{promises.ClientsAreServed, promises.NobodyMovesNeedlessly},
		Events:   apiFailures,
	},
	// A node that has restarted or has its line again counts failed probes anew. That costs a few seconds.
	{
		Title:    "A node that was away counts failures anew",
		Promises: []promises.Promise{promises.ClientsAreServed},
		Events:   []string{"node-restarts", "line-fails"},
		With:     []string{"main-*", "standby-*"},
	},
	// The alert of the node that decided alone ends before the new leader has asked the name servers. The leader pages
	// again some seconds later. The two have separate memories, which only a rule of its own could join.
	{
		Title:    "The return of the leader ends an alert about name servers",
		Promises: []promises.Promise{promises.NothingEndsEarly, promises.NoFlood},
		Events:   []string{"name-servers-die"},
		With:     append([]string{"node-stops"}, serverLosses...),
		Layouts:  []string{"two"},
	},
	// The returning node still has a drain that a person has ended with --here. Clients move to the working standby for
	// about 40 seconds, and lose nothing.
	{
		Title:    "A drain that was ended without a leader returns",
		Promises: []promises.Promise{promises.NobodyMovesNeedlessly},
		Events:   []string{"drain"},
		With:     append([]string{"node-stops"}, serverLosses...),
		Layouts:  []string{"two"},
	},
	// The last of three nodes says that it reaches no other node, and names a dead server, but not the missing nodes.
	// `rota cluster status`, which the message advises, does.
	{
		Title:    "The last of three nodes does not name the others",
		Promises: []promises.Promise{promises.LostProtectionIsTold},
		Events:   []string{"standby-dies"},
		With:     []string{"main-dies", "main-stays-away", "node-stops"},
		Layouts:  []string{"three"},
	},
	// If the second machine fails while no majority or no line is left, the record is 30 to 35 seconds too short, where
	// the promise allows 30. That is too little to justify a rule of its own.
	{
		Title:    "An incident misses the start of a second failure",
		Promises: []promises.Promise{promises.RecordIsTrue},
		Events:   []string{"standby-*"},
		With:     []string{"main-*", "line-fails"},
	},
	// The drain of a reboot ends the alert about a crash loop, like a person's drain. The server has no clients then.
	{
		Title:    "A reboot ends the alert about a crash loop",
		Promises: []promises.Promise{promises.NothingEndsEarly},
		Events:   []string{"crash-loop"},
		With:     reboots,
	},
}
