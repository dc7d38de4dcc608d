package node

import (
	"context"
	"encoding/base64"
	"net/http"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// setUpdateAccess gives a name server the TSIG keys and the rules for updates. Both arguments may be nil.
func setUpdateAccess(s *nameserver.Server, d *config.DNS) {
	if s == nil || d == nil {
		return
	}
	keys, rules := nameserver.TSIGKeys{}, nameserver.UpdateRules{}
	for _, k := range d.Keys {
		if secret, err := base64.StdEncoding.DecodeString(k.Secret.Reveal()); err == nil && len(secret) > 0 { // the configuration refuses others
			keys[k.Name] = nameserver.TSIGKey{Algorithm: rota.Name(k.Algorithm), Secret: secret}
		}
	}
	for _, z := range d.Zones {
		if len(z.Update) > 0 {
			rules[z.Name] = z.Update
		}
	}
	s.SetTSIGKeys(keys)
	s.Updates.SetRules(rules)
}

// updater is the nameserver.Updater of a node.
type updater struct {
	mode   mode
	freeze *freezer
}

func (u updater) Append(ctx context.Context, x *state.Update) error {
	if err := u.freeze.refuseUpdates(); err != nil {
		return err
	}
	return u.mode.leader().Append(ctx, x)
}

func (u updater) Spread(ctx context.Context) error { return u.mode.leader().Spread(ctx) }

// updates is the nameserver.Updater of an ownLog.
type updates struct {
	raft    *cluster.Node
	net     *membership.Network // nil: the node runs alone
	storage storage
	dns     *nameserver.Server // nil: the node answers no queries
	order   func(context.Context, state.Event) (state.Event, error)
}

// A certificate authority asks any node as soon as an update is confirmed.
const (
	spreadTimeout = 2 * time.Second // for the answers of other nodes; nsupdate sends again after three seconds
	standbyDelay  = time.Second     // for standbys under a Lease to read the stored state: they cannot be asked
)

func (u *updates) Append(ctx context.Context, x *state.Update) error {
	e := state.Event{Kind: state.EventUpdate, Update: x}
	if x.Key != "" {
		e.Actor = "key:" + x.Key.Short()
	}
	_, err := u.order(ctx, e)
	return err
}

func (u *updates) Spread(ctx context.Context) error {
	index := u.raft.State().Index()
	if err := u.storage.awaitStandbys(ctx, index); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for _, m := range u.raft.Members() {
		if !m.Self && u.net != nil {
			asking.Go(func() { _ = u.net.Call(ctx, m.ID, http.MethodPost, membership.AnswersPath, index, nil) }) // a dead node must not prevent a certificate
		}
	}
	asking.Wait()
	return nil
}

// serveAnswers returns when the name server answers from a state with the event of this index.
func (u *updates) serveAnswers(ctx context.Context, _ link.Identity, index uint64) (struct{}, error) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	if u.dns != nil && lifecycle.AwaitState(ctx, u.raft, func(st *state.State) bool { return st.Index() >= index }) {
		u.dns.Refresh()
	}
	return struct{}{}, ctx.Err()
}
