package probe

import (
	"context"
	"fmt"
	"net"

	"github.com/rota-dns/rota/internal/rota"
)

var tcpKind = kind{CheckKind: rota.CheckKind{Kind: rota.KindTCP}, probe: probeTCP, canRunInLoop: true, needsTCP: true}

// probeTCP connects. If the check has send or expect, it also sends and reads. A connection that was only opened is
// closed by a reset, so that neither end keeps it in TIME_WAIT.
func probeTCP(ctx context.Context, r *run) finding {
	r.takeKeptConn(ctx, httpRequest{}) // closes the connection that was watched; the new one replaces it
	c, release, err := r.connect(ctx)
	if err != nil {
		return r.notConnected(ctx, err)
	}
	kept := false
	defer func() {
		release()
		if !kept {
			_ = c.Close()
		}
	}()
	f := up("connected")
	if r.plan.converses() {
		f = r.sendExpect(ctx, c)
	}
	release()
	kept = f.status == rota.Up && r.plan.check.Watch && r.keepConn(ctx, nil, c, c)
	if c, ok := c.(lingerSetter); ok && r.plan.check.OnlyConnects() && !kept {
		_ = c.SetLinger(0)
	}
	return f
}

// notConnected returns the result of a connection that failed.
func (r *run) notConnected(ctx context.Context, err error) finding {
	f := r.classifyConnect(ctx, err)
	if f.class == rota.ClassRefused && r.plan.check.AcceptRefused {
		f = up("refused the connection, so the machine is up")
		if r.plan.greeting != nil || r.plan.expect != nil {
			f = f.withUnexamined("no answer was compared with the check's patterns; remove accept_refused to require an answer")
		}
	}
	return f
}

// converses reports whether a check of kind tcp or tls reads or sends data.
func (p *compiledCheck) converses() bool {
	return p.greeting != nil || p.check.Send != "" || p.expect != nil
}

// sendExpect waits for Greeting, sends Send and waits for Expect.
func (r *run) sendExpect(ctx context.Context, c net.Conn) finding {
	if r.plan.greeting != nil {
		if f := r.readUntil(ctx, c, "greeting", r.plan.greeting.Match); f.status != rota.Up {
			return f
		}
	}
	if s := r.plan.check.Send; s != "" {
		done := r.begin("send")
		r.trace.Sent = hiddenText(s)
		if _, err := c.Write([]byte(s)); err != nil {
			done("failed")
			return r.classify(ctx, "send", err)
		}
		done("")
	}
	switch {
	case r.plan.expect != nil:
		return r.readUntil(ctx, c, "expect", r.plan.expects)
	case r.plan.check.Send == "":
		return up("greeting matches")
	}
	return up("connected and sent")
}

// readUntil reads until a pattern matches, the target closes, MaxBody bytes were read or the deadline has passed. key is
// that of the pattern in the configuration.
func (r *run) readUntil(ctx context.Context, c net.Conn, key string, matches func([]byte) bool) finding {
	done := r.begin(key)
	m := matcher{matches: matches, limit: r.plan.maxBody, offload: r.offloadLarge}
	err := m.read(c)
	r.acks.cutOff = len(m.got) > 0 && isReset(err)
	r.trace.Received, r.trace.ReceivedSize = escape(r.secrets.redact(m.got), maxHead), len(m.got)
	done(fmt.Sprintf("%d bytes", len(m.got)))
	switch {
	case m.found:
		return up("answer matches")
	case err == nil:
		return down(rota.ClassBody, "%s: no match in the first %d bytes; %s", key, len(m.got), cureMaxBody)
	case len(m.got) == 0:
		return r.classify(ctx, key, err)
	}
	if f := r.classify(ctx, key, err); f.status == rota.Unknown || f.class == rota.ClassTLS {
		return f
	}
	return down(rota.ClassBody, "%s: the answer does not match", key)
}

// matcher reads until a pattern matches. It tries the pattern after each read while that is cheap. A target may send
// single bytes to make this slow; after a megabyte the pattern is tried only when the answer has grown by a quarter,
// and at the end.
type matcher struct {
	matches      func([]byte) bool
	limit        int
	offload      func(n int, f func())
	got          []byte
	found        bool
	matchedBytes int // sum over all tries
	lastTry      int // len(got) at the last try
}

func (m *matcher) try(last bool) bool {
	n := len(m.got)
	if !last && m.matchedBytes > 1<<20 && n < m.lastTry+m.lastTry/4 {
		return false
	}
	m.matchedBytes += n
	m.lastTry = n
	m.offload(n, func() { m.found = m.matches(m.got) })
	return m.found
}

// read returns nil if the pattern matched or the limit was reached, else the error that ended the stream.
func (m *matcher) read(c net.Conn) error {
	buf := make([]byte, min(m.limit, 4<<10))
	for {
		n, err := c.Read(buf[:min(len(buf), m.limit-len(m.got))])
		m.got = append(m.got, buf[:n]...)
		full := len(m.got) >= m.limit
		if (n > 0 || err != nil) && m.try(err != nil || full) {
			return nil
		}
		if err != nil {
			return err
		}
		if full {
			return nil
		}
	}
}
