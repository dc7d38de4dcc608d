package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// change is a change of a definition on its way to the clients. The private state keeps an unfinished one.
type change struct {
	Wait     string   `json:"wait"`
	Before   snapshot `json:"before"` // empty unless it waits
	Deleted  bool     `json:"deleted"`
	Replaced []string `json:"replaced"` // former addresses of a rota_endpoint that rota still has

	notTried string // what rota could not confirm when the wait ended
}

// version is what the state knows about a definition in rota.
type version struct {
	subject
	etag       string
	unfinished *change
}

// begin notes what clients get before a change. The new change includes an unfinished one, which may be nil.
func (c *client) begin(ctx context.Context, d definition, unfinished *change) (*change, error) {
	x := &change{Wait: d.wait}
	if waits(d.wait) {
		now, err := c.progress(ctx, d.subject, waitStored, 0)
		if err != nil {
			return nil, err
		}
		x.Before = now.snapshot
	}
	if unfinished != nil {
		x.Before = x.Before.joined(unfinished.Before)
		x.Replaced = slices.Clone(unfinished.Replaced)
	}
	return x, nil
}

// store writes a definition, and returns its ETag. If an endpoint gets another address, the old one stays until finish.
func (c *client) store(ctx context.Context, d definition, was version) (x *change, etag string, err error) {
	if x, err = c.begin(ctx, d, was.unfinished); err != nil {
		return nil, "", err
	}
	etag = was.etag
	if d.endpoint != was.endpoint {
		etag = ""
		x.Replaced = append(x.Replaced, was.endpoint)
	}
	if i := slices.Index(x.Replaced, d.endpoint); i >= 0 { // the user takes back an unfinished change
		x.Replaced = slices.Delete(x.Replaced, i, i+1)
		if _, etag, err = c.read(ctx, d.subject); err != nil && !errors.Is(err, errGone) {
			return nil, "", err
		}
	}
	etag, err = c.write(ctx, d, etag)
	return x, etag, err
}

// finish deletes replaced endpoints once their successor is answered, and waits as the change says.
func (c *client) finish(ctx context.Context, s subject, x *change) error {
	deadline := time.Now().Add(c.waitTimeout)
	if len(x.Replaced) > 0 && waits(x.Wait) {
		if _, err := c.awaitAnswered(ctx, s, x, deadline); err != nil {
			return err
		}
	}
	for len(x.Replaced) > 0 {
		old := subject{s.service, x.Replaced[0]}
		if err := c.delete(ctx, old); err != nil {
			return fmt.Errorf("cannot delete the former %s: %w", old, err)
		}
		x.Replaced = x.Replaced[1:]
	}
	if !waits(x.Wait) {
		return nil
	}
	now, err := c.awaitAnswered(ctx, s, x, deadline)
	if err != nil || x.Wait != waitMoved {
		return err
	}
	return c.awaitCaches(ctx, x.Before, now, deadline)
}
