package rota

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/util/addrlist"
)

// Service is a domain name with the endpoints that may be in its answer.
type Service struct {
	Name      Name              `json:"name"`
	TTL       uint32            `json:"ttl"` // seconds, 0 to 2^31-1 (RFC 2181 §8)
	Endpoints []Endpoint        `json:"endpoints"`
	Publish   []string          `json:"publish,omitempty"` // publishers by name; Embedded is rota's own name server
	Zone      Name              `json:"zone,omitempty"`    // empty: found by the publisher
	Safety    Safety            `json:"safety"`
	Policy    Policy            `json:"policy"`
	Labels    map[string]string `json:"labels,omitempty"`

	Records *DerivedRecords `json:"records,omitempty"` // nil: none

	// SameAs is another service with the same endpoints. Its overrides count for this service, too, and this one has none of its own.
	SameAs Name `json:"same_as,omitempty"`

	// Namespace is the Kubernetes namespace that asks for the name; empty: none does.
	Namespace string `json:"namespace,omitempty"`

	// Shared allows one service with the endpoints of all that ask for the name and have Shared, too.
	Shared bool `json:"shared,omitempty"`

	// RemovalDelay is how long an endpoint stays after it was drained. The status of a Kubernetes Service needs an address for as long as clients have it
	// from a DNS name.
	RemovalDelay time.Duration `json:"removal_delay_ns,omitempty"`

	// ByName has the endpoints that are configured by host name, without Address. In a State, Endpoints has one for each address of the names.
	ByName []Endpoint `json:"by_name,omitempty"`

	// Disabled keeps the answer: neither verdicts nor time change it, and its targets are probed at the slow interval. Overrides and changes
	// of its endpoints in the configuration still count.
	Disabled bool `json:"disabled,omitempty"`

	// AcceptRisks lists the conditions of a failover whose risks are not reported. It never changes an answer.
	AcceptRisks []FailoverCondition `json:"accept_risks,omitempty"`
}

// Embedded is the publisher name of rota's own name server.
const Embedded = "dns"

// MaxEndpoints is how many endpoints a configuration or files with targets may give to one service. Each verdict selects among all of them again.
const MaxEndpoints = 20_000

// IndexedService is a service of which many endpoints are looked up.
type IndexedService struct {
	*Service
	ByAddress addrlist.Index[Endpoint]
}

// Indexed returns the service with an index of its endpoints.
func (v *Service) Indexed() *IndexedService {
	return &IndexedService{v, addrlist.NewIndex(v.Endpoints, func(e *Endpoint) netip.Addr { return e.Address })}
}

// HasAliases reports whether clients may get an endpoint of the service as a CNAME.
func (v *Service) HasAliases() bool { return slices.ContainsFunc(v.ByName, IsAlias) }

// HasFlattened reports whether clients get the addresses of the service's aliases.
func (v *Service) HasFlattened() bool {
	return slices.ContainsFunc(v.ByName, func(e Endpoint) bool { return e.Flattened })
}

// PublishesElsewhere reports whether the service is published in other name servers than rota's own.
func (v *Service) PublishesElsewhere() bool {
	return slices.ContainsFunc(v.Publish, func(p string) bool { return p != Embedded })
}

// Endpoint returns the endpoint with an address, or nil.
func (v *Service) Endpoint(a netip.Addr) *Endpoint {
	return v.Indexed().ByAddress.Find(a)
}

// IsBalanced reports whether the weights of the service follow the load.
func (v *Service) IsBalanced() bool { return v.Policy.Balance != "" }

// HasSpill reports whether a full site passes some of its clients to other sites.
func (v *Service) HasSpill() bool { return v.IsPlaced() && v.Policy.SpillAbove > 0 }

// IsPlaced reports whether the answer depends on the place of the client.
func (v *Service) IsPlaced() bool { return v.Policy.Place == PlaceNearest }

// HasHostNames reports whether a service has endpoints or monitors that are configured by host name.
func (v *Service) HasHostNames() bool {
	return len(v.ByName) > 0 || slices.ContainsFunc(v.Endpoints, func(e Endpoint) bool { return e.HasMonitorNames() })
}

// HostNames returns the names that must be looked up for the service, sorted.
func (v *Service) HostNames() (out []Name) {
	if !v.HasHostNames() {
		return nil
	}
	for u := range v.HostUses() {
		out = append(out, u.Host)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// SharesWith reports whether two services with the same name, which sources have found, become one.
func (v *Service) SharesWith(o *Service) bool {
	return v.Shared && o.Shared && v.Namespace == o.Namespace
}

// Contradictions returns the errors with which no decision is possible.
func (v *Service) Contradictions() []error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("service %s: "+format, append([]any{v.Name.Short()}, args...)...))
	}
	if n, err := ParseName(string(v.Name)); err != nil {
		errs = append(errs, fmt.Errorf("service: %w", err))
	} else if n != v.Name {
		bad("its name is not in canonical form, which is %s", n)
	}
	if v.TTL > maxTTL {
		bad("TTL %d is above %d", v.TTL, maxTTL)
	}
	if f := v.Safety.FailOpenBelow; !(f >= 0 && f <= 1) {
		bad("fail_open_below %v: want a share from 0 to 1", f)
	}
	if m := v.Safety.MaxChange; !(m.Share >= 0 && m.Share <= 1) {
		bad("max_change of %v: want a share from 0 to 1", m.Share)
	} else if m.Per <= 0 || m.Per > MaxChangePer || m.MinRecords < 0 {
		bad("max_change per %v from %d records: want a time above 0 and up to %v, and no negative count", m.Per, m.MinRecords, MaxChangePer)
	}
	if v.Safety.MaxSites < 0 {
		bad("max_sites %d is negative", v.Safety.MaxSites)
	}
	if d := v.Policy.SlowStart; d != 0 && (d < MinSlowStart || d > MaxSlowStart) {
		bad("slow_start %v: want 0, or %v to %v", d, MinSlowStart, MaxSlowStart)
	}
	if f := v.Policy.Failback; f != FailbackAutomatic && f != FailbackManual && f != FailbackStrict {
		bad("failback %q: want manual, strict, or nothing", f)
	}
	if v.Policy.Failback.IsStrict() && v.IsPlaced() {
		bad("failback strict cannot be combined with place")
	}
	if w := v.Policy.WithoutLeader; w != "" && w != WithoutLeaderFailover && w != WithoutLeaderKeep {
		bad("without_leader %q: want failover or keep", w)
	}
	if v.Policy.ExpectUp < 0 {
		bad("expect_up %d is negative", v.Policy.ExpectUp)
	}
	switch v.Safety.OnAllDown {
	case OnAllDownKeep, OnAllDownWrittenKeep, OnAllDownAll, OnAllDownNone:
	case OnAllDownFallback:
		// Without a name, the fallback would be an empty answer.
		if fb := v.Safety.Fallback; fb == "" || fb == v.Name {
			bad("on_all_down is fallback: want a fallback with another name than the service")
		}
	default:
		bad("on_all_down %q: want keep, all, fallback or none", v.Safety.OnAllDown)
	}
	return errs
}

// maxTTL is the largest TTL in seconds (RFC 2181 §8).
const maxTTL = 1<<31 - 1

// Unresolved reports whether the endpoints of a service are configured by host names that were never resolved. v may be nil.
func (v *Service) Unresolved() bool { return v != nil && len(v.Endpoints) == 0 && len(v.ByName) > 0 }
