package firststeps

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Choice is the check for a new service.
type Choice struct {
	Check string   // a URL with {} for the address, or a map or list in one line of YAML
	Notes []string // what the user should know about it
	Slow  bool     // an answer took too long for fastInterval, which also limits the timeout
}

// Try probes all addresses of a service with a check.
type Try func(check string) (Trial, error)

// Site is the web site for which a check is chosen.
type Site struct {
	Name rota.Name // of the service
	Host rota.Name // that clients ask for: Name, or an alias of it
	Try  Try

	Proxied bool // clients reach it through the proxy of Cloudflare

	Wildcards []rota.Name // among all names of the command

	// SameServers reports whether another host name leads to the servers of the service.
	SameServers func(rota.Name) bool
}

// page returns a page of a host of the site.
func (s Site) page(host rota.Name, scheme, port, path string) page {
	p := page{scheme: scheme, port: port, path: path}
	if host != s.Name {
		p.host = host
	}
	return p
}

// page is a check of a web page.
type page struct {
	scheme, port, path string
	host               rota.Name // empty: the name of the service
	unverified, follow bool
	keys               string // further keys of the check, in YAML
	originCA           bool   // it is unverified only because of Cloudflare's Origin CA
}

// mayBeOtherSite reports whether the server has no certificate for the name.
func (p page) mayBeOtherSite() bool { return p.unverified && !p.originCA }

func (p page) String() string {
	hasFlags := p.unverified || p.follow
	hasValues := p.host != "" || p.keys != ""
	if !hasFlags && !hasValues { // a URL is enough
		return p.scheme + "://" + strings.TrimSuffix("{}:"+p.port, ":") + p.path
	}
	s := "{type: " + p.scheme
	if p.host != "" {
		s += ", host: " + scalar(p.host.Short())
	}
	if p.port != "" {
		s += ", port: " + p.port
	}
	if p.path != "/" {
		s += ", path: " + strconv.Quote(p.path)
	}
	if p.unverified {
		s += ", verify: none"
	}
	if p.follow {
		s += ", follow: same"
	}
	if p.keys != "" {
		s += ", " + p.keys
	}
	return s + "}"
}

// server names what answers for a page. Only redirects within it can be followed by one check.
func (p page) server() string {
	return p.scheme + "://" + string(p.host) + ":" + cmp.Or(p.port, map[string]string{"http": "80", "https": "443"}[p.scheme])
}

func choiceOf(t Trial) Choice {
	slow := t.has(func(a Answer) bool { return a.Up && a.Took > fastInterval/2 })
	return Choice{Check: t.Check, Notes: slices.Concat(blindNotes(t), certificateNotes(t)), Slow: slow}
}

// GivenCheck returns the check that the user has named, whatever it finds. If clients use an alias of the service, a
// URL is rewritten to ask for that alias.
func GivenCheck(site Site, check string) (Choice, error) {
	if isWildcard(site.Host) {
		return givenWildcardCheck(site, check)
	}
	check, notes := site.withOwnHost(check)
	u, err := url.Parse(strings.Replace(check, "://{}", "://address", 1))
	isPage := err == nil && isWeb(u.Scheme) && u.Hostname() == "address" && u.User == nil
	var p page
	if isPage {
		p = site.page(site.Host, u.Scheme, u.Port(), u.RequestURI())
	}
	hasVariable := strings.Contains(check, "${") // which RequestURI would escape
	if p.host != "" && !hasVariable {
		check = p.String()
	}
	t, err := site.Try(check)
	if isPage && !hasVariable && site.Proxied && t.failsByOriginCA() {
		p.unverified, p.originCA = true, true
		t, err = site.Try(p.String())
	}
	c := choiceOf(t)
	if p.originCA {
		c.Notes = append(c.Notes, noteOriginCA)
	}
	if isPage && t.failsBySelfSigned() {
		p.unverified = true
		c.Notes = []string{fmt.Sprintf("No address passes the check. For a self-signed certificate, write the check as '%s'.", p)}
	}
	if site.Host != site.Name && t.Host == site.Name.Short() {
		const note = "The check asks for %s, but clients ask for %s. If these are different sites, add `host: %[2]s` to the check."
		c.Notes = append(c.Notes, fmt.Sprintf(note, t.Host, site.Host.Short()))
	}
	c.Notes = append(c.Notes, notes...)
	return c, err
}

func isWeb(scheme string) bool { return scheme == "http" || scheme == "https" }

// ChooseCheck looks for the page that clients get, by https and http. An open port or a redirect is not enough: a
// proxy has both while its application is dead. With an error, the notes may still say what helps.
func ChooseCheck(site Site) (Choice, error) {
	if isWildcard(site.Host) {
		return chooseWildcardCheck(site)
	}
	s := search{Site: site, visited: map[string]visit{}}
	secure := s.visit(site.page(site.Host, "https", "", "/"))
	// Without a certificate for the name, port 443 may belong to another site.
	if secure.hasErrors() || secure.Usable() && !secure.page.mayBeOtherSite() {
		return s.result(secure)
	}
	plain := s.visit(site.page(site.Host, "http", "", "/"))
	servesPage := plain.Usable() && plain.redirect() == ""
	switch {
	case secure.Usable() && servesPage && plain.Check != secure.Check:
		a, b := s.choice(secure), s.choice(plain)
		notes := slices.Concat(a.Notes, b.Notes, []string{noteBoth})
		return Choice{"[" + inList(a.Check) + ", " + inList(b.Check) + "]", humanize.Distinct(notes), a.Slow || b.Slow}, s.err
	case secure.Usable(), secure.failsBy(rota.ClassCertificate) && !plain.Usable():
		return s.result(secure)
	}
	c, err := s.result(plain)
	if secure.failsBy(rota.ClassCertificate) && plain.page.scheme == "http" {
		c.Notes = slices.Concat(c.Notes, certificateNotes(secure.Trial), []string{noteOnlyPlain})
	}
	return c, err
}

// result returns the check of a page, or an error if no address passes it.
func (s *search) result(v visit) (Choice, error) {
	switch name := s.Host.Short(); {
	case s.err != nil, v.Usable():
		return s.choice(v), s.err
	case v.failsBy(rota.ClassStatus):
		return Choice{Notes: certificateNotes(v.Trial)}, v.statusError(name)
	case v.failsBy(rota.ClassCertificate):
		return s.choice(v), fmt.Errorf("no address of %s has a certificate that this machine accepts: correct the certificate, or choose a check with --check", name)
	default:
		return Choice{}, fmt.Errorf("no address of %s serves a web page: choose a check with --check, such as https://{}/health, https://{}:8443/ or tcp://{}:5432", name)
	}
}

// statusError says with which statuses the servers have refused a page, and which checks may work instead.
func (v visit) statusError(name string) error {
	var statuses []string
	for _, a := range v.Answers {
		if a.Class == rota.ClassStatus {
			statuses = append(statuses, strconv.Itoa(a.HTTPStatus))
		}
	}
	received := fmt.Sprintf("%s answers with status %s", name, humanize.Names(humanize.Distinct(statuses), 3))
	health := v.page
	health.path = "/health"
	if !v.has(func(a Answer) bool { return a.HTTPStatus == http.StatusUnauthorized }) {
		return fmt.Errorf("%s instead of a page: if the application is down, start it; "+
			"otherwise name a page that works, as in --check '%s'", received, health)
	}
	withPassword := v.page
	withPassword.keys = "auth: {user: NAME, password: {file: FILE}}"
	return fmt.Errorf("%s, so it requires a login: name a page that needs none, as in --check '%s', "+
		"or let the check log in, with --check '%s'", received, health, withPassword)
}

// search follows the redirects of a site.
type search struct {
	Site
	visited map[string]visit // by page.server
	err     error            // the first one of try
}

// visit is the page at which redirects have ended.
type visit struct {
	page page
	Trial
	// onlyFrom has the addresses that redirect to the host name of page, if other addresses show a page themselves.
	onlyFrom []string
}

const statusNotFound = 404

// hasErrors reports whether the site is there, and answers only with errors. A server that has neither a certificate nor a page for the name is another site.
func (v visit) hasErrors() bool {
	isOtherSite := v.page.mayBeOtherSite() && v.has(func(a Answer) bool { return a.HTTPStatus == statusNotFound })
	return v.failsBy(rota.ClassStatus) && !isOtherSite
}

func (s *search) choice(v visit) Choice {
	c := choiceOf(v.Trial)
	switch host := s.hostOf(v.page); {
	case host == s.Host:
	case len(v.onlyFrom) > 0:
		const note = "%s redirects to %s only at %s, and the check asks for that name. " +
			"Redirected clients follow a failover only if that name does, for example as a service (`rota init NAME --add`). " +
			"If it must always lead to one particular server, remove the redirect and the check's `host`."
		c.Notes = append(c.Notes, fmt.Sprintf(note, s.Host.Short(), host.Short(), humanize.Names(v.onlyFrom, 3)))
	default:
		c.Notes = append(c.Notes, fmt.Sprintf("%s redirects to %s on the same servers, so the check asks for that name.", s.Host.Short(), host.Short()))
	}
	if v.page.originCA {
		c.Notes = append(c.Notes, noteOriginCA)
	} else if v.page.unverified {
		c.Notes = append(c.Notes, noteUnverified)
	}
	return c
}

func (s *search) hostOf(p page) rota.Name { return cmp.Or(p.host, s.Name) }

func (s *search) ask(p page) visit {
	t, err := s.Try(p.String())
	s.err = cmp.Or(s.err, err)
	return visit{page: p, Trial: t}
}

// maxServers limits the ports and host names to which redirects are followed.
const maxServers = 8

func (s *search) visit(p page) visit {
	if v, known := s.visited[p.server()]; known || len(s.visited) == maxServers {
		return v
	}
	s.visited[p.server()] = visit{} // a loop of redirects ends without a page
	v := s.ask(p)
	p.originCA = s.Proxied && v.failsByOriginCA()
	if p.originCA || v.failsBySelfSigned() {
		p.unverified = true
		v = s.ask(p)
	}
	v = s.follow(v)
	s.visited[p.server()] = v
	return v
}

// follow returns where the redirects of a page end, or the page itself if they lead to another site.
func (s *search) follow(v visit) visit {
	next, ok := s.target(v)
	if ok && next.server() == v.page.server() {
		p := v.page
		p.follow = true
		end := s.ask(p)
		if !end.failsBy(rota.ClassRedirect) {
			return end
		}
		next, ok = s.target(end)
	}
	if !ok || next.server() == v.page.server() {
		return v
	}
	end := s.visit(next)
	if next.host != v.page.host && !end.Usable() { // the redirect is all that can be checked, and a note says so
		return v
	}
	if from := v.partialRedirect(); next.host != v.page.host && len(from) > 0 {
		end.onlyFrom = from
	}
	return end
}

// partialRedirect returns the addresses that redirect, if another address shows the page itself.
func (v visit) partialRedirect() (addresses []string) {
	if !v.has(func(a Answer) bool { return a.Up && a.Redirect == "" }) {
		return nil
	}
	for _, a := range v.Answers {
		if a.Redirect != "" {
			addresses = append(addresses, a.Address.String())
		}
	}
	return addresses
}

// target returns the page on the same servers to which a page redirects. It leaves out the query, which may be valid
// only once. A login under another host name is another application, even on the same servers.
func (s *search) target(v visit) (page, bool) {
	location := v.redirect()
	u, err := url.Parse(location)
	if err != nil || location == "" {
		return page{}, false
	}
	if u.Host == "" {
		return v.page, true
	}
	scheme, host := cmp.Or(u.Scheme, v.page.scheme), s.hostOf(v.page)
	toEndpoint := v.has(func(a Answer) bool { return a.Address.String() == u.Hostname() })
	if !toEndpoint && !strings.EqualFold(u.Hostname(), host.Short()) {
		if host, err = rota.ParseName(u.Hostname()); err != nil || isLogin(location) || !s.SameServers(host) {
			return page{}, false
		}
	}
	return s.page(host, scheme, u.Port(), cmp.Or(u.EscapedPath(), "/")), isWeb(scheme)
}
