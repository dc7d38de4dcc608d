package nodes

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// faultJudge compares the answers of nodes with nodetest.FaultsText with what has really happened. DESIGN.md lists what it demands.
type faultJudge struct {
	*faultWorld
	files   *faultFiles
	answers []*watchedAnswer
	pair    *faultPair // nil: only a leader writes to the other DNS
	agreed  time.Time  // when all nodes last agreed without faults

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
	j.pair = newFaultPair(j)
	return j
}

// answerOf returns a service at the name server of a node, or with nil at the other DNS.
func (j *faultJudge) answerOf(m *nodetest.Node, name string) *watchedAnswer {
	return j.answers[slices.IndexFunc(j.answers, func(a *watchedAnswer) bool { return a.node == m && a.name == name })]
}

// noteExcuses is called each second, also for a name server that does not answer.
func (j *faultJudge) noteExcuses(a *watchedAnswer) {
	for _, e := range a.endpoints {
		canReplace := j.canReplace(a, e)
		if j.isWrittenAlone(a) {
			j.pair.update(a, e)
			canReplace = canReplace || j.pair.mustReplace(a, e)
		}
		if !j.isDead(e) || !canReplace {
			a.excused[e] = time.Now()
		}
		a.outdated[e] = j.leaderDown[e].keepsOut() || a.outdated[e] && j.isUnled(a, maxAlone)
	}
}

// isWrittenAlone reports whether an answer is that of the other DNS, and nodes write to it without a leader.
func (j *faultJudge) isWrittenAlone(a *watchedAnswer) bool { return a.node == nil && j.pair != nil }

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

// maxCatchUp is the time from the end of the last fault until a node that has restarted answers for strict names. After
// many failures to send events to a node, the leader's raft waits 10.24 seconds before each further attempt. The node then
// needs up to a second to notice that it has caught up, and the judge notes a fault only once per second.
const maxCatchUp = 13 * time.Second

// mayWithhold reports whether a member of a cluster has not answered for a strict name since its start, and has not had
// the time to catch up with all nodes.
func (j *faultJudge) mayWithhold(a *watchedAnswer) bool {
	if !a.strict || j.c.Mode != nodetest.Raft {
		return false
	}
	hasAnswered := len(a.got) > 0 && a.asked.After(j.machines[a.node].crashed)
	return !hasAnswered && (j.frozen || !j.isCalm(time.Now().Add(-maxCatchUp)))
}

// whyWrong judges the next answer.
func (j *faultJudge) whyWrong(a *watchedAnswer, got []string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case len(got) == 0 && j.mayWithhold(a):
		return ""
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
	if j.isWrittenAlone(a) && j.pair.mayLack(a, endpoint) {
		return ""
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

// givenOrder is an order or an edit, as the person who gave it knows it. One that has failed may count, too.
type givenOrder struct {
	value          string // what it asks for
	node           *nodetest.Node
	sent, answered time.Time // answered is zero while the person waits

	accepted bool // it must count
	atOnce   bool // on its node, from the answer on
	queued   bool // only its node has it at first
}

// mayFollow reports whether the order was not finished before a time.
func (o *givenOrder) mayFollow(t time.Time) bool { return o.answered.IsZero() || !o.answered.Before(t) }

// orderSubject has the orders that replace each other, such as the drains of one endpoint and their ends.
type orderSubject struct {
	orders []*givenOrder          // oldest first; the first one stands for the time before the faults
	shown  map[*nodetest.Node]int // the answers of a node have followed this one, or a later one
}

func newOrderSubject(value string) *orderSubject {
	return &orderSubject{[]*givenOrder{{value: value, answered: time.Now().Add(-time.Second)}}, map[*nodetest.Node]int{}}
}

func (s *orderSubject) last() *givenOrder { return s.orders[len(s.orders)-1] }

// whyWrong judges the value that a node's answer shows: it is not from before an order that the node must know, or has followed.
func (s *orderSubject) whyWrong(w *faultWorld, m *nodetest.Node, value string) string {
	known := s.shown[m]
	for i, o := range s.orders {
		if i > known && w.mustKnow(m, o) {
			known = i
		}
	}
	o := s.orders[known]
	i := slices.IndexFunc(s.orders, func(x *givenOrder) bool { return x.value == value && x.mayFollow(o.sent) })
	if i < 0 {
		return fmt.Sprintf("the order or edit of %s does not count: %s", o.sent.UTC().Format(time.TimeOnly), o.value)
	}
	// The holder of a Lease answers from its own log. What it cannot store was never committed.
	if w.c.Mode != nodetest.Lease || w.mustHaveLeader(m) {
		s.shown[m] = max(i, s.shown[m])
	}
	return ""
}

// mustKnow reports whether an order has had the time and a way to reach a node.
func (w *faultWorld) mustKnow(m *nodetest.Node, o *givenOrder) bool {
	switch {
	case !o.accepted || w.frozen:
		return false
	case o.node == m && o.atOnce:
		return !within(time.Second, o.answered)
	case o.queued:
		return w.isOverdue(latest(o.answered, w.machines[m].unled, w.machines[o.node].unled, w.machines[o.node].hindered).Add(maxContact))
	}
	return w.isOverdue(latest(o.answered, w.machines[m].unled))
}

// faultSources demands that only a file in force ends or replaces a source. It asks the leader, because another node may
// get the events of several files at once.
type faultSources struct {
	judge   *faultJudge
	history *faultHistory
	read    int // lines of the history

	known   bool     // found is set
	found   string   // the answer for that service when it was last judged
	inForce []string // the targets of the files that were in force since then
}

// editedAnswer matches the log line in which a node reports another file in force.
var editedAnswer = regexp.MustCompile(`answer on=(\w+) service=edited\.lb\.test type=A before=\S+ after=\[([0-9.]+)\]`)

// noteFilesInLog adds the files that the leader has applied since the last call. For example, an edit that waited in
// the log of a cluster without a majority is in force for a moment when the majority returns.
func (s *faultSources) noteFilesInLog(leader *nodetest.Node) {
	var lines []string
	lines, s.read = s.history.since(s.read)
	for _, line := range lines {
		if m := editedAnswer.FindStringSubmatch(line); m != nil && m[1] == leader.Name {
			s.inForce = append(s.inForce, s.judge.files.versions[m[2]].target)
		}
	}
}

// whyWrong is called each second. s and leader may be nil.
func (s *faultSources) whyWrong(leader *nodetest.Node) string {
	if s == nil || leader == nil || !leader.IsRunning() {
		return ""
	}
	ask := func(name string) string {
		got, _ := leader.Resolve(name + ".lb.test") // faultRun.check reports a name server that does not answer
		return strings.Join(got, " ")
	}
	found := ask("found") // first, because a source follows its file
	file := s.judge.files.versions[ask("edited")]
	s.inForce = append(s.inForce, file.target)
	s.noteFilesInLog(leader)
	for _, o := range s.judge.files.edits.orders {
		if o.value != "" && within(maxContact, o.answered) { // it may have been in force for less than a second
			s.inForce = append(s.inForce, s.judge.files.versions[o.value].target)
		}
	}
	if !s.judge.mustHaveLeader(leader) { // another node may lead already
		return ""
	}
	if s.known && found != s.found && !slices.Contains(s.inForce, found) {
		return fmt.Sprintf("a file that is not in force has ended or replaced a source: found at %s was %q and is %q; the file in force has %q",
			leader.Name, s.found, found, file.target)
	}
	if s.judge.files.added == isAdded && ask("added") == "" {
		return "the service from the API has ended at " + leader.Name
	}
	s.known = true
	s.found = found
	s.inForce = []string{file.target}
	return ""
}

const (
	// maxHandover is the time for asking the other nodes and for the transfer. maxWritePause follows it, and covers the
	// time until the leader's next trial finds that it cannot write.
	maxHandover = 30 * time.Second

	firstHandoverPause = time.Minute // of a node that has handed the lead over; it doubles each time
	maxStatusDelay     = 30 * time.Second
	askStatusEvery     = 5 * time.Second
)

// faultWriters works out whether the other DNS must be written although some nodes lack the publisher or its key, and
// judges what nodes say about that DNS.
type faultWriters struct {
	judge      *faultJudge
	waitsSince time.Time // since when nothing has kept a leader that cannot write from handing over
	pauses     map[*nodetest.Node]handoverPause
	lags       map[*nodetest.Node]dnsLag
}

type handoverPause struct {
	begun  time.Time
	length time.Duration
}

// dnsLag is a time in which the other DNS has had another answer than the name server of a node.
type dnsLag struct {
	facts        string // the two answers and the leader
	since, asked time.Time
	wasWrong     bool // the last reply. A single one is excused: a reload may just have made publishers that have not tried yet
}

func newFaultWriters(j *faultJudge) *faultWriters {
	return &faultWriters{judge: j, pauses: map[*nodetest.Node]handoverPause{}, lags: map[*nodetest.Node]dnsLag{}}
}

// publisherAt returns the publisher that the services name, as far as a node knows.
func (w *faultWriters) publisherAt(m *nodetest.Node) string {
	address := strings.Join(w.judge.answerOf(m, "edited").got, " ")
	if f, ok := w.judge.files.versions[address]; ok {
		return f.publisher()
	}
	return "bind" // the node was not asked yet
}

// noteEndOfTerm notes that a node, which may be nil, no longer leads. If it still runs, it may have handed over.
func (w *faultWriters) noteEndOfTerm(m *nodetest.Node) {
	if m == nil || !m.IsRunning() {
		return
	}
	length := firstHandoverPause
	if last := w.pauses[m]; within(2*last.length, last.begun) {
		length = 2 * last.length
	}
	w.pauses[m] = handoverPause{time.Now(), length}
	if !w.judge.files.canWrite(m, w.publisherAt(m)) {
		w.judge.elections = append(w.judge.elections, time.Now())
	}
}

// update excuses the other DNS while the leader may be unable to write, until it has had the time to hand over.
func (w *faultWriters) update(leader *nodetest.Node) {
	if leader == nil {
		return
	}
	publisher := w.publisherAt(leader)
	if w.judge.files.canWrite(leader, publisher) {
		w.waitsSince = time.Now()
		return
	}
	if !w.canHandOver(leader, publisher) {
		w.waitsSince = time.Now()
	}
	if within(maxHandover, w.waitsSince) {
		w.judge.dnsUnwritable = time.Now()
	}
}

// canHandOver reports whether a leader can give the lead to a node that can write. The holder of a Lease never does.
func (w *faultWriters) canHandOver(leader *nodetest.Node, publisher string) bool {
	j, pause := w.judge, w.pauses[leader]
	works := func(m *nodetest.Node) bool { return !within(0, latest(j.machines[m].unled, j.machines[m].hindered)) }
	if j.c.Mode != nodetest.Raft || !works(leader) || within(pause.length, pause.begun) {
		return false
	}
	return slices.ContainsFunc(leader.Others(), func(m *nodetest.Node) bool { return works(m) && j.files.canWrite(m, publisher) })
}

// whyWrongStatus is called each second. It asks the nodes that have known for some time that clients of www need other
// addresses than the other DNS has. Both services www have the same verdicts.
func (w *faultWriters) whyWrongStatus() string {
	j := w.judge
	inDNS := j.answerOf(nil, "www").got
	for _, m := range j.c.Nodes {
		wanted, lag := j.answerOf(m, "www").got, w.lags[m]
		facts := fmt.Sprintf("%v %v %p", inDNS, wanted, j.c.Leader())
		if facts != lag.facts || slices.Equal(inDNS, wanted) || within(0, latest(j.machines[m].unled, j.machines[m].hindered)) {
			w.lags[m] = dnsLag{facts: facts, since: time.Now()}
			continue
		}
		if within(maxStatusDelay, lag.since) || within(askStatusEvery, lag.asked) {
			continue
		}
		why := w.whyWrongStatusAt(m, inDNS, wanted)
		if why != "" && lag.wasWrong {
			return fmt.Sprintf("the other DNS has had %v in place of %v for %v, but %s %s", inDNS, wanted, time.Since(lag.since), m.Name, why)
		}
		lag.asked = time.Now()
		lag.wasWrong = why != ""
		w.lags[m] = lag
	}
	return ""
}

func (w *faultWriters) whyWrongStatusAt(m *nodetest.Node, inDNS, wanted []string) string {
	const service = "www.example.test"
	var detail struct{ Service status.ServiceView }
	if err := m.Request("GET services/"+service, nil, &detail); err != nil {
		return "has no status: " + err.Error()
	}
	problems := m.Problems()
	if now, _ := otherDNSHas(w.judge.c); !slices.Equal(now, inDNS) { // it was written within this second
		return ""
	}
	for _, address := range detail.Service.Clients {
		if !slices.Contains(inDNS, address) {
			return "says that clients get " + address
		}
	}
	isKnownDead := func(address string) bool {
		facts := w.judge.machines[m]
		diedInTime := !within(maxStatusDelay, w.judge.worked[address])
		return diedInTime && !slices.Contains(wanted, address) && !within(maxStatusDelay, facts.abstained)
	}
	isOutage := func(p problem.Problem) bool {
		return p.Level == problem.LevelOutage && status.Affects(&p)(&detail.Service)
	}
	if slices.ContainsFunc(inDNS, isKnownDead) && !slices.ContainsFunc(problems, isOutage) {
		var said []string
		for _, p := range problems {
			said = append(said, fmt.Sprint(p.Level, ": ", p.Text))
		}
		return fmt.Sprintf("reports no outage, only %q", said)
	}
	return ""
}
