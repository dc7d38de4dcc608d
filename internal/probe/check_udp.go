package probe

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

var udpKind = kind{CheckKind: rota.CheckKind{Kind: rota.KindUDP, NoURL: true}, probe: probeUDP}

// A probe reads so many datagrams, and so many bytes of each.
const (
	maxDatagrams = 16
	maxDatagram  = 4 << 10
)

// probeUDP sends a datagram and waits for one that matches. Since either may be lost, it asks again after half of the time.
func probeUDP(ctx context.Context, r *run) finding {
	done := r.begin("connect")
	c, err := r.from.dialUDP(ctx, r.target())
	if err != nil {
		done("failed")
		return r.classifyConnect(ctx, err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	r.connected(done, c)
	if c.LocalAddr().String() == c.RemoteAddr().String() { // the port was free, and the probe would read its own question
		return down(rota.ClassRefused, "answer: refused")
	}
	r.trace.Sent = hiddenText(r.plan.check.Send)
	_ = c.SetDeadline(time.Now().Add(r.plan.check.Timeout / 2))
	f := askUDP(ctx, r, c)
	if f.class == rota.ClassTimeout {
		_ = c.SetDeadline(time.Time{})
		f = askUDP(ctx, r, c)
	}
	if f.class == rota.ClassTimeout && r.trace.ReceivedSize == maxDatagram {
		return down(rota.ClassBody, "expect: the answer does not match; rota searched only its first %d bytes", maxDatagram)
	}
	if f.class == rota.ClassTimeout && r.trace.ReceivedSize > 0 {
		return down(rota.ClassBody, "expect: the answer does not match")
	}
	return f
}

func askUDP(ctx context.Context, r *run, c net.Conn) finding {
	done := r.begin("answer")
	defer func() { done(fmt.Sprintf("%d bytes", r.trace.ReceivedSize)) }()
	if _, err := io.WriteString(c, r.plan.check.Send); err != nil {
		return r.classify(ctx, "answer", err)
	}
	buf := make([]byte, maxDatagram)
	for range maxDatagrams {
		n, err := c.Read(buf)
		if err != nil {
			return r.classify(ctx, "answer", err)
		}
		r.trace.Received, r.trace.ReceivedSize = escape(r.secrets.redact(buf[:n]), maxHead), n
		switch {
		case r.plan.expect == nil:
			return up("answered")
		case r.plan.expects(buf[:n]):
			return up("answer matches")
		}
	}
	return down(rota.ClassBody, "expect: no match in %d datagrams", maxDatagrams)
}
