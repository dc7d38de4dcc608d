package membership

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// Requests about the cluster's CA, which the API calls its authority.
const (
	caStatusPath = "/v1/authority"     // GET, by nodes: how far the node has followed a change
	caKeyPath    = "/v1/authority/key" // POST a caKeyRequest, by voters: the CA's key, encrypted
	TrustPath    = "/v1/trust"         // GET, by agents too: which CAs are trusted
)

// How often a node checks that it has the right key, certificate and trusted CAs.
const (
	caCheckInterval  = 5 * time.Second
	caChangeInterval = 500 * time.Millisecond // during a change of the CA
	caRequestTimeout = 5 * time.Second        // for one request
)

// Authority keeps a node up to date with the cluster's CA, and replaces that CA while the node leads.
type Authority struct {
	log   *slog.Logger
	name  string // of the node
	raft  *cluster.Node
	net   *Network // nil: the node runs alone
	leads func() bool
}

// caState is what a node knows about the cluster's CA, apart from its files.
type caState struct {
	changing clock.Mutex // held while this node, as the leader, changes the CA

	mu           sync.Mutex                  // guards the fields below
	requests     map[string]int              // by requestHash: how many requests this node has open that others may call back about
	agents       map[string]agentTrustReport // that report to this node
	followError  error                       // why this node could not follow the last change; nil: it could
	lags         []state.AuthorityLag        // whom the last step of a change waited for, while this node leads
	healthagents map[string]time.Time        // by name: when they reported last; their certificates are not signed by the cluster's CA
}

// agentTrustReport is the last trust hash of an agent.
type agentTrustReport struct {
	hash string // as HashTrust returns it; empty: the agent's version sends none
	at   time.Time
}

// requestHash returns a hash that identifies what a node wants signed or encrypted.
func requestHash(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// trackRequest records that this node has sent a request, until the returned function is called. The node that got it
// calls back to check that.
func (a *caState) trackRequest(b []byte) (over func()) {
	id := requestHash(b)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests[id]++
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.requests[id]--; a.requests[id] == 0 {
			delete(a.requests, id)
		}
	}
}

// caStatus is how far a node has followed a change of the CA.
type caStatus struct {
	Trusts []string           `json:"trusts"`            // hashes of the trusted CAs
	Proof  string             `json:"proof"`             // hash of the CA that signed its certificate
	Keys   []string           `json:"keys,omitempty"`    // hashes of the CAs whose keys it has
	Asks   []string           `json:"asks,omitempty"`    // requestHash of its open requests
	Agents []agentTrustStatus `json:"agents,omitempty"`  // that report to it
	Behind string             `json:"behind,omitempty"`  // why it could not follow
	Others []string           `json:"outside,omitempty"` // healthagents that report to it
}

// agentTrustStatus is the last trust hash of an agent, as a node tells it to others.
type agentTrustStatus struct {
	Name string        `json:"name"`
	Word string        `json:"word,omitempty"`
	Ago  time.Duration `json:"ago_ns"`
}

// caStatus returns how far this node has followed.
func (au *Authority) caStatus(context.Context, link.Identity, struct{}) (caStatus, error) {
	w := au.net
	out := caStatus{Proof: w.Credentials.Pin().String(), Trusts: []string{}}
	for _, r := range w.Credentials.Roots() {
		out.Trusts = append(out.Trusts, link.PinOf(r).String())
	}
	for _, load := range []func(link.Files) (*link.CA, error){link.LoadCA, link.LoadNextCA} {
		if ca, err := load(w.Files); err == nil {
			out.Keys = append(out.Keys, ca.Pin().String())
		}
	}
	a := &w.caState
	a.mu.Lock()
	defer a.mu.Unlock()
	for id := range a.requests {
		out.Asks = append(out.Asks, id)
	}
	for name, x := range a.agents {
		out.Agents = append(out.Agents, agentTrustStatus{name, x.hash, time.Since(x.at)})
	}
	for name, at := range a.healthagents {
		if time.Since(at) < agentAwayAfter {
			out.Others = append(out.Others, name)
		}
	}
	if a.followError != nil {
		out.Behind = OneLine(a.followError)
	}
	return out, nil
}

// OneLine returns an error as a text of one line.
func OneLine(err error) string {
	return text.CleanReason("%s", strings.ReplaceAll(err.Error(), "\n", "; "))
}

// callBack asks the node itself, at the address that the cluster has for it, whether it sent a request. Somebody with
// the old CA's key could have made a certificate with that node's id.
func (au *Authority) callBack(ctx context.Context, who link.Identity, asked []byte) error {
	var s caStatus
	if err := au.net.Call(ctx, who.ID, http.MethodGet, caStatusPath, nil, &s); err != nil {
		return fmt.Errorf("this node asked %s whether it had sent the request, and got no answer: %w", who, err)
	}
	if !slices.Contains(s.Asks, requestHash(asked)) {
		return fmt.Errorf("%s has not sent this request: somebody else has a certificate with its id", who)
	}
	return nil
}

// caKeyRequest requests the key of a CA for a voter that does not have it.
type caKeyRequest struct {
	Authority string `json:"authority"` // hash of the CA
	Seal      []byte `json:"seal"`      // public key with which the answer is encrypted
}

type sealedKey struct {
	Key []byte `json:"key"`
}

// serveCAKey sends the CA's key to a voter that does not have it.
func (au *Authority) serveCAKey(ctx context.Context, from link.Identity, in caKeyRequest) (sealedKey, error) {
	if !slices.ContainsFunc(au.raft.Members(), func(m cluster.Member) bool { return m.ID == from.ID && m.Voter }) {
		return sealedKey{}, fmt.Errorf("%s has no vote, and only voters get the CA's key", from)
	}
	ca, err := au.net.loadCA(in.Authority)
	if err != nil {
		return sealedKey{}, err
	}
	if err := au.callBack(ctx, from, in.Seal); err != nil {
		au.log.Warn("a request for the CA's key was refused", "to", from.String(), "err", err)
		return sealedKey{}, err
	}
	key, err := ca.SealKey(in.Seal)
	au.log.Info("sent the CA's key to a voter", "to", from.String(), "err", err)
	return sealedKey{key}, err
}

// loadCA returns the current or the next CA by its hash, if its key is on this node.
func (w *Network) loadCA(pin string) (*link.CA, error) {
	ca, err := link.LoadCA(w.Files)
	if err == nil && ca.Pin().String() == pin {
		return ca, nil
	}
	if next, e := link.LoadNextCA(w.Files); e == nil && next.Pin().String() == pin {
		return next, nil
	}
	if err == nil {
		err = errors.New("the key on this node belongs to another CA")
	}
	return nil, err
}

// errCAChanging refuses new nodes and new addresses during a change of the CA. Somebody with the old CA's key
// could claim to be any node.
var errCAChanging = fmt.Errorf("%w: the cluster's CA is being replaced, and until this is done no node can join or change its address: "+
	"`rota cluster rotate-ca` shows which nodes and agents delay this", api.ErrConflict)

// signingCA returns the CA that signs now, if its key is on this node.
func (w *Network) signingCA() (*link.CA, error) {
	ca, err := link.LoadCA(w.Files)
	if n := w.node.Load(); err == nil && n != nil && len(n.Members()) > 1 { // the only node of a cluster uses what `rota cluster bootstrap` made
		if a := n.State().Members().Authority(); a != nil && a.Signs != ca.Pin().String() {
			return nil, errors.New("the key on this node belongs to the old or the next CA, which does not sign now")
		}
	}
	return ca, err
}

// fetchCA requests the key of a CA from the other voters.
func (au *Authority) fetchCA(ctx context.Context, pin string, cert []byte) (*link.CA, error) {
	w := au.net
	o, err := link.NewCAKeyReceiver()
	if err != nil {
		return nil, err
	}
	defer w.caState.trackRequest(o.Public())()
	var errs []error
	for _, m := range otherVoters(au.raft) {
		ctx, end := context.WithTimeout(ctx, caRequestTimeout)
		var got sealedKey
		err := w.Call(ctx, m.ID, http.MethodPost, caKeyPath, caKeyRequest{pin, o.Public()}, &got)
		end()
		if err == nil {
			var ca *link.CA
			if ca, err = o.Open(w.Credentials.Identity().Cluster, cert, got.Key); err == nil {
				return ca, nil
			}
		}
		errs = append(errs, fmt.Errorf("%s: %w", m.Label(), err))
	}
	return nil, cmp.Or(errors.Join(errs...), errors.New("no other node has a vote"))
}

// followCA keeps this node's CA key, certificate and trusted CAs up to date until ctx ends.
func (au *Authority) followCA(ctx context.Context) error {
	return lifecycle.RunDetached(ctx, func() {
		for wait := caChangeInterval; ctx.Err() == nil; wait = min(2*wait, caCheckInterval) {
			seen, voted := au.raft.State().Members().Authority(), au.hasVote()
			err := au.updateCA(ctx)
			if ctx.Err() != nil {
				return
			}
			au.net.caError.Store(&err)
			if seen.Changing() {
				wait = caChangeInterval
			}
			next := time.After(wait)
			for waits := true; waits && au.raft.State().Members().Authority() == seen && au.hasVote() == voted; {
				changed := au.raft.Changed()
				select {
				case <-ctx.Done():
					return
				case <-next:
					waits = false
				case <-changed:
				}
			}
			if au.raft.State().Members().Authority() != seen || au.hasVote() != voted {
				wait = caChangeInterval / 2
			}
		}
	})
}

func (au *Authority) hasVote() bool {
	return slices.ContainsFunc(au.raft.Members(), func(m cluster.Member) bool { return m.Self && m.Voter })
}

// updateCA checks everything once. The error says why this node cannot sign although it should.
func (au *Authority) updateCA(ctx context.Context) error {
	w := au.net
	s, members := au.raft.Status(), au.raft.Members()
	switch {
	case w.Credentials.CertificateError() != nil, s.Removed, len(members) == 0: // reported by others, or there is nothing to sign
		return nil
	case !s.StaleSince.IsZero(): // this node's state may be old
		if err := au.checkCAChanged(ctx, members); err != nil || !s.Voter {
			return err
		}
		_, err := link.LoadCA(w.Files)
		return err
	}
	a := au.raft.State().Members().Authority()
	signs := w.Credentials.Pin().String()
	if a != nil {
		if len(members) == 1 && !a.Has(signs) {
			return au.adoptOwnCA(ctx) // `rota cluster bootstrap` made a new CA on the only node
		}
		signs = a.Signs
		if err := w.trust(append(w.Credentials.Roots(), rootCertificates(a.Roots)...)); err != nil {
			return au.setFollowError(err)
		}
	}
	if !s.Voter {
		if err := au.removeCAKeys(ctx, signs); err != nil {
			au.log.Warn("this node has no vote, but the CA's key could not be removed from its disk", "err", err)
		}
	} else if err := au.ensureCAKey(ctx, signs); err != nil {
		return err
	}
	if a == nil {
		return nil
	}
	var err error
	if s.Voter && a.Next != "" {
		err = au.ensureNextCAKey(ctx, a)
	}
	if err == nil && w.Credentials.Pin().String() != signs {
		err = w.Credentials.Renew(ctx)
	}
	if err == nil && w.Credentials.Pin().String() == signs {
		err = w.trust(rootCertificates(a.Roots))
	}
	return au.setFollowError(err)
}

// setFollowError records why this node could not follow, for other nodes to see. It returns nil, since this node can
// still sign.
func (au *Authority) setFollowError(err error) error {
	a := &au.net.caState
	a.mu.Lock()
	defer a.mu.Unlock()
	a.followError = err
	return nil
}

func rootCertificates(roots []state.Root) [][]byte {
	var out [][]byte
	for _, r := range roots {
		out = append(out, r.Cert)
	}
	return out
}

// trust replaces the trusted CAs if they differ.
func (w *Network) trust(roots [][]byte) error {
	slices.SortFunc(roots, bytes.Compare)
	roots = slices.CompactFunc(roots, bytes.Equal)
	has := w.Credentials.Roots()
	slices.SortFunc(has, bytes.Compare)
	if slices.EqualFunc(has, roots, bytes.Equal) {
		return nil
	}
	return w.Credentials.Trust(link.Bundle(roots))
}

// ensureCAKey gets the key of the CA that signs now if it is not on this node.
func (au *Authority) ensureCAKey(ctx context.Context, signs string) error {
	w := au.net
	ca, err := link.LoadCA(w.Files)
	if err == nil && ca.Pin().String() == signs {
		return nil
	}
	if next, e := link.LoadNextCA(w.Files); e == nil && next.Pin().String() == signs {
		return link.ActivateNextCA(w.Files)
	}
	if err == nil {
		err = errors.New("the key on this node belongs to another CA")
	}
	roots := w.Credentials.Roots()
	i := slices.IndexFunc(roots, func(r []byte) bool { return link.PinOf(r).String() == signs })
	if i < 0 {
		return err
	}
	got, e := au.fetchCA(ctx, signs, roots[i])
	if e != nil {
		return fmt.Errorf("%w, and no voter sent the right one: %w", err, e)
	}
	au.log.Info("got the CA's key from another voter")
	return got.SaveKey(w.Files)
}

// ensureNextCAKey gets the key of the CA that will sign next if it is not on this node.
func (au *Authority) ensureNextCAKey(ctx context.Context, a *state.Authority) error {
	w := au.net
	if next, err := link.LoadNextCA(w.Files); err == nil && next.Pin().String() == a.Next {
		return nil
	}
	i := slices.IndexFunc(a.Roots, func(r state.Root) bool { return r.ID == a.Next })
	got, err := au.fetchCA(ctx, a.Next, a.Roots[i].Cert)
	if err != nil {
		return err
	}
	return got.SaveNext(w.Files)
}

// removeCAKeys removes the CA keys from a node that is no voter. It does so only after a voter has said that it has the
// current key.
func (au *Authority) removeCAKeys(ctx context.Context, signs string) error {
	w := au.net
	_, err := os.Stat(w.Files.CAKey)
	if _, next := link.LoadNextCA(w.Files); errors.Is(err, fs.ErrNotExist) && errors.Is(next, fs.ErrNotExist) {
		return nil
	}
	for _, m := range au.raft.Members() {
		var s caStatus
		if m.Voter && w.Call(ctx, m.ID, http.MethodGet, caStatusPath, nil, &s) == nil && slices.Contains(s.Keys, signs) {
			au.log.Info("this node has no vote, so the CA's key is removed from its disk")
			return link.RemoveCAKeys(w.Files)
		}
	}
	return nil // this may be the only copy
}

// errCAChanged says that the cluster changed its CA while this node was offline.
var errCAChanged = errors.New("its certificate is from a CA that this node does not know: the cluster's CA was replaced while this node was stopped")

// checkCAChanged returns errCAChanged if other nodes have certificates of a CA that this node does not
// know.
func (au *Authority) checkCAChanged(ctx context.Context, members []cluster.Member) error {
	for _, m := range members {
		if m.Self {
			continue
		}
		ctx, end := context.WithTimeout(ctx, caRequestTimeout)
		_, err := au.net.Port.IdentityAt(ctx, m.Address)
		end()
		if errors.Is(err, link.ErrOtherAuthority) {
			return fmt.Errorf("%s: %w", m.Label(), errCAChanged)
		}
	}
	return nil
}

// TrustAnswer tells agents which CAs to trust.
type TrustAnswer struct {
	Bundle []byte `json:"bundle"` // PEM
	Signs  string `json:"signs"`  // hash of the CA that signs now
}

func (au *Authority) serveTrust(rw http.ResponseWriter, r *http.Request) {
	a := au.raft.State().Members().Authority()
	if _, ok := link.PeerOf(r.Context()); !ok || a == nil {
		WriteAnswer(rw, http.StatusNotFound, nil, errors.New("the cluster's CA was never replaced"))
		return
	}
	WriteAnswer(rw, http.StatusOK, TrustAnswer{link.Bundle(rootCertificates(a.Roots)), a.Signs}, nil)
}

// TrustHash returns the hash that agents should have.
func (au *Authority) TrustHash() string {
	return expectedTrustHash(au.raft.State().Members().Authority())
}

// HashTrust returns a hash of trusted CAs and of the CA that signed a certificate.
func HashTrust(roots []string, proof string) string {
	roots = slices.Sorted(slices.Values(roots))
	return requestHash([]byte(proof + " " + strings.Join(roots, " ")))[:16]
}

// expectedTrustHash returns the HashTrust of an agent that has followed. It is empty if the CA never changed.
func expectedTrustHash(a *state.Authority) string {
	if a == nil {
		return ""
	}
	ids := make([]string, 0, len(a.Roots))
	for _, r := range a.Roots {
		ids = append(ids, r.ID)
	}
	return HashTrust(ids, a.Signs)
}

// NoteAgent records the trust hash of an agent.
func (w *Network) NoteAgent(name, word string) {
	a := &w.caState
	a.mu.Lock()
	defer a.mu.Unlock()
	a.agents[name] = agentTrustReport{word, time.Now()}
}

// NoteHealthagent records that a healthagent reported.
func (w *Network) NoteHealthagent(name string) {
	a := &w.caState
	a.mu.Lock()
	defer a.mu.Unlock()
	a.healthagents[name] = time.Now()
}

// renewalHandler renews certificates. During a change of the CA somebody with the old CA's key could claim to be any
// node, so the node is called back.
func (au *Authority) renewalHandler() http.Handler {
	h := link.RenewHandler(au.net.signingCA, au.net.log)
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if from, ok := link.PeerOf(r.Context()); ok && from.Role == link.Node && au.raft.State().Members().Authority().Changing() {
			csr, err := io.ReadAll(http.MaxBytesReader(rw, r.Body, MaxRequest))
			if err == nil {
				err = au.callBack(r.Context(), from, csr)
			}
			if err != nil {
				au.log.Warn("a certificate was not renewed", "for", from.String(), "err", err)
				http.Error(rw, err.Error(), http.StatusForbidden)
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(csr))
		}
		h.ServeHTTP(rw, r)
	})
}
