package page

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
)

// span returns a duration in one unit, which is enough at a glance. The exact time is in the title of the element.
func span(d time.Duration) string {
	switch {
	case d < time.Second:
		return "1 s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d d", int(d.Hours())/24)
}

const exactLayout = "2006-01-02 15:04:05 MST"

// exact writes a time in the reader's time zone.
func (f *frame) exact(t time.Time) string { return t.In(f.Now.Location()).Format(exactLayout) }

// stepTime is Incident.When in the reader's time zone.
func (f *frame) stepTime(x *incident.Incident, s incident.Step) string {
	if s.At.IsZero() || s.Kind == "omitted" {
		return x.When(s)
	}
	at, began := s.At.In(f.Now.Location()), x.Began.In(f.Now.Location())
	if at.Format(time.DateOnly) != began.Format(time.DateOnly) {
		return at.Format(time.DateTime)
	}
	return at.Format(time.TimeOnly)
}

// lengthText writes a sum of times in one unit. Unlike span, it rounds, and keeps small units for longer.
func lengthText(d time.Duration) string {
	switch {
	case d == 0:
		return "0 s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", max(d.Seconds(), 1))
	case d < 3*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 3*day:
		return fmt.Sprintf("%.0f h", d.Hours())
	}
	return fmt.Sprintf("%.0f d", d.Hours()/24)
}

const (
	zoneCookie  = "rota_time_zone"
	maxZoneName = 64
)

// parseZone reads the name of a time zone. An empty name is UTC.
func parseZone(name string) (*time.Location, error) {
	if len(name) <= maxZoneName && name != "Local" { // Local would be the zone of the node
		if zone, err := time.LoadLocation(name); err == nil {
			return zone, nil
		}
	}
	return nil, fmt.Errorf("rota does not know the time zone %.64q. Use a name such as Europe/Berlin or UTC", name)
}

// zoneOf returns the time zone that the reader has chosen.
func zoneOf(r *http.Request) *time.Location {
	if cookie, err := r.Cookie(zoneCookie); err == nil {
		if zone, err := parseZone(cookie.Value); err == nil {
			return zone
		}
	}
	return time.UTC
}

// setZone stores the reader's time zone in the browser. The cookie names no path, so it also works below the path of a
// proxy.
func (s *Site) setZone(w http.ResponseWriter, r *http.Request) {
	if err := s.api.Auth.CheckForm(r); err != nil {
		s.fail(w, r, err)
		return
	}
	zone, err := parseZone(strings.TrimSpace(r.PostFormValue("zone")))
	if err != nil {
		s.failWith(w, r, err, http.StatusUnprocessableEntity)
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name:     zoneCookie,
		Value:    zone.String(),
		MaxAge:   int(365 * day / time.Second),
		HttpOnly: true,
		SameSite: http.SameSiteLaxMode,
	})
	placeOf(r).redirect(w, api.LocalPath(r.PostFormValue("next")))
}
