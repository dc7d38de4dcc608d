package state

import "github.com/rota-dns/rota/internal/rota"

// ValidateSpec returns all contradictions in the spec.
func ValidateSpec(s rota.Spec) error {
	packed, err := noSpec.pack(s, ServiceList{})
	if err != nil {
		return err
	}
	_, err = defineAll(noSpec, packed, nil, nil)
	return err
}

// Validate returns all contradictions in the next configuration, which has these services. It checks only those that differ from the ones in force, which have
// no contradictions.
func (c *Catalog) Validate(rest rota.Spec, services ServiceList) error {
	before := *c
	before.found, before.hosts, before.added = nil, nil, AddedList{} // only the configuration is compared
	_, err := defineAll(&before, configuration{spec: rest, configured: services.list}, nil, nil)
	return err
}
