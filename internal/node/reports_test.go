package node

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota/reportwire"
)

func TestRefusalOf(t *testing.T) {
	for _, c := range []struct {
		err    error
		status int
		word   string
	}{
		{cluster.ErrNotLeader, 421, ""},
		{cluster.ErrNoLeader, 503, ""},
		{fmt.Errorf("report of edge: %w", reportwire.ErrTable), 409, agent.RefusedOtherTargets},
		{cluster.ErrReplay, 409, agent.RefusedOldReport},
		{cluster.ErrDuplicateSender, 409, agent.RefusedDuplicateName},
		{cluster.ErrTooManyReports, 429, ""},
		{cluster.ErrUnknownVantage, 403, ""},
		{cluster.ErrWrongVantage, 403, ""},
		{reportwire.ErrReport, 400, ""},
		{fmt.Errorf("leader: %w", &agent.Refusal{Status: 409, Code: agent.RefusedDuplicateName, Text: "x"}), 409, agent.RefusedDuplicateName},
		{&agent.Refusal{Status: 421, Text: "x"}, 421, ""},
	} {
		if r := reportRefusal(c.err); r.Status != c.status || r.Code != c.word || r.Text == "" {
			t.Errorf("%v is %+v", c.err, r)
		}
	}
}
