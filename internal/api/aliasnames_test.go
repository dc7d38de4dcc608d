package api

import (
	"encoding/json"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestListedOverrideIsReadWhole(t *testing.T) {
	var got ListedOverride
	err := json.Unmarshal([]byte(`{"author": "rota failover", "alias": "cdn.example.net", "endpoint_gone": true}`), &got)
	override := rota.Override{Author: rota.FailoverAuthor, Kind: rota.OverrideForFailover}
	if want := (ListedOverride{Override: override, Alias: "cdn.example.net", Gone: true}); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
}
