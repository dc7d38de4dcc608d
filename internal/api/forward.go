package api

import (
	"context"

	"github.com/rota-dns/rota/internal/rota"
)

//go:fix inline
func (s *Server) Findings() []Finding { return s.Reader.Findings() }

//go:fix inline
func (s *Server) LeaderTrouble() []string { return s.Reader.LeaderTrouble() }

//go:fix inline
func (s *Server) Register(ctx context.Context, who Registrant, req RegisterRequest) (*RegisterReply, error) {
	return s.Hosts.Register(ctx, who, req)
}

//go:fix inline
const TroubleAbstains = rota.TroubleAbstains

//go:fix inline
const TroubleTwoClusters = rota.TroubleTwoClusters
