package api

import (
	"context"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

// Diagnostics answers requests that make work for other machines, and limits how many run at once. A function is nil if Options lacks it.
type Diagnostics struct {
	ownView       func() status.OwnView
	history       func(after uint64, limit int) []explain.Record
	makePlans     PlanFunc
	queryServers  func(ctx context.Context, name rota.Name, gone string) ([]witness.Propagation, error)
	askParent     func(context.Context, rota.Name) dnssec.ParentView
	askNodes      AskNodes
	writeReplay   func(ReplayQuery) (Replay, error)
	probeOnce     func(context.Context, rota.Target) status.Probe
	testReceivers func(ctx context.Context, name, by string) []ReceiverTest

	planning chan struct{} // has a token while a plan is made
	asking   chan struct{} // has a token while servers are queried for a name
	probing  chan struct{} // has a token for each request for probes
	telling  chan struct{} // has a token while receivers of notifications get test messages

	replaying chan struct{} // has a token while a replay is written
	counting  chan struct{} // has a token for each request for counted answers
}

func (s *Diagnostics) view() *status.View { return s.ownView().View() }

// ProbedNow is the result of one probe that somebody asked for.
type ProbedNow struct {
	Check   string     `json:"check"`
	Address netip.Addr `json:"address"`
	status.Probe
}

// Limits of probes that somebody asked for.
const (
	maxProbedNow  = 50                            // probes of one request
	maxProbingNow = 4                             // requests at the same time
	maxProbeTime  = writeTimeout - 10*time.Second // for one probe, so that there is time for the answer
)

// ProbeNow probes endpoints once from this node. The results change no verdict.
func (s *Diagnostics) ProbeNow(ctx context.Context, in *FilterInput) (*List[ProbedNow], error) {
	v := s.view()
	wanted, err := wantedTargets(v.State, in)
	if err != nil {
		return nil, err
	}
	var targets []rota.Target
	for _, id := range wanted {
		t, ok := v.State.Target(id)
		if !ok || t.Check.Kind == rota.KindAgent { // an agent's report cannot be asked for
			continue
		}
		if t.Check.Timeout > maxProbeTime {
			return nil, statusError(http.StatusUnprocessableEntity, "the check %s may take %v, but here at most %v are possible: use `rota check`", t.Check.ShownName(), t.Check.Timeout, maxProbeTime)
		}
		targets = append(targets, t)
	}
	out, err := s.probeAll(ctx, targets)
	if err != nil {
		return nil, err
	}
	return list(v.State, out), nil
}

// probeAll probes each target once, within the limits for probes that somebody asked for.
func (s *Diagnostics) probeAll(ctx context.Context, targets []rota.Target) ([]ProbedNow, error) {
	if s.probeOnce == nil {
		return nil, statusError(http.StatusNotFound, "this node probes nothing")
	}
	if len(targets) > maxProbedNow {
		return nil, statusError(http.StatusUnprocessableEntity, "%d probes are too many at once: match at most %d", len(targets), maxProbedNow)
	}
	select {
	case s.probing <- struct{}{}:
		defer func() { <-s.probing }()
	default:
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "%d others have asked for probes, which are not finished: try again", maxProbingNow))
	}
	out := make([]ProbedNow, len(targets))
	var all sync.WaitGroup
	for i, t := range targets {
		all.Go(func() { out[i] = ProbedNow{t.Check.ShownName(), t.Address, s.probeOnce(ctx, t)} })
	}
	all.Wait()
	return out, nil
}

// ReceiverTest is what came of a test message to a receiver of notifications.
type ReceiverTest struct {
	Receiver string        `json:"receiver"`
	Type     string        `json:"type"`
	Took     time.Duration `json:"took_ns"`
	Error    string        `json:"error,omitempty" doc:"Absent: the receiver took the message."`
	Warning  string        `json:"warning,omitempty" doc:"What is wrong although it took the message, such as one of several addresses."`
}

// ReceiverTestRequest names the receiver to test.
type ReceiverTestRequest struct {
	Receiver string `json:"receiver,omitempty" maxLength:"100" doc:"Its name in the configuration; empty: all."`
	Author   string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed only over the unix socket."`
}

// TestReceivers sends a test message to one receiver or all, and waits for the results.
func (s *Diagnostics) TestReceivers(ctx context.Context, in ReceiverTestRequest) (*List[ReceiverTest], error) {
	if err := checkLengths(in); err != nil {
		return nil, err
	}
	if s.testReceivers == nil {
		return nil, statusError(http.StatusNotFound, "this node tells nobody")
	}
	select {
	case s.telling <- struct{}{}:
		defer func() { <-s.telling }()
	default:
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "somebody else tests the receivers now: try again"))
	}
	ctx, cancel := context.WithTimeout(ctx, maxProbeTime) // a silent receiver must leave time for the answer
	defer cancel()
	out := s.testReceivers(ctx, in.Receiver, auth.CallerOf(ctx).Author(in.Author))
	switch {
	case len(out) > 0:
		return list(s.view().State, out), nil
	case in.Receiver != "":
		return nil, statusError(http.StatusNotFound, "the configuration of this node has no receiver %q under notify", in.Receiver)
	}
	return nil, statusError(http.StatusNotFound, "the configuration of this node has no receivers: add them under notify")
}
