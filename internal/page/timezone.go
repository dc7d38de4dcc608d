package page

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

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
