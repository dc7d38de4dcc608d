package nameserver

import (
	"context"
	"encoding/binary"
	"net/netip"
	"sync"
	"time"
)

// slowKind is a kind of request that waits for something, or has many replies. Each has its own limit, so that slow secondaries keep no update out.
type slowKind uint8

const (
	slowUpdate slowKind = iota
	slowTransfer
)

// slowMost is how many requests of a kind run at the same time.
var slowMost = [...]int32{slowUpdate: 64, slowTransfer: 16}

// slowRequest is what respond returns in place of a reply, when it has checked that the sender may ask. So strangers cannot use up the limit. Exactly one of the
// functions is called, unless the connection is lost before. They must not use the memory of the packet, which has the next one by then.
type slowRequest struct {
	kind slowKind
	busy func() []byte // returns the reply SERVFAIL, if too many requests run
	// run returns soon after the end of ctx, because the next process waits for that. Its result is counted and logged.
	run func(ctx context.Context, s *Server, send sendFunc) outcome

	// Set by Server.serve.
	from netip.Addr
	via  transport
	took time.Duration // without run: the latencies in Stats are those of the readers
}

// sendFunc sends one message and does not keep it. It returns false if the client is gone or has not read it within Options.IOTimeout. Only streams take more than one.
type sendFunc func(message []byte) bool

// admit reports whether there is room for a request; then the caller has to call runAdmitted. Otherwise it answers the request.
func (r *slowRequest) admit(s *Server, send sendFunc) bool {
	if s.slow[r.kind].Add(1) <= slowMost[r.kind] {
		return true
	}
	s.slow[r.kind].Add(-1)
	send(r.busy())
	what := failure("an update or a transfer, because too many run at the same time")
	what.update = r.kind == slowUpdate
	s.report(what, r.from, r.via, r.took)
	return false
}

// runAdmitted returns false after a panic. The client may then have a part of the replies.
func (r *slowRequest) runAdmitted(ctx context.Context, s *Server, send sendFunc) (ok bool) {
	what := failure("")
	defer func() {
		if p := recover(); p != nil {
			s.reportPanic(p)
		}
		s.slow[r.kind].Add(-1)
		s.report(what, r.from, r.via, r.took)
	}()
	what = r.run(ctx, s, send)
	return true
}

// start answers a request by UDP in a goroutine of its own.
func (r *slowRequest) start(ctx context.Context, s *Server, send sendFunc, running *sync.WaitGroup) {
	if r.admit(s, send) {
		running.Go(func() { r.runAdmitted(ctx, s, send) })
	}
}

// serveOn answers a request, which may be nil, in the goroutine of its connection. It returns false if that has to be closed.
func (r *slowRequest) serveOn(ctx context.Context, s *Server, conn *tcpConn) bool {
	if r == nil {
		return true
	}
	var out []byte
	sent := true
	send := func(message []byte) bool {
		out = append(binary.BigEndian.AppendUint16(out[:0], uint16(len(message))), message...)
		sent = sent && len(message) <= maxSize && s.writeAnswers(conn, out)
		return sent
	}
	if r.admit(s, send) && !r.runAdmitted(ctx, s, send) {
		return false
	}
	return sent
}

// takeSlow returns the request that the last call of answer has left, or nil.
func (w *worker) takeSlow() (r *slowRequest) {
	r, w.slow = w.slow, nil
	return r
}
