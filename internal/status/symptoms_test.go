package status_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

func TestSymptomsOfAFailingDNSAreNotSent(t *testing.T) {
	all := []rota.Name{"example.net.", "example.org.", "lab.example.org."}
	for name, c := range map[string]struct {
		failing                 []rota.Name
		isHidden                bool // the lame server
		trialMuted, serverMuted bool
	}{
		"the DNS fails":             {all, true, true, true},
		"a public server fails too": {all, false, true, false},
		"only one zone fails":       {all[1:2], true, false, false},
		"the leader can write":      {nil, true, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := mixedNames(t)
			withBind(x, c.failing...)
			x.ChangeStatus(func(s *status.ClusterStatus) {
				s.Troubles = []rota.Trouble{{Kind: rota.TroubleCannotWrite, Subject: "bind", Cause: "it would be unable to write"}}
			})
			zone := witness.ProofZone{
				Publisher: "bind", Zone: "example.org", Findings: []witness.ProofFinding{{Code: "lame", Server: "ns1", Text: "is lame"}},
				Servers: []witness.ProofServer{{Server: "ns1", Origin: c.isHidden, State: "lame"}, {Server: "ns2", State: "in-step"}},
			}
			x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{zone}} }
			trial, server := findingOf(x, "node"), findingOf(x, "differs")
			if trial.OnlyContinues != c.trialMuted || server.OnlyContinues != c.serverMuted {
				t.Errorf("muted: the trial %v, the server %v", trial.OnlyContinues, server.OnlyContinues)
			}
		})
	}
}
