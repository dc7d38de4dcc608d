package discover

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Parse has the parsers of what files say.
type Parse struct {
	Target  func(string) (e rota.Endpoint, port uint16, err error) // an address or a host name, with its port if it has one
	Service func(string) (rota.Name, error)                        // the name of a service
}

// member is an endpoint with its service.
type member struct {
	service rota.Name
	rota.Endpoint
}

// Faults says what is wrong with the targets of a source.
type Faults struct {
	Troubles []string // files that are not used, and endpoints that stay although no file names them
	LeftOut  []string // a line for each file with targets that cannot be used
}

// All returns all lines.
func (f Faults) All() []string { return slices.Concat(f.Troubles, f.LeftOut) }

// Services returns the services that the targets of files make, sorted by name, and what is wrong. before are those that the source has in the state.
//
// If a file is missing, has an error or has only unusable targets, what it named last stays. So does the endpoint of a target that becomes unusable. A
// service that no file names any more keeps its last endpoints. Only a changed configuration can end a service: if it gives the endpoints to another one, or
// names other files and these have targets.
func Services(from *rota.FileSource, files []rota.TargetFile, parse Parse, before []rota.Service) ([]rota.Service, Faults) {
	m := maker{from: from, parse: parse, targets: map[rota.Name]int{}, added: map[endpointKey]bool{}, unusable: map[targetKey]bool{}}
	named, troubles := map[string][]member{}, map[string]string{}
	blank, partly, usable := map[string]bool{}, map[string]bool{}, false
	for _, f := range files {
		if f.Trouble != "" {
			troubles[f.Path], blank[f.Path] = f.Trouble, f.Blank
			continue
		}
		members, leftOut, err := m.members(f)
		switch {
		case err != nil:
			troubles[f.Path] = err.Error()
		case leftOut != "":
			troubles[f.Path], partly[f.Path] = leftOut, true
		}
		if len(members) > 0 || len(f.Targets) == 0 {
			named[f.Path] = members
		}
		usable = usable || len(members) > 0
	}
	before = state.ConfiguredSpec(rota.Spec{Services: before}).Services
	ended := func(e rota.Endpoint) bool { return usable && !from.Reads(e.Labels[from.PathLabel()]) }
	stay := map[string][]member{}
	for _, v := range before {
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			file := e.Labels[from.PathLabel()]
			if _, read := named[file]; !read && !ended(e) || m.unusable[targetKey{file, e.Labels[rota.TargetLabel]}] {
				stay[file] = append(stay[file], m.again(v.Name, e))
			}
		}
	}
	services := map[rota.Name]*rota.Service{}
	for _, file := range slices.Sorted(maps.Keys(stay)) {
		switch {
		case troubles[file] != "":
		case !from.Reads(file):
			troubles[file] = file + ": is not in the block any more, but nothing there names a target yet"
		default:
			troubles[file] = file + ": there is no such file any more: put it back, or write another name in the block"
		}
		named[file] = append(stay[file], named[file]...)
	}
	for _, file := range slices.Sorted(maps.Keys(named)) {
		for _, e := range named[file] {
			m.add(services, e)
		}
	}
	var out Faults
	for _, file := range slices.Sorted(maps.Keys(troubles)) {
		text := troubles[file]
		if n := len(stay[file]); n > 0 {
			text += fmt.Sprintf("; %s from it %s", humanize.Count(n, "endpoint"), map[bool]string{true: "stays", false: "stay"}[n == 1])
		} else if blank[file] {
			continue
		}
		if partly[file] && usable {
			out.LeftOut = append(out.LeftOut, text)
		} else {
			out.Troubles = append(out.Troubles, text)
		}
	}
	for _, v := range before {
		if services[v.Name] != nil {
			continue
		}
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			if again := m.again(v.Name, e); again.service == v.Name && !ended(e) {
				m.add(services, again)
			}
		}
		if services[v.Name] != nil {
			out.Troubles = append(out.Troubles,
				fmt.Sprintf("no file names an endpoint of %s any more, so its last ones stay until one does, or until the block has another name", v.Name.Short()))
		}
	}
	all := make([]rota.Service, 0, len(services))
	for _, n := range slices.Sorted(maps.Keys(services)) {
		all = append(all, *services[n])
	}
	return all, out
}

// maker makes endpoints of targets.
type maker struct {
	from   *rota.FileSource
	parse  Parse
	checks rota.CheckSet

	targets  map[rota.Name]int // by service, of the files that are used
	added    map[endpointKey]bool
	unusable map[targetKey]bool
}

type targetKey struct{ file, target string }

type endpointKey struct {
	service, host rota.Name
	address       netip.Addr
}

// members returns the endpoints that a file names. leftOut describes the first target that cannot be used. After an error the whole file cannot.
func (m *maker) members(f rota.TargetFile) (out []member, leftOut string, _ error) {
	more := map[rota.Name]int{}
	for _, t := range f.Targets {
		labels := maps.Clone(t.Labels)
		if labels == nil {
			labels = map[string]string{}
		}
		labels[rota.TargetLabel], labels[m.from.PathLabel()] = t.Address, f.Path
		e, err := m.member(labels)
		if err != nil {
			if m.unusable[targetKey{f.Path, t.Address}] = true; leftOut == "" {
				leftOut = fmt.Sprintf("%s: target %q: %v", t.Place, t.Address, err)
			}
			continue
		}
		if more[e.service]++; m.targets[e.service]+more[e.service] > rota.MaxEndpoints {
			return nil, "", fmt.Errorf("%s: service %s gets more than %d targets: spread them over several services", t.Place, e.service.Short(), rota.MaxEndpoints)
		}
		out = append(out, e)
	}
	for service, n := range more {
		m.targets[service] += n
	}
	if leftOut != "" {
		leftOut += fmt.Sprintf("; rota uses %d of %s", len(out), humanize.Count(len(f.Targets), "target"))
	}
	return out, leftOut, nil
}

// again makes an endpoint of the state again, as the configuration wants it. If that cannot be done, it stays as it is.
func (m *maker) again(service rota.Name, e rota.Endpoint) member {
	if made, err := m.member(e.Labels); err == nil {
		return made
	}
	return member{service, e}
}

// member returns the endpoint of a target with these labels.
func (m *maker) member(labels map[string]string) (member, error) {
	text, err := m.from.ServiceFor(labels)
	if err != nil {
		return member{}, err
	}
	name, err := m.parse.Service(text)
	if err != nil {
		return member{}, err
	}
	e, port, err := m.parse.Target(labels[rota.TargetLabel])
	if err == nil && m.from.SRV && e.Name == "" { // as for the addresses of a host name
		err = rota.CheckPublishable(e.Address)
	}
	switch {
	case err != nil:
		return member{}, err
	case e.Name == name:
		return member{}, fmt.Errorf("%s is the service itself", name.Short())
	}
	e.Site, e.Labels = labels["site"], labels
	weight, err1 := number(labels, "weight")
	priority, err2 := number(labels, "priority")
	if err := errors.Join(err1, err2); err != nil {
		return member{}, err
	}
	e.Weight, e.Priority = uint32(weight), priority
	for _, u := range m.from.Endpoint.Checks {
		c := *u.Check.WithHost(rota.NameOfService, name.Short())
		if usual, uses := m.from.Ports[c.Kind]; uses && c.Port == 0 {
			if c.Port = port; port == 0 {
				c.Port = usual
			}
			if c.Port == 0 {
				return member{}, fmt.Errorf("neither it nor its check of type %s has a port", c.Kind)
			}
		}
		if u.Check.Name == u.Check.Describe() {
			c.Name = c.Describe()
		}
		u.Check = m.checks.Share(c)
		e.Checks = append(e.Checks, u)
	}
	if len(e.Checks) == 0 && port != 0 {
		c := rota.Check{Kind: rota.KindTCP, Port: port, Timing: m.from.Timing}
		c.Name = c.Describe()
		e.Checks = []rota.Use{{Check: m.checks.Share(c)}}
	}
	return member{name, e}, nil
}

// number reads a label that means the same as the key of an endpoint. Without the label it is 1.
func number(labels map[string]string, key string) (uint16, error) {
	text := labels[key]
	if text == "" {
		return 1, nil
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, fmt.Errorf("label %s is %q: want a whole number from 0 to 65535", key, text)
	}
	return uint16(n), nil
}

// add adds an endpoint to its service. An address or a host name that the service has already is left out.
func (m *maker) add(services map[rota.Name]*rota.Service, e member) {
	v := services[e.service]
	if v == nil {
		v = new(rota.Service)
		*v = m.from.Service
		v.Name, v.Endpoints, v.ByName = e.service, nil, nil
		services[e.service] = v
	}
	to := &v.Endpoints
	if e.Name != "" {
		to = &v.ByName
	}
	if key := (endpointKey{e.service, e.Name, e.Address}); !m.added[key] {
		m.added[key] = true
		*to = append(*to, e.Endpoint)
	}
}
