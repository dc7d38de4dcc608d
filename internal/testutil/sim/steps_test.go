package sim

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// maxBadVantages returns how many vantages may be wrong or silent at the same time.
func (w *simulation) maxBadVantages() int { return (len(w.nodes) - 1) / 2 }

// runStep runs a step.
func (w *simulation) runStep(x step) {
	m := w.nodes[x.node]
	var side, rest, all []string
	for _, n := range w.nodes {
		at := n.machineState().address
		all = append(all, at)
		if slices.Contains(x.side, n.i) {
			side = append(side, at)
		} else {
			rest = append(rest, at)
		}
	}
	here, leader := m.machineState().address, w.leader
	switch x.kind {
	case "split": // both sides may still reach the DNS server
		w.net.Partition(side, rest)
	case "oneway":
		w.net.Cut(all[x.link[0]], all[x.link[1]])
	case "isolate":
		w.net.Partition([]string{here}, append(all, "dns"))
	case "slow-network":
		w.net.SetQuality(time.Duration(x.x*float64(300*time.Millisecond)), 0.1*x.x)
	case "crash":
		w.net.Partition([]string{here}, append(all, "dns"))
		m.close(killed)
	case "restart":
		m.close(inOrder)
		m.open(false)
	case "bounce":
		m.close(killed)
		m.open(false)
	case "pause": // a machine is paused, often the leader's before a write
		if l := leader(); l != nil && x.x < 0.6 {
			m = w.nodes[slices.IndexFunc(w.nodes, func(m *member) bool { return m.running() == l })]
		}
		w.changeEndpoint(x.n)
		time.Sleep(time.Duration(x.n) * time.Millisecond / 2)
		w.net.Pause(m.machineState().address, time.Second+time.Duration(x.x*float64(25*time.Second)))
	case "dns-answers-lost": // the server handles requests, but its answers are lost
		w.net.Cut("dns", here)
		w.changeEndpoint(x.n)
	case "dns-unreachable": // one node does not reach the server
		w.net.Cut(here, "dns")
		w.changeEndpoint(x.n)
	case "stall": // a write is delayed, and its sender is disconnected meanwhile
		w.dns.set(func(d *dnsServer) { d.delayedWrites++ })
		w.net.Partition([]string{here}, append(all, "dns"))
		w.changeEndpoint(x.n)
	case "hold":
		w.dns.set(func(d *dnsServer) { d.delayedWrites += 1 + x.n%3 })
		w.changeEndpoint(x.n)
	case "lose":
		w.dns.set(func(d *dnsServer) { d.lostAnswers += 1 + x.n%3 })
		w.changeEndpoint(x.n)
	case "dark":
		w.dns.set(func(d *dnsServer) { d.dark = time.Now().Add(time.Duration(x.x * float64(20*time.Second))) })
		w.changeEndpoint(x.n)
	case "endpoint":
		w.changeEndpoint(x.n)
	case "lie":
		for i := range w.maxBadVantages() {
			w.nodes[(x.node+i)%len(w.nodes)].eyes.tell(true)
		}
		w.checkServer()
	case "silent":
		w.net.Partition([]string{here}, all)
	case "word":
		w.appendAsOperator(m, x)
	case "freeze":
		w.appendUntilCalm(m, state.Event{Kind: state.EventFreeze})
		w.changeEndpoint(x.n)
	case "release":
		to := "" // only one such event in a simulation, so that it is not undone by another
		if w.seed%3 == 0 {
			to = "others"
		}
		w.appendUntilCalm(m, state.Event{Kind: state.EventInstruct, Instruction: &state.Instruction{
			Verb: state.VerbRelease, Publisher: "world", Zone: zoneName, To: to,
		}})
		w.changeEndpoint(x.n)
	case "uncommitted": // a disconnected leader appends an event that no other node gets, and stops
		l := leader()
		if l == nil {
			return
		}
		m = w.nodes[slices.IndexFunc(w.nodes, func(m *member) bool { return m.running() == l })]
		w.net.Partition([]string{m.machineState().address}, append(all, "dns"))
		v := spec(1, noBrokenRule).Services[x.n%services]
		now := l.Now()
		ctx, cancel := context.WithTimeout(w.t.Context(), 100*time.Millisecond)
		_, err := l.AppendLocal(ctx, state.Event{Kind: state.EventOverride, Reason: "uncommitted", Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: v.Name, Address: v.Endpoints[0].Address}, Action: rota.ActionDrain,
			Author: "nobody", Set: now, Expires: now.Add(time.Hour),
		}}})
		cancel()
		if err == nil {
			w.violated("%s acknowledged what no other node holds", m.machineState().address)
		}
		m.close(killed)
		if x.x < 0.7 {
			m.open(false) // it is still disconnected
		}
	case "transfer":
		w.transfer(leader(), "")
	case "leads-again": // a former leader leads again and has not noticed the interruption
		was := leader()
		if was == nil {
			return
		}
		from, at := was.Status(), ""
		if l, ok := was.Leader(); ok {
			at = l.Address
		}
		w.net.Cut(at, "dns")
		w.transfer(was, "")
		w.changeEndpoint(x.n)
		time.Sleep(time.Second + time.Duration(x.x*float64(2*time.Second)))
		w.transfer(leader(), from.NodeID)
		w.net.Reconnect(at, "dns")
		w.changeEndpoint(x.n + 1)
	default:
		w.runMachineStep(m, x)
	}
}

// leader returns the leader, or nil.
func (w *simulation) leader() *cluster.Node {
	for _, n := range w.nodes {
		if k := n.running(); k != nil && k.Status().Leading {
			return k
		}
	}
	return nil
}

func (w *simulation) transfer(from *cluster.Node, to string) {
	if from == nil {
		return
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	_ = from.Transfer(ctx, to)
}

func (e *testVantage) tell(lies bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lies = lies
}

// changeEndpoint makes an endpoint fail, drain or work again.
func (w *simulation) changeEndpoint(n int) {
	w.mu.Lock()
	var ids []rota.TargetID
	for id := range w.truth {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	many := 1
	if n%7 == 0 {
		many = 3
	}
	for i := range many {
		id := ids[(n+i)%len(ids)]
		switch {
		case w.truth[id] != rota.Up:
			w.truth[id] = rota.Up
		case n%3 == 1:
			w.truth[id] = rota.Draining
		default:
			w.truth[id] = rota.Down
		}
		w.changedAt[id] = time.Now()
	}
	w.mu.Unlock()
	w.checkServer()
}

// appendAsOperator appends an operator's event at a node. If it is acknowledged, it must never be lost.
func (w *simulation) appendAsOperator(m *member, x step) {
	n := m.running()
	if n == nil {
		return
	}
	w.mu.Lock()
	w.words++
	if x.x < 0.5 {
		w.lostAnswers = 1 + x.n%2
	}
	reason := "word " + string(rune('A'+w.words/26)) + string(rune('a'+w.words%26))
	w.mu.Unlock()
	v := spec(1, noBrokenRule).Services[x.n%services]
	now := n.Now()
	ctx, cancel := context.WithTimeout(w.t.Context(), 8*time.Second)
	defer cancel()
	e, err := n.Append(ctx, state.Event{Kind: state.EventOverride, Reason: reason, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: v.Name, Address: v.Endpoints[x.n%endpoints].Address}, Action: rota.ActionMaintenance,
		Author: "night", Reason: reason, Set: now, Expires: now.Add(20 * time.Second),
	}}})
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		w.acked[reason] = e.Index
	case w.flaw == acknowledgesAlone && e.Reason == reason:
		w.acked[reason] = 0
	}
}

// appendUntilCalm repeats an event until it is acknowledged or a calm begins.
func (w *simulation) appendUntilCalm(m *member, e state.Event) {
	n := m.running()
	if n == nil {
		return
	}
	w.mu.Lock()
	w.held = true
	w.mu.Unlock()
	w.dns.set(func(d *dnsServer) { d.takingBack = false })
	e.Actor, e.Reason = "night", "asked for"
	ctx, cancel := context.WithTimeout(w.t.Context(), 8*time.Second)
	defer cancel()
	_, _ = n.Append(ctx, e)
}

// releaseHolds ends a freeze and takes the zone back, until that is acknowledged.
func (w *simulation) releaseHolds() {
	w.mu.Lock()
	kept := w.held
	w.held = false
	w.mu.Unlock()
	if !kept {
		return
	}
	for _, e := range []state.Event{
		{Kind: state.EventThaw},
		{Kind: state.EventInstruct, Instruction: &state.Instruction{Verb: state.VerbImport, Publisher: "world", Zone: zoneName}},
	} {
		w.dns.set(func(d *dnsServer) { d.takingBack = e.Kind == state.EventInstruct })
		e.Actor, e.Reason = "night", "it is calm"
		for try := 0; ; try++ {
			ctx, cancel := context.WithTimeout(w.t.Context(), 8*time.Second)
			_, err := w.nodes[try%len(w.nodes)].running().Append(ctx, e)
			cancel()
			if err == nil {
				break
			}
			if try > 20 {
				w.violated("nobody hears that %s: %v", e.Kind, err)
				return
			}
			time.Sleep(time.Second)
		}
	}
}

// settle ends all faults and waits. Then there must be a leader, all states must be equal, the verdicts must be true,
// and the DNS must contain the right records.
func (w *simulation) settle() {
	w.net.RepairAll()
	w.repairMachines()
	for _, m := range w.nodes {
		m.eyes.tell(w.flaw == oneVoteQuorum && m.i == 1)
	}
	w.mu.Lock()
	w.lostAnswers = 0
	w.mu.Unlock()
	w.dns.set(func(d *dnsServer) { d.dark, d.delayedWrites, d.lostAnswers = time.Time{}, 0, 0 })
	w.checkServer()
	w.registerNodes(time.Minute)
	w.releaseHolds()
	time.Sleep(calm)
	if w.moved {
		time.Sleep(time.Minute) // other nodes report a duplicate id for this long
	}

	var leader *cluster.Node
	for _, m := range w.nodes {
		n := m.running()
		if n == nil {
			return // the reason was recorded
		}
		if s := n.Status(); s.Leading {
			leader = n
		} else if !s.Healthy {
			w.violated("after the calm %s says %+v", m.machineState().address, s)
		}
	}
	if leader == nil {
		w.violated("nobody leads after the calm")
		return
	}
	st := leader.State()
	_, sum, err := leader.Digest(w.t.Context(), 0)
	if err != nil {
		w.violated("no digest: %v", err)
	}
	w.record("%s leads at event %d, %s", leader.Status().Node, st.Index(), sum)
	for _, r := range leader.Records(0, 0) {
		b, err := json.Marshal(r)
		if err != nil {
			w.violated("%v", err)
		}
		w.record("%s", b)
	}
	for _, m := range w.nodes {
		if s := m.running().State(); s.Index() != st.Index() {
			w.violated("%s is at event %d, the leader at %d", m.machineState().address, s.Index(), st.Index())
		} else if d := cmp.Diff(st.Snapshot(), s.Snapshot(), cmp.AllowUnexported(selection.Selection{}, selection.Candidate{}),
			cmpopts.EquateComparable(netip.Addr{}, (*selection.Selection)(nil))); d != "" {
			w.violated("%s holds another state at event %d:\n%s", m.machineState().address, s.Index(), d)
		}
	}
	w.mu.Lock()
	for id, want := range w.truth {
		got := st.Verdict(id)
		if got.Status != want {
			defer w.violated("the verdict on %s is %v, the truth is %v", id, got.Status, want)
		}
		if want == rota.Up && got.Weight != requestedWeight(id) {
			defer w.violated("%s asks for %d %% of its weight and gets %d", id, requestedWeight(id), got.Weight)
		}
	}
	counted := map[string][]uint64{}
	for _, r := range leader.Records(0, 0) {
		if r.Refused == "" && strings.HasPrefix(r.Event.Reason, "word ") {
			counted[r.Event.Reason] = append(counted[r.Event.Reason], r.Event.Index)
		}
	}
	for word, at := range counted {
		if len(at) > 1 {
			defer w.violated("%s counts as events %v", word, at)
		}
	}
	for word, index := range w.acked {
		if at := counted[word]; len(at) == 0 || index != 0 && !slices.Contains(at, index) {
			defer w.violated("%s was acknowledged as event %d and is %v", word, index, at)
		}
	}
	w.mu.Unlock()
	w.dns.mu.Lock()
	defer w.dns.mu.Unlock()
	for want := range st.Wants("world") {
		have := w.dns.zone[want.Set.Key()]
		if len(want.Drop) == 0 && !slices.Equal(have.Data, want.Set.Data) {
			defer w.violated("the DNS says %v of %s, want %v", have.Data, want.Set.Name, want.Set.Data)
		}
	}
	if w.flaw == losesSynced {
		for _, m := range w.nodes {
			m.saveCopy()
		}
	}
}
