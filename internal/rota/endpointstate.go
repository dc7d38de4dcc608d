package rota

import "time"

// The key `state` of an endpoint acts as an override that never expires. That override is derived from the endpoint and
// is not stored, so no command can lift it, and it ends with the edit that removes the key.

// configuredExpiry marks such an override. Clients of earlier releases show it as a date that is never reached.
var configuredExpiry = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)

// HasState reports whether the definition of the endpoint takes it out of the answers.
func HasState(e Endpoint) bool { return e.State != "" }

// ConfiguredOverride returns the override that stands for Endpoint.State.
func ConfiguredOverride(id EndpointID, state Action) *Override {
	return &Override{
		Endpoint: id, Action: state, Expires: configuredExpiry,
		Author: "the configuration", Reason: "the endpoint has `state: " + string(state) + "`",
	}
}

// IsConfigured reports whether there is an override and it stands for Endpoint.State.
func (o *Override) IsConfigured() bool { return o != nil && o.Expires.Equal(configuredExpiry) }

// EndText says when the override ends. The text follows the word "until".
func (o *Override) EndText(layout string) string {
	if o.IsConfigured() {
		return "it is edited"
	}
	return o.Expires.UTC().Format(layout)
}

// EndConfiguredAdvice says how to end an override that stands for Endpoint.State.
const EndConfiguredAdvice = "remove `state` from the definition of the endpoint"
