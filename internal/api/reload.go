package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/util/text"
)

// ProgressType is the media type with which a client asks for the progress of a reload. Each line of the response is
// then a ReloadProgress. Other clients get a ReloadReply.
const ProgressType = "application/x-ndjson"

const (
	progressEvery = time.Second
	// maxReloadWait ends the wait of a script if the file system hangs. The largest configuration takes about a minute.
	maxReloadWait = 10 * time.Minute
)

// ReloadReply means that the configuration was read again.
type ReloadReply struct {
	Index uint64 `json:"index" doc:"Index of the state afterwards."`

	Consequences []explain.Consequence `json:"consequences,omitempty" doc:"What has happened during the reload that the former file would not undo."`
	Warnings     []string              `json:"warnings,omitempty" doc:"Which records of zone files rota skips. The log has the other warnings."`
}

// ReloadProgress says what a reload is doing, or how it has ended. Exactly one field is set.
type ReloadProgress struct {
	Step  string           `json:"step,omitempty" doc:"What the node is doing, in words for people."`
	Done  *ReloadReply     `json:"done,omitempty" doc:"The last line after a success."`
	Error *huma.ErrorModel `json:"error,omitempty" doc:"The last line after a failure."`
}

type reloadInput struct {
	Force bool `query:"force" doc:"Let this node's file count as the newest edit of the cluster, even if it is older."`
}

// defineReload registers the operation with both kinds of responses.
func (s *Server) defineReload(a huma.API, op huma.Operation) {
	op.Middlewares = huma.Middlewares{func(c huma.Context, next func(huma.Context)) {
		force, invalid := strconv.ParseBool(cmp.Or(c.Query("force"), "false"))
		if invalid != nil || !strings.Contains(c.Header("Accept"), ProgressType) { // next refuses an invalid value
			next(c)
			return
		}
		_, w := humago.Unwrap(c)
		s.Writer.reloadWithProgress(c.Context(), w, force)
	}}
	huma.Register(a, op, withBody(func(ctx context.Context, in *reloadInput) (*ReloadReply, error) {
		return s.Writer.reload(ctx, in.Force, operationTimeout)
	}))
	line := a.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[ReloadProgress](), true, "")
	a.OpenAPI().Paths[op.Path].Post.Responses["200"].Content[ProgressType] = &huma.MediaType{Schema: line}
}

// reload waits for a reload, which goes on if it takes longer than the caller can wait.
func (s *Writer) reload(ctx context.Context, force bool, wait time.Duration) (*ReloadReply, error) {
	if s.reloadFile == nil {
		return nil, statusError(http.StatusNotFound, "rota runs without a configuration file")
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	before := s.source.State()
	err := s.reloadFile(ctx, force)
	switch {
	case err == nil:
		after := s.source.State()
		reply := &ReloadReply{Index: after.Index(), Consequences: explain.Consequences(before, after)}
		if s.skipped != nil {
			reply.Warnings = s.skipped()
		}
		return reply, nil
	case ctx.Err() != nil:
		return nil, statusError(http.StatusServiceUnavailable,
			"the reload is still running after %v (%s); the node's log will show the result", wait, s.describeReload())
	case errors.Is(err, ErrNoLeader), errors.Is(err, context.DeadlineExceeded):
		return nil, appendProblem(err)
	}
	// Errors of a configuration have several lines that must stay aligned, so only control characters are replaced.
	return nil, huma.NewError(http.StatusUnprocessableEntity, text.ReplaceUnsafe(err.Error(), "\n"))
}

func (s *Writer) describeReload() string {
	if s.readsFile != nil && s.readsFile() {
		return "step 1 of 2: reading and checking the file"
	}
	return "step 2 of 2: storing and applying the changes"
}

// reloadWithProgress sends a line every second, which also keeps proxies from closing the connection.
func (s *Writer) reloadWithProgress(ctx context.Context, w http.ResponseWriter, force bool) {
	result := make(chan ReloadProgress, 1)
	go func() {
		done, err := s.reload(ctx, force, maxReloadWait)
		failure, _ := errors.AsType[*huma.ErrorModel](err) // reload returns no other errors
		result <- ReloadProgress{Done: done, Error: failure}
	}()
	write := beginStream(ctx, w)
	w.Header().Set("Content-Type", ProgressType)
	send := func(p ReloadProgress) bool {
		line, err := json.Marshal(p)
		return err == nil && write(string(line)+"\n")
	}
	for {
		select {
		case last := <-result:
			send(last)
			return
		case <-time.After(progressEvery):
			if !send(ReloadProgress{Step: s.describeReload()}) {
				return
			}
		}
	}
}
