package promises

import (
	"slices"
	"time"
)

// when returns the times in which a part of the world had a state.
func (r *Record) when(part string, state State) (out times) {
	since := never
	for _, c := range r.Changes {
		switch {
		case c.Part != part || c.State != state:
		case c.Holds:
			since = min(since, c.At)
		default:
			out = out.or(between(since, c.At))
			since = never
		}
	}
	return out.or(between(since, never))
}

func (r *Record) servers() []string { return []string{r.Main, r.Standby} }

// dead returns the times in which no client could use a server.
func (r *Record) dead(server string) times {
	return r.when(server, ApplicationDown).or(r.when(server, MachineDown), r.when(server, LineDown))
}

// serves returns the times in which a server did what the clients of a name need.
func (r *Record) serves(n Name, server string) times {
	if n.Plan == Database {
		return r.dead(server).or(r.when(server, Replica)).not()
	}
	return r.dead(server).not()
}

// answersOf returns the answers for a name. The first answer is from before the story.
func (r *Record) answersOf(n Name) []Answer {
	return slices.DeleteFunc(slices.Clone(r.Answers), func(a Answer) bool { return a.Name != n.Name })
}

// answered returns the times in which the answer for a name met a condition.
func (r *Record) answered(n Name, holds func(Answer) bool) (out times) {
	answers := r.answersOf(n)
	for i, a := range answers {
		until := never
		if i+1 < len(answers) {
			until = answers[i+1].At
		}
		if holds(a) {
			out = append(out, between(a.At, until)...)
		}
	}
	return out.bridge(0)
}

func (r *Record) inAnswer(n Name, server string) times {
	return r.answered(n, func(a Answer) bool { return slices.Contains(a.Addresses, server) })
}

// badAnswer returns the times in which the answer had an address that did not serve, or no address.
func (r *Record) badAnswer(n Name) times {
	out := r.answered(n, func(a Answer) bool { return len(a.Addresses) == 0 })
	for _, server := range r.servers() {
		out = out.or(r.inAnswer(n, server).without(r.serves(n, server)))
	}
	return out
}

// failing returns the times in which some clients of a name were not served.
func (r *Record) failing(n Name) times { return r.badAnswer(n).or(r.when("", NameServersDead)) }

// absent returns the times in which a node did not run, or reached nobody.
func (r *Record) absent(n Node) times {
	return r.when(n.Name, NodeStopped).or(r.when(n.Machine, MachineDown), r.when(n.Machine, LineDown))
}

// nodesPresent returns the times in which at least so many nodes were not absent.
func (r *Record) nodesPresent(count int) times {
	atLeast := make([]times, count+1)
	atLeast[0] = between(longAgo, never)
	for _, n := range r.Nodes {
		for i := count; i > 0; i-- {
			atLeast[i] = atLeast[i].or(atLeast[i-1].without(r.absent(n)))
		}
	}
	return atLeast[count]
}

// watched returns the times in which some node could see the servers and the DNS.
func (r *Record) watched() times { return r.nodesPresent(1) }

// tellable returns the times that count for the time limits of messages.
func (r *Record) tellable() times { return r.watched().without(r.when("", ReceiverRefuses)) }

// writable returns the times in which some node could change the records of a name. A strict name waits for a person
// while there is no leader.
func (r *Record) writable(n Name) times {
	needed := len(r.Nodes)/2 + 1
	if len(r.Nodes) == 2 && n.Plan != Strict {
		needed = 1
	}
	return r.nodesPresent(needed).without(r.when("", DNSFails))
}

// troubled returns the times in which anything was wrong, or a person was at work.
func (r *Record) troubled() times {
	var out times
	for _, c := range r.Changes {
		if c.State != Replica {
			out = out.or(r.when(c.Part, c.State))
		}
	}
	for _, a := range r.Answers {
		if a.Foreign {
			out = out.or(between(a.At, a.At+time.Second))
		}
	}
	return out
}

// away returns the names that should return to their preferred addresses by themselves, and have not done so yet.
func (r *Record) away() (names []string) {
	preferred := map[Plan][]string{MainFirst: {r.Main}, BothActive: r.servers()}
	for _, n := range r.Names {
		answers := r.answersOf(n)
		want, returns := preferred[n.Plan]
		if returns && !slices.Equal(answers[len(answers)-1].Addresses, want) {
			names = append(names, n.Name)
		}
	}
	return names
}
