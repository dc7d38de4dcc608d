package nodes

import (
	"fmt"
	"path"
	"slices"
	"testing"
)

// clientExceptions are the goals for clients that rota misses. See routineException.
var clientExceptions = []routineException{}

// messageExceptions are the goals for messages that rota misses. See routineException.
var messageExceptions = []routineException{
	// The hold of a name grows with each restart in which its own probes fail. If a few names stay at the standby for
	// over a minute one restart earlier than the others, the failover of the others is news, and is told too.
	{"3/*/*", messagesSent, 3, inSomeRuns},
}

// routineException records that rota misses a goal of routineTable, and keeps the result from getting worse.
type routineException struct {
	cases   string // a pattern for path.Match, such as 6/two/*
	measure routineMeasure
	atMost  float64
	missed  howOften
}

// howOften says in which runs a goal is missed. No seed decides the order of goroutines and raft's elections.
type howOften int

const (
	inEveryRun howOften = iota // the test fails if the goal is met, so that the exception gets deleted
	inSomeRuns                 // only repeated runs show that the exception can be deleted
)

func routineExceptions() []routineException {
	return slices.Concat(clientExceptions, messageExceptions)
}

func (e routineException) appliesTo(name string) bool {
	matches, _ := path.Match(e.cases, name) // TestExceptionsOfRoutineAreUsed finds a wrong pattern
	return matches
}

// exceptionFor returns the first exception for a measure of a case, or nil.
func exceptionFor(name string, m routineMeasure) *routineException {
	for _, e := range routineExceptions() {
		if e.appliesTo(name) && e.measure == m {
			return &e
		}
	}
	return nil
}

// judgeRoutine compares a value with its goal. The exception may be nil.
func judgeRoutine(value, goal float64, e *routineException) error {
	switch {
	case e == nil && value > goal:
		return fmt.Errorf("got %.4g, but the goal is at most %g", value, goal)
	case e == nil:
		return nil
	case value > e.atMost:
		return fmt.Errorf("got %.4g, but the goal is at most %g, and its exception allows %g", value, goal, e.atMost)
	case value <= goal && e.missed == inEveryRun:
		return fmt.Errorf("got %.4g, which meets the goal of %g: delete or narrow the exception for %s in routine_exceptions_test.go",
			value, goal, e.cases)
	}
	return nil
}

// TestRoutine would never ask for the deletion of an exception that has a wrong pattern, or that another one hides.
func TestExceptionsOfRoutineAreUsed(t *testing.T) {
	used := map[routineException]bool{}
	for _, c := range routineTable {
		for _, layout := range routineLayouts {
			for m, goal := range c.goals(layout) {
				if e := exceptionFor(c.name(layout), m); e != nil && c.runsIn(layout) && e.atMost > goal {
					used[*e] = true
				}
			}
		}
	}
	for _, e := range routineExceptions() {
		if !used[e] {
			t.Errorf("the exception for %q in %s loosens no goal: correct or delete it", e.measure, e.cases)
		}
	}
}
