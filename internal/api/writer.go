package api

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/logging"
	"github.com/rota-dns/rota/internal/util/text"
)

// Writer turns what people order into events. A function is nil if Options lacks it.
type Writer struct {
	source      Source
	log         *slog.Logger
	appendEvent func(context.Context, state.Event) (state.Event, error)
	appendHere  func(context.Context, state.Event) (state.Event, *LocalOrder, error)
	decidesHere func() bool
	now         func() time.Time
	cluster     func() status.ClusterStatus
	freezeNode  func(f rota.Freeze, here bool) error
	thawNode    func(actor string) error
	reloadFile  func(ctx context.Context, force bool) error
	readsFile   func() bool
	skipped     func() []string

	ownView      func() status.OwnView                            // for decisions
	viewForReply func(context.Context, *status.View) *status.View // adds the copy of the leader's facts to a view
}

func (s *Writer) view() *status.View { return s.ownView().View() }

// takesOrders returns an error if another cluster with the same id writes to the DNS: orders here would change nothing.
// The error names the nodes of that cluster.
func (s *Writer) takesOrders() error {
	if s.cluster == nil {
		return nil
	}
	if to := s.cluster().YieldsTo; len(to) > 0 {
		return huma.NewError(http.StatusConflict, text.Clean(fmt.Sprintf("nothing was changed: the DNS belongs to another cluster with the id of this one. "+
			"Type it there: on %s. `rota status` here says how this node joins that one", strings.Join(to, ", or on "))))
	}
	return nil
}

// append is Options.Append with a line in the log.
func (s *Writer) append(ctx context.Context, e state.Event) (state.Event, error) {
	e.Actor = actorOf(ctx, e)
	done, err := s.appendEvent(ctx, e)
	e.Index = done.Index
	logOrder(ctx, s.log, e, false, err)
	return done, err
}

// actorOf marks the orders of people who have signed in through the proxy.
func actorOf(ctx context.Context, e state.Event) string {
	caller := auth.CallerOf(ctx)
	if _, byProxy := caller.NameFromProxy(); byProxy {
		return caller.Actor
	}
	return e.Actor
}

// stateAfter returns the state as it would be after an event, without appending the event.
func stateAfter(st *state.State, e state.Event) (*state.State, error) {
	if e.Index = st.Index() + 1; e.At.Before(st.At()) {
		e.At = st.At()
	}
	return st.Apply(e)
}

// viewAfter returns the view with the state as it would be after an event.
func viewAfter(v *status.View, e state.Event) (*status.View, error) {
	state, err := stateAfter(v.State, e)
	if err != nil {
		return nil, err
	}
	return v.WithState(state), nil
}

type authorKey struct{}

// withAuthor notes the author that a request names, for the log. Many events have only the token or the account.
func withAuthor(ctx context.Context, claimed string) context.Context {
	return context.WithValue(ctx, authorKey{}, claimed)
}

// logOrder logs an event that the caller has ordered. here says that it counts only on this node.
func logOrder(ctx context.Context, log *slog.Logger, e state.Event, here bool, err error) {
	caller := auth.CallerOf(ctx)
	claimed, _ := ctx.Value(authorKey{}).(string)
	c := logging.Change{What: string(e.Kind), Author: caller.Author(claimed), Actor: caller.Actor, Reason: e.Reason, Event: e.Index}
	e.Reason = "" // the text would repeat it
	more := []any{"order", eventtext.Summary(explain.Record{Event: e})}
	if here {
		more = append(more, "here", true)
	}
	c.Log(log, err, more...)
}

// logDefinition logs a request that has changed a service, or may have.
func logDefinition(ctx context.Context, log *slog.Logger, q state.ServiceRequest, done state.ServiceResult, err error) {
	c := logging.Change{What: string(state.EventService), Author: q.Author, Actor: auth.CallerOf(ctx).Actor, Reason: q.Reason, Keys: done.Keys, Event: done.Event}
	c.Log(log, err, "service", q.Service.Short(), "order", resultOf(q, done)+" "+matchOf(q))
}
