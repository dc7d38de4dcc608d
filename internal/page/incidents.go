package page

import (
	"context"
	"net/http"
	"net/url"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
)

const (
	incidentsBeside = 3   // on the overview, and on the page of a service
	impactsBeside   = 3   // of each incident on the overview, the worst first
	incidentsOnPage = 5   // before the events; the others are behind a link
	impactsOnPage   = 100 // on the page of an incident; likewise
	namesOfIncident = 20  // of each group on that page
)

// incidents returns the first incidents of a service, or of all.
func (s *Site) incidents(ctx context.Context, service string, most int) []incident.Incident {
	list, err := s.api.Reader.Incidents(ctx, &api.IncidentsInput{Service: service, Limit: most})
	if err != nil { // the service was removed a moment ago
		return nil
	}
	return list.Items
}

func (s *Site) incident(w http.ResponseWriter, r *http.Request) {
	in := &api.IncidentsInput{ID: r.PathValue("id"), Service: r.FormValue("service")}
	list, err := s.api.Reader.Incidents(r.Context(), in)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	f, x := s.frame(r, "/events"), &list.Items[0]
	f.Title = x.Title
	s.render(w, r, f, incidentPage(f, x, r.FormValue("names") == "all"))
}

func shownImpacts(x *incident.Incident, all bool) []incident.ServiceImpact {
	if all {
		return x.Impacts
	}
	return x.Impacts[:min(len(x.Impacts), impactsOnPage)]
}

// incidentPath keeps the service for which an incident is shown, so that a link leads to the same impact.
func incidentPath(x *incident.Incident) string {
	path := "/incidents/" + x.ID
	if x.ServiceImpact != nil {
		path += "?service=" + url.QueryEscape(x.ServiceImpact.Service)
	}
	return path
}

func impactLook(i incident.Impact) look {
	switch i {
	case incident.ImpactOutage:
		return lookDown.as("outage")
	case incident.ImpactFailover:
		return lookPart.as("failed over")
	case incident.ImpactNone:
		return lookUp.as("no impact")
	}
	return lookUnknown.as("impact unknown")
}

// stepClasses gives a color to some kinds of steps.
var stepClasses = map[string]string{
	"probe": lookDown.Class, "down": lookDown.Class, "outage": lookDown.Class, "problem": lookPart.Class, "answer": lookPart.Class, "visible": lookPart.Class,
	"order": lookDraining.Class, "outage_end": lookUp.Class, "end": lookUp.Class, "back": lookUp.Class,
}
