package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// catchUpWithin is how long a node that has a leader may withhold strict names before that is a problem. Another node
// may report queued orders for as long as it decides alone (see strictOrdersQuery), which is up to 84 seconds by default.
const catchUpWithin = 2 * time.Minute

// strictNames withholds the addresses of services with `failback: strict` after a start, because the node cannot know
// which failovers and failbacks it has missed. Once the node answers for a name, it does so until the process ends.
type strictNames struct {
	log     *slog.Logger
	path    string // of strictNamesFile
	states  *states
	dns     *nameserver.Server // set before run
	started time.Time

	doubts  atomic.Pointer[nameserver.Doubts] // what the name server uses; nil: it withholds nothing
	overdue atomic.Bool                       // an ordinary start would have caught up by now

	mu       sync.Mutex         // guards the fields below, and the changes of doubts
	caughtUp bool               // see ownLog.catchUpWithOrders
	vouched  map[rota.Name]bool // by a person's command, by a stored failover, or by strictNamesAtStop
}

// newStrictNames must be called after the decisions of the last process were read, and before this process decides.
func newStrictNames(log *slog.Logger, dir string, s *states, isReplica bool) *strictNames {
	k := &strictNames{
		log: log, path: filepath.Join(dir, strictNamesFile), states: s,
		started: time.Now(), vouched: map[rota.Name]bool{},
	}
	members := s.events.Status()
	isOnlyVoter := members.Voter && members.Voters == 1
	if isReplica || isOnlyVoter {
		return k
	}
	if lifecycle.CaughtUp(s.events) { // otherwise the node has just joined, and its orders are for another cluster
		st := s.decided()
		stored, _ := s.local.decisions()
		k.vouched = undeliveredFailovers(st, stored.Orders)
		for _, name := range k.answeredBeforeRestart() {
			k.vouched[name] = true
		}
	}
	k.doubts.Store(k.remaining(new(nameserver.Doubts)))
	return k
}

// undeliveredFailovers returns the services that are at a standby in st because of orders which no leader has received.
// A failback never counts: the other node may have failed over since, and the standby would then have the newest data.
func undeliveredFailovers(st *state.State, orders []state.Event) map[rota.Name]bool {
	out := map[rota.Name]bool{}
	for _, e := range orders {
		isFailover := e.Index == 0 && (e.Kind == state.EventHold || isFailoverCommand(e))
		if !isFailover && e.Kind != state.EventFailback {
			continue
		}
		for _, name := range namesInOrder(st, e) {
			_, atStandby := st.FailoverOf(name)
			out[name] = isFailover && atStandby
		}
	}
	return out
}

// isFailoverCommand reports whether an event comes from `rota failover` without --back.
func isFailoverCommand(e state.Event) bool {
	return e.Kind == state.EventOverride && e.Author == rota.FailoverAuthor
}

// namesInOrder returns all names of the services that an order concerns.
func namesInOrder(st *state.State, e state.Event) (names []rota.Name) {
	for _, id := range e.Subjects() {
		names = append(names, st.Catalog().NamesOf(id.Service)...)
	}
	return names
}

// remaining returns the doubts that are left of d, or nil. The caller holds mu.
func (k *strictNames) remaining(d *nameserver.Doubts) *nameserver.Doubts {
	next := &nameserver.Doubts{Except: map[rota.Name]bool{}}
	maps.Copy(next.Except, d.Except)
	decided, frozen := k.states.decided(), k.states.answeredIfFrozen()
	anyLeft := !k.caughtUp // the events that the node lacks may add strict services
	for s := range decided.ServiceList().Like(nameserver.IsStrict) {
		isKnown := k.caughtUp || k.vouched[s.Name]
		switch {
		case next.Except[s.Name]:
		case isKnown && !keepsOldAnswer(decided, frozen, s.Name):
			next.Except[s.Name] = true
		default:
			anyLeft = true
		}
	}
	if !anyLeft {
		return nil
	}
	return next
}

// keepsOldAnswer reports whether the name server would still give an answer from before what the node has learned. That
// happens while the node waits for a probe of the standby, or is frozen. frozen is states.answeredIfFrozen.
func keepsOldAnswer(decided, frozen *state.State, name rota.Name) bool {
	if decided.KeepsEarlierAnswer(name) {
		return true
	}
	if frozen == nil {
		return false
	}
	was, is := frozen.Records(name), decided.Records(name)
	return !slices.Equal(was.Addresses(), is.Addresses()) || was.Alias() != is.Alias()
}

// update calls learn with mu held, and then lets the name server answer for the names that are known.
func (k *strictNames) update(learn func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	was := k.doubts.Load()
	if was == nil {
		return
	}
	learn()
	if next := k.remaining(was); next == nil || len(next.Except) > len(was.Except) {
		k.dns.SetDoubts(next)
		k.doubts.Store(next)
	}
}

// withheld returns the services for which the name server answers SERVFAIL.
func (k *strictNames) withheld() (names []rota.Name) {
	d := k.doubts.Load()
	if d == nil {
		return nil
	}
	for s := range k.states.answered().ServiceList().Like(nameserver.IsStrict) {
		if d.Concern(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

// run returns when ctx ends. catchUp is ownLog.catchUpWithOrders.
func (k *strictNames) run(ctx context.Context, catchUp func(context.Context) bool) error {
	return lifecycle.RunDetached(ctx, func() {
		k.forgetLastStop()
		k.endDoubts(ctx, catchUp)
		<-ctx.Done()
		k.passOnAtStop()
	})
}

// endDoubts returns when the name server withholds nothing any more, or ctx ends.
func (k *strictNames) endDoubts(ctx context.Context, catchUp func(context.Context) bool) {
	if names := k.withheld(); len(names) > 0 {
		k.log.Info("names with failback: strict get SERVFAIL until this node has caught up with a leader", "names", len(names))
	}
	for caughtUp := false; k.doubts.Load() != nil; {
		elected := k.states.events.LeaderChanged()
		caughtUp = caughtUp || catchUp(ctx)
		k.update(func() { k.caughtUp = caughtUp })
		k.noteOverdue()
		if clock.Pause(ctx, localEvery, elected) != nil {
			return
		}
	}
}

func (k *strictNames) noteOverdue() {
	limit := catchUpWithin
	if k.states.events.Status().Leader == "" {
		limit = electedWithin
	}
	if time.Since(k.started) > limit {
		k.overdue.Store(true)
	}
}

// troubles has only a note during an ordinary start, because the other nodes answer meanwhile. The note keeps
// `rota cluster verify` from approving the restart of the next node.
func (k *strictNames) troubles() []rota.Trouble {
	names := k.withheld()
	if len(names) == 0 {
		return nil
	}
	listed := humanize.Names(rota.ShortNames(names), 3)
	if !k.overdue.Load() {
		const cause = "it has just started, and answers SERVFAIL for %s until it has caught up with a leader"
		t := rota.Troublef(rota.TroubleStrictCatchingUp, cause, listed)
		t.Concerns = &rota.Concerned{Services: names}
		return []rota.Trouble{t}
	}
	name := "NAME"
	if len(names) == 1 {
		name = text.ShellWord(names[0].Short())
	}
	t := rota.Troublef(rota.TroubleStrictUnknown, "its name server answers SERVFAIL for %s, because the node may have "+
		"missed a failover or a failback while it was down.", listed)
	t.Concerns = &rota.Concerned{Services: names}
	t.Advice = fmt.Sprintf("Start or reconnect the other nodes. If you cannot, find out which server has the current data. "+
		"Then run `rota failover %[1]s --here --reason TEXT` on this node for the standby, or `rota failback %[1]s --here` "+
		"for the main server", name)
	if k.states.answeredIfFrozen() != nil {
		t.Advice = "Run `rota thaw --here` on this node, because a frozen node cannot change its answers"
	}
	return []rota.Trouble{t}
}

// orderHereAndVouch is orderHere. A person who orders a failover or a failback also says which server has the data.
func (n *Node) orderHereAndVouch(ctx context.Context, e state.Event) (state.Event, *api.LocalOrder, error) {
	done, local, err := n.orderHere(ctx, e)
	if err == nil && n.dns != nil && (isFailoverCommand(e) || e.Kind == state.EventFailback) {
		n.strict.update(func() {
			for _, name := range namesInOrder(n.State(), e) {
				n.strict.vouched[name] = true
			}
		})
	}
	return done, local, err
}

// awaitsStrictNames reports whether this node withholds names, and will probably catch up in a moment.
func (n *Node) awaitsStrictNames() bool {
	return n.dns != nil && !n.mode.contact().Lost && len(n.strict.withheld()) > 0
}

// catchUpWithOrders reports whether this node has the leader's state, including what the nodes that it can reach have
// ordered or decided alone for strict services. The order of the steps matters: a node drops a queued order only after
// the leader has committed it, so the leader's index includes every order that the nodes no longer report.
func (own *ownLog) catchUpWithOrders(ctx context.Context) bool {
	if _, ok := own.raft.Leader(); !ok || !own.ordersAreDelivered(ctx) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return own.requests.AwaitConfirmed(ctx) == nil
}

// strictOrdersQuery narrows the question of membership.AlonePath to localDecider.hasStrictOrders.
const strictOrdersQuery = "only=strict-orders"

// ordersAreDelivered reports whether no member that answers has queued orders for strict services. Most voters must
// answer, so that one of two nodes never overlooks the other because of a single failed request.
func (own *ownLog) ordersAreDelivered(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	members := own.raft.Members()
	queued, errs := make([]bool, len(members)), make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() { queued[i], errs[i] = own.askForStrictOrders(ctx, m) })
	}
	calls.Wait()
	voters, answers := 0, 0
	for i, m := range members {
		voters += rota.OneIf(m.Voter)
		answers += rota.OneIf(m.Voter && errs[i] == nil)
	}
	return 2*answers > voters && !slices.Contains(queued, true)
}

func (own *ownLog) askForStrictOrders(ctx context.Context, m cluster.Member) (queued bool, err error) {
	if m.Self {
		return own.node.local.hasStrictOrders(), nil
	}
	err = own.net.Call(ctx, m.ID, http.MethodGet, membership.AlonePath+"?"+strictOrdersQuery, nil, &queued)
	return queued, err
}

// serveAlone answers membership.AlonePath.
func (own *ownLog) serveAlone(w http.ResponseWriter, r *http.Request) {
	answer := own.pairing.serveHasCopy
	if r.URL.RawQuery == strictOrdersQuery {
		answer = func(context.Context, link.Identity, struct{}) (bool, error) {
			return own.node.local.hasStrictOrders(), nil
		}
	}
	membership.NodeHandler(membership.MaxRequest, answer)(w, r)
}

// hasStrictOrders reports whether a command or a failover for a strict service waits on this node for a leader.
func (l *localDecider) hasStrictOrders() bool {
	d, _ := l.decisions()
	st := l.events.State()
	isStrict := func(name rota.Name) bool { return nameserver.IsStrict(st.Service(name)) }
	return slices.ContainsFunc(d.Orders, func(e state.Event) bool { return slices.ContainsFunc(namesInOrder(st, e), isStrict) })
}
