package nodes

// messageExceptions are the goals for messages that rota misses. See routineException.
var messageExceptions = []routineException{
	// The hold of a name grows with each restart in which its own probes fail. If a few names stay at the standby for
	// over a minute one restart earlier than the others, the failover of the others is news, and is told too.
	{"3/*/*", messagesSent, 3, inSomeRuns},
}
