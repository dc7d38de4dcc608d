package link

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// Reason is why a connection was refused. It is a label of a metric.
type Reason string

const (
	NotTLS           Reason = "not-tls"        // plain text or other data
	BadHandshake     Reason = "handshake"      // a TLS error, or the other side has closed the connection
	HandshakeTimeout Reason = "timeout"        // the handshake took too long
	OldTLS           Reason = "tls-version"    // older than TLS 1.3
	WrongProtocol    Reason = "alpn"           // no, several or unknown protocols
	NoCertificate    Reason = "no-certificate" // the caller has sent none
	BadCertificate   Reason = "certificate"    // of another CA, not valid now, or without an identity
	OtherCluster     Reason = "cluster"        // a certificate of another cluster
	WrongRole        Reason = "role"           // an agent, where only nodes are allowed
	OwnID            Reason = "own-id"         // the id of this node: a copied disk, or a call to itself
	UnexpectedNode   Reason = "unexpected"     // another node than the called one
	NotAllowed       Reason = "not-allowed"    // by PortOptions.Allowed, for instance a removed node
	LimitReached     Reason = "busy"           // above a limit
	NotServed        Reason = "not-served"     // the protocol does not run now
)

// Refusal is the error of a refused connection, by this side or the other.
type Refusal struct {
	Reason Reason
	Text   string
}

func (r *Refusal) Error() string { return r.Text }

// refusedBy begins the text of a refusal that the other side has sent.
const refusedBy = "refused by "

// ByPeer reports whether the other side has refused. It sends only a text, so Reason is then always NotAllowed.
func (r *Refusal) ByPeer() bool { return strings.HasPrefix(r.Text, refusedBy) }

// reasonOf returns the reason of a Refusal, or a default for other errors.
func reasonOf(err error, or Reason) Reason {
	if r := (*Refusal)(nil); errors.As(err, &r) {
		return r.Reason
	}
	return or
}

// refusalLogInterval limits log lines for each reason, so that nobody can fill the disk from outside.
const refusalLogInterval = 10 * time.Second

// refusalCounter counts refusals and limits their log lines.
type refusalCounter struct {
	log *slog.Logger

	mu         sync.Mutex // guards the fields below
	count      map[Reason]uint64
	loggedAt   map[Reason]time.Time
	suppressed map[Reason]uint64 // since the last log line
}

func newRefusalCounter(log *slog.Logger) *refusalCounter {
	return &refusalCounter{log: log, count: map[Reason]uint64{}, loggedAt: map[Reason]time.Time{}, suppressed: map[Reason]uint64{}}
}

func (c *refusalCounter) refuse(reason Reason, level slog.Level, msg string, args ...any) {
	c.mu.Lock()
	c.count[reason]++
	now := time.Now()
	if last, ok := c.loggedAt[reason]; ok && now.Sub(last) < refusalLogInterval {
		c.suppressed[reason]++
		c.mu.Unlock()
		return
	}
	suppressed := c.suppressed[reason]
	c.loggedAt[reason], c.suppressed[reason] = now, 0
	c.mu.Unlock()
	args = append([]any{"reason", string(reason)}, args...)
	if suppressed > 0 {
		args = append(args, "more_like_it", suppressed)
	}
	c.log.Log(context.Background(), level, msg, args...)
}

func (c *refusalCounter) counts() map[Reason]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make(map[Reason]uint64, len(c.count))
	for r, n := range c.count {
		out[r] = n
	}
	return out
}
