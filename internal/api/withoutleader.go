package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// LocalOrder says that an order could not be committed, and counts only for the name server of one node.
type LocalOrder struct {
	Node      string `json:"node"`
	NotStored string `json:"not_stored,omitempty" doc:"Why a restart of the node would lose the order."`
	Frozen    bool   `json:"frozen,omitempty" doc:"The node is frozen, so its answers have not changed."`
}

// takesHere reports whether the operation of a route calls order.
func takesHere(pattern string) bool {
	_, name, _ := strings.Cut(pattern, " /api/v1/")
	return name == "overrides" || name == "failover" || name == "failback"
}

// readHere returns `here` of a request. It reads the whole body, and leaves a copy for the handler, which reports what is wrong with it.
func readHere(r *http.Request) bool {
	if r.Method != http.MethodPost {
		here, _ := strconv.ParseBool(r.URL.Query().Get("here"))
		return here
	}
	body, _ := io.ReadAll(r.Body) // http.MaxBytesReader repeats the error
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
	var order struct{ Here bool }
	return json.Unmarshal(body, &order) == nil && order.Here
}

// takesOrdersHere reports whether an order with --here can wait on this node for a leader.
func (s *Writer) takesOrdersHere() bool { return s.appendHere != nil && s.decidesHere() }

// LacksLeader reports whether an order would fail for lack of a leader, and whether `--here` would then help.
func (s *Writer) LacksLeader() (lacks, takesHere bool) {
	if s.cluster == nil {
		return false, false
	}
	c := s.cluster()
	return c.Leader == "" && !c.Decides, s.takesOrdersHere()
}

// order appends an override, a lift or a failback. Its errors are for appendProblem.
func (s *Writer) order(ctx context.Context, e state.Event, here bool) (state.Event, *LocalOrder, error) {
	takesHere := s.takesOrdersHere()
	if here && takesHere {
		done, local, err := s.appendHere(ctx, e)
		e.Index = done.Index
		logOrder(ctx, s.log, e, local != nil, err)
		return done, local, err
	}
	e, err := s.append(ctx, e)
	switch {
	case err == nil, !errors.Is(err, ErrNoLeader) && (s.cluster == nil || s.cluster().Decides):
	case takesHere:
		err = advisedError{error: err, remedy: rota.OrderHere}
	case here:
		err = advisedError{error: err, advice: ". --here does not help, because this node decides for no name server of its own"}
	}
	return e, nil, err
}

// advisedError has a remedy or a sentence that must remain when the text of the error is shortened.
type advisedError struct {
	error
	remedy rota.Remedy
	advice string // as rota.Refusal.Addition
}

func (e advisedError) Unwrap() error { return e.error }

func (e advisedError) problem() error {
	refusal := &rota.Refusal{Cause: appendProblem(e.error).Error(), Remedy: e.remedy, Addition: e.advice}
	return retryLater(newError(http.StatusServiceUnavailable, refusal.Error(), refusal))
}
