package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/text"
)

// TokenRequest asks for a join token.
type TokenRequest struct {
	Role   string `json:"role" enum:"node,agent"`
	Name   string `json:"name,omitempty" maxLength:"63" doc:"Name of the agent; required for one."`
	For    string `json:"for,omitempty" maxLength:"20" doc:"How long it lets somebody in, such as 30m or 2d; default 1h, at most 30d."`
	Uses   int    `json:"uses,omitempty" minimum:"0" maximum:"1000" doc:"How many may come with it; 0: one."`
	Author string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`

	Life time.Duration `json:"-"` // For as a duration; 0: not set
}

// TokenReply has a new token. It cannot be shown again.
type TokenReply struct {
	Token   string    `json:"token"`
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
	Notes   []string  `json:"notes,omitempty" doc:"What to do with it, for people."`
}

// TokenView is a stored token, without its secret.
type TokenView struct {
	ID      string     `json:"id"`
	Role    string     `json:"role" enum:"node,agent"`
	Name    string     `json:"name,omitempty" doc:"Of the agent it is for."`
	State   string     `json:"state" enum:"open,used,expired,revoked" doc:"open: it lets somebody in."`
	Created time.Time  `json:"created"`
	Expires time.Time  `json:"expires"`
	Uses    int        `json:"uses" doc:"How many may come with it."`
	Used    []TokenUse `json:"used" nullable:"false"`
	Revoked bool       `json:"revoked"`
	Note    string     `json:"note,omitempty" doc:"Who asked for it."`
	Node    string     `json:"node,omitempty" doc:"Node that keeps it, which alone takes it."`
}

// TokenUse says which node or agent joined with a token.
type TokenUse struct {
	By string    `json:"by"`
	At time.Time `json:"at"`
}

func (s *clusterAdmin) makeToken(ctx context.Context, in *struct{ Body TokenRequest }) (*TokenReply, error) {
	r := in.Body
	if r.For != "" {
		var err error
		if r.Life, err = parseLife(r.For); err != nil {
			return nil, err
		}
	}
	if r.Role == "agent" && strings.TrimSpace(r.Name) == "" {
		return nil, statusError(http.StatusUnprocessableEntity, "name the agent that the token is for")
	}
	r.Author = auth.CallerOf(ctx).Author(r.Author)
	out, err := s.operator.Token(ctx, r)
	s.audit(ctx, "token", r.Author, err, "role", r.Role, "name", r.Name, "id", out.ID, "expires", out.Expires)
	if err != nil {
		return nil, operatorProblem(err)
	}
	return &out, nil
}

func (s *clusterAdmin) listTokens(ctx context.Context, _ *noInput) (*List[TokenView], error) {
	st, now := s.source.State(), s.now()
	out, err := s.operator.Tokens(ctx)
	if err != nil {
		return nil, operatorProblem(err)
	}
	for i := range out {
		t := &out[i]
		t.Note = text.CleanReason("%s", t.Note)
		switch {
		case t.Revoked:
			t.State = "revoked"
		case len(t.Used) >= t.Uses:
			t.State = "used"
		case !now.Before(t.Expires):
			t.State = "expired"
		default:
			t.State = "open"
		}
	}
	return list(st, out), nil
}

// RevokeReply names the token that was revoked.
type RevokeReply struct {
	ID string `json:"id"`
}

func (s *clusterAdmin) revokeToken(ctx context.Context, in *tokenInput) (*RevokeReply, error) {
	author := auth.CallerOf(ctx).Author(in.Author)
	err := s.operator.Revoke(ctx, in.ID, author)
	s.audit(ctx, "revoke token", author, err, "id", in.ID)
	if err != nil {
		return nil, operatorProblem(err)
	}
	return &RevokeReply{in.ID}, nil
}
