package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/util/files"
)

// agentNodes are the nodes that an agent can report to. Each node tells the current list, which is kept for the next
// start.
type agentNodes struct {
	fixed    bool   // set with --upstream
	path     string // of the file; empty: there is none
	upstream func(address string) agent.Upstream
	log      *slog.Logger

	mu        sync.Mutex // guards the fields below
	addresses []string
	all       []agent.Upstream
}

func (n *agentNodes) replace(addresses []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addresses, n.all = addresses, nil
}

// load reads the file, unless the nodes are fixed.
func (n *agentNodes) load() error {
	if n.fixed {
		return nil
	}
	b, err := os.ReadFile(n.path)
	var addresses []string
	if err == nil {
		err = json.Unmarshal(b, &addresses)
	}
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

func (n *agentNodes) save(addresses []string) error {
	b, err := json.Marshal(addresses)
	if err != nil {
		return err
	}
	_, err = files.Write(n.path, bytes.NewReader(append(b, '\n')))
	return err
}

// learn takes over the list of nodes that a node sent. Their order does not matter.
func (n *agentNodes) learn(addresses []string) {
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
	if err := n.save(sorted); err != nil {
		n.log.Error("the addresses of the nodes cannot be stored for the next start", "err", err)
	}
}

// upstreams returns the nodes to report to. A fixed list keeps its order; any other begins at a random place, so that
// the agents spread over the nodes.
func (n *agentNodes) upstreams() []agent.Upstream {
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

func (n *agentNodes) known() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addresses
}

// renew asks one node after the other for a new certificate.
func (n *agentNodes) renew(ctx context.Context, c *http.Client, csr []byte) (link.Grant, error) {
	var errs []error
	for _, a := range n.known() {
		g, err := link.RequestRenewal(ctx, c, "https://"+a+renewPath, csr)
		if err == nil {
			return g, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", a, err))
	}
	return link.Grant{}, errors.Join(errs...)
}
