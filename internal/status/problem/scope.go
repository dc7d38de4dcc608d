package problem

// Scope says which services a problem affects.
type Scope string

// The scopes.
const (
	ScopeServices  Scope = "services"  // Service or Services
	ScopeZones     Scope = "zones"     // those in Zones; of Publisher if there is one, unless the zones are Bogus
	ScopePublisher Scope = "publisher" // those of Publisher, and if there are Zones, in these and not in ExceptZones
	ScopeAll       Scope = "all"
	ScopeCluster   Scope = "cluster" // none: other nodes or vantages do the work, or the problem harms no name
)
