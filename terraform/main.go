// Command terraform-provider-rota is the provider for Terraform and OpenTofu. It manages services and endpoints by rota's API, and leaves all rules about them to rota.
// It is a module of its own, so that rota does not depend on the plugin framework. See DESIGN.md.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
)

//go:generate go run ./generate ../config/rota.schema.json keys.go docs/resources

// source is the provider's name in required_providers. Its host is no registry, so nobody else can publish a provider under this name.
const source = "rota.invalid/rota-dns/rota"

func main() {
	err := providerserver.Serve(context.Background(), func() provider.Provider { return rotaProvider{} }, providerserver.ServeOpts{Address: source})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
