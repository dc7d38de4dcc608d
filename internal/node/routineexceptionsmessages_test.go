package node

// messageExceptions are the goals for messages that rota misses. See routineException.
var messageExceptions = []routineException{
	// A node tells that it decides alone, and then that it returns from deciding alone.
	{"5/two/*", messagesSent, 4, inEveryRun},
	{"6/two/*", messagesSent, 4, inEveryRun},

	// The node on the main server is reported as silent just when it is back.
	{"6/three/*", messagesSent, 3, inSomeRuns},

	// The title says that the main server is degraded, or that a node decides alone.
	{"6/*/*", failoverUntold, 1, inEveryRun},

	// The old addresses are reported as a change on hold while the new machines boot, and while the limit holds them.
	{"10/*/*", messagesSent, 3, inEveryRun},

	// A refusal during a start is reported without any patience.
	{"12/*/dns-refuses-at-start", messagesSent, 3, inEveryRun},

	// The outage waits for the pause after the last message. With three nodes it does not if the sender is another node.
	{"5/two/*", outageToldAfter, 65, inEveryRun},
	{"6/one/*", outageToldAfter, 65, inEveryRun},
	{"6/two/*", outageToldAfter, 65, inEveryRun},
	{"8/*/loss-of-10-percent", outageToldAfter, 65, inSomeRuns},
	{"9/*/*", outageToldAfter, 65, inSomeRuns},
	{"10/*/*", outageToldAfter, 65, inEveryRun},
	{"12/one/dns-refuses-at-start", outageToldAfter, 65, inEveryRun},
	{"12/two/dns-refuses-at-start", outageToldAfter, 65, inEveryRun},
	{"12/three/dns-refuses-at-start", outageToldAfter, 65, inSomeRuns},
	{"13/two/*", outageToldAfter, 65, inEveryRun},
}
