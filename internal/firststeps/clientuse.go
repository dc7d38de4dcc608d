package firststeps

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// An open port or a CNAME record does not prove that clients use a page: the port may belong to another site on the
// same server, and the name may be meant for mail. This file judges by the responses of the main server.

// usage says whether clients use a page. The zero value means that they do not.
type usage struct {
	isPossible bool
	unless     string // why that is not certain; empty: it is
}

func (u usage) isCertain() bool { return u.isPossible && u.unless == "" }

// usageOf judges one of the responses of a main server.
func (c *Comparison) usageOf(r *response, main serverResponses) usage {
	u := c.usageOfPort(r, main)
	if u.isCertain() && c.mayBeForOtherUse(r.page) && !main.knowsName(r) {
		u.unless = fmt.Sprintf("%s may show its site under any name, so rota cannot tell whether clients use this name", r.address)
	}
	if u.isCertain() && c.mayBeBesideService(r.page) {
		u.unless = "the name seems to be for another protocol, and no check asks port 80 or 443"
	}
	return u
}

func (c *Comparison) usageOfPort(r *response, main serverResponses) usage {
	used := usage{isPossible: true}
	isLikeCheck := r.page.likeCheck && r.page.Host == c.pages[0].Host
	switch {
	case isLikeCheck:
		return used
	case r.page.Kind == rota.KindHTTPS && r.page.verifies():
		return c.usageOfHTTPS(r)
	case !r.isSite():
		return usage{}
	case r.page.likeCheck:
		return used
	}
	// The request is for port 80, and the check is not. Other ports may show what the site looks like.
	isOtherSite := func(other *response) bool {
		isFront := other.page.Host == r.page.Host && other.page.Path == "/"
		isPageOfSite := webSchemes[other.page.Port] != "" || other.text.title != "" // not the "ok" of a health port
		redirectsElsewhere := c.leavesService(r) && other.Redirect != r.Redirect && other.hasText() && other.isSite()
		return isFront && isPageOfSite && (redirectsElsewhere || r.showsOtherSiteThan(other))
	}
	if slices.ContainsFunc(main, isOtherSite) {
		used.unless = fmt.Sprintf("that port of %s may belong to another site", r.address)
	}
	return used
}

// usageOfHTTPS takes a trusted certificate for the name as the proof. Only the clients know which other issuers they trust.
func (c *Comparison) usageOfHTTPS(r *response) usage {
	switch {
	case r.OffersTLS && !r.WrongCertificate, r.OriginCA && c.proxied:
		return usage{isPossible: true}
	case r.hasPrivateIssuer():
		const why = "this machine does not know the issuer of the certificate of %s, so rota cannot tell whether clients use HTTPS"
		return usage{isPossible: true, unless: fmt.Sprintf(why, r.address)}
	}
	return usage{}
}

// otherProtocol matches the names that zones commonly point to a web server for other protocols.
var otherProtocol = regexp.MustCompile(`^(_|(s?ftp|ssh|mail|smtp|imap|pop|mx|ns|dns|ntp|vpn|db|mysql|sip)\d*\.)`)

// mayBeForOtherUse reports whether the name of a page may exist for another reason than the clients of the site. That
// includes the service's own name if the check asks for another: www.lb.example.org is only the target of a CNAME record.
func (c *Comparison) mayBeForOtherUse(p pageRequest) bool {
	checked := c.pages[0].Host
	switch {
	case p.Host == checked:
		return false
	case p.name == c.service.Name:
		return !strings.EqualFold(checked, "www."+p.Host)
	}
	return otherProtocol.MatchString(p.Host)
}

// mayBeBesideService reports whether a page may only share the machine with the service, as webmail does with a mail
// server. An HTTP check of a health port does not make such a service a website.
func (c *Comparison) mayBeBesideService(p pageRequest) bool {
	asksWebPort := func(u rota.Use) bool { return webSchemes[u.Check.Port] != "" }
	if p.Port == c.check.Port || slices.ContainsFunc(c.servers[0].Checks, asksWebPort) {
		return false
	}
	return otherProtocol.MatchString(c.service.Name.Short()) && otherProtocol.MatchString(p.Host)
}

// knowsName reports whether a server has a site or a redirect of its own for the name of a response. Otherwise it
// responds as it does for the host of the check, which a web server does for any name that it does not know.
func (s serverResponses) knowsName(r *response) bool {
	i := slices.IndexFunc(s, func(usual *response) bool {
		return usual.page.Host == s[0].page.Host && usual.page.Port == r.page.Port && usual.page.Path == "/"
	})
	if i < 0 {
		return true
	}
	return r.isSite() && (r.Status != s[i].Status || r.showsOtherSiteThan(s[i]))
}
