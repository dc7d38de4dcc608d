package probe

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

func isRedirect(status int) bool {
	switch status {
	case 301, 302, 303, 307, 308:
		return true
	}
	return false
}

// redirect returns the next request if a redirect stays on the same endpoint, else a finding. It must keep the
// endpoint's port and the host that was asked, or use the endpoint's address, and may not go from https to http. The
// connection goes to the endpoint's address in any case.
func (p *compiledCheck) redirect(endpoint netip.Addr, from httpRequest, a httpResponse) (finding, *httpRequest) {
	from.host = from.hostHeader(endpoint, p.check.Port)
	scheme := "http"
	if from.tls {
		scheme = "https"
	}
	base := &url.URL{Scheme: scheme, Host: from.host}
	if u, err := url.ParseRequestURI(from.path); err == nil {
		base.Path, base.RawQuery = u.Path, u.RawQuery
	}
	location := a.value("Location")
	to, err := base.Parse(location)
	if err != nil {
		return down(rota.ClassRedirect, "status %d with a malformed Location", a.status), nil
	}
	off := func(why string) (finding, *httpRequest) {
		return down(rota.ClassRedirect, "redirect off the endpoint (%s): %s", why, to.Redacted()), nil
	}
	if to.Scheme != "https" && (from.tls || to.Scheme != "http") {
		return off("scheme") // from https to http the check's header fields would be sent unencrypted
	}
	next := httpRequest{
		tls: to.Scheme == "https", method: from.method, host: from.host, path: to.RequestURI(), data: from.data, auth: from.auth,
		crossOrigin: from.crossOrigin,
	}
	if next.method != http.MethodHead && a.status < 307 {
		next.method, next.data = http.MethodGet, ""
	}
	if strings.EqualFold(to.Host, from.host) && to.Scheme == scheme {
		return finding{}, &next // same host and scheme: whatever port the Host header has
	}
	port := defaultPort(next.tls)
	if s := to.Port(); s != "" {
		n, err := strconv.ParseUint(s, 10, 16)
		if err != nil {
			return off("port")
		}
		port = uint16(n)
	}
	if port != p.check.Port {
		return off("port")
	}
	asked := from.host
	if h, _, err := net.SplitHostPort(asked); err == nil {
		asked = h
	}
	host := to.Hostname()
	same := strings.EqualFold(host, trimBrackets(asked))
	if !same {
		if addr, err := netip.ParseAddr(host); err != nil || addr.Unmap().WithZone("") != endpoint.WithZone("") {
			return off("host")
		}
	}
	if !same || next.tls != from.tls {
		next.crossOrigin, next.auth = true, ""
	}
	next.host = to.Host
	return finding{}, &next
}

func trimBrackets(s string) string {
	if len(s) > 1 && s[0] == '[' && s[len(s)-1] == ']' {
		return s[1 : len(s)-1]
	}
	return s
}
