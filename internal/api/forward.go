package api

import "context"

//go:fix inline
func (s *Server) Findings() []Finding { return s.Reader.Findings() }

//go:fix inline
func (s *Server) LeaderTrouble() []string { return s.Reader.LeaderTrouble() }

//go:fix inline
func (s *Server) Register(ctx context.Context, who Registrant, req RegisterRequest) (*RegisterReply, error) {
	return s.Hosts.Register(ctx, who, req)
}
