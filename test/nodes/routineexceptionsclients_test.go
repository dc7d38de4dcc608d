package nodes

// clientExceptions are the goals for clients that rota misses. See routineException.
var clientExceptions = []routineException{}
