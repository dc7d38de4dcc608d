package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// subject names a service, or one of its endpoints.
type subject struct{ service, endpoint string }

func (s subject) String() string {
	if s.endpoint == "" {
		return "service " + s.service
	}
	return "endpoint " + s.id()
}

// id is the name for an import.
func (s subject) id() string { return strings.TrimSuffix(s.service+"/"+s.endpoint, "/") }

func (s subject) path() string {
	path := "config/services/" + url.PathEscape(s.service)
	if s.endpoint != "" {
		path += "/endpoints/" + url.PathEscape(s.endpoint)
	}
	return path
}

// definition is a service or an endpoint as a resource describes it.
type definition struct {
	subject
	takeOver bool
	wait     string
	keys     map[string]any
}

// reply is rota's answer to a change.
type reply struct {
	Result   string // created, changed, deleted or unchanged
	ETag     string
	Warnings []warning `json:"warning_details"`
}

type warning struct{ Code, Text string }

// warningsToShow returns the warnings of a reply, except that endpoints are removed: the plan shows that.
func (r reply) warningsToShow() (texts []string) {
	for _, w := range r.Warnings {
		if w.Code != codeEndpointsRemoved {
			texts = append(texts, withoutPositions(w.Text))
		}
	}
	return texts
}

var (
	errGone           = errors.New("rota's API has no such service or endpoint")
	errExists         = errors.New("rota has this service already: import it, with its name as the id")
	errEndpointExists = errors.New("rota has this endpoint already: import it, with SERVICE/ADDRESS as the id")
	errChanged        = errors.New("somebody has changed or deleted it since the plan was made: make a new plan")
)

// isNotAdded tells rota's own 404 from that of a wrong address.
func isNotAdded(err error) bool { return isNotFound(err, codeNotAdded) }

// read returns the keys of a definition, with *** in place of secrets.
func (c *client) read(ctx context.Context, s subject) (keys map[string]any, etag string, err error) {
	header, err := c.send(ctx, &request{method: http.MethodGet, path: s.path()}, &keys)
	switch etag = header.Get("ETag"); {
	case isNotAdded(err):
		err = errGone
	case err == nil && etag == "":
		err = fmt.Errorf("the answer for %q has no ETag: check the name, the address and the proxy", s.id())
	}
	return keys, etag, err
}

func (c *client) putRequest(d definition) *request {
	q := &request{method: http.MethodPut, path: d.path(), query: url.Values{"reason": {c.reason}}, header: http.Header{}}
	q.body, _ = json.Marshal(d.keys) // it has only results of toJSON
	if d.takeOver {
		q.query.Set("take_over", "true")
	}
	return q
}

// dryRun asks what write would do.
func (c *client) dryRun(ctx context.Context, d definition) (out reply, err error) {
	q := c.putRequest(d)
	q.query.Set("dry_run", "true")
	_, err = c.send(ctx, q, &out)
	return out, err
}

// write replaces the version with an ETag, or with "" creates the definition. It returns the new ETag.
func (c *client) write(ctx context.Context, d definition, etag string) (string, error) {
	q, conflict := c.putRequest(d), errChanged
	if etag != "" {
		q.header.Set("If-Match", etag)
	} else {
		q.header.Set("If-None-Match", "*")
		conflict = errExists
		if d.endpoint != "" {
			conflict = errEndpointExists
		}
	}
	var out reply
	_, err := c.send(ctx, q, &out)
	switch {
	case !hasStatus(err, http.StatusPreconditionFailed):
		return out.ETag, err
	case q.tries == 1:
		return "", conflict
	}
	// A try whose answer was lost may have made the other version.
	if out, err = c.dryRun(ctx, d); err != nil {
		return "", err
	}
	if out.Result != "unchanged" {
		return "", conflict
	}
	_, err = c.send(ctx, c.putRequest(d), &out) // only this proves that the version is stored
	return out.ETag, err
}

func (c *client) delete(ctx context.Context, s subject) error {
	_, err := c.send(ctx, &request{method: http.MethodDelete, path: s.path(), query: url.Values{"reason": {c.reason}}}, new(reply))
	if isNotAdded(err) { // an endpoint has gone with its service
		return nil
	}
	if hasStatus(err, http.StatusConflict) { // a second try gets this if the name has moved to the file
		if _, _, now := c.read(ctx, s); errors.Is(now, errGone) {
			return nil
		}
	}
	return err
}
