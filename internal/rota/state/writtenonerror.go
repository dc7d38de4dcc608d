package state

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// EventForWrittenOnError returns the event that puts a configuration in force if it is in force as earlier releases read it, without
// rota.ExpectAllRules. Otherwise it is nil.
func (r Revision) EventForWrittenOnError(rest rota.Spec, services ServiceList) (*Event, error) {
	earlier, err := configuration{spec: rest, configured: services.list}.edit(func(v *rota.Service) bool {
		return specHas(&rota.Spec{Services: []rota.Service{*v}}, expectsAllRules)
	}, func(v *rota.Service) {
		v.Endpoints, v.ByName = withoutExpectAllRules(v.Endpoints...), withoutExpectAllRules(v.ByName...)
	})
	if err != nil {
		return nil, err
	}
	earlier.spec.Registers = slices.Clone(rest.Registers)
	for i, t := range rest.Registers {
		earlier.spec.Registers[i].Endpoint = withoutExpectAllRules(t.Endpoint)[0]
	}
	if same, err := r.HasInForce(rest, services); same || err != nil {
		return nil, err
	}
	if same, err := r.HasInForce(earlier.spec, ServiceList{earlier.configured}); !same {
		return nil, err
	}
	return r.editEvent(rest, services)
}

func expectsAllRules(c *rota.Check) bool {
	return c.Kind == rota.KindNodeExporter && c.Expect == rota.ExpectAllRules
}

func withoutExpectAllRules(endpoints ...rota.Endpoint) []rota.Endpoint {
	out := slices.Clone(endpoints)
	for i := range out {
		out[i].Checks = slices.Clone(out[i].Checks)
		for j, u := range out[i].Checks {
			if c := *u.Check; expectsAllRules(&c) {
				c.Expect, out[i].Checks[j].Check = "", &c
			}
		}
	}
	return out
}
