package status

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/dnssec"
)

func TestSignaturesThatAreNotRenewedAreAProblem(t *testing.T) {
	renewed := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	zones := dnssec.SignedZones{
		{Name: "example.org.", Day: dnssec.DayOf(renewed), Keys: []dnssec.ZoneKey{{Step: dnssec.KeyActive}}},
		{Name: "unsigned.test.", Keys: []dnssec.ZoneKey{{Step: dnssec.KeyNew}}},
	}
	if got := signatureProblems(zones, renewed.Add(4*24*time.Hour)); len(got) > 0 {
		t.Errorf("after 4 days: %+v", got)
	}
	got := signatureProblems(zones, renewed.Add(6*24*time.Hour))
	if len(got) != 1 {
		t.Fatalf("after 6 days: %+v", got)
	}
	if text := got[0].Text; !strings.Contains(text, "of example.org are not renewed") || !strings.Contains(text, "until 2030-01-16") {
		t.Error(text)
	}
}
