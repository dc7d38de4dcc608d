package firststeps

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Answer is how an address has answered a check.
type Answer struct {
	Address  netip.Addr
	Up       bool
	Class    rota.Class
	Reason   string // if it is not up
	Redirect string // where a page redirects to
	SawHTTPS bool   // the check has also got the https page to which it was redirected, and that page is no redirect
	Took     time.Duration

	HTTPStatus  int                        // that the check does not accept, with rota.ClassStatus
	FollowedTo  string                     // the path and query at which the check has ended, if it follows redirects
	Certificate readiness.CertificateFault // why the certificate was refused, with rota.ClassCertificate
	OriginCA    bool                       // the certificate is for the name and in date, but Cloudflare's Origin CA has issued it
	Trusted     bool                       // the check has verified the certificate, and accepts it
}

// Trial is a check that was tried with all addresses of a service.
type Trial struct {
	Check    string
	Answers  []Answer
	Standbys []netip.Addr

	OnlyConnects bool   // none of the required checks needs an answer from the application
	Host         string // that a web check asks for
}

// Usable reports whether the check fits the service: at least one address passes it. The others may be down at present.
func (t Trial) Usable() bool { return t.has(func(a Answer) bool { return a.Up }) }

// AllUp reports whether every address passes the check.
func (t Trial) AllUp() bool { return !t.has(func(a Answer) bool { return !a.Up }) }

func (t Trial) has(is func(Answer) bool) bool { return slices.ContainsFunc(t.Answers, is) }

// failsBy reports whether no address passes, and one fails for this kind of cause.
func (t Trial) failsBy(c rota.Class) bool {
	return !t.Usable() && t.has(func(a Answer) bool { return a.Class == c })
}

// mainIsTrusted reports whether a server that is no standby has a trusted certificate. Clients may then rely on one, so
// `verify: none` would hide that they refuse another server.
func (t Trial) mainIsTrusted() bool {
	return t.has(func(a Answer) bool { return a.Trusted && !slices.Contains(t.Standbys, a.Address) })
}

// ReasonSelfSigned replaces the reason of a probe where its advice, `verify: none`, would be wrong.
const ReasonSelfSigned = "certificate is self-signed"

// redirect returns the first place to which an address redirects, or "".
func (t Trial) redirect() string {
	if i := slices.IndexFunc(t.Answers, func(a Answer) bool { return a.Redirect != "" }); i >= 0 {
		return t.Answers[i].Redirect
	}
	return ""
}

// Lines says how the addresses have answered, in lines of text. Addresses with the same answer share a line.
func (t Trial) Lines() []string {
	type answer struct{ is, detail string }
	var order []answer
	from := map[answer][]string{}
	mainIsTrusted := t.mainIsTrusted()
	for _, a := range t.Answers {
		said := answer{is: "is up"}
		switch {
		case a.Certificate == readiness.CertificateSelfSigned && mainIsTrusted:
			said = answer{"fails", ": " + ReasonSelfSigned}
		case !a.Up:
			said = answer{"fails", ": " + a.Reason}
		case a.Redirect != "" && !a.SawHTTPS:
			said = answer{"is only a redirect", ", to " + a.Redirect}
		}
		if from[said] == nil {
			order = append(order, said)
		}
		from[said] = append(from[said], a.Address.String())
	}
	out := make([]string, len(order))
	for i, said := range order {
		out[i] = fmt.Sprintf("%s %s at %s%s", t.Check, said.is, humanize.Names(from[said], 8), said.detail)
	}
	return out
}
