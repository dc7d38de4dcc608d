package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// selfReportTimeout limits how long a self-report waits for a leader. Elections take less.
const selfReportTimeout = 5 * time.Second

// sendSelfReport sends what an endpoint reports about itself, or a person about it, to the leader. Without a leader it
// tries again until selfReportTimeout.
func (n *Node) sendSelfReport(ctx context.Context, x rota.EndpointReport) error {
	ctx, cancel := context.WithTimeout(ctx, selfReportTimeout)
	defer cancel()
	for unsure := false; ; {
		changes := n.decisionsChanged.wait()
		leader, ok := n.raft.Leader()
		var err error
		switch {
		case !ok:
			err = cluster.ErrNoLeader
		case leader.Self:
			_, err = n.takeSelfReport(ctx, link.Identity{}, x)
		default:
			err = n.net.call(ctx, leader.ID, http.MethodPost, selfReportPath, x, nil)
		}
		lost := errors.Is(err, cluster.ErrNotLeader) || errors.Is(err, cluster.ErrNoLeader) || errors.Is(err, cluster.ErrNoAnswer)
		switch {
		case unsure && errors.Is(err, api.ErrSaidBefore):
			return nil // the first attempt worked, and its answer was lost
		case !lost:
			return err
		}
		unsure = unsure || errors.Is(err, cluster.ErrNoAnswer)
		if clock.Pause(ctx, 300*time.Millisecond, changes) != nil {
			return fmt.Errorf("%w: %w", api.ErrNoLeader, err)
		}
	}
}

// takeSelfReport takes such a report on the leader.
func (n *Node) takeSelfReport(_ context.Context, _ link.Identity, x rota.EndpointReport) (struct{}, error) {
	_, err := n.selfReports.Receive(x)
	switch {
	case errors.Is(err, cluster.ErrOldSelfReport), errors.Is(err, cluster.ErrDuplicateSelfReporter):
		err = fmt.Errorf("%w: %w", api.ErrSaidBefore, err)
	case errors.Is(err, cluster.ErrTooManySelfReports):
		err = fmt.Errorf("%w: %w", api.ErrSaidOften, err)
	}
	return struct{}{}, err
}
