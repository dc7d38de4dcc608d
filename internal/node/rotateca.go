package node

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// opRotateCA begins a change of the CA, or continues the current one.
const opRotateCA api.ClusterOp = "rotate-ca"

// agentAwayAfter is how long an agent may be silent before it counts as offline. Agents ask for targets every ten
// seconds.
const agentAwayAfter = 30 * time.Second

// runCAChange moves a change of the CA from step to step, while this node leads.
func (n *Node) runCAChange(ctx context.Context) {
	for ctx.Err() == nil {
		changed := n.raft.Changed()
		if n.net == nil || !n.raft.State().Authority().Changing() {
			select {
			case <-ctx.Done():
			case <-changed:
			}
			continue
		}
		if err := n.advanceCAChange(ctx); err != nil && ctx.Err() == nil {
			n.log.Warn("a step of the change of the cluster's CA failed; the node tries again", "err", err)
		}
		_ = clock.Pause(ctx, caChangeInterval, nil)
	}
}

// advanceCAChange takes the next step if all nodes and agents have finished the last one.
func (n *Node) advanceCAChange(ctx context.Context) error {
	w := &n.net.caState
	w.changing.Lock()
	defer w.changing.Unlock()
	a := n.raft.State().Authority()
	if !a.Changing() {
		return nil
	}
	all := n.followers(ctx, a)
	if a.NextKeyLost(all) {
		n.log.Warn("no node has the next CA's key any more: the leader creates another CA")
		return n.beginCAChange(ctx, a, a.WithoutAgents, a.Author)
	}
	lags := a.Lagging(all, n.raft.Now())
	w.mu.Lock()
	w.lags = lags
	w.mu.Unlock()
	if len(lags) > 0 {
		return nil
	}
	return n.appendCAChange(ctx, a.NextStep())
}

func (n *Node) appendCAChange(ctx context.Context, a rota.Authority) error {
	_, err := n.raft.AppendLocal(ctx, rota.Event{Kind: rota.EventAuthority, Actor: cmp.Or(a.Author, n.name), Authority: &a})
	return err
}

func rootOf(cert []byte) rota.Root { return rota.Root{ID: link.PinOf(cert).String(), Cert: cert} }

// beginCAChange makes the next CA. Only this node has its key until the other voters have requested it.
func (n *Node) beginCAChange(ctx context.Context, old *rota.Authority, withoutAgents bool, author string) error {
	w := n.net
	if old != nil { // the file for the next key may have the current one
		if err := n.ensureCAKey(ctx, old.Signs); err != nil && old.Next == "" && old.Changing() {
			return fmt.Errorf("%w: this node has not finished the last change of the CA yet: %w", api.ErrBusy, err)
		}
	}
	next, err := link.NewCA(w.creds.Identity().Cluster)
	if err != nil {
		return err
	}
	if err := next.SaveNext(w.files); err != nil {
		return err
	}
	var was []rota.Root
	for _, r := range w.creds.Roots() {
		was = append(was, rootOf(r))
	}
	a := old.Begin(was, w.creds.Pin().String(), rootOf(next.Certificate()))
	a.Begun, a.Author, a.WithoutAgents = n.raft.Now(), author, withoutAgents
	return n.appendCAChange(ctx, a)
}

// adoptOwnCA records the CA in this node's files as that of the cluster. This node must be its only member.
func (n *Node) adoptOwnCA(ctx context.Context) error {
	ca, err := link.LoadCA(n.net.files)
	if err != nil || n.leadingTerm.Load() == 0 {
		return err
	}
	n.net.caState.changing.Lock()
	defer n.net.caState.changing.Unlock()
	root := rootOf(ca.Certificate())
	return n.appendCAChange(ctx, rota.Authority{Roots: []rota.Root{root}, Signs: root.ID, Begun: n.raft.Now()})
}

// rotateCA begins a change of the CA on the leader, or continues the current one.
func (n *Node) rotateCA(ctx context.Context, c command) error {
	w := &n.net.caState
	w.changing.Lock()
	defer w.changing.Unlock()
	a := n.raft.State().Authority()
	if !a.Changing() || slices.ContainsFunc(n.raft.State().Removed(), func(r rota.Removed) bool { return r.At.After(a.Begun) }) {
		return n.beginCAChange(ctx, a, c.WithoutAgents, c.Author) // a node that was removed since then may have the new key
	}
	if c.WithoutAgents && !a.WithoutAgents {
		next := *a
		next.WithoutAgents = true
		return n.appendCAChange(ctx, next)
	}
	return nil
}

// followers asks all nodes how far they and their agents have followed a change.
func (n *Node) followers(ctx context.Context, a *rota.Authority) []rota.AuthorityProgress {
	members := n.raft.Members()
	said, errs := make([]caStatus, len(members)), make([]error, len(members))
	ctx, end := context.WithTimeout(ctx, caRequestTimeout)
	defer end()
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			if m.Self {
				said[i], errs[i] = n.caStatus(ctx, link.Identity{}, struct{}{})
			} else {
				errs[i] = n.net.call(ctx, m.ID, http.MethodGet, caStatusPath, nil, &said[i])
			}
		})
	}
	wg.Wait()
	var out []rota.AuthorityProgress
	agents, outside := map[string]agentTrustStatus{}, map[string]bool{}
	for i, m := range members {
		f := rota.AuthorityProgress{Name: m.Label(), Voter: m.Voter, Trusts: said[i].Trusts, Proof: said[i].Proof, Keys: said[i].Keys, Behind: said[i].Behind}
		if errs[i] != nil {
			f.Away = "it does not answer"
		}
		out = append(out, f)
		for _, x := range said[i].Agents {
			if last, ok := agents[x.Name]; !ok || x.Ago < last.Ago {
				agents[x.Name] = x
			}
		}
		for _, name := range said[i].Others {
			outside[name] = true
		}
	}
	for _, v := range n.raft.State().SpecWithoutServices().Vantages {
		if !v.Agent || outside[v.Name] {
			continue
		}
		x, ok := agents[v.Name]
		f := rota.AuthorityProgress{Name: v.Name, Agent: true, Follows: ok && x.Word == expectedTrustHash(a), Unable: ok && x.Word == ""}
		if !ok || x.Ago > agentAwayAfter {
			f.Away, f.Follows = "it does not report", false
		}
		out = append(out, f)
	}
	return out
}

// caChangeTrouble returns a text while the old CA is still trusted, or "". Only the leader reports it.
func (n *Node) caChangeTrouble() string {
	a := n.raft.State().Authority()
	switch {
	case n.leadingTerm.Load() == 0:
		return ""
	case a == nil && len(n.net.creds.Roots()) > 1: // a node of an older version joined during the change, and older versions know no changes
		return "a node with an older version joined during a change of the CA, so the old CA is still trusted. Upgrade all nodes, then run `rota cluster rotate-ca`"
	case !a.Changing():
		return ""
	}
	n.net.caState.mu.Lock()
	defer n.net.caState.mu.Unlock()
	var who []string
	for _, l := range n.net.caState.lags {
		who = append(who, l.Name)
	}
	text := "the cluster's CA is being replaced since " + a.Begun.UTC().Format(time.DateTime) + "Z; until this is done, anyone with the old CA's key can still make valid certificates"
	if len(who) > 0 {
		text += "; this waits for " + humanize.Few(who, ", ")
	}
	return text + ": `rota cluster rotate-ca` shows the progress"
}

// RotateCA changes the cluster's CA, or continues the current change.
func (o operator) RotateCA(ctx context.Context, r api.AuthorityRequest) (api.AuthorityView, error) {
	n := o.n
	if !n.net.ownCA {
		return api.AuthorityView{}, fmt.Errorf("%w: rota does not issue the certificates of this cluster (cluster.tls). Do these steps one after the other, each on all nodes: add the new CA to the file "+
			"cluster.tls.ca; replace cert and key by those of the new CA; remove the old CA from cluster.tls.ca. rota reads changed files automatically", api.ErrConflict)
	}
	if err := n.awaitFormat(ctx, 2); err != nil {
		return api.AuthorityView{}, err
	}
	done, err := n.command(ctx, command{Op: opRotateCA, WithoutAgents: r.WithoutAgents, Author: r.Author})
	for changed := n.raft.Changed(); err == nil && n.raft.State().Index() < done.Index; changed = n.raft.Changed() { // otherwise the answer would show the last change
		err = clock.Pause(ctx, time.Second, changed)
	}
	if err != nil {
		return api.AuthorityView{}, apiError(err)
	}
	return o.Authority(ctx)
}

// formatTimeout limits how long to wait until all nodes have said which events they support. Each is asked every few
// seconds.
const formatTimeout = 15 * time.Second

// awaitFormat waits until events of a format can be ordered. If some nodes must be upgraded first, it returns at once.
func (n *Node) awaitFormat(ctx context.Context, format int) error {
	for begun := time.Now(); n.raft.State().Format() < format; {
		var older []string
		for _, m := range n.raft.Members() {
			if f := n.net.format(m.ID); !m.Self && f > 0 && f < format {
				older = append(older, m.Label())
			}
		}
		if len(older) > 0 {
			return fmt.Errorf("%w: %w: upgrade %s first", api.ErrConflict, cluster.ErrOlderNodes, strings.Join(older, ", "))
		}
		if time.Since(begun) > formatTimeout || clock.Pause(ctx, 200*time.Millisecond, nil) != nil {
			return fmt.Errorf("%w: %w: the versions of some nodes are still unknown: `rota cluster status` shows which nodes do not answer", api.ErrBusy, cluster.ErrOlderNodes)
		}
	}
	return nil
}

// Authority returns the progress of a change of the CA.
func (o operator) Authority(ctx context.Context) (api.AuthorityView, error) {
	n := o.n
	a := n.raft.State().Authority()
	v := api.AuthorityView{Step: api.AuthorityNever, Waits: []api.AuthorityWait{}, Roots: []string{}}
	if a == nil {
		if n.net.ownCA {
			v.Signs = n.net.creds.Pin().String()
		}
		return v, nil
	}
	v.Signs, v.Begun, v.Author, v.WithoutAgents = a.Signs, a.Begun, a.Author, a.WithoutAgents
	for _, r := range a.Roots {
		v.Roots = append(v.Roots, r.ID)
	}
	all, now := n.followers(ctx, a), n.raft.Now()
	lags := a.Lagging(all, now)
	switch {
	case a.Next != "":
		v.Step = api.AuthorityTrust
	case a.Changing():
		v.Step = api.AuthorityIssue
	case slices.ContainsFunc(lags, func(l rota.AuthorityLag) bool { return l.Away == "" && !l.Unable }):
		v.Step = api.AuthorityRetire
	default:
		v.Step = api.AuthorityDone
	}
	for _, l := range lags {
		if !l.Agent || a.Changing() || l.Away == "" { // an offline agent has followed and takes the last step when it is back
			v.Waits = append(v.Waits, api.AuthorityWait{Name: l.Name, Agent: l.Agent, Why: l.Why, Do: lagAdvice(l)})
		}
	}
	if a.WithoutAgents {
		for _, l := range a.LeftBehind(all, now) {
			v.Waits = append(v.Waits, api.AuthorityWait{
				Name: l.Name, Agent: true, Why: l.Why,
				Do: "the change does not wait for it. To let it join again: `rota cluster token --agent " + l.Name + "`, remove `link` in the agent's data directory, and start the agent with the token",
			})
		}
	}
	return v, nil
}

// lagAdvice returns what an operator can do about a node or agent that a change waits for, or "".
func lagAdvice(l rota.AuthorityLag) string {
	const leave = ", or do not wait for it: `rota cluster rotate-ca --without-agents`; then it must join again"
	switch {
	case l.Agent && l.Unable:
		return "upgrade it" + leave
	case l.Agent && l.Away != "":
		return "start it" + leave
	case l.Away != "":
		return "start it, or `rota cluster remove " + l.Name + "`"
	}
	return ""
}
