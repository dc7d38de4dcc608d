package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/publish"
)

// NotifySystemd reports to systemd that the process is ready, regularly that it is alive, and at the end that it stops.
func NotifySystemd(ctx context.Context, log *slog.Logger, loops func() []publish.Loop) error {
	sdNotify(daemon.SdNotifyReady)
	every, err := daemon.SdWatchdogEnabled(false)
	if err != nil || every == 0 {
		<-ctx.Done()
	} else {
		w := watchdog{log: log, loops: loops}
		w.run(ctx, every, func() { sdNotify(daemon.SdNotifyWatchdog) })
	}
	sdNotify(daemon.SdNotifyStopping)
	return nil
}

// NotifyReloading reports to systemd that a reload runs, until done is called.
func NotifyReloading() (done func()) {
	sdNotify(daemon.SdNotifyReloading + "\n" + monotonicUsec())
	return func() { sdNotify(daemon.SdNotifyReady) }
}

// NotifyStatus sets the line that `systemctl status` shows as Status.
func NotifyStatus(line string) { sdNotify("STATUS=" + strings.ReplaceAll(line, "\n", " ")) }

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

// During each time in which systemd expects a sign of life, the watchdog checks the loops so many times. A loop is stuck if it was in the same step of its own
// work in all of these checks. Checks are counted instead of seconds: if the process itself was stopped, no time has passed for it.
const checksPerTime = 10

// watchdog tells systemd that the process is alive, unless a loop is stuck. A loop that waits for a disk, a name server or another node is not: a restart
// would not help.
type watchdog struct {
	log   *slog.Logger
	loops func() []publish.Loop // nil: none

	seen map[string]loopSeen
}

type loopSeen struct {
	steps  uint64
	checks int // in a row with the same step
}

// run calls alive twice in each time that systemd allows, as long as no loop is stuck.
func (w *watchdog) run(ctx context.Context, every time.Duration, alive func()) {
	t := time.NewTicker(every / checksPerTime)
	defer t.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		if healthy := w.check(); healthy && i%(checksPerTime/2) == 0 {
			alive()
		}
		select {
		case <-ctx.Done():
		case <-t.C:
		}
	}
}

// check reports whether no loop is stuck. It logs each one that gets stuck, and each one that continues.
func (w *watchdog) check() bool {
	if w.loops == nil {
		return true
	}
	healthy, now := true, map[string]loopSeen{}
	for _, l := range w.loops() {
		before := w.seen[l.Name]
		s := loopSeen{steps: l.Steps}
		if l.Steps%2 == 1 && before.steps == l.Steps {
			s.checks = before.checks + 1
		}
		switch {
		case s.checks == checksPerTime:
			w.log.Error("a loop is stuck, so systemd gets no sign of life and restarts rota", "loop", l.Name)
		case s.checks == 0 && before.checks >= checksPerTime:
			w.log.Warn("a loop that was stuck continues", "loop", l.Name)
		}
		healthy = healthy && s.checks < checksPerTime
		now[l.Name] = s
	}
	w.seen = now
	return healthy
}
