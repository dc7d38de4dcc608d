package node

// messageExceptions are the goals for messages that rota misses. See routineException.
var messageExceptions = []routineException{
	// The old addresses are reported as a change on hold while the limit holds them.
	{"10/*/*", messagesSent, 2, inEveryRun},
}
