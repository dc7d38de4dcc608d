package selection

import "strings"

//go:generate go run ../../../tools/enum/main.go

// ServiceState sums up the health of a service in one word.
//
//rota:enum
type ServiceState string

const (
	// ServiceUp means that all endpoints that should be up are up.
	ServiceUp ServiceState = "up"

	// ServiceDegraded means that only some endpoints are up, that a person has overridden some, or that more endpoints
	// are up than expect_up allows.
	ServiceDegraded ServiceState = "degraded"

	// ServiceDown means that no endpoint is up, or that a freeze or a strict failback leaves clients no address that
	// works.
	ServiceDown ServiceState = "down"

	// ServicePanic means that too few endpoints are up, so their health is not believed.
	ServicePanic ServiceState = "panic"

	// ServiceWarmup means that rota waits for the first verdicts.
	ServiceWarmup ServiceState = "warmup"

	// ServiceEmpty means that the service has no endpoint.
	ServiceEmpty ServiceState = "empty"

	// ServiceDisabled means that neither verdicts nor time change the answer of the service.
	ServiceDisabled ServiceState = "disabled"
)

// Emphasized returns the state for a table, in capitals if the service does not follow its checks or has no server.
func (s ServiceState) Emphasized() string {
	switch s {
	case ServiceDown, ServicePanic, ServiceEmpty, ServiceDisabled:
		return strings.ToUpper(string(s))
	}
	return string(s)
}
