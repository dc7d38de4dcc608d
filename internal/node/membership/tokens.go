package membership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// tokenPath is where a node without the CA's key requests a join token.
const tokenPath = "/v1/token" // POST a remoteTokenRequest

// remoteTokenRequest requests a join token for an operator.
type remoteTokenRequest struct {
	Role   string        `json:"role"`
	Name   string        `json:"name,omitempty"`
	Life   time.Duration `json:"life_ns,omitempty"`
	Uses   int           `json:"uses,omitempty"`
	Author string        `json:"author,omitempty"`
	Ask    []byte        `json:"ask,omitempty"` // random; see callBack
}

// requestToken has a voter make a join token, since this node does not have the CA's key.
func (ms *Members) requestToken(ctx context.Context, r api.TokenRequest, why error) (api.TokenReply, error) {
	ask := []byte(rand.Text())
	defer ms.net.caState.trackRequest(ask)()
	errs := []error{fmt.Errorf("%s: %w", ms.name, why)}
	for _, m := range otherVoters(ms.raft) {
		var out api.TokenReply
		ctx, end := context.WithTimeout(ctx, caRequestTimeout)
		err := ms.net.Call(ctx, m.ID, http.MethodPost, tokenPath, remoteTokenRequest{r.Role, r.Name, r.Life, r.Uses, r.Author, ask}, &out)
		end()
		if err == nil {
			out.Notes = append(out.Notes, "It is kept by "+m.Label()+": `rota cluster tokens` there shows it.")
			return out, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", m.Label(), err))
	}
	return api.TokenReply{}, fmt.Errorf("%w: no node that answers can let anybody join. If the key of the CA is on none of them any more, `rota cluster rotate-ca` makes another. %w", api.ErrConflict, errors.Join(errs...))
}

// serveToken makes a join token for an operator of another node.
func (ms *Members) serveToken(ctx context.Context, from link.Identity, r remoteTokenRequest) (api.TokenReply, error) {
	if ms.raft.State().Members().Authority().Changing() {
		if err := ms.CA.callBack(ctx, from, r.Ask); err != nil {
			return api.TokenReply{}, err
		}
	}
	if _, err := ms.net.signingCA(); err != nil {
		return api.TokenReply{}, err
	}
	return ms.Token(ctx, api.TokenRequest{Role: r.Role, Name: r.Name, Life: r.Life, Uses: r.Uses, Author: r.Author})
}

// Token makes a join token. It leads to this node, which is the only one that has the record of the token.
func (ms *Members) Token(ctx context.Context, r api.TokenRequest) (api.TokenReply, error) {
	w := ms.net
	if w.tokens == nil {
		return api.TokenReply{}, fmt.Errorf("%w: this cluster's certificates are made elsewhere (cluster.tls), so there is nothing that a token could give", api.ErrConflict)
	}
	if ms.WasRemoved(ms.raft.Status()) {
		return api.TokenReply{}, fmt.Errorf("%w: this node was removed from the cluster: ask another node for a token", api.ErrConflict)
	}
	if _, err := w.signingCA(); err != nil { // another node makes the token, and lets the new node join
		return ms.requestToken(ctx, r, err)
	}
	role, name := link.Node, ""
	if r.Role == string(link.Agent) {
		role, name = link.Agent, r.Name
		if !IsAcceptedAgent(ms.raft.State(), r.Name) {
			return api.TokenReply{}, fmt.Errorf("%w: agent %s is not accepted: add it to vantage.agents.accept first", api.ErrConflict, r.Name)
		}
	}
	t, err := w.tokens.Issue(ctx, link.TokenRequest{
		Role: role, Name: name, Life: r.Life, Uses: r.Uses, Addresses: []string{w.Address}, Pin: w.Credentials.Pin(), Note: r.Author,
	})
	if err != nil {
		return api.TokenReply{}, err
	}
	next := "There: `rota cluster join TOKEN`, then `rota run`. Better than in an argument: in a file, as @FILE, or in " + JoinTokenEnv + "."
	if role == link.Agent {
		next = "There: `rota agent --name " + r.Name + " --join @FILE`, with the token in FILE or in " + JoinTokenEnv + "."
	}
	notes := []string{next}
	if ms.raft.State().Members().Authority().Changing() {
		notes = append(notes, "The cluster's CA is being replaced: until that is done, this lets in only agents and nodes that were in the cluster before, and afterwards it may be refused.")
	}
	return api.TokenReply{Token: t.Reveal(), ID: t.ID, Expires: t.Expires, Notes: notes}, nil
}

// Tokens lists the join tokens of this node.
func (ms *Members) Tokens(ctx context.Context) ([]api.TokenView, error) {
	if ms.net.tokens == nil {
		return nil, nil
	}
	all, err := ms.net.tokens.List(ctx)
	if err != nil {
		return nil, err
	}
	var out []api.TokenView
	for _, t := range all {
		v := api.TokenView{
			ID: t.ID, Role: string(t.Role), Name: t.Name, Created: t.Created, Expires: t.Expires, Uses: t.Uses, Revoked: t.Revoked, Note: t.Note,
			Node: ms.name, Used: []api.TokenUse{},
		}
		for _, u := range t.Used {
			v.Used = append(v.Used, api.TokenUse{By: u.By, At: u.At})
		}
		out = append(out, v)
	}
	return out, nil
}

// Revoke revokes a join token of this node.
func (ms *Members) Revoke(ctx context.Context, id, author string) error {
	if ms.net.tokens == nil {
		return api.ErrNoSuch
	}
	if err := ms.net.tokens.Revoke(ctx, id); err != nil {
		return fmt.Errorf("%w: %w", api.ErrNoSuch, err)
	}
	ms.log.Info("join token revoked", "id", id, "author", author)
	return nil
}

// recordAgentJoin records in the cluster's state that an agent joins, before the agent gets its certificate. From then
// on the certificates of its earlier joins are refused.
func (w *Network) recordAgentJoin(ctx context.Context, who link.Newcomer) error {
	if who.Role != link.Agent {
		return nil
	}
	n := w.node.Load()
	e := state.Event{Kind: state.EventJoin, Join: &state.Join{Agent: who.Name, ID: who.Join}}
	_, err := n.Append(ctx, e)
	if err != nil {
		return &link.JoinError{Reason: link.JoinFailed, Text: "the cluster could not store that the agent joins; try again: " + err.Error()}
	}
	return nil
}

// closeReplacedConnections closes connections whose certificates were replaced by a new join.
func (ms *Members) closeReplacedConnections(ctx context.Context) error {
	last := ms.raft.State().Members().LastJoin()
	for lifecycle.AwaitState(ctx, ms.raft, func(st *state.State) bool { return st.Members().LastJoin() != last }) {
		last = ms.raft.State().Members().LastJoin()
		ms.net.Port.Recheck()
	}
	return nil
}

// joinedAnew marks the refusal of a certificate that a later join replaced. A handshake has only a text for the reason. Nodes of other versions send
// it, too, so it must not change.
const joinedAnew = " joined anew on "

// IsReplaced reports whether a node has refused an agent because another one has joined with its name.
func IsReplaced(no *link.Refusal) bool { return strings.Contains(no.Text, joinedAnew) }

// IsAcceptedAgent reports whether an agent with this name is a vantage.
func IsAcceptedAgent(st *state.State, agent string) bool {
	return slices.ContainsFunc(st.SpecWithoutServices().Vantages, func(v rota.Vantage) bool { return v.Agent && v.Name == agent })
}
