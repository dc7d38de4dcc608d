package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// EventLocal is the kind of Options.LocalRecords. No log has such an event.
const EventLocal rota.EventKind = "local"

// LocalOrder says that an order could not be committed, and counts only for the name server of one node.
type LocalOrder struct {
	Node      string `json:"node"`
	NotStored string `json:"not_stored,omitempty" doc:"Why a restart of the node would lose the order."`
	Frozen    bool   `json:"frozen,omitempty" doc:"The node is frozen, so its answers have not changed."`
}

// order appends an override, a lift or a failback. Its errors are for appendProblem.
func (s *Writer) order(ctx context.Context, e rota.Event, here bool) (rota.Event, *LocalOrder, error) {
	if here && s.appendHere != nil {
		return s.appendHere(ctx, e)
	}
	e, err := s.append(ctx, e)
	switch {
	case err == nil, !errors.Is(err, ErrNoLeader) && (s.cluster == nil || s.cluster().Decides):
	case s.appendHere != nil:
		err = advisedError{err, "With --here it counts at once for the name server of this node"}
	case here:
		err = advisedError{err, "--here does not help, because this node decides for no name server of its own"}
	}
	return e, nil, err
}

// advisedError has a sentence that must remain when the text of the error is shortened.
type advisedError struct {
	error
	advice string
}

func (e advisedError) Unwrap() error { return e.error }

func (e advisedError) problem() error {
	return retryLater(huma.NewError(http.StatusServiceUnavailable, appendProblem(e.error).Error()+". "+e.advice))
}

// withLocalRecords adds the changes that this node has made alone to the records after an index.
func (s *Reader) withLocalRecords(after uint64) []rota.Record {
	all := s.o.Records(after, 0)
	if own := keep(s.o.LocalRecords(), func(r rota.Record) bool { return r.Event.Index > after }); len(own) > 0 {
		all = slices.Concat(all, own)
		slices.SortStableFunc(all, func(a, b rota.Record) int { return cmp.Compare(a.Event.Index, b.Event.Index) })
	}
	return all
}

// aloneProblem says that this node decides alone, and why.
func aloneProblem(c *ClusterStatus, silent []rota.ClusterMember) *Problem {
	p := &Problem{Kind: problemUndecided, Subject: c.Node, Node: c.Node, Since: c.AloneSince, Alone: true, Next: "rota cluster status"}
	var why string
	switch {
	case c.Decides && c.StaleSince.IsZero():
		p.Kind, p.Text = problemNode, c.Node+" still decides alone for its own name server, until the leader has its orders and current votes."
		return p
	case c.Voters == 1 && c.Voter, c.Leader != "" && !c.Decides:
		why = "new events cannot be stored"
	case c.Leader != "":
		why = "it receives nothing new from the leader " + c.Leader
	default:
		why = "it reaches no leader"
	}
	p.Text = fmt.Sprintf("%s decides alone for its own name server, because %s. No other DNS and no secondary gets these changes. Commands need --here.", c.Node, why)
	if len(silent) > 0 {
		p.Text += " These nodes do not answer: " + humanize.Names(labels(silent), maxNamed) + "."
	}
	return p
}

// aloneNote says that this node has chosen the answer of a service, or is empty.
func (v *view) aloneNote(svc *rota.Service) string {
	if !v.state.DecidedLocally(svc.Name) {
		return ""
	}
	return "decided by " + v.node + " alone, only for its own name server"
}

// committedOutlet returns a DNS that has what was committed, because it gets nothing that this node decides alone.
func (v *view) committedOutlet(svc *rota.Service, publisher, why string) outlet {
	o := outlet{publisher: publisher, known: true, has: map[string]bool{}, lags: why}
	for _, w := range wantsOf(v.state.Committed(), svc, publisher) {
		for _, d := range w.Set.Data {
			o.has[d] = true
		}
	}
	return o
}

// isTransferred reports whether secondaries get a service.
func isTransferred(st *rota.State, svc *rota.Service) bool {
	var zone rota.SharedZone
	for _, z := range st.Revision().Zones() {
		if svc.Name.In(z.Name) && len(z.Name) > len(zone.Name) {
			zone = z
		}
	}
	return zone.Transferred && slices.Contains(svc.Publish, rota.Embedded)
}

// whyWaits says why a node that cannot commit keeps a dead address in the answer of a service, or is empty.
func (v *view) whyWaits(svc *rota.Service, m *rota.Candidate) string {
	switch {
	case !v.state.IsLocal() || m.Health == rota.Down:
		return ""
	case svc.Policy.WithoutLeader == rota.WithoutLeaderKeep:
		return "no leader decides, and the service has without_leader: keep"
	case !svc.Policy.FailsOverLocally():
		return "no leader decides, and the service has failback: manual"
	}
	return "this node decides alone, and finds no other endpoint up"
}

// remedyHere returns the command with which this node alone stops answering dead addresses, or "".
func (v *view) remedyHere(svc *rota.Service, sel *rota.Selection, dead []netip.Addr) string {
	if !v.sources.OrdersHere || v.removed || v.nodeFreeze != nil || !slices.Contains(svc.Publish, rota.Embedded) {
		return ""
	}
	drainable := v.drainable(svc, sel)
	if len(dead) == 0 || !slices.Contains(drainable, dead[0]) {
		return ""
	}
	best := slices.MinFunc(svc.Endpoints, func(a, b rota.Endpoint) int { return cmp.Compare(a.Priority, b.Priority) }).Priority
	if slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool {
		return e.Priority == best && !slices.Contains(drainable, e.Address) || e.Priority != best && slices.Contains(dead, e.Address)
	}) {
		return rota.DrainDead(svc.Name.Short()) + " --here"
	}
	return "rota failover " + rota.ShellWord(svc.Name.Short()) + " --here --reason down"
}
