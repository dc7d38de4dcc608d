package main

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// configKey is a key of rota's configuration, and an attribute of a resource.
type configKey struct {
	name        string
	required    bool
	description string
}

// kind has what differs between rota_service and rota_endpoint.
type kind struct {
	name, description string
	serviceAttribute  string // has the domain name
	importID          string
	keys              []configKey
	attributes        map[string]schema.Attribute // besides the keys and wait
}

var serviceKind = &kind{
	name:             "service",
	description:      "A domain name with its endpoints and checks.",
	serviceAttribute: "name",
	importID:         "NAME",
	keys:             serviceKeys,
	attributes: map[string]schema.Attribute{
		"name": schema.StringAttribute{Required: true, Description: "The domain name."},
		"take_over": schema.BoolAttribute{
			Optional:    true,
			Description: "Accept a name that rota's configuration file still has. It moves when the file drops it.",
		},
	},
}

var endpointKind = &kind{
	name:             "endpoint",
	description:      "One endpoint of a service that is defined elsewhere.",
	serviceAttribute: "service",
	importID:         "SERVICE/ADDRESS",
	keys:             endpointKeys,
	attributes: map[string]schema.Attribute{
		"service": schema.StringAttribute{Required: true, Description: "The domain name of the service."},
	},
}

// definitionOf reads a resource that is fully known.
func (k *kind) definitionOf(v tftypes.Value) definition {
	attributes := attributesOf(v)
	d := definition{wait: as[string](attributes["wait"]), keys: map[string]any{}}
	d.service = as[string](attributes[k.serviceAttribute])
	if k == endpointKind {
		d.endpoint = endpointOf(attributes)
	} else {
		d.takeOver = as[bool](attributes["take_over"])
	}
	for _, key := range k.keys {
		if x := toJSON(attributes[key.name]); x != nil {
			d.keys[key.name] = x
		}
	}
	return d
}

func endpointOf(attributes map[string]tftypes.Value) string {
	return canonical(cmp.Or(as[string](attributes["address"]), as[string](attributes["alias"])))
}

// canonical returns the same text for all spellings of an address or a domain name.
func canonical(name string) string {
	if address, err := netip.ParseAddr(name); err == nil {
		return address.String()
	}
	return strings.ToLower(strings.TrimRight(name, "."))
}

func sameName(a, b tftypes.Value) bool {
	return a.IsKnown() && b.IsKnown() && canonical(as[string](a)) == canonical(as[string](b))
}
