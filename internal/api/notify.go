package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
)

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

func (s *Server) notifyRoutes(a huma.API) {
	register(s, a, route{
		http.MethodPost, "/api/v1/notify/test", "test-receivers", AccessOperator, "Send a test message to receivers of notifications from this node", []int{403, 404, 415, 503},
	}, fromBody(s.TestReceivers))
}

// TestReceivers sends a test message to one receiver or all, and waits for the results.
func (s *Server) TestReceivers(ctx context.Context, in ReceiverTestRequest) (*List[ReceiverTest], error) {
	if err := checkLengths(in); err != nil {
		return nil, err
	}
	if s.o.TestReceivers == nil {
		return nil, problem(http.StatusNotFound, "this node tells nobody")
	}
	select {
	case s.telling <- struct{}{}:
		defer func() { <-s.telling }()
	default:
		return nil, retryLater(problem(http.StatusServiceUnavailable, "somebody else tests the receivers now: try again"))
	}
	ctx, cancel := context.WithTimeout(ctx, maxProbeTime) // a silent receiver must leave time for the answer
	defer cancel()
	out := s.o.TestReceivers(ctx, in.Receiver, callerOf(ctx).author(in.Author))
	switch {
	case len(out) > 0:
		return list(s.view(), out), nil
	case in.Receiver != "":
		return nil, problem(http.StatusNotFound, "the configuration of this node has no receiver %q under notify", in.Receiver)
	}
	return nil, problem(http.StatusNotFound, "the configuration of this node has no receivers: add them under notify")
}
