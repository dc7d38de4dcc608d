package nodes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/status"
)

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
	isOutage := func(p status.Problem) bool { return p.Level == status.LevelOutage && p.Affects()(&detail.Service) }
	if slices.ContainsFunc(inDNS, isKnownDead) && !slices.ContainsFunc(problems, isOutage) {
		var said []string
		for _, p := range problems {
			said = append(said, fmt.Sprint(p.Level, ": ", p.Text))
		}
		return fmt.Sprintf("reports no outage, only %q", said)
	}
	return ""
}
