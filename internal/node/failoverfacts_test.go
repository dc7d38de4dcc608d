package node

import (
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

func TestForeseenRefusalCountsAgainstItsName(t *testing.T) {
	const apex = "example.org."
	foreseen := map[rota.Name]*provider.Reason{apex: {Text: "the apex takes no CNAME"}}
	written := publish.Status{Zones: []publish.ZoneStatus{{Zone: apex, Foreseen: foreseen}}}
	facts := readiness.Publisher{Zones: []readiness.Zone{{Name: apex}}}
	addWrittenZones(&config.Config{}, &facts, written, false)
	if facts.Refused[apex].Result != readiness.Fails || facts.Zones[0].Write.Result == readiness.Fails {
		t.Errorf("only the name should fail, but the facts are %+v", facts)
	}
}
