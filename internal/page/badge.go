package page

import (
	"fmt"
	"html"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
)

// badge sends a small picture with the state of a service, or with its availability, for documents elsewhere.
func (s *Site) badge(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimSuffix(r.PathValue("name"), ".svg")
	word, color, status := "unknown", iconColors["unknown"], http.StatusNotFound
	if d, err := s.api.Reader.Service(r.Context(), &api.NameInput{Name: name}); err == nil {
		l := badgeLook(&d.Service)
		name, word, color, status = d.Service.Service, l.Word, iconColors[l.Icon], http.StatusOK
		if r.URL.Query().Has("availability") {
			word, color, status = s.availabilityBadge(name, r.FormValue("availability"))
		}
	}
	h := w.Header()
	h.Set("Content-Type", "image/svg+xml")
	h.Set("Cache-Control", "max-age=30")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(badgeSVG(name, word, color)))
}

// availabilityBadge returns the right half of the badge for one of availabilityPeriods.
func (s *Site) availabilityBadge(service, period string) (word, color string, status int) {
	i := slices.IndexFunc(availabilityPeriods, func(o option) bool { return o.value == period })
	if i < 0 {
		return "use availability=24h, 7d, 90d or 400d", iconColors["unknown"], http.StatusUnprocessableEntity
	}
	u := s.history.Availability(rota.Name(service+"."), false, api.AvailabilityPeriods[i])[0].Periods[0]
	l := lookDown
	switch {
	case u.Percent == nil:
		return u.Text(), iconColors["unknown"], http.StatusOK
	case *u.Percent >= 99.9:
		l = lookUp
	case *u.Percent >= 99:
		l = lookPart
	}
	// The badge names the observed time, so that a new node does not claim 90 days.
	return u.Text() + " of " + lengthText(u.Observed), iconColors[l.Icon], http.StatusOK
}

// badgeSVG draws the badge. The width of a letter is an estimate, so the text is stretched to it.
func badgeSVG(name, word, color string) string {
	const letter, margin, height = 7, 6, 20
	left, right := letter*utf8.RuneCountInString(name)+2*margin, letter*utf8.RuneCountInString(word)+2*margin
	text := func(x, width int, s string) string {
		return fmt.Sprintf(`<text x="%d" y="14" textLength="%d" lengthAdjust="spacingAndGlyphs">%s</text>`, x+margin, width-2*margin, html.EscapeString(s))
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" role="img" aria-label="%s"><title>%s</title>`+
		`<path fill="#444d54" d="M0 0h%dv%dH0z"/><path fill="%s" d="M%d 0h%dv%dH%dz"/><g fill="#fff" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11">%s%s</g></svg>`,
		left+right, height, html.EscapeString(name+": "+word), html.EscapeString(name+": "+word),
		left, height, color, left, right, height, left, text(0, left, name), text(left, right, word))
}
