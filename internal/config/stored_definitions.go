package config

import (
	"fmt"

	"github.com/rota-dns/rota/internal/rota/state"
)

// checkStoredDefinition refuses a request that needs the definition of a service which the stored data lacks. A
// downgrade to an early release kept the services of the API as those of a source, without their definitions.
func checkStoredDefinition(in *state.Catalog, q state.ServiceRequest) error {
	isDefined := in.Added().Named(q.Service) != nil || in.ConfiguredServices().Has(q.Service)
	needsDefinition := q.Delete || q.Endpoint != ""
	if isDefined || !needsDefinition || in.SourceOf(q.Service) != state.AddedSource {
		return nil
	}
	const text = "an older node has dropped the definition of %s, so %w: first PUT the whole service again"
	return fmt.Errorf(text, q.Service.Short(), state.ErrNameTaken)
}
