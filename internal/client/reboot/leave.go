package reboot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const (
	// leaveWithin limits the delay of a shutdown. TimeoutStopSec in the unit must be longer.
	leaveWithin = 90 * time.Second
	// orderWithin is the part of leaveWithin for storing the drain. It is enough for an election or a restart of rota.
	orderWithin = 15 * time.Second
)

// Leave drains the server, and waits until its clients have moved. The shutdown should go on after an error.
//
// Names whose substitute reboots are drained later, when it has returned. Only the first reply decides which names
// these are. So a server waits only for reboots that began before its own, and two servers never wait for each other.
func (s Server) Leave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveWithin)
	defer cancel()

	var reply api.OverrideReply
	err := s.retry(ctx, orderWithin, func(ctx context.Context) (err error) {
		reply, err = s.drain(ctx, false)
		return err
	})
	if err != nil {
		return fmt.Errorf("could not drain %s: %w", s.Match, err)
	}
	s.report(shutdownWords, reply)

	l := newLeaving(s)
	l.follow(ctx, drainedBy(reply), longestTTL(reply))
	l.awaitSubstitutes(ctx, awaiting(reply))
	l.following.Wait()
	return errors.Join(l.failures...)
}

// leaving is a shutdown after its first drain. The clients of some names may move while other names still wait.
type leaving struct {
	Server
	following sync.WaitGroup

	mu       sync.Mutex // for Tell and failures
	failures []error
}

func newLeaving(s Server) *leaving {
	l := &leaving{Server: s}
	l.Tell = func(line string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.Tell(line)
	}
	return l
}

// note remembers an error, unless it is nil or known.
func (l *leaving) note(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isSame := func(known error) bool { return known.Error() == err.Error() }
	if err != nil && !slices.ContainsFunc(l.failures, isSame) {
		l.failures = append(l.failures, err)
	}
}

// follow begins to wait for the clients of endpoints that have just been drained.
func (l *leaving) follow(ctx context.Context, drained []rota.EndpointID, ttl time.Duration) {
	if len(drained) > 0 {
		l.following.Go(func() { l.note(l.awaitClients(ctx, drained, ttl)) })
	}
}

// awaitSubstitutes drains each pending endpoint when its substitute has returned. It uses all the time of the shutdown:
// the clients are served meanwhile, and even a late drain moves them sooner than the failed checks would.
func (l *leaving) awaitSubstitutes(ctx context.Context, pending []rota.EndpointID) {
	reason := "no other endpoint has returned from its reboot within " + humanize.Span(leaveWithin)
	for len(pending) > 0 {
		if clock.Pause(ctx, await.Interval, nil) != nil {
			l.Tell(shutdownWords.leavesOut + " " + strings.Join(namesOf(pending), ", ") + ", because " + reason)
			return
		}
		stillPending, err := l.drainPending(ctx, pending)
		switch {
		case err == nil:
			pending = stillPending
		case ctx.Err() == nil && !mayPass(err):
			l.note(fmt.Errorf("could not drain %s: %w", few(pending), err))
			return
		}
	}
}

// drainPending drains the pending endpoints that have a substitute now, and returns those that still have to wait.
func (l *leaving) drainPending(ctx context.Context, pending []rota.EndpointID) ([]rota.EndpointID, error) {
	isPending := setOf(pending)
	isOther := func(id rota.EndpointID) bool { return !isPending[id] }

	// The dry run comes first, because each real request would store the earlier drains again.
	reply, err := l.drain(ctx, true)
	if err == nil && len(slices.DeleteFunc(drainedBy(reply), isOther)) > 0 {
		reply, err = l.drain(ctx, false)
	}
	if err != nil {
		return nil, err
	}
	if drained := slices.DeleteFunc(drainedBy(reply), isOther); len(drained) > 0 {
		l.Tell(shutdownWords.drains + " " + few(drained))
		l.follow(ctx, drained, longestTTL(reply))
	}

	givenUp := slices.DeleteFunc(slices.Clone(reply.LeftOut), func(left api.LeftOut) bool {
		return left.Awaits.IsValid() || isOther(left.Endpoint)
	})
	if len(givenUp) > 0 {
		l.report(shutdownWords, api.OverrideReply{LeftOut: givenUp})
		l.note(l.failureAmong(ctx, givenUp))
	}
	return slices.DeleteFunc(awaiting(reply), isOther), nil
}

// failureAmong returns an error if an endpoint has failed while it waited for its substitute, with all its clients.
func (l *leaving) failureAmong(ctx context.Context, givenUp []api.LeftOut) error {
	endpoints, err := l.endpoints(ctx, l.Client.Get)
	if err != nil {
		return fmt.Errorf("could not confirm that %s still works: %w", l.Match, err)
	}
	for _, e := range endpoints {
		isThis := func(left api.LeftOut) bool { return left.Endpoint == await.EndpointID(e) }
		if isDown(e) && slices.ContainsFunc(givenUp, isThis) {
			return stoppedEarly(e, "")
		}
	}
	return nil
}

func setOf(ids []rota.EndpointID) map[rota.EndpointID]bool {
	set := make(map[rota.EndpointID]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

func longestTTL(reply api.OverrideReply) time.Duration {
	var seconds uint32
	for _, svc := range reply.Answers {
		seconds = max(seconds, svc.TTL)
	}
	return time.Duration(seconds) * time.Second
}
