package readiness

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// longestNotice is the earliest time before its end at which a certificate counts as about to expire.
const longestNotice = 14 * 24 * time.Hour

// AboutToExpire reports whether less than a tenth of the certificate's lifetime is left, and at most 14 days. ACME
// clients renew when a third is left, so a certificate that lives for hours and is renewed in time never gets here.
func (c Certificate) AboutToExpire(now time.Time) bool {
	if c.NotAfter.IsZero() {
		return false
	}
	notice := min(c.NotAfter.Sub(c.NotBefore)/10, longestNotice)
	return c.NotAfter.Sub(now) < notice
}

// maxCertificateFindings limits the findings of a service with very many endpoints.
const maxCertificateFindings = 10

// judgeCertificates looks at all endpoints, because the main server needs its certificate for the failback.
func (s *service) judgeCertificates() {
	found := 0
	for i := range s.endpoints {
		f := s.certificateFinding(&s.endpoints[i])
		if f.Result != Fails {
			continue
		}
		s.add(f.plannedIf(s.isPlanned(&s.endpoints[i])))
		if found++; found == maxCertificateFindings {
			return
		}
	}
}

// certificateFinding returns the zero value if the certificates of an endpoint are fine.
func (s *service) certificateFinding(e *endpoint) Finding {
	for _, c := range e.checks {
		certificate := c.probe.Certificate
		if c.refusesCertificate() {
			evidence, cure := refusal(e, c)
			return defect(CertificateRefused, e.label(), evidence, cure).neverIf(s.certificatesPreventFailover())
		}
		if certificate.AboutToExpire(s.facts.Now) {
			evidence := "the certificate of " + e.label() + " expires on " + dateOf(certificate.NotAfter) +
				", and from then on this endpoint cannot serve"
			return defect(CertificateEnds, e.label(), evidence, renewal(e))
		}
	}
	return Finding{}
}

func (c check) refusesCertificate() bool {
	return c.probe.Last.Status == rota.Down && c.probe.Last.Class == rota.ClassCertificate
}

// certificatesPreventFailover reports whether at most one endpoint would be usable even if all servers were running.
func (s *service) certificatesPreventFailover() bool {
	usable := 0
	for _, e := range s.endpoints {
		usable += rota.OneIf(!slices.ContainsFunc(e.checks, check.refusesCertificate))
		if usable > 1 {
			return false
		}
	}
	return true
}

// refusal returns why a check refuses a certificate, and the cure for that cause. Only a self-signed certificate may get
// `verify: none`. For any other cause, that setting would send clients to a warning page.
func refusal(e *endpoint, c check) (evidence, cure string) {
	of := "the certificate of " + e.label()
	certificate := c.probe.Certificate
	switch certificate.Fault {
	case CertificateExpired:
		return of + " expired on " + dateOf(certificate.NotAfter), renewal(e)
	case CertificateEndsTooSoon:
		return of + " expires on " + dateOf(certificate.NotAfter) + ", which is too soon for cert_days", renewal(e)
	case CertificateNotYetValid:
		return of + " is not valid before " + dateOf(certificate.NotBefore), "compare the clocks of the machines"
	case CertificateWrongName:
		return of + " is for another name",
			"install a certificate for this name; if clients use another name, write `server_name: NAME` in the check"
	case CertificateSelfSigned:
		return of + " is self-signed",
			"install a trusted certificate; if your clients accept this certificate, write `ca: FILE` or `verify: none` in the check"
	case CertificateUnknownIssuer:
		return of + " has an unknown issuer",
			"let the server send its intermediate certificates (fullchain.pem); for a private authority, write `ca: FILE` in the check"
	}
	return "the check refuses " + of + ": " + c.probe.Last.Reason, "`rota check NAME -v` has details"
}

func renewal(e *endpoint) string {
	if e.answered {
		return "renew the certificate, and reload the server"
	}
	return RenewalOnStandby
}

// RenewalOnStandby is the cure for a certificate of a server that clients do not get.
const RenewalOnStandby = "renew the certificate with a DNS challenge, or copy it from the main server; " +
	"HTTP challenges do not reach a standby"

func dateOf(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
