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
	// A node trusts an address that the other node has written alone for two minutes, because only the line between
	// them may be down. If the servers fail one after the other, clients can lose those two minutes.
	{
		Title: "A node trusts what the other node wrote before it died",
		Promises: []promises.Promise{
			promises.ClientsAreServed,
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
	// The returning node still has a drain that a person has ended with --here. Clients move to the working standby for
	// about 40 seconds, and lose nothing.
	{
		Title:    "A drain that was ended without a leader returns",
		Promises: []promises.Promise{promises.NobodyMovesNeedlessly},
		Events:   []string{"drain"},
		With:     append([]string{"node-stops"}, serverLosses...),
		Layouts:  []string{"two"},
	},
	// If the second machine fails while no majority or no line is left, the record is 30 to 35 seconds too short, where
	// the promise allows 30. That is too little to justify a rule of its own.
	{
		Title:    "An incident misses the start of a second failure",
		Promises: []promises.Promise{promises.RecordIsTrue},
		Events:   []string{"standby-*"},
		With:     []string{"main-*", "line-fails"},
	},
}
