package promises

import "time"

// recordSlack is by how much the record of one outage may be wrong.
const recordSlack = 30 * time.Second

// checkIncidents is promise 9. The incidents together must cover the time in which a node could see the name fail, apart
// from short failures, which most probes miss. No single incident may claim more than happened, or begin before
// anything was wrong.
func (j *judge) checkIncidents(n Name) {
	failing := j.failing(n)
	slack := recordSlack * time.Duration(max(1, len(failing.bridge(oneTrouble))))
	most := failing.total() + j.longestDeadTTL(n) + slack
	var recorded time.Duration
	for _, e := range j.Effects {
		if e.Name != n.Name {
			continue
		}
		recorded += e.Affected
		if e.Affected > most {
			j.breach(RecordIsTrue, n.Name, "it failed for %s, but the incident %q says %s",
				seconds(failing.total()), e.Incident, seconds(e.Affected))
		}
		if first := j.troubled().reach(0); e.Began < first-shortFailure {
			j.breach(RecordIsTrue, n.Name, "the incident %q begins %s before anything was wrong", e.Incident, seconds(first-e.Began))
		}
	}
	if seen := failing.longerThan(shortFailure).and(j.watched()).total(); recorded < seen-slack {
		j.breach(RecordIsTrue, n.Name, "it failed for %s, but the incidents say %s", seconds(seen), seconds(recorded))
	}
}

// longestDeadTTL returns the longest TTL of the answers that a name had while it failed.
func (j *judge) longestDeadTTL(n Name) (longest time.Duration) {
	for _, a := range j.answersOf(n) {
		hadThisTTL := j.answered(n, func(other Answer) bool { return other.TTL == a.TTL })
		if hadThisTTL.and(j.failing(n)).total() > 0 {
			longest = max(longest, a.TTL)
		}
	}
	return longest
}
