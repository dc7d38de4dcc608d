package nodes

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

// faultJudge compares the answers of nodes with nodetest.FaultsText with what has really happened. DESIGN.md lists what it demands.
type faultJudge struct {
	*faultWorld
	files   *faultFiles
	answers []*watchedAnswer
	agreed  time.Time // when all nodes last agreed without faults

	mu        sync.Mutex               // guards the orders, which are answered in other goroutines
	subjects  map[string]*orderSubject // by the endpoint that is drained, and "edited"
	failbacks []*givenOrder
}

// watchedAnswer is one service at one name server.
type watchedAnswer struct {
	faultService
	node *nodetest.Node // nil: the other DNS

	got         []string
	asked       time.Time            // of got
	excused     map[string]time.Time // when an endpoint was last alive, or could not be replaced
	outdated    map[string]bool      // the last leader that the node has heard may have left the endpoint out
	returned    map[string]time.Time // when the endpoint last came back, although the others worked
	heldFor     time.Time            // the begin of the failure after which it waits for a failback; zero: it does not
	standbyHeld bool                 // the second priority has failed, too, and waits like the first

	// Since the last agreement.
	wasHeld bool
	forgot  bool // it may have returned to a stored state
}

func (a *watchedAnswer) String() string {
	if a.node == nil {
		return a.name + " at the other DNS"
	}
	return a.name + " at " + a.node.Name
}

func newFaultJudge(w *faultWorld) *faultJudge {
	j := &faultJudge{faultWorld: w, files: newFaultFiles(w), agreed: time.Now()}
	j.subjects = map[string]*orderSubject{"edited": j.files.edits}
	for _, e := range drainedEndpoints {
		j.subjects[e] = newOrderSubject("ready")
	}
	watch := func(s faultService, m *nodetest.Node) {
		j.answers = append(j.answers, &watchedAnswer{faultService: s, node: m, excused: map[string]time.Time{}, outdated: map[string]bool{}, returned: map[string]time.Time{}})
	}
	for _, m := range w.c.Nodes {
		for _, s := range faultServices {
			watch(s, m)
		}
	}
	published := faultServices[0]
	published.needsLeader = true
	watch(published, nil)
	return j
}

// answerOf returns a service at the name server of a node, or with nil at the other DNS.
func (j *faultJudge) answerOf(m *nodetest.Node, name string) *watchedAnswer {
	return j.answers[slices.IndexFunc(j.answers, func(a *watchedAnswer) bool { return a.node == m && a.name == name })]
}

// noteExcuses is called each second, also for a name server that does not answer.
func (j *faultJudge) noteExcuses(a *watchedAnswer) {
	for _, e := range a.endpoints {
		if !j.isDead(e) || !j.canReplace(a, e) {
			a.excused[e] = time.Now()
		}
		a.outdated[e] = j.leaderDown[e].keepsOut() || a.outdated[e] && j.isUnled(a, maxAlone)
	}
}

// isUnled reports whether a name server could not count on the decisions of a leader at some moment of the last d.
func (j *faultJudge) isUnled(a *watchedAnswer, d time.Duration) bool {
	if a.node != nil {
		return within(d, j.machines[a.node].unled)
	}
	return within(d+maxWritePause, j.dnsUnwritable) || !slices.ContainsFunc(j.c.Nodes, func(m *nodetest.Node) bool { return !within(d, j.machines[m].unled) })
}

// mayCountAsDown reports whether a name server may have that verdict on an endpoint.
func (j *faultJudge) mayCountAsDown(a *watchedAnswer, endpoint string) bool {
	return j.isDead(endpoint) || within(maxOldVote, j.leaderDown[endpoint].last) ||
		!a.needsLeader && within(maxOldVote, j.machines[a.node].aloneDown[endpoint].last)
}

// canReplace reports whether a name server has the means to leave out a dead endpoint. If more endpoints of a pool fail, that is a panic.
func (j *faultJudge) canReplace(a *watchedAnswer, dead string) bool {
	if j.frozen || a.needsLeader && j.isUnled(a, 0) || a.node != nil && (!a.node.IsRunning() || j.abstains(a.node)) {
		return false
	}
	up := slices.DeleteFunc(slices.Clone(a.endpoints), func(e string) bool { return e == dead || j.mayCountAsDown(a, e) })
	if a.strict { // only a worse priority may take over
		return slices.ContainsFunc(up, func(e string) bool { return slices.Index(a.endpoints, e) > slices.Index(a.endpoints, dead) })
	}
	return len(up) == len(a.endpoints)-1 || a.priorities && len(up) > 0
}

// whyWrong judges the next answer.
func (j *faultJudge) whyWrong(a *watchedAnswer, got []string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case len(got) == 0:
		return "no address"
	case a.name == "edited":
		return j.subjects[a.name].whyWrong(j.faultWorld, a.node, strings.Join(got, " "))
	}
	for _, e := range got {
		if !slices.Contains(a.endpoints, e) {
			return e + " is not configured"
		} else if j.isDead(e) && j.isOverdue(a.excused[e].Add(time.Second)) {
			return fmt.Sprintf("%s is dead, and could be replaced for %v", e, time.Since(a.excused[e]))
		}
	}
	if a.manual {
		return j.whyWrongHold(a, got)
	}
	for i, e := range a.endpoints {
		if why := j.whyWrongEndpoint(a, e, slices.Contains(got, e)); why != "" && (i == 0 || !a.priorities) {
			return why
		}
	}
	return ""
}

func (j *faultJudge) whyWrongEndpoint(a *watchedAnswer, endpoint string, answered bool) string {
	if s := j.subjects[endpoint]; s != nil {
		return s.whyWrong(j.faultWorld, a.node, map[bool]string{true: "ready", false: "drain"}[answered])
	}
	var alone failure
	if !a.needsLeader {
		alone = j.machines[a.node].aloneDown[endpoint]
	}
	othersWork := !slices.ContainsFunc(a.endpoints, func(e string) bool { return e != endpoint && j.mayCountAsDown(a, e) })
	sameProcess := len(a.got) > 0 && (a.node == nil || a.asked.After(j.machines[a.node].crashed))
	if answered && othersWork && sameProcess && !slices.Contains(a.got, endpoint) {
		a.returned[endpoint] = time.Now()
	}
	if !answered {
		if j.hasWorkedSinceReturn(a, endpoint) {
			return "clients are moved again, but no probe has failed since they returned to " + endpoint
		}
		delete(a.returned, endpoint)
	}
	switch {
	case answered, a.outdated[endpoint], within(maxContact, alone.last):
		return ""
	case slices.Contains(a.got, endpoint):
		return "clients are moved, but nothing is wrong with " + endpoint
	case !alone.keepsOut():
		return "clients do not return to " + endpoint
	}
	return ""
}

// hasWorkedSinceReturn reports whether a process has brought an endpoint back, and no vantage has had a reason to vote against it since.
func (j *faultJudge) hasWorkedSinceReturn(a *watchedAnswer, endpoint string) bool {
	since := a.returned[endpoint]
	if since.IsZero() || a.node != nil && j.machines[a.node].crashed.After(since) {
		return false
	}
	inFault := !j.isCalm(time.Now().Add(-maxContact)) // then a vantage may decide that has not noticed the return yet
	return !slices.ContainsFunc(j.c.Nodes, func(m *nodetest.Node) bool {
		failed := j.machines[m].failed[endpoint]
		return failed.After(since) || inFault && within(maxOldVote, failed)
	})
}

// lastFailure returns the last period in which the hold of an endpoint may have begun. One that a node makes alone passes to the others.
func (j *faultJudge) lastFailure(a *watchedAnswer, endpoint string) failure {
	if a.needsLeader {
		return j.leaderDown[endpoint]
	}
	return j.anyDown[endpoint]
}

// whyWrongHold judges a service with manual failback.
func (j *faultJudge) whyWrongHold(a *watchedAnswer, got []string) string {
	atMain, held, failed := slices.Contains(got, nodetest.MainDB), !a.heldFor.IsZero(), j.lastFailure(a, nodetest.MainDB)
	a.standbyHeld = held && a.standbyHeld || slices.Contains(got, nodetest.ThirdDB) && j.lastFailure(a, nodetest.StandbyDB).last.After(j.agreed)
	noStandby := func(isDown func(endpoint string) bool) bool {
		return !a.strict && isDown(nodetest.ThirdDB) && (a.standbyHeld || isDown(nodetest.StandbyDB))
	}
	leaderHasNoOther := noStandby(func(e string) bool { return j.leaderDown[e].last.After(a.heldFor.Add(-maxOldVote)) })
	a.wasHeld, a.forgot = a.wasHeld || held, a.forgot || j.c.Mode == nodetest.Lease && j.isUnled(a, 0) && a.node == j.c.Leader()
	// A node that does not know of a failback makes a new hold when the standby fails.
	heldAgain := a.wasHeld && j.lastFailure(a, nodetest.StandbyDB).last.After(j.agreed)
	switch {
	case !atMain && !held && a.wasHeld && a.forgot:
		a.heldFor = slices.MinFunc([]time.Time{failed.begun, j.agreed}, time.Time.Compare)
	case !atMain && !held && !heldAgain && failed.last.Before(j.agreed):
		return "clients are moved, but nothing is wrong with " + nodetest.MainDB
	case !atMain && !held:
		a.heldFor = failed.begun
	case !atMain, !held:
	case !leaderHasNoOther && noStandby(func(e string) bool { return j.mayCountAsDown(a, e) }): // the hold stays, and a failback may still be on its way
	case leaderHasNoOther, j.hasFailback(a):
		a.heldFor = time.Time{}
	default:
		return "nobody has ordered a failback since the failure of " + a.heldFor.UTC().Format(time.TimeOnly)
	}
	return ""
}

func (j *faultJudge) hasFailback(a *watchedAnswer) bool {
	return slices.ContainsFunc(j.failbacks, func(o *givenOrder) bool { return o.mayFollow(a.heldFor) })
}

// whyNoAgreement returns "" if all name servers give the same answers, and these are right for a cluster without faults.
func (j *faultJudge) whyNoAgreement() string {
	for _, a := range j.answers {
		first := j.answers[slices.IndexFunc(j.answers, func(b *watchedAnswer) bool { return b.name == a.name })]
		if want := j.rightAnswer(first); !slices.Equal(a.got, want) {
			return fmt.Sprintf("%v is %v, want %v", a, a.got, want)
		}
	}
	return ""
}

// rightAnswer returns the answer without faults of rota. Where whyWrong judges the rest, it is the present one.
func (j *faultJudge) rightAnswer(a *watchedAnswer) []string {
	alive := slices.DeleteFunc(slices.Clone(a.endpoints), j.isDead)
	failedBack := slices.ContainsFunc(j.failbacks, func(o *givenOrder) bool {
		return o.accepted && o.value == a.name && o.sent.After(j.lastFailure(a, nodetest.MainDB).last)
	})
	switch {
	case len(alive) == 0, a.name == "orders", a.manual && !failedBack:
		return a.got
	case a.priorities:
		return alive[:1]
	}
	return alive
}

// noteAgreement lets past orders and failures excuse nothing more.
func (j *faultJudge) noteAgreement() {
	j.agreed, j.elections, j.leaderLosses = time.Now().Add(-time.Second), nil, nil
	for _, a := range j.answers {
		a.wasHeld, a.forgot = false, false
	}
	failed := j.anyDown[nodetest.MainDB]
	whileDown := func(o *givenOrder) bool {
		return o.sent.After(failed.begun) && o.sent.Before(failed.last.Add(maxOldVote))
	}
	if j.isDead(nodetest.MainDB) || failed.keepsOut() && slices.ContainsFunc(j.failbacks, whileDown) { // a failback may wait for it, and then for its min_hold
		return
	}
	for _, a := range j.answers {
		if slices.Contains(a.got, nodetest.MainDB) && j.hasFailback(a) {
			a.heldFor = time.Time{}
		} else if !a.heldFor.IsZero() {
			a.heldFor = j.agreed
		}
	}
	j.failbacks = nil
}
