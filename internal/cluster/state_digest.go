package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
)

type digest struct {
	index uint64
	sum   string // SHA-256, hexadecimal
}

// Digest returns a hash of the state and the index of its last event, once that is at least atLeast. Two nodes with the
// same index have the same state if their hashes are equal. The hash is kept until the state changes; with 100,000
// services it takes about a second. Errors are ErrClosed, and that of ctx if the state does not reach the index in
// time.
func (n *Node) Digest(ctx context.Context, atLeast uint64) (index uint64, sum string, err error) {
	for {
		changed := n.Changed()
		at := n.State().Index()
		if at >= atLeast {
			break
		}
		select {
		case <-changed:
		case <-n.closing:
			return at, "", ErrClosed
		case <-ctx.Done():
			return at, "", fmt.Errorf("the state is at event %d and not yet at %d: %w", at, atLeast, ctx.Err())
		}
	}
	select {
	case n.digestLock <- struct{}{}:
		defer func() { <-n.digestLock }()
	case <-n.closing:
		return 0, "", ErrClosed
	case <-ctx.Done():
		return 0, "", ctx.Err()
	}
	s := n.State()
	if n.digested.sum != "" && n.digested.index == s.Index() {
		return n.digested.index, n.digested.sum, nil
	}
	hash := sha256.New()
	snapshot, lists := s.SnapshotInParts()
	snapshot.SecretTexts = nil // No decision depends on them.
	if err := newStreamEncoder(contextWriter{ctx, hash}).writeSnapshot(snapshot, lists); err != nil {
		return s.Index(), "", err
	}
	n.digested = digest{s.Index(), hex.EncodeToString(hash.Sum(nil))}
	return n.digested.index, n.digested.sum, nil
}

// contextWriter returns an error once its context has ended.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (w contextWriter) Write(b []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.w.Write(b)
}
