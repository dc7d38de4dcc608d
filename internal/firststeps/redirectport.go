package firststeps

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// FollowRedirect adds a page if the main server redirects clients to a further port of the service, and returns the new
// requests. For example, both servers may redirect to port 8443, which only the main server has open. The first such
// redirect is enough to show that.
func (c *Comparison) FollowRedirect(responses Responses) []rota.Target {
	for _, page := range c.pages {
		next, found := c.pageAtFurtherPort(responses.to(page, c.servers[0].Address).Redirect)
		if found {
			c.pages = append(c.pages, next)
			return c.targetsOf(next)
		}
	}
	return nil
}

// pageAtFurtherPort returns the front page at the port of a redirect's Location. It reports false if the host does not
// lead to the service, or if the comparison has that port already.
func (c *Comparison) pageAtFurtherPort(location string) (pageRequest, bool) {
	target, err := url.Parse(location)
	if err != nil || !isWeb(target.Scheme) {
		return pageRequest{}, false
	}
	port, err := strconv.ParseUint(target.Port(), 10, 16)
	if err != nil || port == 0 {
		return pageRequest{}, false
	}
	hasHost := func(p pageRequest) bool { return strings.EqualFold(p.Host, target.Hostname()) }
	hasPort := func(p pageRequest) bool { return p.Port == uint16(port) }
	i := slices.IndexFunc(c.pages, hasHost)
	if i < 0 || slices.ContainsFunc(c.pages, hasPort) {
		return pageRequest{}, false
	}
	page := pageRequest{Check: frontPage(c.check, c.pages[i].Host), name: c.pages[i].name, isRedirectTarget: true}
	page.Kind, page.Port = rota.Kind(target.Scheme), uint16(port)
	if page.Kind == rota.KindHTTPS {
		page.CA = caOf(c.servers[0])
	}
	return page, true
}
