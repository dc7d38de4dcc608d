package membership

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// opRotateCA begins a change of the CA, or continues the current one.
const opRotateCA api.ClusterOp = "rotate-ca"

// agentAwayAfter is how long an agent may be silent before it counts as offline. Agents ask for targets every ten
// seconds.
const agentAwayAfter = 30 * time.Second

// RunChange moves a change of the CA from step to step, while this node leads.
func (au *Authority) RunChange(ctx context.Context) {
	for lifecycle.AwaitState(ctx, au.raft, func(st *state.State) bool { return au.net != nil && st.Members().Authority().Changing() }) {
		if err := au.advanceCAChange(ctx); err != nil && ctx.Err() == nil {
			au.log.Warn("a step of the change of the cluster's CA failed; the node tries again", "err", err)
		}
		_ = clock.Pause(ctx, caChangeInterval, nil)
	}
}

// advanceCAChange takes the next step if all nodes and agents have finished the last one.
func (au *Authority) advanceCAChange(ctx context.Context) error {
	w := &au.net.caState
	w.changing.Lock()
	defer w.changing.Unlock()
	a := au.raft.State().Members().Authority()
	if !a.Changing() {
		return nil
	}
	all := au.followers(ctx, a)
	if a.NextKeyLost(all) {
		au.log.Warn("no node has the next CA's key any more: the leader creates another CA")
		return au.beginCAChange(ctx, a, a.WithoutAgents, a.Author)
	}
	lags := a.Lagging(all, au.raft.Now())
	w.mu.Lock()
	w.lags = lags
	w.mu.Unlock()
	if len(lags) > 0 {
		return nil
	}
	return au.appendCAChange(ctx, a.NextStep())
}

func (au *Authority) appendCAChange(ctx context.Context, a state.Authority) error {
	_, err := au.raft.AppendLocal(ctx, state.Event{Kind: state.EventAuthority, Actor: cmp.Or(a.Author, au.name), Authority: &a})
	return err
}

func rootOf(cert []byte) state.Root { return state.Root{ID: link.PinOf(cert).String(), Cert: cert} }

// beginCAChange makes the next CA. Only this node has its key until the other voters have requested it.
func (au *Authority) beginCAChange(ctx context.Context, old *state.Authority, withoutAgents bool, author string) error {
	w := au.net
	if old != nil { // the file for the next key may have the current one
		if err := au.ensureCAKey(ctx, old.Signs); err != nil && old.Next == "" && old.Changing() {
			return fmt.Errorf("%w: this node has not finished the last change of the CA yet: %w", api.ErrBusy, err)
		}
	}
	next, err := link.NewCA(w.Credentials.Identity().Cluster)
	if err != nil {
		return err
	}
	if err := next.SaveNext(w.Files); err != nil {
		return err
	}
	var was []state.Root
	for _, r := range w.Credentials.Roots() {
		was = append(was, rootOf(r))
	}
	a := old.Begin(was, w.Credentials.Pin().String(), rootOf(next.Certificate()))
	a.Begun, a.Author, a.WithoutAgents = au.raft.Now(), author, withoutAgents
	return au.appendCAChange(ctx, a)
}

// adoptOwnCA records the CA in this node's files as that of the cluster. This node must be its only member.
func (au *Authority) adoptOwnCA(ctx context.Context) error {
	ca, err := link.LoadCA(au.net.Files)
	if err != nil || !au.leads() {
		return err
	}
	au.net.caState.changing.Lock()
	defer au.net.caState.changing.Unlock()
	root := rootOf(ca.Certificate())
	return au.appendCAChange(ctx, state.Authority{Roots: []state.Root{root}, Signs: root.ID, Begun: au.raft.Now()})
}

// rotateCA begins a change of the CA on the leader, or continues the current one.
func (au *Authority) rotateCA(ctx context.Context, c command) error {
	w := &au.net.caState
	w.changing.Lock()
	defer w.changing.Unlock()
	a := au.raft.State().Members().Authority()
	if !a.Changing() || slices.ContainsFunc(au.raft.State().Members().Removed(), func(r state.Removed) bool { return r.At.After(a.Begun) }) {
		return au.beginCAChange(ctx, a, c.WithoutAgents, c.Author) // a node that was removed since then may have the new key
	}
	if c.WithoutAgents && !a.WithoutAgents {
		next := *a
		next.WithoutAgents = true
		return au.appendCAChange(ctx, next)
	}
	return nil
}

// followers asks all nodes how far they and their agents have followed a change.
func (au *Authority) followers(ctx context.Context, a *state.Authority) []state.AuthorityProgress {
	members := au.raft.Members()
	said, errs := make([]caStatus, len(members)), make([]error, len(members))
	ctx, end := context.WithTimeout(ctx, caRequestTimeout)
	defer end()
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			if m.Self {
				said[i], errs[i] = au.caStatus(ctx, link.Identity{}, struct{}{})
			} else {
				errs[i] = au.net.Call(ctx, m.ID, http.MethodGet, caStatusPath, nil, &said[i])
			}
		})
	}
	wg.Wait()
	var out []state.AuthorityProgress
	agents, outside := map[string]agentTrustStatus{}, map[string]bool{}
	for i, m := range members {
		f := state.AuthorityProgress{Name: m.Label(), Voter: m.Voter, Trusts: said[i].Trusts, Proof: said[i].Proof, Keys: said[i].Keys, Behind: said[i].Behind}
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
	for _, v := range au.raft.State().SpecWithoutServices().Vantages {
		if !v.Agent || outside[v.Name] {
			continue
		}
		x, ok := agents[v.Name]
		f := state.AuthorityProgress{Name: v.Name, Agent: true, Follows: ok && x.Word == expectedTrustHash(a), Unable: ok && x.Word == ""}
		if !ok || x.Ago > agentAwayAfter {
			f.Away, f.Follows = "it does not report", false
		}
		out = append(out, f)
	}
	return out
}

// troubles says whether the old CA is still trusted. Only the leader reports it.
func (au *Authority) troubles() []rota.Trouble {
	a := au.raft.State().Members().Authority()
	switch {
	case !au.leads():
		return nil
	case a == nil:
		return au.interruptedChange()
	case !a.Changing():
		return nil
	}
	au.net.caState.mu.Lock()
	defer au.net.caState.mu.Unlock()
	var who []string
	for _, l := range au.net.caState.lags {
		who = append(who, l.Name)
	}
	text := "the cluster's CA is being replaced since " + a.Begun.UTC().Format(time.DateTime) + "Z; until this is done, anyone with the old CA's key can still make valid certificates"
	if len(who) > 0 {
		text += "; this waits for " + humanize.Few(who, ", ")
	}
	return []rota.Trouble{{Kind: rota.TroubleCAChange, Cause: text, Advice: "`rota cluster rotate-ca` shows the progress"}}
}

// RotateCA changes the cluster's CA, or continues the current change.
func (ms *Members) RotateCA(ctx context.Context, r api.AuthorityRequest) (api.AuthorityView, error) {
	if !ms.net.ownCA {
		return api.AuthorityView{}, fmt.Errorf("%w: rota does not issue the certificates of this cluster (cluster.tls). Do these steps one after the other, each on all nodes: add the new CA to the file "+
			"cluster.tls.ca; replace cert and key by those of the new CA; remove the old CA from cluster.tls.ca. rota reads changed files automatically", api.ErrConflict)
	}
	done, err := ms.command(ctx, command{Op: opRotateCA, WithoutAgents: r.WithoutAgents, Author: r.Author})
	for changed := ms.raft.Changed(); err == nil && ms.raft.State().Index() < done.Index; changed = ms.raft.Changed() { // otherwise the answer would show the last change
		err = clock.Pause(ctx, time.Second, changed)
	}
	if err != nil {
		return api.AuthorityView{}, APIError(err)
	}
	return ms.Authority(ctx)
}

// Authority returns the progress of a change of the CA.
func (ms *Members) Authority(ctx context.Context) (api.AuthorityView, error) {
	a := ms.raft.State().Members().Authority()
	v := api.AuthorityView{Step: api.AuthorityNever, Waits: []api.AuthorityWait{}, Roots: []string{}}
	if a == nil {
		if ms.net.ownCA {
			v.Signs = ms.net.Credentials.Pin().String()
		}
		return v, nil
	}
	v.Signs, v.Begun, v.Author, v.WithoutAgents = a.Signs, a.Begun, a.Author, a.WithoutAgents
	for _, r := range a.Roots {
		v.Roots = append(v.Roots, r.ID)
	}
	all, now := ms.CA.followers(ctx, a), ms.raft.Now()
	lags := a.Lagging(all, now)
	switch {
	case a.Next != "":
		v.Step = api.AuthorityTrust
	case a.Changing():
		v.Step = api.AuthorityIssue
	case slices.ContainsFunc(lags, func(l state.AuthorityLag) bool { return l.Away == "" && !l.Unable }):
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
func lagAdvice(l state.AuthorityLag) string {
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
