package rota

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/util/text"
)

// RegisterTemplate says which names registered hosts get. From the name of a host follow its service, the name of its own record, and its PTR
// records.
type RegisterTemplate struct {
	Name        string         `json:"name"`                  // of the block; hosts must name it if there are several
	HostName    string         `json:"host_name"`             // pattern of host names, as ParseHostPattern reads it
	ServiceName string         `json:"service_name"`          // template of the service's name; empty: no service
	HostRecord  string         `json:"host_record,omitempty"` // template of the name of the host's own record; empty: none
	Reverse     []Reverse      `json:"reverse,omitempty"`     // zones for PTR records; needs a HostRecord
	ExpireAfter time.Duration  `json:"expire_after_ns"`       // after the last renewal, MinLease to MaxLease; 0: never
	Networks    []netip.Prefix `json:"networks,omitempty"`    // that addresses must be in; empty: all addresses that can be published
	Agents      []string       `json:"agents,omitzero"`       // names and patterns of hosts that may register themselves; nil: all

	Service Service `json:"service"` // settings for the services of hosts, without Name and Endpoints; its TTL is used for all records
	// Endpoint has the settings for the endpoints of hosts, without Address and Monitor. If Host or ServerName of a check is the text of
	// ServiceName, it is replaced by the name of the service.
	Endpoint Endpoint `json:"endpoint"`

	HostPublish []string `json:"host_publish,omitempty"` // publishers of the host's own record, as in Service
	HostZone    Name     `json:"host_zone,omitempty"`    // of the host's own record; empty: found by the publisher
}

// TemplateOf returns the template with this name. With an empty name, it returns the only template.
func TemplateOf(all []RegisterTemplate, name string) (*RegisterTemplate, error) {
	var names []string
	for i := range all {
		if all[i].Name == name || name == "" && len(all) == 1 {
			return &all[i], nil
		}
		names = append(names, all[i].Name)
	}
	switch {
	case len(all) == 0:
		return nil, errors.New("nobody can register: the configuration has no `discover: - type: register`")
	case name == "":
		return nil, fmt.Errorf("there are several register blocks, name one: %s", strings.Join(names, " or "))
	}
	return nil, fmt.Errorf("there is no register block %q: want %s", text.CleanReason("%s", name), strings.Join(names, " or "))
}

// Reverse is a zone for PTR records. If an address belongs to several, the most specific one is used.
type Reverse struct {
	Zone    Name     `json:"zone,omitempty"` // below in-addr.arpa or ip6.arpa, also as in RFC 2317; empty: for all addresses, in a zone that the publisher finds
	Publish []string `json:"publish"`        // publishers by name, as in Service
}

// Registration is a registered host. Its names follow from the template.
type Registration struct {
	Template  string       `json:"template"`            // by name
	Host      string       `json:"host"`                // the first label of its name, in lower case
	Addresses []netip.Addr `json:"addresses,omitempty"` // sorted, 1 to MaxAddresses; none to deregister
	At        time.Time    `json:"at,omitzero"`         // when it registered these addresses
	Renewed   time.Time    `json:"renewed,omitzero"`    // when it was last renewed
	Actor     string       `json:"actor,omitempty"`     // who renewed it
}

// Bounds of registrations.
const (
	MaxAddresses  = 16     // of one host
	MaxRegistered = 20_000 // hosts
	MinLease      = time.Minute
	MaxLease      = 366 * 24 * time.Hour
	MaxLeftovers  = 20_000             // RRsets in Publishing.Leftovers, and in Publishing.Unmanaged; the oldest are dropped first
	LeftoverLife  = 7 * 24 * time.Hour // after this time a leftover is dropped, although no publisher removed it: perhaps it never existed
)

// Sorted returns the registration with sorted addresses, without duplicates.
func (r Registration) Sorted() Registration {
	r.Addresses = slices.Compact(slices.SortedFunc(slices.Values(r.Addresses), netip.Addr.Compare))
	return r
}

const maxTemplateName = 128 // bytes

// RegisterErrors returns the errors in the templates.
func (s Spec) RegisterErrors() []error {
	var errs []error
	seen := map[string]bool{}
	for i := range s.Registers {
		t := &s.Registers[i]
		bad := func(format string, args ...any) {
			errs = append(errs, fmt.Errorf("register %q: "+format, append([]any{t.Name}, args...)...))
		}
		if t.Name == "" || len(t.Name) > maxTemplateName || seen[t.Name] {
			bad("want a unique name of 1 to %d bytes", maxTemplateName)
		}
		seen[t.Name] = true
		p, err := ParseHostPattern(t.HostName)
		if err != nil {
			bad("%w", err)
			continue
		}
		if t.ServiceName == "" && t.HostRecord == "" {
			bad("its hosts would have no records: want a service name or a host_record")
		}
		// Check the templates with an invented host.
		sample := HostParts{Host: "h"}
		for _, x := range []struct {
			name string
			part *string
		}{{"id", &sample.ID}, {"service", &sample.Service}, {"env", &sample.Env}} {
			if p.offers(x.name) {
				*x.part = "x"
			}
		}
		for _, template := range []string{t.ServiceName, t.HostRecord} {
			if _, err := fill(template, sample); err != nil && template != "" {
				bad("%w", err)
			}
		}
		if len(t.Reverse) > 0 && t.HostRecord == "" {
			bad("PTR records need the name of a host's own record: want a host_record")
		}
		for _, r := range t.Reverse {
			if r.Zone != "" && !r.Zone.In("in-addr.arpa.") && !r.Zone.In("ip6.arpa.") {
				bad("the reverse zone %s is not under in-addr.arpa or ip6.arpa", r.Zone.Short())
			}
		}
		if t.ExpireAfter != 0 && (t.ExpireAfter < MinLease || t.ExpireAfter > MaxLease) {
			bad("expire_after %v: want %v to %v, or never", t.ExpireAfter, MinLease, MaxLease)
		}
		v := t.Service
		v.Name, v.Endpoints = "service.invalid.", nil
		if v.Safety.MaxChange == (MaxChange{}) {
			v.Safety.MaxChange = DefaultMaxChange()
		}
		for _, err := range v.Contradictions() {
			bad("%w", err)
		}
		if t.Service.Name != "" || len(t.Service.Endpoints) > 0 || t.Endpoint.Address.IsValid() {
			bad("it has the name of a service or the address of an endpoint, which must come from hosts")
		}
	}
	return errs
}

// CheckPublishable returns an error for an address at which other machines cannot reach a host.
func CheckPublishable(a netip.Addr) error {
	switch {
	case !a.IsValid() || a.Is4In6() || a.Zone() != "":
		return fmt.Errorf("address %v cannot be published", a)
	case a.IsUnspecified() || a.IsLoopback() || a.IsMulticast() || a.IsLinkLocalUnicast() || a == broadcast:
		return fmt.Errorf("address %v cannot be reached from other machines: want another one", a)
	}
	return nil
}

var broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// Refuses says why the addresses must not be registered, or returns "".
func (t *RegisterTemplate) Refuses(all []netip.Addr) string {
	for _, a := range all {
		if len(t.Networks) > 0 && !slices.ContainsFunc(t.Networks, func(p netip.Prefix) bool { return p.Contains(a) }) {
			return fmt.Sprintf("address %v is in none of the networks that are allowed for hosts", a)
		}
	}
	return ""
}

// Checks returns the checks for the endpoints of a service. If a check has the template of the service name as its host name, it gets the name
// of this service.
func (t *RegisterTemplate) Checks(service Name) []Use {
	out := slices.Clone(t.Endpoint.Checks)
	for i := range out {
		out[i].Check = out[i].Check.WithHost(t.ServiceName, service.Short())
	}
	return out
}
