package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// maxProgressGap is how long Reload waits for the next sign of progress. A working node sends one every second.
const maxProgressGap = 30 * time.Second

// Reload makes the node read its configuration again, and waits for the result. Meanwhile it calls progress about once
// a second with what the node is doing. With force, the node's file counts as the newest edit of its cluster.
func (c *Client) Reload(ctx context.Context, force bool, progress func(step string)) (done api.ReloadReply, err error) {
	accept := api.ProgressType + ", application/json"
	query := url.Values{}
	if force {
		query.Set("force", "true")
	}
	requestCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	resp, err := c.request(requestCtx, http.MethodPost, "/api/v1/reload", query, nil, "Accept", accept)
	if err != nil {
		return done, err
	}
	defer func() { _ = resp.Body.Close() }()
	silence := time.AfterFunc(maxProgressGap, cancel)
	defer silence.Stop()
	lines := json.NewDecoder(io.LimitReader(resp.Body, maxReply))
	for {
		var line api.ReloadProgress
		err := lines.Decode(&line)
		switch {
		case ctx.Err() != nil:
			return done, ctx.Err()
		case err != nil:
			return done, exitcode.With(exitcode.NoLeader, fmt.Errorf(
				"%s stopped answering during the reload; `rota status` and the node's log show whether the file is in force",
				c.Where))
		case line.Error != nil:
			p := &Problem{Status: line.Error.Status, Title: line.Error.Title, Detail: line.Error.Detail}
			return done, exitcode.With(p.code(), p)
		case line.Done != nil:
			return *line.Done, nil
		}
		silence.Reset(maxProgressGap)
		progress(line.Step)
	}
}
