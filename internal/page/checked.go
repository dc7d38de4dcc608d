package page

import (
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

// checkLine says what a check of an endpoint requests, and when the certificate that it got expires.
type checkLine struct {
	URL         string
	Certificate string // empty: this node has seen none
	Urgent      bool
}

func newCheckLine(t rota.Target, c readiness.Certificate, now time.Time) checkLine {
	host := t.Address.String()
	if t.Address.Is6() && len(t.Check.Command) == 0 {
		host = "[" + host + "]"
	}
	out := checkLine{URL: strings.ReplaceAll(t.Check.Shown().Describe(), "{}", host)}
	date := c.NotAfter.In(now.Location()).Format(time.DateOnly)
	switch {
	case c.NotAfter.IsZero():
	case c.NotAfter.Before(now):
		out.Certificate = "certificate expired on " + date
		out.Urgent = true
	default:
		out.Certificate = "certificate expires on " + date + ", in " + span(c.NotAfter.Sub(now))
		out.Urgent = c.AboutToExpire(now)
	}
	return out
}
