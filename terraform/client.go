package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"time"

	"github.com/cenkalti/backoff/v5"
)

const (
	tryTimeout = 30 * time.Second // a node waits 20 seconds for its leader
	maxReply   = 4 << 20          // bytes
)

// client sends requests to rota's API, and repeats them while no node or no leader answers. It is nil while the provider's settings are unknown.
type client struct {
	base          *url.URL
	token, reason string
	timeout       time.Duration // of all tries
	waitTimeout   time.Duration // of the attribute wait, for each resource
	http          *http.Client
	handovers     handovers
}

// request is a call of the API.
type request struct {
	method string
	path   string // below /api/v1, escaped
	query  url.Values
	header http.Header
	body   []byte

	tries int // so far
}

// refusal is an answer with a status other than 2xx (RFC 9457).
type refusal struct {
	status int
	Code   string // empty for most errors
	Detail string
	Errors []struct{ Location, Message string }
}

func (r *refusal) Error() string {
	text := withoutPositions(r.Detail)
	for _, e := range r.Errors {
		text += "; " + e.Location + ": " + e.Message
	}
	return fmt.Sprintf("%s (%d %s)", text, r.status, http.StatusText(r.status))
}

func hasStatus(err error, status int) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.status == status
}

// The codes of rota's errors and warnings that the provider knows.
const (
	codeNotAdded         = "not_added"
	codeEndpointsRemoved = "endpoints_removed"
)

// isNotFound reports whether an error is a 404 with this code. A proxy or a wrong address also answers with 404.
func isNotFound(err error, code string) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.status == http.StatusNotFound && r.Code == code
}

var position = regexp.MustCompile(`\brequest(:\d+)*: `)

// withoutPositions removes lines and columns from a message, because the user has not seen the request.
func withoutPositions(message string) string { return position.ReplaceAllString(message, "") }

// send decodes the answer into out, and returns its header.
func (c *client) send(ctx context.Context, q *request, out any) (http.Header, error) {
	if c == nil {
		return nil, errors.New("the provider's settings depend on values that are not known yet: first apply those, with -target")
	}
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval, pauses.MaxInterval = 100*time.Millisecond, 2*time.Second
	return backoff.Retry(ctx, func() (http.Header, error) {
		q.tries++
		header, err := c.try(ctx, q, out)
		if isLasting(err) {
			err = backoff.Permanent(err)
		}
		return header, err
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(c.timeout))
}

// isLasting reports whether another try would fail in the same way.
func isLasting(err error) bool {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status < http.StatusBadGateway && r.status != http.StatusTooManyRequests
	}
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.Is(err, http.ErrSchemeMismatch)
}

func (c *client) try(ctx context.Context, q *request, out any) (http.Header, error) {
	u := c.base.JoinPath("api/v1", q.path)
	u.RawQuery = q.query.Encode()
	req, err := http.NewRequestWithContext(ctx, q.method, u.String(), bytes.NewReader(q.body))
	if err != nil {
		return nil, err
	}
	// A proxy that compresses an answer changes its ETag.
	req.Header = http.Header{"Authorization": {"Bearer " + c.token}, "Content-Type": {"application/json"}, "Accept-Encoding": {"identity"}}
	maps.Copy(req.Header, q.header)
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReply))
	if err != nil {
		return nil, err
	}
	if since := resp.Header.Get("Rota-State-Since"); since != "" && q.method == http.MethodGet {
		return nil, fmt.Errorf("the node has no leader, and may lack the changes since %s: see `rota status`", since)
	}
	refused := &refusal{status: resp.StatusCode, Detail: "the answer of " + u.Redacted() + " is not from rota"}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if resp.StatusCode/100 != 2 {
		_ = decoder.Decode(refused) // otherwise the text above stays
		return nil, refused
	}
	if decoder.Decode(out) != nil {
		return nil, refused
	}
	return resp.Header, nil
}
