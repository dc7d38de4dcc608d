package nameserver

import (
	"context"
	"sync"
	"testing"
)

func TestSlowRequestsAreLimitedByKind(t *testing.T) {
	s, replies := serverOf(t, steering(t, "")), make(chan string, 100)
	ctx, end := context.WithCancel(t.Context())
	var running sync.WaitGroup
	request := func(kind slowKind) string {
		r := &slowRequest{kind: kind, busy: func() []byte { return []byte("busy") }, run: func(ctx context.Context, _ *Server, send sendFunc) outcome {
			send([]byte("runs"))
			<-ctx.Done()
			panic("a bug")
		}}
		r.start(ctx, s, func(m []byte) bool { replies <- string(m); return true }, &running)
		return <-replies
	}
	for range slowMost[slowTransfer] {
		diff(t, "a transfer", request(slowTransfer), "runs")
	}
	diff(t, "one more", request(slowTransfer), "busy")
	diff(t, "an update", request(slowUpdate), "runs")
	end()
	running.Wait()
	diff(t, "a transfer after the others", request(slowTransfer), "runs")
	running.Wait()
}
