package firststeps

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// The notes on a check are printed, and are also written into the file as comments.
const (
	noteUnverified = "The server's certificate is self-signed, so the check skips verification. " +
		"To turn verification on, replace `verify: none` with `ca: FILE`."
	noteOriginCA = "The server's certificate is from Cloudflare's Origin CA, which only Cloudflare's proxy trusts, so the check skips " +
		"verification. To turn verification on, replace `verify: none` with `ca: FILE`, where FILE has the root of that CA."
	noteBoth = "Ports 443 and 80 both serve a page, so rota checks both. " +
		"If your clients use only one of these ports, remove the other check."
	noteOnlyPlain = "rota checks only port 80, because the certificate on port 443 is not accepted. " +
		"If your clients use https, a failure of that port goes unnoticed."

	// A blind check keeps passing while the application is dead.
	noteRedirect = "The check sees only a redirect, which a proxy also sends while the application is down. " +
		"If an application runs behind the redirect, check a page of that application instead."
	noteHTTPSPage     = "The check follows the redirect to https, where only a hung page or status 502 or 504 counts as a failure."
	noteLoginRedirect = "The check sees only a redirect to a login, which a proxy also sends while the application is down. " +
		"Check a page that needs no login instead, such as /health."
	noteLoginPage = "The check sees only a login page. If a proxy or a separate service serves that page, " +
		"the check passes while the application is down. In that case, check a page that needs no login."
	noteOnlyPort = "The check sees only an open port or a running machine, so it may pass while the application is down. " +
		"If you can, check a web page, or add `send` and `expect` to a tcp check."
)

// OnlyConnects reports whether a check passes without any answer from the application.
func OnlyConnects(c *rota.Check) bool {
	switch c.Kind {
	case rota.KindICMP, rota.KindNodeExporter:
		return true
	case rota.KindTCP, rota.KindTLS, rota.KindUDP:
		return c.Greeting+c.Expect+c.ExpectHex+c.StartTLS == ""
	}
	return false
}

// blindNotes says in which way the check of a trial could pass while the application is dead.
func blindNotes(t Trial) []string {
	passes := func(is func(Answer) bool) bool { return t.has(func(a Answer) bool { return a.Up && is(a) }) }
	switch {
	case t.OnlyConnects:
		return []string{noteOnlyPort}
	case passes(func(a Answer) bool { return isLogin(a.Redirect) }):
		return []string{noteLoginRedirect}
	case passes(func(a Answer) bool { return a.Redirect != "" && !a.SawHTTPS }):
		return []string{noteRedirect}
	case passes(func(a Answer) bool { return a.SawHTTPS }):
		return []string{noteHTTPSPage}
	case passes(func(a Answer) bool { return isLogin(a.FollowedTo) }):
		return []string{noteLoginPage}
	}
	return nil
}

var loginParameter = regexp.MustCompile(`(?i)^(rd|next|service|client_id|samlrequest|(redirect|return).*)$`)

// isLogin reports whether a URL seems to be that of a login. No standard says so, but a login has a telling word in
// its path or in the first label of its host, or is told where to send the client afterwards. Examples are
// /oauth2/start, https://sso.example.org/ and https://id.example.org/?rd=https://www.example.org/.
func isLogin(location string) bool {
	u, err := url.Parse(location)
	if err != nil {
		return false
	}
	for key := range u.Query() {
		if loginParameter.MatchString(key) {
			return true
		}
	}
	label, _, _ := strings.Cut(u.Hostname(), ".")
	return readiness.NamesLogin(label) || readiness.NamesLogin(u.Path)
}

// certificateAdvice says what is wrong with a certificate, and what helps. Only a self-signed certificate may go without
// verification: clients refuse the other faults too, so `verify: none` would hide an outage.
func certificateAdvice(fault readiness.CertificateFault) string {
	switch fault {
	case readiness.CertificateSelfSigned:
		return "is self-signed: add `ca: FILE` or `verify: none` to the check, as in '{type: https, verify: none}'"
	case readiness.CertificateExpired:
		return "has expired: renew the certificate"
	case readiness.CertificateNotYetValid:
		return "is not valid yet: check the clock of this machine"
	case readiness.CertificateWrongName:
		return "is for another name: install a certificate for this name, " +
			"or add the name that clients use to the check, as in '{type: https, host: NAME}'"
	case readiness.CertificateUnknownIssuer:
		return "has an unknown issuer: make the server send its intermediate certificate, " +
			"or add your private CA to the check, as in '{type: https, ca: FILE}'"
	}
	return "is not accepted: replace the certificate"
}

// adviceOriginCA is for a certificate that clients would refuse, or that stands beside another server's faulty one.
const adviceOriginCA = "is from Cloudflare's Origin CA, so it works only behind Cloudflare's proxy: " +
	"the name must be proxied, and the certificates of the other servers must be valid too"

const adviceBesideTrusted = "is self-signed, but the main server's certificate is trusted: " +
	"install a trusted certificate on this server too"

// certificateNotes has one note for each reason why the check refuses a certificate.
func certificateNotes(t Trial) []string {
	var order []string
	addresses := map[string][]string{}
	for _, a := range t.Answers {
		if a.Class != rota.ClassCertificate {
			continue
		}
		advice := certificateAdvice(a.Certificate)
		if a.OriginCA {
			advice = adviceOriginCA
		}
		if a.Certificate == readiness.CertificateSelfSigned && t.mainIsTrusted() {
			advice = adviceBesideTrusted
		}
		if !slices.Contains(order, advice) {
			order = append(order, advice)
		}
		addresses[advice] = append(addresses[advice], a.Address.String())
	}
	var notes []string
	for _, advice := range order {
		notes = append(notes, fmt.Sprintf("The certificate at %s %s.", humanize.Names(addresses[advice], 8), advice))
	}
	return notes
}

// IsOfOriginCA reports whether a chain names the RSA or the ECC root of Cloudflare's Origin CA as its issuer. The name is
// not verified, so it may only decide which check is proposed.
func IsOfOriginCA(chain []rota.ProbeCertificate) bool {
	return len(chain) > 0 && originCA.MatchString(chain[0].Issuer)
}

var originCA = regexp.MustCompile(`(?i)\bOU=CloudFlare Origin SSL (ECC )?Certificate Authority`)

// failsByOriginCA reports whether a server has a certificate of the Origin CA, and no server has a faulty certificate.
// Other servers may pass, because the proxy also accepts public certificates.
func (t Trial) failsByOriginCA() bool {
	otherFault := func(a Answer) bool { return a.Class == rota.ClassCertificate && !a.OriginCA }
	return t.has(func(a Answer) bool { return a.OriginCA }) && !t.has(otherFault)
}

// failsBySelfSigned reports whether no address passes, all refused certificates are self-signed, and the main server
// has no trusted one.
func (t Trial) failsBySelfSigned() bool {
	otherFault := func(a Answer) bool {
		return a.Class == rota.ClassCertificate && a.Certificate != readiness.CertificateSelfSigned
	}
	return t.failsBy(rota.ClassCertificate) && !t.has(otherFault) && !t.mainIsTrusted()
}
