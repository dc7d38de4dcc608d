package nodes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

const (
	maxAgreement = maxHold + maxAlone
	maxMessage   = 8 * time.Minute  // see docs/guides/notify.md
	maxAllClear  = 70 * time.Minute // a problem that has often returned is resolved after an hour
)

// faultRun is a cluster that goes through a faultPlan. After the first violation it lets no more time pass.
type faultRun struct {
	*nodetest.Cluster
	judge     *faultJudge
	writers   *faultWriters
	sources   *faultSources // nil: the files have no discover blocks yet
	history   *faultHistory
	violation string
	requests  sync.WaitGroup // that steps do not wait for
	led       *nodetest.Node // the leader of the last second
	edits     int

	// Of the present round.
	flaps   []func() // called each second
	stalled bool
}

// faultHistory has all steps and changes of answers, and between them the logs of the nodes.
type faultHistory struct {
	mu    sync.Mutex
	lines []string
}

func (h *faultHistory) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(strings.TrimSpace(string(line)), " msg=")
	h.add(fmt.Sprintf("    | %.300s", text))
	return len(line), nil
}

func (h *faultHistory) add(text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, time.Now().UTC().Format("15:04:05.0 ")+text)
}

// since returns the lines after the first n, and the number of all lines.
func (h *faultHistory) since(n int) (lines []string, total int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lines[min(n, len(h.lines)):], len(h.lines)
}

// take empties the history.
func (h *faultHistory) take() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	text := strings.Join(h.lines, "\n")
	h.lines = nil
	return text
}

func newFaultRun(t *testing.T, dir string, plan faultPlan, text string) *faultRun {
	if plan.checksUplink {
		text += `vantage: {uplink: {checks: ["tcp://` + nodetest.UplinkHost + `:80"]}}` + "\n"
	}
	r := &faultRun{history: new(faultHistory)}
	r.Cluster = nodetest.Start(t, dir, text, nodetest.InMode(plan.mode, plan.nodes), func(c *nodetest.Cluster) {
		c.Net, c.Logs, c.BIND = sim.NewNetwork(plan.seed), r.history, plan.bind
	})
	t.Cleanup(r.repairMachines)
	time.Sleep(15 * time.Second) // for the first verdicts
	r.judge = newFaultJudge(newFaultWorld(r.Cluster, plan.checksUplink))
	r.writers = newFaultWriters(r.judge)
	r.watch(time.Second)
	r.history.take()
	r.note("%d nodes; vantage.uplink: %v", plan.nodes, plan.checksUplink)
	return r
}

func (r *faultRun) note(format string, args ...any) { r.history.add(fmt.Sprintf(format, args...)) }

// violated keeps the first violation in one line, and below it what has led to it.
func (r *faultRun) violated(format string, args ...any) {
	if r.violation == "" {
		r.violation = fmt.Sprintf("violation at %s: %s\n%s", time.Now().UTC().Format(time.TimeOnly), fmt.Sprintf(format, args...), r.history.take())
	}
}

// watch lets time pass, and asks each name server for each name once a second.
func (r *faultRun) watch(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && r.violation == ""; time.Sleep(time.Second) {
		for _, flap := range r.flaps {
			flap()
		}
		if m := r.Leader(); m != r.led {
			r.writers.noteEndOfTerm(r.led)
			r.led = m
			r.judge.noteLeaderLoss()
			r.note("  %s leads", cmp.Or(m, &nodetest.Node{Name: "nobody"}).Name)
		}
		r.judge.update()
		r.judge.files.update()
		r.writers.update(r.led)
		for _, a := range r.judge.answers {
			r.judge.noteExcuses(a)
			if a.node == nil || a.node.IsRunning() {
				r.check(a)
			}
		}
		if why := cmp.Or(r.writers.whyWrongStatus(), r.sources.whyWrong(r.led)); why != "" {
			r.violated("%s", why)
		}
	}
}

func (r *faultRun) check(a *watchedAnswer) {
	got, err := r.ask(a)
	if !slices.Equal(got, a.got) {
		r.note("  %v: %v", a, got)
	}
	if err != nil {
		r.violated("%v: %v", a, err)
	} else if why := r.judge.whyWrong(a, got); why != "" {
		r.violated("%v is %v: %s", a, got, why)
	}
	if r.judge.isWrittenAlone(a) {
		r.judge.pair.noteAnswer(a, got)
	}
	a.got, a.asked = got, time.Now()
}

func (r *faultRun) ask(a *watchedAnswer) ([]string, error) {
	if a.node != nil {
		return a.node.Resolve(a.name + ".lb.test")
	}
	return otherDNSHas(r.Cluster)
}

func otherDNSHas(c *nodetest.Cluster) ([]string, error) {
	have, err := c.Servers["bind"].Read(c.T.Context(), nodetest.Zone+".", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}})
	if len(have.Sets) == 0 {
		return nil, err
	}
	return have.Sets[0].Data, err
}

// watchUntil watches the answers until nothing lacks.
func (r *faultRun) watchUntil(limit time.Duration, lacks func() string) {
	for begun := time.Now(); r.violation == ""; r.watch(5 * time.Second) {
		if what := lacks(); what == "" {
			return
		} else if time.Since(begun) > limit {
			r.violated("after %v, %s", limit, what)
		}
	}
}

// suffer runs the steps of a round. Their faults add up.
func (r *faultRun) suffer(round []faultStep) {
	first := max(0, slices.Index(r.Nodes, r.Leader()))
	for _, s := range round {
		if r.violation != "" {
			return
		}
		m, kind := r.Nodes[(first+s.node)%len(r.Nodes)], faultKindNamed(s.kind)
		if s.atLeader {
			m = cmp.Or(r.Leader(), m)
		}
		r.judge.update() // a fault may have ended by itself within the last second, and the step may remove the signs of that
		r.note("%s (node %s, n: %d)", s.kind, m.Name, s.n)
		if kind.disturbs {
			r.judge.elections = append(r.judge.elections, time.Now())
			r.writers.waitsSince = time.Now()
		}
		kind.do(r, m, s.n)
		if s.endpoint != "" {
			r.toggle(s.endpoint, s.n)
		}
		r.watch(time.Duration(s.seconds) * time.Second)
	}
	if r.stalled {
		r.watchUntil(maxMessage, r.whyStallUnknown)
	}
}

// repairMachines ends the faults of lines, disks, files and the API server.
func (r *faultRun) repairMachines() {
	r.flaps, r.stalled = nil, false
	r.Net.RepairAll()
	for _, m := range r.Nodes {
		r.SetDialError(nil, m.Name+" "+nodetest.MainSite)
		m.Room.Store(0)
		m.Reconnect()
		m.Process().ForbidStoring(false)
		r.repairFile(m)
	}
}

// calmDown ends the faults of rota's machines, and waits until all nodes agree. Dead endpoints stay dead, and orders stay in force.
func (r *faultRun) calmDown() {
	r.suffer([]faultStep{{kind: "all faults end", seconds: 45}}) // by then all orders are due
	r.requests.Wait()
	if r.judge.frozen {
		for _, m := range r.Nodes {
			r.orderInCalm(m, "DELETE freeze", nil)
		}
		r.judge.frozen = false
		r.watch(45 * time.Second)
	}
	if r.sources != nil {
		r.endContradiction()
		r.copyFileInForce(r.Nodes...) // until then, no node may be able to write to the other DNS
		r.watch(nodetest.MaxOutage)
	}
	r.watchUntil(maxAgreement, r.judge.whyNoAgreement)
	r.copyFileInForce(r.Nodes...)
	r.watch(time.Second)
	r.awaitAgreement()
}

func (r *faultRun) awaitAgreement() {
	r.watchUntil(maxAgreement, func() string {
		for _, m := range r.Nodes {
			if s := m.Status(); !s.Healthy || !s.AloneSince.IsZero() {
				return fmt.Sprintf("%s is not healthy: %q; leader: %q; alone since %v", m.Name, s.Trouble, s.Leader, s.AloneSince)
			}
		}
		return r.judge.whyNoAgreement()
	})
	r.note("all agree")
	r.judge.noteAgreement()
}

// endOutages lets all endpoints work, ends the drains, and orders the failback. Then nothing is wrong.
func (r *faultRun) endOutages() {
	if dead := slices.DeleteFunc(slices.Clone(checkedEndpoints), func(e string) bool { return !r.judge.isDead(e) }); len(dead) > 0 {
		r.note("all endpoints work")
		r.SetDialError(nil, dead...)
		r.watch(maxOldVote)
	}
	last := r.Nodes[len(r.Nodes)-1] // it seldom leads
	for _, e := range drainedEndpoints {
		if len(r.judge.subjects[e].orders) > 1 && r.violation == "" {
			r.setDrain(last, e, "ready", false)
		}
	}
	r.requests.Wait()
	for _, name := range []string{"db", "ledger", "vault"} {
		r.judge.failbacks = append(r.judge.failbacks, &givenOrder{value: name, sent: time.Now(), accepted: true})
	}
	r.orderInCalm(last, "POST failback", api.FailbackRequest{Services: []string{nodetest.MainDB}})
	r.awaitAgreement()
	r.watchUntil(maxAllClear, r.whyNotAllClear)
}

func (r *faultRun) orderInCalm(m *nodetest.Node, operation string, body any) {
	r.note("%s (node %s)", operation, m.Name)
	if err := m.Request(operation, body, nil); err != nil {
		r.violated("without a fault: %v", err)
	}
}

// openAlerts returns the kinds of the problems that receivers know, by their ids.
func (r *faultRun) openAlerts() map[string]string {
	open := map[string]string{}
	for _, x := range r.Messages() {
		for _, p := range x.Over {
			delete(open, p.ID)
		}
		for _, p := range x.Open {
			open[p.ID] = string(p.Kind)
		}
	}
	return open
}

func (r *faultRun) whyStallUnknown() string {
	for _, kind := range r.openAlerts() {
		if (&problem.Problem{Kind: problem.Kind(kind)}).StopsVerdicts() {
			return ""
		}
	}
	if len(r.judge.running()) == 0 || slices.ContainsFunc(r.Nodes, r.judge.mustHaveLeader) || len(r.flaps) > 0 {
		return ""
	}
	return fmt.Sprint("receivers do not know that nothing can be committed, only ", r.openAlerts())
}

func (r *faultRun) whyNotAllClear() string {
	if open := r.openAlerts(); len(open) > 0 {
		return fmt.Sprint("these alerts are not resolved: ", open)
	}
	for _, m := range r.Nodes {
		if all := m.Problems(); len(all) > 0 {
			return m.Name + " still says: " + all[0].Text
		}
	}
	return ""
}
