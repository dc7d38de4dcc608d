package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
)

// nodeList are the nodes that an agent can report to. Each node tells the current list, which is kept for the next
// start.
type nodeList struct {
	fixed    bool   // set with --upstream
	path     string // of the file; empty: there is none
	upstream func(address string) agent.Upstream
	log      *slog.Logger

	mu        sync.Mutex // guards the fields below
	addresses []string
	all       []agent.Upstream
}

func (n *nodeList) replace(addresses []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addresses, n.all = addresses, nil
}

// load reads the file, unless the nodes are fixed.
func (n *nodeList) load() error {
	if n.fixed {
		return nil
	}
	var addresses []string
	err := lifecycle.ReadJSON(n.path, &addresses)
	if err == nil && (len(addresses) == 0 || !allHostPorts(addresses)) {
		err = errors.New("want a list of HOST:PORT")
	}
	if err != nil {
		return fmt.Errorf("the addresses of the nodes are unknown: %s: %w; name them with --upstream HOST:PORT", n.path, err)
	}
	n.replace(addresses)
	return nil
}

func allHostPorts(all []string) bool {
	return !slices.ContainsFunc(all, func(s string) bool { return !IsHostPort(s) })
}

// learn takes over the list of nodes that a node sent. Their order does not matter.
func (n *nodeList) learn(addresses []string) {
	sorted := slices.Compact(slices.Sorted(slices.Values(addresses)))
	n.mu.Lock()
	same := slices.Equal(sorted, slices.Sorted(slices.Values(n.addresses)))
	n.mu.Unlock()
	if n.fixed || same {
		return
	}
	if !allHostPorts(sorted) {
		n.log.Debug("a node sent a list with invalid addresses", "nodes", sorted)
		return
	}
	n.replace(sorted)
	n.log.Info("the list of the cluster's nodes has changed", "nodes", sorted)
	if err := lifecycle.WriteJSON(n.path, sorted); err != nil {
		n.log.Error("the addresses of the nodes cannot be stored for the next start", "err", err)
	}
}

// upstreams returns the nodes to report to. A fixed list keeps its order; any other begins at a random place, so that
// the agents spread over the nodes.
func (n *nodeList) upstreams() []agent.Upstream {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.all == nil {
		for _, a := range n.addresses {
			n.all = append(n.all, n.upstream(a))
		}
		if !n.fixed && len(n.all) > 0 {
			first := rand.IntN(len(n.all))
			n.all = slices.Concat(n.all[first:], n.all[:first])
		}
	}
	return n.all
}

func (n *nodeList) known() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addresses
}

// renew asks one node after the other for a new certificate.
func (n *nodeList) renew(ctx context.Context, c *http.Client, csr []byte) (link.Grant, error) {
	var errs []error
	for _, a := range n.known() {
		g, err := link.RequestRenewal(ctx, c, "https://"+a+membership.RenewPath, csr)
		if err == nil {
			return g, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", a, err))
	}
	return link.Grant{}, errors.Join(errs...)
}

// trustFollower lets an agent follow when the cluster changes its CA.
type trustFollower struct {
	creds  *link.Credentials
	client *http.Client
	log    *slog.Logger
}

// hash returns a hash of the CAs that the agent trusts and of the one that signed its certificate.
func (t *trustFollower) hash() string {
	var roots []string
	for _, r := range t.creds.Roots() {
		roots = append(roots, link.PinOf(r).String())
	}
	return membership.HashTrust(roots, t.creds.Pin().String())
}

// follow takes over the CAs that the nodes trust, and gets a certificate from the one that signs now.
func (t *trustFollower) follow(ctx context.Context, base string) {
	if err := t.followOnce(ctx, base); err != nil {
		t.log.Warn("the cluster replaces its CA, and this agent could not get a certificate from the new CA; it tries again", "err", err)
		return
	}
	t.log.Info("this agent trusts the cluster's new CA and has a certificate from it", "until", t.creds.Expires())
}

func (t *trustFollower) followOnce(ctx context.Context, base string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+membership.TrustPath, nil)
	if err != nil {
		return err
	}
	resp, err := t.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var to membership.TrustAnswer
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s%s: %s", base, membership.TrustPath, resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, membership.MaxPeerAnswer)).Decode(&to); err != nil {
		return err
	}
	if err := t.creds.Trust(to.Bundle); err != nil {
		return err
	}
	if t.creds.Pin().String() == to.Signs {
		return nil
	}
	if err := t.creds.Renew(ctx); err != nil {
		return err
	}
	return t.creds.Trust(to.Bundle) // with the renewal the node may have sent other CAs
}
