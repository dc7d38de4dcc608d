package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/text"
)

// FreezeRequest stops all automatic changes.
type FreezeRequest struct {
	Reason string `json:"reason" maxLength:"200"`
	Author string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed only over the unix socket."`
	Here   bool   `json:"here,omitempty" doc:"Only this node, also when the cluster could be reached."`
}

// freezeWithin limits how long a freeze waits for the cluster: it is urgent.
const freezeWithin = 10 * time.Second

// Freeze freezes this node first, which needs no other node, and then the cluster, in the name of the request's caller.
func (s *Writer) Freeze(ctx context.Context, in FreezeRequest) (*status.FreezeView, error) {
	ctx = withAuthor(ctx, in.Author)
	if err := checkLengths(in); err != nil {
		return nil, err
	}
	if err := s.takesOrders(); err != nil && !in.Here {
		return nil, err
	}
	who := auth.CallerOf(ctx).Author(in.Author)
	reason := text.CleanReason("%s", strings.TrimSpace(in.Reason))
	if reason == "" {
		return nil, statusError(http.StatusUnprocessableEntity, "say why: a freeze needs a reason")
	}
	var trouble []string
	if s.freezeNode != nil {
		if err := s.freezeNode(rota.Freeze{At: s.now().UTC().Round(0), Actor: who, Reason: reason}, in.Here); err != nil {
			trouble = append(trouble, "this node by itself: "+err.Error())
		} else if in.Here {
			logOrder(ctx, s.log, state.Event{Kind: state.EventFreeze, Reason: reason}, true, nil)
		}
	}
	var err error
	var e state.Event
	if !in.Here {
		if e, err = s.appendWithin(ctx, state.Event{Kind: state.EventFreeze, Actor: who, Reason: reason}); err != nil {
			trouble = append(trouble, whyNotAppended(err))
		}
	}
	out := s.view().Freeze()
	out.Event, out.Trouble = e.Index, text.CleanReason("%s", strings.Join(trouble, "; "))
	switch {
	case out.Node != nil || out.Cluster != nil:
		return out, nil
	case err != nil:
		return nil, appendProblem(err)
	}
	return nil, statusError(http.StatusInternalServerError, "nothing is frozen: %s", out.Trouble)
}

// ThawRequest ends a freeze.
type ThawRequest struct {
	Reason string `query:"reason" maxLength:"200"`
	Author string `query:"author" maxLength:"64"`
	Here   bool   `query:"here" doc:"Only this node."`
}

// Thaw ends the freeze of this node and of the cluster, in the name of the request's caller.
func (s *Writer) Thaw(ctx context.Context, in ThawRequest) (*status.FreezeView, error) {
	ctx = withAuthor(ctx, in.Author)
	if err := checkLengths(in); err != nil {
		return nil, err
	}
	if err := s.takesOrders(); err != nil && !in.Here {
		return nil, err
	}
	who := auth.CallerOf(ctx).Author(in.Author)
	reason := cmp.Or(text.CleanReason("%s", strings.TrimSpace(in.Reason)), eventtext.DefaultReason(state.EventThaw, who))
	var trouble []string
	if s.thawNode != nil {
		if err := s.thawNode(who); err != nil {
			trouble = append(trouble, "this node by itself: "+err.Error())
		} else if in.Here {
			logOrder(ctx, s.log, state.Event{Kind: state.EventThaw, Reason: reason}, true, nil)
		}
	}
	var e state.Event
	if !in.Here {
		var err error
		if e, err = s.appendWithin(ctx, state.Event{Kind: state.EventThaw, Actor: who, Reason: reason}); err != nil {
			trouble = append(trouble, whyNotAppended(err))
		}
	}
	out := s.view().Freeze()
	out.Event, out.Trouble = e.Index, text.CleanReason("%s", strings.Join(trouble, "; "))
	return out, nil
}

// appendWithin appends an urgent event, and waits for at most freezeWithin. Its errors are for appendProblem.
func (s *Writer) appendWithin(ctx context.Context, e state.Event) (state.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, freezeWithin)
	defer cancel()
	e.At = s.now().UTC().Round(0)
	e, err := s.append(ctx, e)
	if err != nil {
		return state.Event{}, err
	}
	return e, nil
}

// whyNotAppended is the text of appendProblem for a request that may have changed this node, and so must not say that
// nothing was changed.
func whyNotAppended(err error) string {
	if errors.Is(err, ErrNoLeader) {
		return err.Error()
	}
	return appendProblem(err).Error()
}
