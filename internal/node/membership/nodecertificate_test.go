package membership

import (
	"testing"
	"time"
)

// A certificate ends soon when little of its lifetime is left.
func TestCertificateEnds(t *testing.T) {
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	for _, c := range []struct {
		life, left time.Duration
		want       string
	}{
		{day, 8 * time.Hour, ""},
		{day, time.Hour, "the certificate of a expires in 1h0m0s and was not renewed"},
		{365 * day, 31 * day, ""},
		{365 * day, 29 * day, "the certificate of a expires in 696h0m0s and was not renewed"},
		{day, -time.Hour, "the certificate of a expired on 2026-05-31 23:00:00"},
	} {
		d := description{Name: "a", Expires: now.Add(c.left)}
		d.Valid = d.Expires.Add(-c.life)
		if got := d.certificateEnds(now); got != c.want {
			t.Errorf("%v left of %v: %q, want %q", c.left, c.life, got, c.want)
		}
	}
	if got := (description{Name: "a"}).certificateEnds(now); got != "a has no valid certificate" {
		t.Error(got)
	}
}
