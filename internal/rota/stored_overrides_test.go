package rota

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// The spellings are those of release a01eecf3.
func TestStoredKindsOfOverrides(t *testing.T) {
	for kind, spelling := range map[OverrideKind]string{
		OverrideByPerson:    `"author":"the configuration","reason":"","set":"0001-01-01T00:00:00Z","expires":"2027-01-09T00:00:00Z"}`,
		OverrideConfigured:  `"author":"the configuration","reason":"","set":"0001-01-01T00:00:00Z","expires":"9999-01-01T00:00:00Z"}`,
		OverrideForFailover: `"author":"rota failover"`,
		OverrideForReboot:   `"author":"rota reboot"`,
		OverrideForWindow:   `"author":"planned-maintenance"`,
	} {
		o := Override{
			Endpoint: EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr("192.0.2.1")},
			Action:   ActionDrain, Author: "the configuration", Expires: time.Date(2027, 1, 9, 0, 0, 0, 0, time.UTC),
		}
		o.SetKind(kind)
		stored, err := json.Marshal(o)
		if err != nil || !strings.Contains(string(stored), spelling) {
			t.Errorf("kind %d is stored as %s, %v", kind, stored, err)
		}
		var read Override
		if err := json.Unmarshal(stored, &read); err != nil || read != o {
			t.Errorf("%s is read as %+v, %v", stored, read, err)
		}
	}
}

// A leader refuses a forwarded event with a field that it does not know.
func TestOverrideObeysTheOptionsOfItsDecoder(t *testing.T) {
	decoder := json.NewDecoder(strings.NewReader(`{"author": "ann", "from_a_newer_node": true}`))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(new(Override)); err == nil {
		t.Error("an unknown field was accepted")
	}
}
