package history

// plan says how a failure relates to a drain or a maintenance. It affects only the availability of the endpoint, because
// what the clients of a name lose always counts. The values are stored.
type plan uint8

const (
	unplanned      plan = iota // the endpoint works, or its failure has begun without an order or has outlasted it
	underOrder                 // the failure has begun under an order, and the address is in no answer
	answeredAnyway             // likewise, but clients get the address
	justAfterOrder             // the order has ended at the end of the meter, and the address is in no answer
)

// returnGrace is for how many seconds a planned failure may outlast its order, because probes need some time to see
// that the server is back. A longer failure counts from the end of the order.
const returnGrace = 30

// isExcused reports whether the failure of an endpoint costs nothing from the end of its meter until a time.
func (e *endpointAccount) isExcused(until uint32) bool {
	return e.Plan == underOrder || e.Plan == justAfterOrder && until < e.Meter.end()+returnGrace
}

// nextPlan returns the plan of an endpoint after a change. An order excuses no failure that has begun before it, because
// draining a crashed server would otherwise improve its figure. An endpoint without a verdict has a plan too, because a
// maintenance slows the probes, so its failure may be found only after the order.
func (e *endpointAccount) nextPlan(next Answered, isAnswered bool, at uint32) plan {
	if next.Health == Up {
		return unplanned
	}
	if !next.Absent {
		if e.isExcused(at) && !isAnswered {
			return justAfterOrder
		}
		return unplanned
	}
	beganWithoutOrder := e.Health == Down && e.Plan != answeredAnyway && !e.isExcused(at)
	switch {
	case beganWithoutOrder:
		return unplanned
	case isAnswered:
		return answeredAnyway
	}
	return underOrder
}
