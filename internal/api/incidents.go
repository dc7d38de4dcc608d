package api

import (
	"context"
	"net/http"

	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
)

// IncidentsInput selects incidents.
type IncidentsInput struct {
	Service string `query:"service" maxLength:"300" doc:"Only those of this service."`
	ID      string `query:"id" maxLength:"64" doc:"Only this one."`
	Limit   int    `query:"limit" minimum:"0" doc:"At most this many, the first; default: all."`
}

// Incidents returns what went wrong: those that last first, and then the newest.
func (s *Reader) Incidents(_ context.Context, in *IncidentsInput) (_ *List[incident.Incident], err error) {
	st := s.o.LocalState()
	var svc *rota.Service
	if in.Service != "" {
		if svc, err = serviceNamed(st, in.Service); err != nil {
			return nil, err
		}
	}
	out := s.o.Incidents.List(svc, s.o.Now())
	if in.ID != "" {
		if out = keep(out, func(x incident.Incident) bool { return x.ID == in.ID }); len(out) == 0 {
			return nil, problem(http.StatusNotFound, "no incident has the id %q: it may be forgotten, or be a part of another one now; `rota get incidents` lists them", in.ID)
		}
	}
	if in.Limit > 0 {
		out = out[:min(len(out), in.Limit)]
	}
	return list(st, out), nil
}

// IncidentsEdition returns a text that changes when an incident does.
func (s *Reader) IncidentsEdition() string { return s.o.Incidents.Edition() }
