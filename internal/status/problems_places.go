package status

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// maxGeoIPDays is the age from which a GeoIP database is a problem.
const maxGeoIPDays = 90

// servesAreas reports whether the sites need a GeoIP database.
func servesAreas(m *rota.SiteMap) bool {
	return slices.ContainsFunc(m.Sites(), func(s rota.Site) bool {
		return slices.ContainsFunc(s.Areas, func(a rota.Area) bool { return a != rota.AreaDefault })
	})
}

// geoIPProblems returns what is wrong with the database of this node. The texts have no age, because each new text is a new notification.
func (in *situation) geoIPProblems() []Finding {
	if in.cluster == nil {
		return nil
	}
	const unlocated = "This node cannot tell which country a client is in. A client therefore gets the default answer, unless its network is listed for a site."
	p := problem.Problem{Kind: problem.KindNode, Subject: in.cluster.Node, Node: in.cluster.Node, OnlyPlace: true}
	switch db := in.cluster.GeoIP; {
	case db == nil && in.hasNameServer && servesAreas(in.state.Catalog().SiteMap()):
		p.AddCause("It has no GeoIP database, but some sites are configured to serve countries or continents.")
		p.AddEffect(unlocated)
		p.AddAdvice("Set dns.geoip in its configuration.")
	case db == nil:
		return nil
	case db.Error != "":
		meanwhile := "The last valid database stays in use."
		if db.Hash == "" {
			meanwhile = unlocated
		}
		p.AddCause("It cannot use its GeoIP database: " + db.Error + ".")
		p.AddEffect(meanwhile)
		p.AddAdvice("rota reloads the database whenever the file changes.")
	case !db.Built.IsZero() && in.now.After(db.Built.AddDate(0, 0, maxGeoIPDays)):
		p.AddCause(fmt.Sprintf("Its GeoIP database was built on %s, more than %d days ago.", db.Built.UTC().Format(time.DateOnly), maxGeoIPDays))
		p.AddEffect("Clients in networks that have moved since then may be sent to a more distant site.")
		p.AddAdvice("Replace " + db.Path + "; no reload is needed.")
	default:
		return nil
	}
	return []Finding{{Problem: p, TroubleKind: rota.TroubleGeoIP}}
}

// siteVantageProblems returns the sites whose vantages can never agree, because too few of them are vantages of the cluster.
func (in *situation) siteVantageProblems() []Finding {
	var out []Finding
	for _, site := range in.state.Catalog().SiteMap().Sites() {
		unknown := immutable.Filter(site.Vantages, func(name string) bool {
			return !slices.ContainsFunc(in.vantages.Items, func(v VantageView) bool { return v.Vantage == name })
		})
		if voters := len(site.Vantages) - len(unknown); len(unknown) > 0 && voters < rota.MinRegionVantages {
			p := problem.Problem{Kind: problem.KindNode, Subject: "site " + site.Name, Next: "rota get vantages", OnlyPlace: true}
			p.AddCause(fmt.Sprintf("It has %s with a vote, and needs %d.", humanize.Count(voters, "vantage"), rota.MinRegionVantages))
			p.AddEffect("As a result, rota cannot detect an outage that affects only this site's clients, and will not send them elsewhere.")
			p.AddAdvice(fmt.Sprintf("Add %s to the cluster, or correct sites.%s.vantages.", humanize.Names(unknown, maxNamed), site.Name))
			out = append(out, Finding{Problem: p, TroubleKind: rota.TroubleSiteVantages})
		}
	}
	return out
}

func judgesByRegion(m *rota.SiteMap) bool {
	return slices.ContainsFunc(m.Sites(), func(s rota.Site) bool { return len(s.Vantages) > 0 })
}

// brokenPath is an endpoint that is up, but not for the vantages of a site whose clients may use it.
type brokenPath struct {
	from    *rota.Site
	place   rota.Place // of these clients
	to      *rota.Endpoint
	verdict rota.Verdict
	inUse   bool // they get it all the same
}

func (b *brokenPath) target() string { return sitesText(siteNames([]string{b.to.Site})) }

func (b *brokenPath) String() string {
	return "the vantages of site " + b.from.Name + " cannot reach " + b.target()
}

// brokenPaths returns those of a service, without the endpoints that have an override.
func (v *evidence) brokenPaths(svc *rota.Service) []brokenPath {
	sites := v.State.Catalog().SiteMap()
	if !isPlaced(svc) || !judgesByRegion(sites) {
		return nil
	}
	var out []brokenPath
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		for _, u := range v.State.Health().BestChecks(e) {
			verdict := v.State.Verdict(e.Target(u).ID)
			if u.Observe || len(verdict.UnreachableFrom) == 0 || v.OverrideAction(svc.Name, e.Address) != "" {
				continue
			}
			for p := range sites.Places() {
				for _, from := range immutable.Filter(sites.SitesOf(p), func(site string) bool { return slices.Contains(verdict.UnreachableFrom, site) }) {
					if m := v.State.SelectionFor(svc.Name, p).Candidate(e.Address); m != nil {
						out = append(out, brokenPath{sites.Site(from), p, e, verdict, m.Serves()})
					}
				}
			}
		}
	}
	return out
}

// UnreachableFromRegion reports whether a service has a broken path. judged is false if it can have none.
func (v *evidence) UnreachableFromRegion(svc *rota.Service) (unreachable, judged bool) {
	return len(v.brokenPaths(svc)) > 0, isPlaced(svc) && judgesByRegion(v.State.Catalog().SiteMap())
}

// pathProblems returns one problem for each pair of sites with a broken path, whatever the number of services.
func (in *situation) pathProblems(services iter.Seq[*rota.Service]) []Finding {
	if !judgesByRegion(in.state.Catalog().SiteMap()) {
		return nil
	}
	type pair struct {
		path     brokenPath // one that is in use, if there is any
		of       *rota.Service
		services []string
	}
	pairs := map[string]*pair{}
	for svc := range services {
		for _, b := range in.view.brokenPaths(svc) {
			subject := b.target() + " from " + b.from.Name
			x := pairs[subject]
			if x == nil {
				x = &pair{path: b, of: svc}
				pairs[subject] = x
			} else if b.inUse && !x.path.inUse {
				x.path, x.of = b, svc
			}
			x.services = append(x.services, svc.Name.Short())
		}
	}
	var out []Finding
	for subject, x := range pairs {
		b, name := &x.path, x.of.Name.Short()
		p := problem.Problem{Kind: problem.KindUnreachable, Subject: subject, Services: slices.Compact(x.services), Next: "rota explain " + text.ShellWord(name)}
		if b.inUse {
			p.Level = problem.LevelOutage
		}
		for _, vote := range b.verdict.Votes {
			if vote.Status == rota.Down && slices.Contains(b.from.Vantages, vote.Vantage) {
				p.Since = rota.Later(vote.Since, p.Since)
			}
		}
		out = append(out, Finding{Problem: p, write: func(p *problem.Problem) {
			get := getOrShouldGet(in.view.isWritten(x.of)) + " " + sitesText(sitesIn(x.of, in.state.RecordsFor(x.of.Name, b.place)))
			if b.inUse {
				get = "still get " + answeredAs(b.to)
			}
			if b.inUse && !in.view.isWritten(x.of) {
				get = "may " + get
			}
			in.view.writePath(p, b)
			p.AddEffect(fmt.Sprintf("For %s, %s %s.", name, clientsOf(in.state.Catalog().SiteMap(), []rota.Place{b.place}), get))
			addServices(p)
		}})
	}
	return out
}

// writePath says why a path counts as broken.
func (v *evidence) writePath(p *problem.Problem, b *brokenPath) {
	votes := v.votes(b.verdict.Target)
	seen := v.sight(b.to, b.verdict, votes)
	if !v.HasAllReports {
		p.AddCause("At the last verdict, " + seen.sentence() + ".")
		p.AddText(fmt.Sprintf("The nodes and agents of site %s may have stopped reporting, or their results may have changed. This node cannot tell, because %s.", b.from.Name, v.unknownReason()))
		return
	}
	by := map[rota.Status][]string{}
	votes = immutable.Filter(votes, func(x rota.Vote) bool { return slices.Contains(b.from.Vantages, x.Vantage) })
	for _, x := range votes {
		by[x.Status] = append(by[x.Status], x.Vantage)
	}
	if len(by[rota.Down]) > 0 {
		p.AddCause(sentence(b.String()))
		p.AddCause(seen.sentence() + ".")
	} else {
		p.AddCause(fmt.Sprintf("The nodes and agents that run the checks for site %s could not reach %s.", b.from.Name, b.target()))
		if up := by[rota.Up]; len(up) > 0 {
			p.AddText(fmt.Sprintf("%s %s it up again.", humanize.Names(up, maxNamed), verb("find", len(up) > 1)))
		}
	}
	if silent := by[rota.Unknown]; len(silent) > 0 && len(by[rota.Down]) <= len(votes)/2 {
		names := humanize.Names(silent, maxNamed)
		p.AddCause("No vote comes from " + names + ", so the clients cannot move back.")
		p.AddAdvice(fmt.Sprintf("Bring %s back (see `rota get vantages`), or change sites.%s.vantages and reload.", names, b.from.Name))
	}
}

// movedText says where the clients went, and whether they are about to return. Its sentences begin with a space.
func (in *situation) movedText(services ...serviceTrouble) (out string) {
	if text := in.moves(services...); text != "" {
		out = " " + sentence(text)
	}
	return out + in.pendingFailbackText(services)
}

// moves says where the clients of the failing sites went, or is empty. Of several services it describes the first one with places, because each costs a
// look at all its places.
func (in *situation) moves(services ...serviceTrouble) string {
	i := slices.IndexFunc(services, func(t serviceTrouble) bool { return isPlaced(t.Service) && len(t.failing) > 0 })
	if i < 0 {
		return ""
	}
	t, sites := &services[i], in.state.Catalog().SiteMap()
	var targets []string
	moved := map[string][]rota.Place{}
	for p := range sites.Places() {
		sel := in.state.SelectionFor(t.Name, p)
		from := movedFrom(t.Service, sel)
		if sel.Panic() == nil && slices.ContainsFunc(t.failing, func(e *rota.Endpoint) bool { return slices.Contains(from, e.Site) }) {
			to := SitesText(sitesWith(t.Service, sel, selection.Candidate.Serves))
			targets, moved[to] = append(targets, to), append(moved[to], p)
		}
	}
	goTo := " now go to "
	if !in.view.isWritten(t.Service) {
		goTo = " should now go to "
	}
	var parts []string
	for _, to := range humanize.Distinct(targets) {
		parts = append(parts, clientsOf(sites, moved[to])+goTo+to)
	}
	if len(parts) > 0 && len(services)+len(t.others) > 1 {
		parts[0] = "for " + t.Name.Short() + " " + parts[0]
	}
	return humanize.Few(parts, "; ")
}
