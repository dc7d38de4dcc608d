package api

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"net/netip"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// AliasNames has the names of aliases by their placeholder addresses, which mean nothing to people.
type AliasNames map[netip.Addr]string

// aliasNames returns the names of those endpoints that have a placeholder.
func aliasNames(st *state.State, ids []rota.EndpointID) AliasNames {
	names := AliasNames{}
	for _, id := range ids {
		if name := st.PlaceholderName(id); name != "" {
			names[id.Address] = name
		}
	}
	return names
}

// Text returns an address for people.
func (names AliasNames) Text(a netip.Addr) string { return cmp.Or(names[a], a.String()) }

// ListedOverride is an override in effect.
type ListedOverride struct {
	rota.Override
	Alias string `json:"alias,omitempty" doc:"The name of the endpoint, if its address is only a placeholder."`
	Gone  bool   `json:"endpoint_gone,omitempty" doc:"The endpoint or its service has been removed, so the override has no effect now."`
}

// UnmarshalJSONFrom replaces the method of the embedded Override, which would drop the other fields.
func (o *ListedOverride) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	object, err := in.ReadValue()
	if err != nil {
		return err
	}
	others := struct {
		Alias *string `json:"alias"`
		Gone  *bool   `json:"endpoint_gone"`
	}{&o.Alias, &o.Gone}
	return errors.Join(json.Unmarshal(object, &o.Override), json.Unmarshal(object, &others))
}

// AddressText returns the address of the endpoint for people.
func (o *ListedOverride) AddressText() string { return cmp.Or(o.Alias, o.Endpoint.Address.String()) }

// EndpointText returns SERVICE/ADDRESS for people.
func (o *ListedOverride) EndpointText() string {
	return o.Endpoint.Service.Short() + "/" + o.AddressText()
}

// EndCommand is status.EndCommand with the name of an alias.
func (o ListedOverride) EndCommand() string {
	if o.Kind != rota.OverrideForFailover {
		o.Match = cmp.Or(o.Match, o.EndpointText())
	}
	return status.EndCommand(&o.Override)
}
