package page

import (
	"net/http"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
)

// clientForm asks what one client gets.
type clientForm struct {
	Asked, Error string
	Steps        []status.ClientStep
	Derived      []string
}

// askClient adds the form to the page of a service whose answer depends on the client, with the result if the request names one.
func (s *Site) askClient(r *http.Request, p *service, x *status.ServiceView) {
	if x.Place == "" && !x.Sticky {
		return
	}
	p.Client = &clientForm{Asked: strings.TrimSpace(r.URL.Query().Get("client"))}
	if p.Client.Asked == "" {
		return
	}
	explained, err := s.api.Reader.Explain(r.Context(), &api.ExplainInput{Name: x.Service, Type: "A", Client: p.Client.Asked})
	if err != nil {
		p.Client.Error = err.Error()
	} else if explained.ForClient != nil {
		p.Client.Steps, p.Client.Derived = explained.ForClient.Steps, status.DerivedLines(explained.Derived)
	}
}

// routeLook shows the sites that serve a place.
func routeLook(r status.RouteView) look {
	l := lookUp
	switch {
	case r.Panic:
		l = lookPanic
	case len(r.MovedFrom)+len(r.Unreachable)+r.Spill > 0:
		l = lookPart
	}
	return l.as(status.SitesText(r.Serving))
}
