package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Explained says why a name has its current answer, and what each publisher's DNS has.
type Explained struct {
	explain.Explanation
	State      uint64            `json:"state_index"`
	At         time.Time         `json:"state_at"`
	Client     string            `json:"client,omitempty" doc:"As asked for. The answer, the endpoints and the steps are then those of this client."`
	Now        []CheckView       `json:"now" nullable:"false" doc:"What each vantage holds now of the checks above, and this node's last probes."`
	Remembered string            `json:"remembered,omitempty" doc:"Of a node that does not lead: the votes of other vantages are those of when the verdicts were taken, and this says who knows what they hold now."`
	Need       int               `json:"need"`
	Voices     int               `json:"voices"`
	Published  []PublisherAnswer `json:"published" nullable:"false"`
	Transition *ChangeView       `json:"last_change,omitempty" doc:"Of this name and type, as far as history reaches back."`

	Added     *AddedView   `json:"added,omitempty" doc:"What the API has added, and who did."`
	ForClient *ClientView  `json:"for_client,omitempty" doc:"With client: where it is, and what follows from that."`
	Routes    []RouteView  `json:"routes,omitempty" doc:"With policy.place and without client: which site serves whom."`
	Derived   []rota.RRset `json:"derived,omitempty" doc:"HTTPS and SRV records, and the targets of SRV: those of the client, or else of the first route."`

	SiteCountries map[string]rota.Area `json:"site_countries,omitempty" doc:"With routes: for each site of the service that has coordinates, the country whose center of population is nearest to them."`

	Unmanaged string `json:"unmanaged,omitempty" doc:"Which further records of the name lead clients to an address and get no failover, for people."`

	AnswerCuts
}

// PublisherAnswer is the records of a name and type in a publisher's DNS.
type PublisherAnswer struct {
	Publisher string    `json:"publisher"`
	Zone      string    `json:"zone,omitempty"`
	State     ZoneState `json:"state" words:"open"`
	Place     string    `json:"place,omitempty" doc:"With policy.place: the place whose answer this DNS gives to all clients."`
	Records   []string  `json:"records" nullable:"false"`
	Unknown   string    `json:"unknown,omitempty" enum:"untouched,unread" doc:"Why records is empty although the DNS may have some. untouched: the publisher neither writes nor reads this type now; unread: this node has not read the zone."`
	Read      time.Time `json:"read,omitzero"`
	Error     string    `json:"error,omitempty"`
}

// AddedView says what requests have added to a name.
type AddedView struct {
	Service       string `json:"service"`
	OnlyEndpoints bool   `json:"only_endpoints,omitempty" doc:"The service itself is one of the configuration file."`
	Unused        string `json:"unused,omitempty" doc:"Why the file hides all of this, or a part."`
	LastChange
	Endpoints map[string]LastChange `json:"endpoints" doc:"By address or host name."`
}

// LastChange is the last request that changed something.
type LastChange struct {
	Author string    `json:"author"`
	At     time.Time `json:"at"`
	ETag   string    `json:"etag"`
}

// Explain is explain.Answer with the latest reasons of the checks.
func (v *View) Explain(n rota.Name, t rota.Type) (explain.Explanation, bool) {
	return explain.LatestVotes(v.LatestVotes).Answer(v.State, n, t)
}

// ExplainForAll explains what any client of a service gets. x is the explanation of the state.
func (v *View) ExplainForAll(svc *rota.Service, x explain.Explanation) *Explained {
	if records := v.givenRecords(svc); records.Alias() != "" || isPlaced(svc) && !v.chooses(svc) {
		x.Answer = answerOfType(records, x.Type)
	}
	if p := panicOf(v.State, svc, v.State.Selection(svc.Name)); p.who != "" && x.Mode.Panic() {
		own, _ := explain.AnswerFor(v.State, svc.Name, x.Type, p.places[0])
		x.Summary = strings.Replace(own.Summary, "PANIC", "PANIC"+p.forWhom(), 1)
	}
	out := v.explained(svc, x, v.history())
	out.Routes, out.Derived = routeViews(v.State, svc), derivedRecords(v.State, svc, rota.DefaultPlace)
	out.SiteCountries = v.siteCountries(svc)
	return &out
}

// answerOfType returns what a query for an address type gets.
func answerOfType(records selection.Records, t rota.Type) []string {
	out := records.Of(t).Data()
	for _, rr := range records.Of(rota.TypeCNAME).RRs {
		out = append(out, "CNAME "+rr.Target.Short())
	}
	return out
}

func derivedRecords(st *state.State, svc *rota.Service, p rota.Place) []rota.RRset {
	return selection.DerivedRecords(svc, st.RecordsFor(svc.Name, p), st.SelectionFor(svc.Name, p))
}

// DerivedLines writes the first HTTPS and SRV records of each set, one a line. The targets of SRV are left out, because their names have their addresses.
func DerivedLines(sets []rota.RRset) []string {
	const most = 10
	var out []string
	for _, s := range sets {
		if s.Type != rota.TypeHTTPS && s.Type != rota.TypeSRV {
			continue
		}
		data := s.Data
		if len(data) == 0 {
			data = []string{"(none while the name has a CNAME)"}
		} else if len(data) > most {
			data = append(data[:most:most], fmt.Sprintf("(%d more)", len(data)-most))
		}
		for _, d := range data {
			out = append(out, fmt.Sprint(s.Name.Short(), " ", s.Type, " ", d))
		}
	}
	return out
}

// explained returns an explanation with the current votes and the records of each publisher.
func (v *View) explained(svc *rota.Service, x explain.Explanation, records []explain.Record) Explained {
	endpoints := make(map[netip.Addr]*rota.Endpoint, len(svc.Endpoints))
	for i := range svc.Endpoints {
		endpoints[svc.Endpoints[i].Address] = &svc.Endpoints[i]
	}
	if v.HasAllReports {
		x.AddLoads(v.State, v.reports, v.Now)
	}
	cuts := v.cutsOf(svc).ofType(x.Type)
	for i := range x.Endpoints {
		item, cause := &x.Endpoints[i], ""
		if e := endpoints[item.Address]; e != nil {
			cause = v.notProbedReason(v.votesByCheck(e))
		}
		item.Why = cuts.withReason(withCause(item.Why, cause), item.Address.String())
		item.Brief = cuts.withReason(item.Brief, item.Address.String())
	}
	if note := v.aloneNote(svc); note != "" {
		x.Summary, x.Index = x.Summary+"; "+note, min(x.Index, v.State.Index())
	}
	out := Explained{Explanation: x, State: v.State.Index(), At: v.State.At(), Now: []CheckView{}, Published: []PublisherAnswer{}}
	out.AnswerCuts = cuts
	vantages := v.Vantages(nil)
	out.Need, out.Voices = vantages.Need, vantages.Voices
	if !v.HasAllReports && !v.alone {
		out.Remembered = v.unknownReason()
	}
	numberVariants(x.Endpoints)
	seen := map[rota.TargetID]bool{}
	for _, e := range x.Endpoints {
		for _, c := range e.Checks {
			if t, ok := v.State.Target(c.Target); ok && !seen[c.Target] {
				seen[c.Target] = true
				now := v.Check(t, false)
				now.Variant = c.Variant
				out.Now = append(out.Now, now)
			}
		}
	}
	for _, name := range svc.Publish {
		out.Published = append(out.Published, v.publisherAnswer(name, svc, x))
	}
	out.Unmanaged = v.Publishers.unmanagedNote(svc.Name.Short())
	out.Transition = lastAnswerChange(records, svc.Name, x.Type, x.Index)
	return out
}

// numberVariants lets a client find the votes of a check even if another target looks the same, as the targets of two
// checks do that run one program with different arguments.
func numberVariants(endpoints []explain.EndpointExplanation) {
	alike := map[rota.TargetID][]rota.TargetID{} // by the id that is shown
	for _, e := range endpoints {
		for i, c := range e.Checks {
			shown := c.Target.Shown()
			if !slices.Contains(alike[shown], c.Target) {
				alike[shown] = append(alike[shown], c.Target)
			}
			e.Checks[i].Variant = slices.Index(alike[shown], c.Target)
		}
	}
}

func (v *View) publisherAnswer(name string, svc *rota.Service, x explain.Explanation) PublisherAnswer {
	if name == rota.Embedded {
		return PublisherAnswer{Publisher: name, Zone: shortName(svc.Zone), State: ZoneInStep, Records: x.Answer, Read: v.Now}
	}
	z := cmp.Or(v.Publishers.zoneOf(name, svc), v.Publishers.failedSearch(name))
	if z == nil {
		return PublisherAnswer{Publisher: name, State: ZoneUnread, Records: []string{}, Unknown: v.whyUnknown(name, nil, svc.Name, x.Type)}
	}
	out := PublisherAnswer{
		Publisher: name, Zone: shortName(z.Zone), State: z.State, Records: []string{}, Read: z.Read,
		Error: text.Clean(z.errorAt(svc.Name)),
	}
	if sites := v.State.Catalog().SiteMap(); isPlaced(svc) && !answersByClient(z.recordsOf(svc.Name)) {
		out.Place = sites.Name(sites.OfPublisher(name))
	}
	for _, s := range z.recordsOf(svc.Name) {
		if s.Type == x.Type || s.Type == rota.TypeCNAME {
			for _, d := range s.Data {
				if s.Type == rota.TypeCNAME {
					d = "CNAME " + strings.TrimSuffix(d, ".")
				}
				out.Records = append(out.Records, d)
			}
		}
	}
	if len(out.Records) == 0 {
		out.Unknown = v.whyUnknown(name, z, svc.Name, x.Type)
	}
	return out
}

// ExplainClaim explains a name that hosts registered: the record type in the request, or PTR, for which users do not
// ask by type.
func (v *View) ExplainClaim(claims map[rota.Type]*state.Claim, asked string) *Explained {
	t, _ := rota.ParseType(asked)
	c := cmp.Or(claims[t], claims[rota.TypePTR])
	other := cmp.Or(c, claims[rota.TypeA], claims[rota.TypeAAAA])
	x := explain.Explanation{Service: other.Set.Name, Type: t, Mode: selection.ModeAbsent, Summary: "no registered host claims this name"}
	svc := &rota.Service{Name: other.Set.Name}
	if c != nil {
		x, _ = explain.Answer(v.State, c.Set.Name, c.Set.Type)
		svc.Publish, svc.Zone = c.Publish, c.Zone
	}
	out := v.explained(svc, x, nil)
	return &out
}

// ClientView says what one client gets from rota's own name server, and why.
type ClientView struct {
	Region    rota.Area    `json:"region,omitempty" doc:"By the GeoIP database of this node, as are country and continent."`
	Country   rota.Area    `json:"country,omitempty"`
	Continent rota.Area    `json:"continent,omitempty"`
	Matched   string       `json:"matched,omitempty" doc:"The network or area of a site that decides, which may be default."`
	Route     *RouteView   `json:"route,omitempty" doc:"Only with policy.place."`
	Spills    bool         `json:"spills,omitempty" doc:"It gets another site because of load."`
	Answer    []string     `json:"answer" nullable:"false" doc:"Addresses of both families, or names."`
	Scope     int          `json:"scope" doc:"Length of the prefix for which resolvers may keep the answer (RFC 7871); 0: for all clients."`
	Steps     []ClientStep `json:"steps" nullable:"false" doc:"The same in words for people."`
}

// ClientStep is one step from the address of a client to its answer.
type ClientStep struct {
	Step string `json:"step" enum:"client,site,order,now,spill,sticky,answer,scope,note"`
	Text string `json:"text"`
}

// ParseClient reads the address or the subnet of a client.
func ParseClient(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	subnet, err := netip.ParsePrefix(text)
	if err != nil {
		return subnet, fmt.Errorf("%q: want an address or a prefix such as 203.0.113.0/24", text)
	}
	return subnet.Masked(), nil
}

// clientAnswer follows one client through the steps of the name server.
type clientAnswer struct {
	ClientView
	state   *state.State
	service *rota.Service
	subnet  netip.Prefix
	place   rota.Place
	records selection.Records // that the client gets
}

// ExplainForClient explains what one client of a service gets. clients is only called if the service has places.
func (v *View) ExplainForClient(svc *rota.Service, t rota.Type, subnet netip.Prefix, clients func() *clients.Map) *Explained {
	c := v.answerClient(svc, subnet, clients)
	x, _ := explain.LatestVotes(v.LatestVotes).AnswerFor(v.State, svc.Name, t, c.place)
	x.Answer = answerOfType(c.records, t)
	if c.Spills {
		x.Summary += "; this client spills over to another site, so it does not get the endpoints selected for its own site"
	}
	out := v.explained(svc, x, v.history())
	out.ForClient, out.Derived = &c.ClientView, c.derived()
	return &out
}

func (v *View) answerClient(svc *rota.Service, subnet netip.Prefix, clients func() *clients.Map) *clientAnswer {
	st := v.State
	c := &clientAnswer{state: st, service: svc, subnet: subnet, records: st.Records(svc.Name)}
	if routes := routeViews(st, svc); routes != nil {
		c.locate(clients())
		c.follow(&routes[c.place])
		c.spill()
	}
	if percent := c.records.ShiftPercent(); percent > 0 {
		target := humanize.Names(answerOf(c.records.OfSide(selection.SideTarget)), maxNamed)
		c.say("note", "a shift gives %d %% of the answers to %s", percent, target)
	}
	if svc.Policy.Pick == rota.PickSticky {
		c.stick()
	}
	c.Answer = answerOf(c.records)
	c.say("answer", "%s", cmp.Or(humanize.Few(v.cutsOf(svc).WithoutOmitted(c.Answer), ", "), "no address"))
	c.sayScope(v.NameServer())
	return c
}

func (c *clientAnswer) say(step, format string, args ...any) {
	c.Steps = append(c.Steps, ClientStep{step, text.Clean(fmt.Sprintf(format, args...))})
}

// locate finds the place of the client.
func (c *clientAnswer) locate(m *clients.Map) {
	a := c.subnet.Addr()
	l := m.Explain(a)
	c.place, c.Scope, c.Matched = l.Place, l.Scope, l.Matched
	c.Region, c.Country, c.Continent = cmp.Or(l.Subregion, l.Region), l.Country, l.Continent
	var areas []string
	for _, area := range []rota.Area{cmp.Or(c.Region, c.Country), c.Continent} {
		if area != "" {
			areas = append(areas, area.Describe())
		}
	}
	switch _, private := clients.PrivateBlock(a); {
	case len(areas) > 0:
		c.say("client", "%s is in %s, according to the GeoIP database", a, strings.Join(areas, ", "))
	case private:
		c.say("client", "%s is a private address", a)
	case m.Locations() != nil:
		c.say("client", "%s is not in the GeoIP database", a)
	case servesAreas(m.SiteMap()):
		c.say("client", "%s has no known country, because this node has no GeoIP database", a)
	default:
		c.say("client", "%s", a)
	}
	switch own := SitesText(m.SiteMap().SitesOf(l.Place)); l.Matched {
	case "":
		c.say("site", "none: the client matches no site's `serves` list, and no site serves `default`")
	case string(rota.AreaDefault):
		c.say("site", "%s, by the entry default in serves: no other entry matches", own)
	default:
		c.say("site", "%s, by the entry %s in serves", own, l.Matched)
	}
}

// follow gives the client the records of its place.
func (c *clientAnswer) follow(r *RouteView) {
	c.Route, c.records = r, c.state.RecordsFor(c.service.Name, c.place)
	x, _ := explain.AnswerFor(c.state, c.service.Name, rota.TypeA, c.place)
	for _, step := range x.Steps {
		if step.Step == selection.StepPlace {
			c.say("order", "%s", step.Note)
		}
	}
	c.say("now", "served by %s%s; if that fails, by %s", SitesText(r.Serving), humanize.InBrackets(r.Note), r.StandbyText())
}

func (c *clientAnswer) spill() {
	spills := c.state.SpillsFor(c.service.Name, c.place)
	if len(spills) == 0 {
		return
	}
	percent, at := spills[len(spills)-1].Percent, selection.SpilledClient(c.service.Name, c.subnet.Addr(), spills)
	if c.Spills = at >= 0; c.Spills {
		c.records = spills[at].Records
		c.say("spill", "%s is among these %d %%, so it goes to %s", c.narrowScope(), percent, SitesText(sitesIn(c.service, c.records)))
	} else {
		c.say("spill", "%s is not among these %d %%, so it stays at its site", c.narrowScope(), percent)
	}
}

func (c *clientAnswer) stick() {
	c.say("sticky", "the hash of %s chooses among %s", c.narrowScope(), cmp.Or(humanize.Names(answerOf(c.records), maxNamed), "no address"))
	c.records = slices.Clone(c.records)
	selection.Stick(c.service.Name, c.subnet.Addr(), c.records)
}

// narrowScope limits the scope to the network by which the client is hashed, and returns that network.
func (c *clientAnswer) narrowScope() netip.Prefix {
	network := selection.ClientNetwork(c.subnet.Addr())
	c.Scope = max(c.Scope, network.Bits())
	return network
}

// sayScope says who shares the answer, and why a real query of the client may get another one. ns may be nil.
func (c *clientAnswer) sayScope(ns *NameServer) {
	if c.Scope == 0 {
		c.say("scope", "all clients: the service has neither policy.place nor pick: sticky")
		return
	}
	shared, _ := c.subnet.Addr().Prefix(c.Scope)
	c.say("scope", "all clients in %s get this answer", shared)
	if c.Scope > c.subnet.Bits() {
		c.say("note", "%s is larger than that scope, so the answer shown is for its first address", c.subnet)
	}
	switch _, private := clients.PrivateBlock(c.subnet.Addr()); {
	case !slices.Contains(c.service.Publish, rota.Embedded):
		c.say("note", "rota's own name server does not have this service, so the client gets the records from the service's publishers")
	case ns != nil && !ns.ECS:
		c.say("note", "dns.ecs is off, so the name server goes by the address of the resolver, not the address of the client")
	case private:
		c.say("note", "if a resolver with a public address sends this subnet, the name server goes by the address of the resolver")
	}
}

// derived returns the HTTPS and SRV records of the client. Hints have only its own addresses, while SRV has all of its place.
func (c *clientAnswer) derived() []rota.RRset {
	out := derivedRecords(c.state, c.service, c.place)
	if len(out) > 0 && out[0].Type == rota.TypeHTTPS {
		out[0] = selection.DerivedRecords(c.service, c.records, nil)[0]
	}
	return out
}
