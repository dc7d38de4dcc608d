package agent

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
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// registrar keeps an agent's host registered.
type registrar struct {
	log    *slog.Logger
	client *http.Client
	nodes  func() []string // addresses of their cluster ports
	host   string
	flags  direct.RegisterOptions // Addresses, Interface and Discover count
}

// ownAddressesEvery is how often an agent reads the addresses of its host.
const ownAddressesEvery = time.Minute

// run registers the host when its addresses change, and again before the registration expires. After an error it tries
// again; checks continue meanwhile.
func (a *registrar) run(ctx context.Context) error {
	var last []netip.Addr
	var lastNotes []string
	var due time.Time
	failures := 0
	for {
		wait := ownAddressesEvery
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
				for _, note := range reply.Notes {
					if !slices.Contains(lastNotes, note) {
						a.log.Warn("the node has a note about this host", "host", reply.Host, "note", text.Clean(note))
					}
				}
				lastNotes = reply.Notes
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			failures++
			wait = min(wait, time.Second<<min(failures, 6))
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
func (a *registrar) register(ctx context.Context, req api.RegisterRequest) (out api.RegisterReply, err error) {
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

func (a *registrar) registerAt(ctx context.Context, at string, body []byte) (out api.RegisterReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+at+membership.RegisterPath, bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.client.Do(req)
	if err != nil {
		return out, membership.NoAnswerError(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, membership.MaxPeerAnswer))
	if err != nil {
		return out, err
	}
	if resp.StatusCode == http.StatusOK {
		return out, json.Unmarshal(b, &out)
	}
	var f membership.RequestError
	if json.Unmarshal(b, &f) != nil || f.Text == "" {
		return out, fmt.Errorf("the answer is %s", resp.Status)
	}
	return out, errors.New(text.Clean(f.Text))
}
