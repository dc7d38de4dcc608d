package node

import (
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestLeaseCarriesTheFactsOfTroubles(t *testing.T) {
	older := rota.Trouble{Kind: "leader_cannot_write", Node: "ams", Subject: "bind", Cause: "it cannot write"}
	newer := older
	newer.Facts = rota.TroubleFacts{Publisher: "bind", Reason: "denied", Command: "rota thaw", Ends: true}
	for annotation, want := range map[string]rota.Trouble{
		troublesToAnnounce([]rota.Trouble{newer}):                                    newer,
		`[{"kind":"leader_cannot_write","subject":"bind","text":"it cannot write"}]`: older,
	} {
		if got := announcedTroubles("ams", annotation); !slices.Equal(got, []rota.Trouble{want}) {
			t.Errorf("%s\ngives %#v", annotation, got)
		}
	}
}
