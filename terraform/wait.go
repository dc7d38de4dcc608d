package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// The values of the attribute wait.
const (
	waitStored     = "stored"
	waitAnswered   = "answered"
	waitMoved      = "moved"
	waitUnfinished = "unfinished" // only in the state, so it differs from every configuration
)

// askEvery is the pause between two requests for the progress. Each request queries all name servers of the service.
const askEvery = 2 * time.Second

func waits(wait string) bool { return wait == waitAnswered || wait == waitMoved }

// snapshot is a service at one moment.
type snapshot struct {
	Index     uint64   `json:"index"`
	TTL       uint32   `json:"ttl"` // seconds
	Answer    []string `json:"answer"`
	Endpoints []string `json:"endpoints"`
}

// progress is rota's reply to the question how far a change has come.
type progress struct {
	snapshot
	Done, Failed, Exists bool
	Text                 string
	NotTried             string        `json:"not_tried"`
	CachedFor            time.Duration `json:"cached_for_ns"`
}

// joined returns all that resolvers may have from either moment.
func (s snapshot) joined(earlier snapshot) snapshot {
	return snapshot{
		Index:     min(s.Index, earlier.Index),
		TTL:       max(s.TTL, earlier.TTL),
		Answer:    union(s.Answer, earlier.Answer),
		Endpoints: union(s.Endpoints, earlier.Endpoints),
	}
}

func union(lists ...[]string) []string {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}

// hasLost reports whether a list lacks an item that it had before.
func hasLost(now, before []string) bool { return len(union(now, before)) > len(union(now)) }

// progress asks once. The endpoints count as new that were written after the event with the index after.
func (c *client) progress(ctx context.Context, s subject, goal string, after uint64) (out progress, err error) {
	query := url.Values{"name": {s.service}, "goal": {goal}, "after": {strconv.FormatUint(after, 10)}}
	if s.endpoint != "" {
		query.Set("endpoint", s.endpoint)
	}
	_, err = c.send(ctx, &request{method: http.MethodGet, path: "progress", query: query}, &out)
	return out, err
}

// awaitAnswered waits until new endpoints are up, and every DNS has the change.
func (c *client) awaitAnswered(ctx context.Context, s subject, x *change, deadline time.Time) (progress, error) {
	for {
		now, err := c.progress(ctx, s, waitAnswered, x.Before.Index)
		isPresent := now.Exists && (s.endpoint == "" || slices.Contains(now.Endpoints, s.endpoint))
		switch {
		case err != nil:
			return now, err
		case now.Failed:
			return now, errors.New(now.Text)
		case now.Done && !isPresent && !x.Deleted:
			return now, fmt.Errorf("somebody has deleted the %s during the wait", s)
		case now.Done:
			x.notTried = now.NotTried
			return now, nil
		case !time.Now().Before(deadline):
			return now, fmt.Errorf("after %v (wait_timeout), %s", c.waitTimeout, now.Text)
		}
		if err := pause(ctx, askEvery); err != nil {
			return now, fmt.Errorf("%w while %s", err, now.Text)
		}
	}
}

// awaitCaches waits until resolvers have dropped what has left the name servers. It counts a whole TTL itself, because
// rota forgets a deleted service, and a node that has restarted does not know the former TTL.
func (c *client) awaitCaches(ctx context.Context, before snapshot, now progress, deadline time.Time) error {
	rest := now.CachedFor
	if hasLost(now.Answer, before.Answer) || hasLost(now.Endpoints, before.Endpoints) {
		rest = max(rest, time.Duration(max(before.TTL, now.TTL))*time.Second)
	}
	if rest <= 0 {
		return nil
	}
	rest += time.Second // resolvers count in whole seconds, so a record can outlast its TTL by up to one
	if rest > time.Until(deadline) {
		return fmt.Errorf("every DNS has the change, but resolvers may keep the old addresses for another %v, "+
			"which ends after the wait_timeout of %v: raise that setting of the provider", rest.Round(time.Second), c.waitTimeout)
	}
	return pause(ctx, rest)
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return errors.New("the wait was interrupted")
	}
}
