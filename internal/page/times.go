package page

import (
	"fmt"
	"time"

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
