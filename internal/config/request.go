package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Change returns what a name has after a request: without endpoints if nothing is left, and without stamps where something has changed. It reads no file
// and no variable.
func (c *Config) Change(in *state.Catalog, q state.ServiceRequest) (next *state.Added, warnings []state.Warning, err error) {
	was, configured := in.Added().Named(q.Service), in.ConfiguredServices().Service(q.Service)
	q.Endpoint = state.EndpointKey(q.Endpoint)
	if was == nil && configured == nil && in.SourceOf(q.Service) == state.AddedSource && (q.Delete || q.Endpoint != "") {
		return nil, nil, fmt.Errorf("an older node has dropped the definition of %s, so %w: first PUT the whole service again", q.Service.Short(), state.ErrNameTaken)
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
	// Older Terraform providers search for the first three words.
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

var errNeedsNewerNodes = errors.New("it has keys that an older node does not know: remove them, or upgrade all nodes")

// RebuildForAllNodes is Rebuild without the keys that a downgrade has removed. They also leave the text, because the older version would refuse it.
// A definition that still needs a newer format stays as it is, with an error. A check must not lose only its monitor: it would ask the endpoint.
func (c *Config) RebuildForAllNodes(st *state.State, a *state.Added) (*state.Added, error) {
	known := withoutKeys(a, st.Revision().UnknownServiceKeys())
	if !feature.StrictFailback.In(st.Format()) {
		known = withManualFailback(known)
	}
	next, err := c.Rebuild(known, st.Catalog().ConfiguredServices().Service(a.Service.Name))
	if e := (state.Event{Added: []state.AddedChange{{Added: *next}}}); e.Format() > st.Format() {
		return a, cmp.Or(err, errNeedsNewerNodes)
	}
	return next, err
}

// withoutKeys returns a itself if its settings have none of the keys.
func withoutKeys(a *state.Added, paths []string) *state.Added {
	for _, path := range paths {
		if n := syntax.FromJSON(a.Settings); removeKey(n, path) {
			a = new(*a)
			a.Settings, a.Stamp = n.JSON(), state.Stamp{}
		}
	}
	return a
}

// withManualFailback replaces failback: strict in the settings, as a downgrade has done in the service.
func withManualFailback(a *state.Added) *state.Added {
	n := syntax.FromJSON(a.Settings)
	failback := n.Get("policy").Get("failback")
	if failback == nil || failback.Text != string(rota.FailbackStrict) {
		return a
	}
	failback.Text = string(rota.FailbackManual)
	a = new(*a)
	a.Settings, a.Stamp = n.JSON(), state.Stamp{}
	return a
}

// removeKey reports whether the key was there. n may be nil.
func removeKey(n *syntax.Node, path string) bool {
	key, rest, deeper := strings.Cut(path, ".")
	if deeper {
		return removeKey(n.Get(key), rest)
	}
	had := n.Has(key)
	if had {
		n.Entries = slices.DeleteFunc(n.Entries, func(e syntax.Entry) bool { return e.Key == key })
	}
	return had
}

// asConfigured returns a service without the addresses of its host names.
func asConfigured(v *rota.Service) rota.Service {
	return state.ConfiguredSpec(rota.Spec{Services: []rota.Service{*v}}).Services[0]
}
