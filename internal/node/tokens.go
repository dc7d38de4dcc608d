package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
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
func (n *Node) requestToken(ctx context.Context, r api.TokenRequest, why error) (api.TokenReply, error) {
	ask := []byte(rand.Text())
	defer n.net.caState.trackRequest(ask)()
	errs := []error{fmt.Errorf("%s: %w", n.name, why)}
	for _, m := range n.raft.Members() {
		if m.Self || !m.Voter {
			continue
		}
		var out api.TokenReply
		ctx, end := context.WithTimeout(ctx, caRequestTimeout)
		err := n.net.call(ctx, m.ID, http.MethodPost, tokenPath, remoteTokenRequest{r.Role, r.Name, r.Life, r.Uses, r.Author, ask}, &out)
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
func (n *Node) serveToken(ctx context.Context, from link.Identity, r remoteTokenRequest) (api.TokenReply, error) {
	if n.raft.State().Authority().Changing() {
		if err := n.callBack(ctx, from, r.Ask); err != nil {
			return api.TokenReply{}, err
		}
	}
	if _, err := n.net.signingCA(); err != nil {
		return api.TokenReply{}, err
	}
	return operator{n}.Token(ctx, api.TokenRequest{Role: r.Role, Name: r.Name, Life: r.Life, Uses: r.Uses, Author: r.Author})
}

// Token makes a join token. It leads to this node, which is the only one that has the record of the token.
func (o operator) Token(ctx context.Context, r api.TokenRequest) (api.TokenReply, error) {
	w := o.n.net
	if w.tokens == nil {
		return api.TokenReply{}, fmt.Errorf("%w: this cluster's certificates are made elsewhere (cluster.tls), so there is nothing that a token could give", api.ErrConflict)
	}
	if o.n.raft.Status().Removed {
		return api.TokenReply{}, fmt.Errorf("%w: this node was removed, so whoever came with its token would be of no cluster: ask another node", api.ErrConflict)
	}
	if _, err := w.signingCA(); err != nil { // another node makes the token, and lets the new node join
		return o.n.requestToken(ctx, r, err)
	}
	role, name := link.Node, ""
	if r.Role == string(link.Agent) {
		role, name = link.Agent, r.Name
		if !o.n.isAgent(r.Name) {
			return api.TokenReply{}, fmt.Errorf("%w: agent %s is not accepted: add it to vantage.agents.accept first", api.ErrConflict, r.Name)
		}
	}
	t, err := w.tokens.Issue(ctx, link.TokenRequest{
		Role: role, Name: name, Life: r.Life, Uses: r.Uses, Addresses: []string{w.address}, Pin: w.creds.Pin(), Note: r.Author,
	})
	if err != nil {
		return api.TokenReply{}, err
	}
	next := "There: `rota cluster join TOKEN`, then `rota run`. Better than in an argument: in a file, as @FILE, or in " + JoinTokenEnv + "."
	if role == link.Agent {
		next = "There: `rota agent --name " + r.Name + " --join @FILE`, with the token in FILE or in " + JoinTokenEnv + "."
	}
	notes := []string{next}
	if o.n.raft.State().Authority().Changing() {
		notes = append(notes, "The cluster's CA is being replaced: until that is done, this lets in only agents and nodes that were in the cluster before, and afterwards it may be refused.")
	}
	return api.TokenReply{Token: t.Reveal(), ID: t.ID, Expires: t.Expires, Notes: notes}, nil
}

// Tokens lists the join tokens of this node.
func (o operator) Tokens(ctx context.Context) ([]api.TokenView, error) {
	if o.n.net.tokens == nil {
		return nil, nil
	}
	all, err := o.n.net.tokens.List(ctx)
	if err != nil {
		return nil, err
	}
	var out []api.TokenView
	for _, t := range all {
		v := api.TokenView{
			ID: t.ID, Role: string(t.Role), Name: t.Name, Created: t.Created, Expires: t.Expires, Uses: t.Uses, Revoked: t.Revoked, Note: t.Note,
			Node: o.n.name, Used: []api.TokenUse{},
		}
		for _, u := range t.Used {
			v.Used = append(v.Used, api.TokenUse{By: u.By, At: u.At})
		}
		out = append(out, v)
	}
	return out, nil
}

func (o operator) Revoke(ctx context.Context, id, author string) error {
	if o.n.net.tokens == nil {
		return api.ErrNoSuch
	}
	if err := o.n.net.tokens.Revoke(ctx, id); err != nil {
		return fmt.Errorf("%w: %w", api.ErrNoSuch, err)
	}
	o.n.log.Info("join token revoked", "id", id, "author", author)
	return nil
}
