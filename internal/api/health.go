package api

import (
	"net/http"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/text"
)

// livez answers that the process is alive. It checks nothing, so that a problem elsewhere does not restart the node.
func livez(w http.ResponseWriter, _ *http.Request) { say(w, http.StatusOK, "ok") }

func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	err := s.ready()
	switch {
	case err == nil && s.o.Cluster != nil && s.o.Cluster().TwoClusters:
		say(w, http.StatusOK, "ok, but there are two clusters with the id of this one: `rota status` says which yields")
	case err == nil && s.o.Cluster != nil && !s.o.Cluster().Decides: // all nodes still answer DNS queries, so none should be taken out of use
		say(w, http.StatusOK, "ok, but nothing new can be decided: `rota status` says why")
	case err == nil:
		say(w, http.StatusOK, "ok")
	case auth.AccessRead.Allows(auth.CallerOf(r.Context()).Role):
		say(w, http.StatusServiceUnavailable, "not ready: "+text.CleanReason("%s", err.Error()))
	default:
		say(w, http.StatusServiceUnavailable, "not ready")
	}
}

// startupz is readyz until the node was ready once. Then it is always ok.
func (s *Server) startupz(w http.ResponseWriter, r *http.Request) {
	if s.started.Load() {
		say(w, http.StatusOK, "ok")
		return
	}
	s.readyz(w, r)
}

func (s *Server) ready() error {
	if s.o.Ready != nil {
		if err := s.o.Ready(); err != nil {
			return err
		}
	}
	s.started.Store(true)
	return nil
}
