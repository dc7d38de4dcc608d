package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
)

func newSchemaCommand(ui *console) *cobra.Command {
	var tests bool
	c := &cobra.Command{
		Use: "schema", Short: "Print the JSON Schema of the configuration", Args: cobra.NoArgs,
		Long: "Print the JSON Schema of the configuration, for editors: # yaml-language-server: $schema=rota.schema.json",
		RunE: func(*cobra.Command, []string) error {
			schema := config.Schema(build.WithKinds(config.Options{}))
			if tests {
				schema = config.TestsSchema()
			}
			_, err := ui.out.Write(schema)
			return err
		},
	}
	c.Flags().BoolVar(&tests, "tests", false, "print the schema of the test files that rota test reads")
	return c
}

func newOpenapiCommand(ui *console, version string) *cobra.Command {
	return &cobra.Command{
		Use: "openapi", Short: "Print the API's OpenAPI 3.1 document", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			b, err := api.OpenAPI(version, build.DefinitionSchemas)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(ui.out, "%s\n", b)
			return err
		},
	}
}
