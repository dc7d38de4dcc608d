package api

import (
	"context"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/text"
)

// AuthorityStep is the current step of a change of the cluster's certificate authority.
type AuthorityStep string

// The steps.
const (
	AuthorityNever  AuthorityStep = "never"  // there was no change yet
	AuthorityTrust  AuthorityStep = "trust"  // all members begin to trust the new authority, and still trust the old one
	AuthorityIssue  AuthorityStep = "issue"  // all members get a certificate from the new authority
	AuthorityRetire AuthorityStep = "retire" // all members stop trusting the old authority
	AuthorityDone   AuthorityStep = "done"
)

// AuthorityRequest asks for a change of the authority.
type AuthorityRequest struct {
	WithoutAgents bool   `json:"without_agents,omitempty" doc:"Agents that are away, or of a version that cannot follow, are left behind: they have to join anew."`
	Author        string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
}

// AuthorityView says which authorities are trusted, and how far a change is.
type AuthorityView struct {
	Step          AuthorityStep   `json:"step" enum:"never,trust,issue,retire,done" doc:"While it is trust, issue or retire, whoever has the old key can make certificates."`
	Begun         time.Time       `json:"begun,omitzero" doc:"When the last change began."`
	Author        string          `json:"author,omitempty" doc:"Who asked for it."`
	WithoutAgents bool            `json:"without_agents,omitempty"`
	Signs         string          `json:"signs,omitempty" doc:"SHA-256 of the certificate of the CA that signs."`
	Roots         []string        `json:"roots" nullable:"false" doc:"SHA-256 of the certificates of all that are trusted; none while it was never changed."`
	Waits         []AuthorityWait `json:"waits" nullable:"false" doc:"Who has not followed."`
}

// AuthorityWait is a node or an agent that has not completed the current step.
type AuthorityWait struct {
	Name  string `json:"name"`
	Agent bool   `json:"agent,omitempty"`
	Why   string `json:"why"`
	Do    string `json:"do,omitempty" doc:"What to do about it, for people; absent: it passes by itself."`
}

func (s *clusterAdmin) rotateCA(ctx context.Context, in *struct{ Body AuthorityRequest }) (*AuthorityView, error) {
	r := in.Body
	r.Author = auth.CallerOf(ctx).Author(r.Author)
	out, err := s.operator.RotateCA(ctx, r)
	s.audit(ctx, "rotate-ca", r.Author, err, "without_agents", r.WithoutAgents)
	return authorityView(out, err)
}

func (s *clusterAdmin) authority(ctx context.Context, _ *noInput) (*AuthorityView, error) {
	return authorityView(s.operator.Authority(ctx))
}

func authorityView(v AuthorityView, err error) (*AuthorityView, error) {
	if err != nil {
		return nil, operatorProblem(err)
	}
	for i := range v.Waits {
		v.Waits[i].Why = text.CleanReason("%s", v.Waits[i].Why)
	}
	return &v, nil
}
