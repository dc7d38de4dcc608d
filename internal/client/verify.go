package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

const (
	// trialPatience is enough for a node to find and confirm that a name server does not answer.
	trialPatience = 30 * time.Second
	verifyEvery   = time.Second

	kindUntested = "untested"
)

// AwaitVerification repeats a verification until the nodes have tested their publishers. Before that, a node with a
// wrong key would look sound. A test that has no result in time becomes a problem.
func AwaitVerification(ctx context.Context, verify func(*api.ClusterVerification) error) (api.ClusterVerification, error) {
	deadline := time.Now().Add(trialPatience)
	for {
		var v api.ClusterVerification
		if err := verify(&v); err != nil {
			return v, err
		}
		isTesting := slices.ContainsFunc(v.Members, func(m api.MemberVerification) bool { return len(m.Testing) > 0 })
		if !isTesting {
			return v, nil
		}
		if !time.Now().Before(deadline) {
			addUntested(&v)
			return v, nil
		}
		if err := clock.Pause(ctx, verifyEvery, nil); err != nil {
			return v, err
		}
	}
}

func addUntested(v *api.ClusterVerification) {
	for _, m := range v.Members {
		for _, publisher := range m.Testing {
			text := fmt.Sprintf("%s has not finished its test of the publisher %s within %v, so it may be unable to write a failover: "+
				"check its network to that DNS, and verify again", m.Name, publisher, trialPatience)
			v.AddProblem(rota.Trouble{Node: m.Name, Kind: kindUntested, Subject: publisher}, text)
		}
	}
}
