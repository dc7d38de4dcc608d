package firststeps

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// Choice is the check for a new service.
type Choice struct {
	Check string   // a URL with {} for the address, or a map or list in one line of YAML
	Notes []string // what the user should know about it
	Slow  bool     // an answer took too long for fastInterval, which also limits the timeout
}

// Try probes all addresses of a service with a check.
type Try func(check string) (Trial, error)

const (
	noteUnverified = "This machine does not accept the server's certificate, so the check skips verification. To turn verification on, replace `verify: none` with `ca: FILE`."
	noteRedirect   = "The check sees only a redirect. If an application runs behind the redirect, check a page of that application instead."
	noteUntrusted  = "If the check does not accept a server's certificate, that server gets no clients. If you use a private certificate, add `ca: FILE` or `verify: none` to the check. Example: {type: https, verify: none}."
	noteBoth       = "Ports 443 and 80 both serve a page, so rota checks both. If your clients use only one of these ports, remove the other check."
)

// page is a check of a web page.
type page struct {
	scheme, port, path string
	unverified, follow bool
}

func (p page) String() string {
	if !p.unverified && !p.follow {
		return p.scheme + "://" + strings.TrimSuffix("{}:"+p.port, ":") + p.path
	}
	s := "{type: " + p.scheme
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
	return s + "}"
}

// server names what answers for a page. Only redirects within it can be followed by one check.
func (p page) server() string {
	return p.scheme + ":" + cmp.Or(p.port, map[string]string{"http": "80", "https": "443"}[p.scheme])
}

func choiceOf(t Trial) Choice {
	c := Choice{Check: t.Check, Slow: t.has(func(a Answer) bool { return a.Up && a.Took > fastInterval/2 })}
	if t.Usable() && t.redirect() != "" {
		c.Notes = append(c.Notes, noteRedirect)
	}
	if t.Usable() && t.has(func(a Answer) bool { return a.Class == rota.ClassCertificate }) {
		c.Notes = append(c.Notes, noteUntrusted)
	}
	return c
}

// GivenCheck returns the check that the user has named, whatever it finds.
func GivenCheck(check string, try Try) (Choice, error) {
	t, err := try(check)
	c := choiceOf(t)
	if t.failsBy(rota.ClassCertificate) {
		cure := "add `verify: none` to the check"
		if u, err := url.Parse(strings.Replace(check, "{}", "host", 1)); err == nil && u.Host != "" {
			cure = fmt.Sprintf("write the check as '%s'", page{scheme: u.Scheme, port: u.Port(), path: u.RequestURI(), unverified: true})
		}
		c.Notes = append(c.Notes, "No address passes the check. For a private certificate, "+cure+".")
	}
	return c, err
}

// ChooseCheck looks for the page that clients get, by https and http. An open port or a redirect is not enough: a proxy has both while its application is dead.
func ChooseCheck(name rota.Name, try Try) (Choice, error) {
	if name.Label() == "*" {
		return Choice{}, fmt.Errorf("a check cannot request a wildcard name: name a host that clients use, with --check '{type: https, host: www.%s}'", name.Parent().Short())
	}
	s := search{name: name, try: try, visited: map[string]visit{}}
	best := s.visit(page{scheme: "https", path: "/"})
	// Without a certificate for the name, port 443 may belong to another site.
	if !best.hasErrors() && (best.page.unverified || !best.Usable()) {
		switch plain := s.visit(page{scheme: "http", path: "/"}); {
		case !best.Usable():
			best = plain
		case plain.Usable() && plain.redirect() == "" && plain.Check != best.Check:
			a, b := best.choice(), plain.choice()
			return Choice{"[" + inList(a.Check) + ", " + inList(b.Check) + "]", slices.Concat(a.Notes, []string{noteBoth}), a.Slow || b.Slow}, s.err
		}
	}
	if s.err == nil && !best.Usable() {
		s.err = fmt.Errorf("no address of %s serves a web page: choose a check with --check, such as https://{}/health, '{type: https, port: 8443, verify: none}' or tcp://{}:5432", name.Short())
	}
	return best.choice(), s.err
}

// search follows the redirects of a site.
type search struct {
	name    rota.Name
	try     Try
	visited map[string]visit // by page.server
	err     error            // the first one of try
}

// visit is the page at which redirects have ended.
type visit struct {
	page page
	Trial
}

// hasErrors reports whether the site is there, and answers only with errors. A server that has neither a certificate nor a page for the name is another site.
func (v visit) hasErrors() bool {
	return v.failsBy(rota.ClassStatus) && !(v.page.unverified && v.has(func(a Answer) bool { return strings.HasPrefix(a.Reason, "status 404") }))
}

func (v visit) choice() Choice {
	c := choiceOf(v.Trial)
	if v.page.unverified {
		c.Notes = append(c.Notes, noteUnverified)
	}
	return c
}

func (s *search) ask(p page) visit {
	t, err := s.try(p.String())
	s.err = cmp.Or(s.err, err)
	return visit{p, t}
}

// maxServers limits the ports to which redirects are followed.
const maxServers = 5

func (s *search) visit(p page) visit {
	if v, known := s.visited[p.server()]; known || len(s.visited) == maxServers {
		return v
	}
	s.visited[p.server()] = visit{} // a loop of redirects ends without a page
	v := s.ask(p)
	if v.failsBy(rota.ClassCertificate) {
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
	return s.visit(next)
}

// target returns the page of the same site to which a page redirects. It leaves out the query, which may be valid only once.
func (s *search) target(v visit) (page, bool) {
	u, err := url.Parse(v.redirect())
	if err != nil || v.redirect() == "" {
		return page{}, false
	}
	if u.Host == "" {
		return v.page, true
	}
	p := page{scheme: cmp.Or(u.Scheme, v.page.scheme), port: u.Port(), path: cmp.Or(u.EscapedPath(), "/")}
	same := strings.EqualFold(u.Hostname(), s.name.Short()) || v.has(func(a Answer) bool { return a.Address.String() == u.Hostname() })
	return p, same && (p.scheme == "http" || p.scheme == "https")
}
