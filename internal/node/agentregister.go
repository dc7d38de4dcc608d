package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// serveRegister registers the host of an agent, under the agent's name.
func (n *Node) serveRegister(rw http.ResponseWriter, r *http.Request) {
	from, ok := link.PeerOf(r.Context())
	if !ok || from.Role != link.Agent || !n.isAgent(from.Name) {
		writeAnswer(rw, http.StatusForbidden, nil, errors.New("only accepted agents (vantage.agents.accept) can register their hosts here"))
		return
	}
	var req api.RegisterRequest
	if status, err := readRequest(rw, r, maxRequest, &req); err != nil {
		writeAnswer(rw, status, nil, err)
		return
	}
	out, err := n.api.Register(r.Context(), api.Registrant{Actor: "agent:" + from.Name, Host: from.Name, From: api.From(r)}, req)
	writeAnswer(rw, http.StatusUnprocessableEntity, out, err)
}

// agentRegistrar keeps an agent's host registered.
type agentRegistrar struct {
	log    *slog.Logger
	client *http.Client
	nodes  func() []string // addresses of their cluster ports
	host   string
	flags  RegisterOptions // Addresses, Interface and Discover count
	every  time.Duration   // how often the host's addresses are read; 0: ownAddressesEvery
}

// ownAddressesEvery is how often an agent reads the addresses of its host.
const ownAddressesEvery = time.Minute

// run registers the host when its addresses change, and again before the registration expires. After an error it tries
// again; checks continue meanwhile.
func (a *agentRegistrar) run(ctx context.Context) error {
	every := a.every
	if every == 0 {
		every = ownAddressesEvery
	}
	var last []netip.Addr
	var due time.Time
	failures := 0
	for {
		wait := every
		all, whole, err := a.flags.OwnAddresses(ctx, a.nodes())
		if err == nil && (!slices.Equal(all, last) || !due.IsZero() && !time.Now().Before(due)) {
			var reply api.RegisterReply
			if reply, err = a.register(ctx, api.RegisterRequest{Host: a.host, Addresses: all, Whole: whole, Template: a.flags.Discover}); err == nil {
				last, due = all, time.Time{}
				if reply.Renew > 0 {
					due = time.Now().Add(reply.Renew)
				}
				if reply.Event != 0 {
					a.log.Info("registered", "host", reply.Host, "service", reply.Service.Short(), "addresses", fmt.Sprint(reply.Addresses), "expires", reply.Expires)
				}
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			failures++
			wait = min(every, time.Second<<min(failures, 6))
			a.log.Warn("this host could not be registered; the agent tries again", "host", a.host, "again_in", wait, "err", err)
		} else {
			failures = 0
		}
		if !due.IsZero() {
			wait = max(min(wait, time.Until(due)), time.Millisecond)
		}
		if clock.Pause(ctx, wait, nil) != nil {
			return nil
		}
	}
}

// register asks one node after the other until one accepts.
func (a *agentRegistrar) register(ctx context.Context, req api.RegisterRequest) (out api.RegisterReply, err error) {
	b, err := json.Marshal(req)
	if err != nil {
		return out, err
	}
	var errs []error
	for _, at := range a.nodes() {
		if out, err = a.registerAt(ctx, at, b); err == nil {
			return out, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", at, err))
	}
	if len(errs) == 0 {
		return out, errors.New("no node is known")
	}
	return out, errors.Join(errs...)
}

// registerTimeout limits how long the agent waits for one node.
const registerTimeout = 20 * time.Second

func (a *agentRegistrar) registerAt(ctx context.Context, at string, body []byte) (out api.RegisterReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+at+registerPath, bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.client.Do(req)
	if err != nil {
		return out, noAnswerError(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxPeerAnswer))
	if err != nil {
		return out, err
	}
	if resp.StatusCode == http.StatusOK {
		return out, json.Unmarshal(b, &out)
	}
	var f requestError
	if json.Unmarshal(b, &f) != nil || f.Text == "" {
		return out, fmt.Errorf("the answer is %s", resp.Status)
	}
	return out, errors.New(rota.CleanText(f.Text))
}
