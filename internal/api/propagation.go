package api

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

type propagationInput struct {
	Name string `query:"name" required:"true" minLength:"1" maxLength:"300" doc:"Domain name of a service, or of a host that registered."`
	Gone string `query:"gone" maxLength:"300" doc:"An address to prove gone, or the name of an alias with its trailing dot."`
}

// ErrUnseen means that this node does not query servers for a name.
var ErrUnseen = errors.New("not seen from outside")

// Proof returns what the name servers were seen to answer.
func (s *Reader) Proof(context.Context, *noInput) (*status.Proof, error) {
	if s.o.Proof == nil {
		return nil, statusError(http.StatusNotFound, "nothing is watched from outside")
	}
	v := s.View()
	out := s.o.Proof()
	if facts := s.CopiedFacts(); facts != nil {
		out.Disagreements = facts.Proof.Disagreements
	}
	out.Index, out.At = v.State.Index(), v.State.At()
	return &out, nil
}

func (s *Diagnostics) propagation(ctx context.Context, in *propagationInput) (*List[witness.Propagation], error) {
	v := s.view()
	if err := auth.CallerOf(ctx).CheckService(v.State, in.Name); err != nil {
		return nil, err
	}
	name, err := rota.ParseName(in.Name)
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	gone := ""
	if alias, err := rota.ParseName(in.Gone); err == nil && strings.HasSuffix(in.Gone, ".") {
		gone = alias.String()
	} else if in.Gone != "" {
		at, err := netip.ParseAddr(in.Gone)
		if err != nil {
			return nil, statusError(http.StatusUnprocessableEntity, "gone %q: want an address, or a name with a trailing dot", in.Gone)
		}
		gone = at.String()
	}
	if s.queryServers == nil {
		return nil, statusError(http.StatusNotFound, "nothing is watched from outside")
	}
	out, err := s.askServers(ctx, name, gone)
	switch {
	case errors.Is(err, ErrUnseen) && v.State.Service(name) == nil:
		return nil, noMatch(v.State, in.Name, err)
	case errors.Is(err, ErrUnseen):
		return nil, statusError(http.StatusNotFound, "%v", err)
	case err != nil:
		return nil, statusError(http.StatusServiceUnavailable, "%v", err)
	}
	return list(v.State, out), nil
}

// askServers is Options.Propagation for one caller at a time, because each call queries all servers.
func (s *Diagnostics) askServers(ctx context.Context, name rota.Name, gone string) ([]witness.Propagation, error) {
	if s.queryServers == nil {
		return nil, ErrUnseen
	}
	select {
	case s.asking <- struct{}{}:
		defer func() { <-s.asking }()
	case <-ctx.Done():
		return nil, errors.New("the servers are being asked for another name")
	}
	return s.queryServers(ctx, name, gone)
}
