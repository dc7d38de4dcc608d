package node

import (
	"context"
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/publish"
)

// notifyWhenReady tells systemd when the node is ready, and that it is alive as long as its loops are not stuck.
func (n *Node) notifyWhenReady(ctx context.Context) error {
	n.awaitReady(ctx)
	return notifySystemd(ctx, &watchdog{log: n.log, loops: n.loops})
}

// loops returns the loops without which the node decides or writes nothing.
func (n *Node) loops() []publish.Loop {
	out := []publish.Loop{{Name: "state machine", Steps: n.raft.ApplySteps()}}
	for _, p := range n.current.Load().publishers {
		out = append(out, p.Loops()...)
	}
	return out
}

// notifySystemd reports to systemd that the process is ready, regularly that it is alive, and at the end that it stops.
func notifySystemd(ctx context.Context, w *watchdog) error {
	sdNotify(daemon.SdNotifyReady)
	every, err := daemon.SdWatchdogEnabled(false)
	if err != nil || every == 0 {
		<-ctx.Done()
	} else {
		w.run(ctx, every, func() { sdNotify(daemon.SdNotifyWatchdog) })
	}
	sdNotify(daemon.SdNotifyStopping)
	return nil
}

// awaitReady waits until every service has an answer, for 20 seconds at most. Then the node answers with what it has.
func (n *Node) awaitReady(ctx context.Context) {
	enough := time.NewTimer(20 * time.Second)
	defer enough.Stop()
	arrived := n.raft.CaughtUp()
	for {
		changed := n.raft.Changed()
		if n.ready() == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-enough.C:
			return
		case <-arrived:
			arrived = nil
		case <-changed:
		case <-time.After(time.Second): // a Kubernetes cluster without Services changes no state
		}
	}
}

// sdNotify sends a message to systemd. Without systemd it does nothing.
func sdNotify(state string) { _, _ = daemon.SdNotify(false, state) }

// monotonicUsec returns the time that Type=notify-reload requires with RELOADING=1.
func monotonicUsec() string {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		return ""
	}
	return fmt.Sprintf("MONOTONIC_USEC=%d", ts.Nano()/1000)
}
