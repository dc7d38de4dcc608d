package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Change returns what a name has after a request: without endpoints if nothing is left, and without stamps where something has changed. It reads no file
// and no variable.
func (c *Config) Change(in *state.Catalog, q state.ServiceRequest) (next *state.Added, warnings []state.Warning, err error) {
	was, configured := in.Added().Named(q.Service), in.ConfiguredServices().Service(q.Service)
	q.Endpoint = state.EndpointKey(q.Endpoint)
	if err := checkStoredDefinition(in, q); err != nil {
		return nil, nil, err
	}
	if q.TakeOver && configured != nil {
		if was != nil && was.OnlyEndpoints() { // they would leave the answer at once
			return nil, nil, fmt.Errorf("requests have added endpoints to service %s of the configuration file, so %w: first write them into the file, and delete them by the API",
				q.Service.Short(), state.ErrNameTaken)
		}
		configured = nil
		warnings = state.PlainWarnings("the configuration file has this service, too: this definition counts when you remove it there")
	}
	if err := whoseIs(q, was, configured); err != nil {
		return nil, nil, err
	}
	if q.Delete {
		next, err := c.remove(was, configured, q.Endpoint)
		return next, nil, err
	}
	r, err := c.newRequest(q.Service, was, configured)
	if err != nil {
		return nil, nil, err
	}
	body := r.parse(q.Body)
	if body == nil && q.Endpoint == "" && !r.Failed() { // jq prints null for a missing key, which must not remove all checks
		r.Fail(syntax.Place{}, "send the keys of the service, as in the configuration", "it is empty")
	}
	if body.Has("services") {
		r.Fail(body.At, "send only the keys below the name of the service", "it is a whole configuration")
	}
	if err := r.refusal(state.ErrBadService); err != nil {
		return nil, nil, err
	}
	n := treeOf(was)
	if q.Endpoint != "" {
		r.setEndpoint(n.Get("endpoints"), q.Endpoint, cmp.Or(body, &syntax.Node{Kind: syntax.Map}))
	} else {
		if was != nil {
			body.AddMissing([]syntax.Entry{{Key: "endpoints", Value: n.Get("endpoints")}})
		}
		n = body
		r.defaultPublisher(n)
	}
	next, err = r.define(n)
	if err == nil && q.TakeOver {
		err = checkHiddenHosts(&next.Service, in.ConfiguredServices().Service(q.Service))
	}
	if err == nil {
		var conflicts []string
		conflicts, err = checkFamilies(in, next)
		warnings = append(warnings, state.PlainWarnings(conflicts...)...)
	}
	if err == nil && was != nil && q.Endpoint == "" {
		warnings = append(warnings, removalWarnings(was, next)...)
	}
	return next, append(warnings, state.PlainWarnings(sentences(r.Warnings())...)...), err
}

// checkHiddenHosts refuses endpoints that would have no addresses when the file drops its service: the host names of a hidden one are not looked up.
// configured may be nil.
func checkHiddenHosts(hidden, configured *rota.Service) error {
	if configured == nil {
		return nil
	}
	known := configured.HostNames()
	for _, e := range hidden.ByName {
		if !e.Alias && !slices.Contains(known, e.Name) {
			return fmt.Errorf("%w: endpoint %s is not in the configuration file, so it would have no address at the move: first move the service, then add this endpoint",
				state.ErrBadService, e.Name.Short())
		}
	}
	return nil
}

// defaultPublisher gives a service outside rota's own zones the only publisher that is offered. It is stored, so a further offer does not change it.
func (r *request) defaultPublisher(service *syntax.Node) {
	if _, inside := r.b.zones.holding(r.name); !inside && len(r.c.Offer.Publish) == 1 && service.Kind == syntax.Map {
		service.AddMissing([]syntax.Entry{{Key: "publish", Value: &syntax.Node{Kind: syntax.Scalar, Text: r.c.Offer.Publish[0], Quoted: true}}})
	}
}

// removalWarnings names the endpoints that a new definition lacks, because somebody else may have added them.
func removalWarnings(was, next *state.Added) []state.Warning {
	kept := map[string]bool{}
	for _, e := range next.Endpoints {
		kept[e.Key] = true
	}
	var removed []string
	for _, e := range was.Endpoints {
		if !kept[e.Key] {
			removed = append(removed, e.Key)
		}
	}
	if len(removed) == 0 {
		return nil
	}
	text := "this request removes " + humanize.Few(removed, ", ") + " (a request without the key endpoints removes none)"
	return []state.Warning{{Code: state.WarningEndpointsRemoved, Text: text}}
}

// whoseIs refuses a request for something that belongs to the file, that does not exist, or that has another version.
func whoseIs(q state.ServiceRequest, was *state.Added, configured *rota.Service) error {
	what, inFile, version := "service "+q.Service.Short(), configured != nil, was.VersionOf(q.Endpoint)
	if q.Endpoint != "" {
		what = "endpoint " + short(q.Endpoint) + " of " + what
		inFile = inFile && slices.ContainsFunc(slices.Concat(configured.Endpoints, configured.ByName), func(e rota.Endpoint) bool {
			return e.Key() == q.Endpoint || e.Address.String() == q.Endpoint
		})
	}
	deletesCopy := q.Delete && version != 0 && (q.Endpoint != "" || !was.OnlyEndpoints())
	switch {
	case inFile && !q.Delete && q.Endpoint == "":
		return fmt.Errorf("%s is in the configuration file, so %w: edit the file, add other endpoints, or move it to the API with take_over (--take-over)", what, state.ErrNameTaken)
	case inFile && !deletesCopy:
		return fmt.Errorf("%s is in the configuration file, so %w: edit the file, or add other endpoints", what, state.ErrNameTaken)
	case isHidden(was, configured) && !q.Delete && q.Endpoint != "":
		return fmt.Errorf("the configuration file has taken or dropped service %s, so %w: first delete the service by the API", q.Service.Short(), state.ErrNameTaken)
	case was == nil && configured == nil && q.Endpoint != "":
		return fmt.Errorf("service %s is not in the configuration file, and %w", q.Service.Short(), state.ErrNotAdded)
	case q.If != nil && !q.If(version):
		if version == 0 {
			return fmt.Errorf("%s does not exist, so %w", what, state.ErrPrecondition)
		}
		return fmt.Errorf("%s already exists, and %w: read it again, and send its ETag as If-Match", what, state.ErrPrecondition)
	case q.Delete && version == 0:
		return fmt.Errorf("%s: %w", what, state.ErrNotAdded)
	}
	return nil
}

// isHidden reports whether the file has taken or dropped the name since a request.
func isHidden(a *state.Added, configured *rota.Service) bool {
	return a != nil && a.OnlyEndpoints() != (configured != nil)
}

// setEndpoint puts an endpoint into the list of the stored ones.
func (r *request) setEndpoint(all *syntax.Node, key string, e *syntax.Node) {
	if e.Kind == syntax.Map && !e.Has("alias") {
		e.AddMissing([]syntax.Entry{{Key: "address", Value: &syntax.Node{Kind: syntax.Scalar, Text: key, Quoted: true}}})
	}
	if got := r.keyOf(e); got != key {
		r.Fail(e.At, "write the address only in the path, and a host name in ASCII", "the request is for endpoint %s, but it defines %q", short(key), short(got))
	}
	if i := slices.IndexFunc(all.Items, func(n *syntax.Node) bool { return r.keyOf(n) == key }); i >= 0 {
		all.Items[i] = e
	} else {
		all.Items = append(all.Items, e)
	}
}

// keyOf returns rota.Endpoint.Key of an endpoint as it is written.
func (r *request) keyOf(n *syntax.Node) string {
	if strings.Contains(n.Text, "://") {
		n = (&scope{input: r.input, what: "endpoint"}).hostOfURL(n)
	}
	return state.EndpointKey(asciiHost(textOr(cmp.Or(n.Get("address"), n.Get("alias"), n), "")))
}

// remove deletes an endpoint, or with "" all. It also works for what the file hides or no longer allows.
func (c *Config) remove(was *state.Added, configured *rota.Service, key string) (*state.Added, error) {
	name := was.Service.Name
	switch last := len(was.Endpoints) == 1; {
	case key == "" || last && was.OnlyEndpoints():
		return &state.Added{Service: rota.Service{Name: name}}, nil
	case last:
		return nil, fmt.Errorf("%w: %s is the last endpoint of %s: first add another one, or delete the service", state.ErrBadService, key, name.Short())
	}
	less, is := *was, func(e rota.Endpoint) bool { return e.Key() == key }
	less.Stamp, less.Endpoints = state.Stamp{}, slices.DeleteFunc(slices.Clone(was.Endpoints), func(e state.AddedEndpoint) bool { return e.Key == key })
	less.Service.Endpoints, less.Service.ByName = slices.DeleteFunc(slices.Clone(was.Service.Endpoints), is), slices.DeleteFunc(slices.Clone(was.Service.ByName), is)
	next, err := c.Rebuild(&less, configured)
	if err != nil {
		if _, before := c.Rebuild(was, configured); before == nil {
			return nil, err
		}
	}
	return next, nil
}

// Rebuild builds what was added with this configuration, and returns a itself if that changes nothing. configured is the service of the file with this name,
// or nil. With an error, it returns what has to stay in force.
func (c *Config) Rebuild(a *state.Added, configured *rota.Service) (next *state.Added, err error) {
	if isHidden(a, configured) {
		return a, nil
	}
	r, err := c.newRequest(a.Service.Name, a, configured)
	if err == nil {
		next, err = r.define(treeOf(a))
	}
	if err != nil {
		next = &state.Added{Service: c.withoutWithdrawn(asConfigured(&a.Service)), Definition: a.Definition}
	}
	if a.Has(&next.Service) && a.Size == next.Size {
		return a, err
	}
	return next, err
}

// asConfigured returns a service without the addresses of its host names.
func asConfigured(v *rota.Service) rota.Service {
	return state.ConfiguredSpec(rota.Spec{Services: []rota.Service{*v}}).Services[0]
}

// request builds what was added to one name, with the builders of the file.
type request struct {
	*input
	parser     *syntax.Parser
	c          *Config
	b          *serviceBuilder
	name       rota.Name
	was        *state.Added  // nil: nothing yet
	configured *rota.Service // nil: the file does not have the name
}

// requestFile is what messages call the text of a request.
const requestFile = "request"

func (c *Config) newRequest(name rota.Name, was *state.Added, configured *rota.Service) (*request, error) {
	if c.Offer == nil {
		return nil, fmt.Errorf("%w: add `discover: [{type: api}]` to the configuration file", state.ErrNotOffered)
	}
	if _, err := parseHost(name.String()); err != nil {
		return nil, fmt.Errorf("%w: %v", state.ErrBadService, err)
	}
	file := &c.Offer.builder
	in := newInput(Options{
		Publishers: file.o.Publishers, Receivers: file.o.Receivers, HostName: c.Node.Name, NoSecrets: true, Runs: true,
		Env: func(string) (string, bool) { return "", false },
	})
	in.MaxErrors = maxSuggested // a refusal names no more, and the hint for an unknown key searches the whole format
	return &request{in, in.newParser(syntax.Options{}), c, file.with(in), name, was, configured}, nil
}

// parse reads the body of a request. It returns nil after a problem, and for a body without a value.
func (r *request) parse(body []byte) *syntax.Node {
	if len(body) > state.MaxAddedText {
		r.Fail(syntax.Place{}, "", "the request has more than %d KiB", state.MaxAddedText>>10)
		return nil
	}
	src, ok := r.CheckText(requestFile, strings.TrimPrefix(string(body), "\ufeff"), source.MaxSize)
	if !ok || src.IsEmpty() || strings.TrimSpace(src.Text) == "null" {
		return nil
	}
	n := r.parser.Parse(src)
	if r.parser.Expansion() > state.MaxAddedText {
		r.Fail(syntax.Place{}, "", "the aliases of the request bring more than %d KiB", state.MaxAddedText>>10)
	}
	if n != nil && json.Valid(body) { // in YAML, a key without a value is mostly a wrong indentation
		dropNulls(n)
	}
	return n
}

// dropNulls removes the keys that programs write for what is not set. In the rules of a check's json, null is a value.
func dropNulls(n *syntax.Node) {
	n.Entries = slices.DeleteFunc(n.Entries, func(e syntax.Entry) bool { return e.Value.Kind == syntax.Null })
	for _, e := range n.Entries {
		if e.Key != "json" {
			dropNulls(e.Value)
		}
	}
	for _, item := range n.Items {
		dropNulls(item)
	}
}

// sentences describes the first problems. It shows nothing of the configuration file.
func sentences(problems []syntax.Problem) (out []string) {
	for _, p := range problems[:min(len(problems), maxSuggested)] {
		if p.File != requestFile {
			p.File, p.Line = "", 0
		}
		out = append(out, strings.TrimPrefix(p.Error(), ": "))
	}
	return out
}

// refusal returns the problems so far as an error of this kind, or nil.
func (r *request) refusal(kind error) error {
	if !r.Failed() {
		return nil
	}
	return fmt.Errorf("%w: %s", kind, strings.Join(sentences(r.Errors()), "; "))
}

// define checks and builds a service. For one of the file, n has only endpoints.
func (r *request) define(n *syntax.Node) (*state.Added, error) {
	if written(n.Get("endpoints")) > state.MaxAddedEndpoints {
		return nil, fmt.Errorf("%w: the API adds at most %d endpoints to a service", state.ErrAddedLimit, state.MaxAddedEndpoints)
	}
	service().check(&examiner{input: r.input, checks: r.b.checks.format}, n, fmt.Sprintf("service %q", r.name.Short()))
	if err := r.refusal(state.ErrBadService); err != nil {
		return nil, err
	}
	r.allowService(n)
	if err := r.refusal(state.ErrNotOffered); err != nil {
		return nil, err
	}
	a := &state.Added{Definition: r.definition(n)}
	if r.configured != nil {
		r.inherit(n)
	}
	v := r.b.service(r.name, syntax.Entry{Value: n}, true)
	if !r.Failed() {
		r.crossCheck(&v)
	}
	if err := r.refusal(state.ErrBadService); err != nil {
		return nil, err
	}
	if a.Service = v; r.configured != nil {
		own := func(all, ofFile []rota.Endpoint) []rota.Endpoint {
			return append([]rota.Endpoint(nil), all[len(ofFile):]...)
		}
		a.Service = rota.Service{Name: r.name, Endpoints: own(v.Endpoints, r.b.base.Endpoints), ByName: own(v.ByName, r.b.base.ByName)}
	}
	for _, u := range r.b.inherited {
		if r.c.isPrivate(u.Check) || r.isPrivateName(u.Check.Name) {
			r.needsOffer(syntax.Place{}, u.Check.Name)
		}
	}
	for _, e := range slices.Concat(a.Service.Endpoints, a.Service.ByName) {
		if why := r.c.Offer.whyNotAt(&e); why != "" {
			r.Fail(syntax.Place{}, "see networks in the discover block of type api", "%s", why)
		}
		built, _ := json.Marshal(e) // an error shows when the event is written
		if a.Size += len(built); a.Size > state.MaxAddedSize {
			return nil, fmt.Errorf("%w: with the checks of each endpoint, the service takes more than %d MiB: split it", state.ErrAddedLimit, state.MaxAddedSize>>20)
		}
	}
	return a, r.refusal(state.ErrNotOffered)
}

// definition returns the texts of a service. What is written as before keeps its stamp.
func (r *request) definition(n *syntax.Node) (d state.Definition) {
	was := cmp.Or(r.was, &state.Added{})
	if r.configured == nil {
		keys := slices.DeleteFunc(slices.Clone(n.Entries), func(e syntax.Entry) bool { return e.Key == "endpoints" })
		d.Settings = (&syntax.Node{Kind: syntax.Map, Entries: keys}).JSON()
	}
	d.Size = 2 * len(d.Settings) // as text, and built
	stamps := map[string]state.Stamp{}
	for _, e := range was.Endpoints {
		stamps[e.Text] = e.Stamp
	}
	for _, e := range elements(n.Get("endpoints")) {
		if address := e.Get("address"); address != nil && len(e.Entries) == 1 { // both forms are the same endpoint
			e = address
		}
		text := e.JSON()
		d.Endpoints, d.Size = append(d.Endpoints, state.AddedEndpoint{Key: r.keyOf(e), Text: text, Stamp: stamps[text]}), d.Size+len(text)
	}
	if d.Settings == was.Settings && slices.Equal(d.Endpoints, was.Endpoints) {
		d.Stamp = was.Stamp
	}
	return d
}

// inherit prepares the building of endpoints for a service of the file, so that the rules see all its settings and endpoints.
func (r *request) inherit(n *syntax.Node) {
	v := asConfigured(r.configured)
	settings := r.parser.FromYAML(nil, (*yaml.Node)(mapOf().write(serviceKeys, &v)))
	n.AddMissing(slices.DeleteFunc(settings.Entries, func(e syntax.Entry) bool { return e.Key == "safety" }))
	v.Endpoints, v.ByName, v.Publish, v.Records = slices.Clip(v.Endpoints), slices.Clip(v.ByName), nil, nil
	r.b.base = v

	all := slices.Concat(v.Endpoints, v.ByName)
	inherits := func(e *syntax.Node) bool {
		return !e.Has("check") && !e.Has("checks") && !strings.Contains(e.Text, "://")
	}
	if len(all) == 0 || !slices.ContainsFunc(elements(n.Get("endpoints")), inherits) {
		return
	}
	r.b.inherited = all[0].Checks
	same := func(a, b rota.Use) bool { return a == b || a.SameSettings(b) && a.Check.Key() == b.Check.Key() }
	if slices.ContainsFunc(all, func(e rota.Endpoint) bool {
		return e.MonitorName != "" || !slices.EqualFunc(e.Checks, r.b.inherited, same)
	}) {
		r.Fail(syntax.Place{}, "give the added endpoint its own check", "the endpoints of service %q have different checks", r.name.Short())
	}
}

// crossCheck checks one service against zones and publishers. state.Catalog.CheckAdded checks it against other services.
func (r *request) crossCheck(v *rota.Service) {
	one, err := state.ListOf([]rota.Service{*v})
	if err != nil {
		r.Fail(syntax.Place{}, "", "%v", err)
		return
	}
	x := &crossChecker{
		Report: r.Report, c: &Config{Services: one, Publishers: r.c.Publishers, Ownership: r.c.Ownership}, zones: r.b.zones, kinds: r.o.Publishers,
		placeOf: func(n rota.Name) (syntax.Place, bool) { return syntax.Place{}, n == v.Name },
	}
	x.fallbacks()
	x.srvNames()
	x.answers()
	if r.c.Ownership.Registry == RegistryTXT {
		x.registryNames()
	}
	name, _ := r.b.zones.holding(v.Name)
	i := slices.IndexFunc(r.c.Offer.zones, func(z *zone) bool { return z.Name == name })
	if i < 0 {
		return
	}
	z, records := r.c.Offer.zones[i], r.c.Offer.records[name]
	if z.DNSSEC != nil {
		x.publishedElsewhere(z, records)
	}
	if !answeredIn(v, name) {
		return
	}
	x.collide(z, v, records)
	x.collideDerived(z, v, records)
	x.aliasTargets(r.c.Offer.zones, r.c.Offer.records)
	if z.Transfer != nil {
		x.transferred(z)
	}
	if v.TTL < z.Minimum {
		x.Warn(syntax.Place{}, "lower soa.minimum in the configuration file", "zone %s: \"no such name\" is kept for %ds, which is longer than this TTL", name.Short(), z.Minimum)
	}
}

// treeOf returns a definition as a service of the configuration. a may be nil.
func treeOf(a *state.Added) *syntax.Node {
	n, endpoints := &syntax.Node{Kind: syntax.Map}, &syntax.Node{Kind: syntax.List}
	if a != nil {
		n = syntax.FromJSON(a.Settings)
		for _, e := range a.Endpoints {
			endpoints.Items = append(endpoints.Items, syntax.FromJSON(e.Text))
		}
	}
	n.AddMissing([]syntax.Entry{{Key: "endpoints", Value: endpoints}})
	return n
}

// DefinitionOf returns a service, or one of its endpoints, as requests have written it. What looks like a secret is hidden.
func DefinitionOf(a *state.Added, endpoint string) json.RawMessage {
	var n *syntax.Node
	if e := a.Endpoint(endpoint); e != nil {
		if n = syntax.FromJSON(e.Text); n.Kind == syntax.Scalar && !strings.Contains(n.Text, "://") { // clients expect a map, with or without further keys
			n = &syntax.Node{Kind: syntax.Map, Entries: []syntax.Entry{{Key: "address", Value: n}}}
		}
	} else {
		n = treeOf(a)
	}
	n.Walk(func(n *syntax.Node) {
		if strings.Contains(n.Text, "://") {
			n.Text = text.Hide(n.Text)
		}
		for _, c := range slices.Concat(elements(n.Get("check")), elements(n.Get("checks"))) {
			for _, e := range c.Entries {
				if e.Key == "path" {
					e.Value.Text = text.HidePath(e.Value.Text)
				} else if (e.Key == "data" || e.Key == "send") && tells(e.Value.Text) {
					e.Value.Text = hidden
				}
			}
			for _, h := range anyKey.entries(c.Get("header")) {
				h.Value.Text = text.HideHeader(h.Key, h.Value.Text)
			}
		}
	})
	return json.RawMessage(n.JSON())
}
