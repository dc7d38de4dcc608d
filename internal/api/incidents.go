package api

import (
	"context"
	"net/http"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
)

// IncidentsInput selects incidents.
type IncidentsInput struct {
	Service string `query:"service" maxLength:"300" doc:"Only those of this service."`
	ID      string `query:"id" maxLength:"64" doc:"Only this one, with the impact on all its services."`
	Since   string `query:"since" maxLength:"40" doc:"Only those that were not over at this time: a date such as 2027-01-01, a time, or how long ago."`
	Until   string `query:"until" maxLength:"40" doc:"Only those that began before this time. A date means the beginning of that day."`
	Limit   int    `query:"limit" minimum:"0" doc:"At most this many, the first; default: all."`
}

// Incidents returns what went wrong: those that last first, and then the newest.
func (s *Reader) Incidents(ctx context.Context, in *IncidentsInput) (_ *List[incident.Incident], err error) {
	st := s.o.LocalState()
	caller := auth.CallerOf(ctx)
	q := incident.Query{ID: in.ID, Limit: in.Limit}
	if caller.Names != nil {
		q.Allows = caller.Names.Allows
	}
	if in.Service != "" {
		if err = caller.CheckService(st, in.Service); err != nil {
			return nil, err
		}
		svc, err := serviceNamed(st, in.Service)
		if err != nil {
			return nil, err
		}
		q.Service = svc.Name
	}
	if in.Since != "" {
		if q.Since, err = parsePast("since", in.Since, s.o.Now()); err != nil {
			return nil, err
		}
	}
	if in.Until != "" {
		if q.Until, err = parsePast("until", in.Until, s.o.Now()); err != nil {
			return nil, err
		}
	}
	out := s.o.Incidents.List(q, s.o.Now())
	if in.ID != "" && len(out) == 0 && in.Since+in.Until == "" {
		return nil, statusError(http.StatusNotFound, "no incident has the id %q: it may be forgotten, or be a part of another one now; `rota get incidents` lists them", in.ID)
	}
	return list(st, out), nil
}

// IncidentsAbout returns the ids of the incidents of some endpoints.
func (s *Reader) IncidentsAbout(endpoints []rota.EndpointID) map[string]bool {
	return s.o.Incidents.About(s.o.LocalState(), endpoints)
}

// IncidentsEdition returns a text that changes when an incident does.
func (s *Reader) IncidentsEdition() string { return s.o.Incidents.Edition() }
