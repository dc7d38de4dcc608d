package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clientlimit"
)

// Timing of an event stream.
const (
	beat       = 15 * time.Second // a comment is sent when there is no event, to detect a dead connection
	beatWrite  = 10 * time.Second // time for a client to accept one event
	streamsTry = 5                // seconds after which a client connects again
)

type eventsInput struct {
	After       uint64 `query:"after" doc:"Only what happened after the event with this index."`
	Limit       int    `query:"limit" minimum:"1" maximum:"10000" default:"200" doc:"At most this many, the newest."`
	Since       string `query:"since" maxLength:"40" doc:"Only what happened since a time such as 2026-12-01T01:00:00Z, or in the last time such as 30m, 2h or 3d."`
	Match       string `query:"match" maxLength:"300" doc:"Only what concerns these endpoints: SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE. Of an event about several, only their part."`
	Names       string `query:"names" enum:"yes,no" default:"yes" doc:"no: a stream has no event lines. Browsers hear only the kinds of events that they list, unless the events have none."`
	LastEventID string `header:"Last-Event-ID" maxLength:"20" doc:"Go on after this event."`
	Accept      string `header:"Accept" doc:"text/event-stream follows; anything else lists."`
}

func (s *Server) registerEvents(a huma.API) {
	op := s.operation(route{
		method: http.MethodGet, path: "/api/v1/events", id: "list-events", access: AccessRead,
		summary: "Events and what came of them: a list, or a stream that goes on", errors: []int{503},
	})
	op.Description += " As text/event-stream each event has the event's index as its id; a stream resumes by Last-Event-ID or after, else it begins with the newest `limit` events. " +
		"History is bounded: a client that was away for long should read the state again."
	schemas := a.OpenAPI().Components.Schemas
	op.Responses = map[string]*huma.Response{"200": {
		Description: "OK",
		Content: map[string]*huma.MediaType{
			"application/json":  {Schema: schemas.Schema(typeOf[List[rota.Record]](), true, "")},
			"text/event-stream": {Schema: schemas.Schema(typeOf[rota.Record](), true, "")},
		},
	}}
	huma.Register(a, op, s.events)
}

func (s *Server) events(_ context.Context, in *eventsInput) (*huma.StreamResponse, error) {
	v := s.view()
	filter, err := v.eventFilter(in.Since, in.Match, func() []rota.Record { return s.o.Records(0, 0) })
	if err != nil {
		return nil, err
	}
	if !strings.Contains(in.Accept, "text/event-stream") {
		records := filter.pick(s.o.Records(in.After, 0), in.Limit)
		return &huma.StreamResponse{Body: func(c huma.Context) {
			c.SetHeader("Content-Type", "application/json")
			_ = json.NewEncoder(c.BodyWriter()).Encode(ForOutput(list(v, records)))
		}}, nil
	}
	after, resume := in.After, in.After > 0
	if in.LastEventID != "" {
		id, err := strconv.ParseUint(in.LastEventID, 10, 64)
		if err != nil {
			return nil, problem(http.StatusUnprocessableEntity, "Last-Event-ID %q: want the index of an event", in.LastEventID)
		}
		after, resume = id, true
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		r, w := humago.Unwrap(c)
		if !callerOf(r.Context()).unix { // the number of its connections is limited
			leave := s.streams.Acquire(clientlimit.ParseSource(r.RemoteAddr))
			if leave == nil {
				fail(w, r, problem(http.StatusServiceUnavailable, "%d event streams of one caller are open, or %d of all, which is as many as there may be", maxStreams.PerClient, maxStreams.All))
				return
			}
			defer leave()
		}
		ctx, done := s.whileAdmitted(r)
		defer done()
		s.stream(ctx, w, after, resume, in, filter)
		if errors.Is(context.Cause(ctx), errNotAdmitted) {
			panic(http.ErrAbortHandler) // closes the connection
		}
	}}, nil
}

// stream writes events until the client disconnects or the server stops. It has no queue for a slow client: the next
// event is read from the history after the last one was written.
func (s *Server) stream(ctx context.Context, w http.ResponseWriter, after uint64, resume bool, in *eventsInput, filter *eventFilter) {
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	write := func(text string) bool {
		if ctx.Err() != nil {
			return false
		}
		_ = rc.SetWriteDeadline(time.Now().Add(beatWrite))
		if _, err := w.Write([]byte(text)); err != nil {
			return false
		}
		return rc.Flush() == nil
	}
	if !write(fmt.Sprintf("retry: %d\n\n", streamsTry*1000)) {
		return
	}
	pulse := time.NewTicker(beat)
	defer pulse.Stop()
	for first := true; ; first = false {
		changed := s.o.Source.Changed() // before reading, so that no event is missed
		n := 0
		if first && !resume {
			n = in.Limit
		}
		records := s.o.Records(after, 0)
		if len(records) > 0 {
			after = records[len(records)-1].Event.Index
		}
		for _, r := range filter.pick(records, n) {
			data, err := json.Marshal(ForOutput(r))
			if err != nil {
				s.log.Error("event cannot be written as JSON", "index", r.Event.Index, "err", err)
				continue
			}
			name := fmt.Sprintf("event: %s\n", r.Event.Kind)
			if in.Names == "no" {
				name = ""
			}
			if !write(fmt.Sprintf("id: %d\n%sdata: %s\n\n", r.Event.Index, name, data)) {
				return
			}
		}
		select {
		case <-changed:
		case <-pulse.C:
			if !write(": \n\n") {
				return
			}
		case <-ctx.Done():
			return
		case <-s.closing:
			return
		}
	}
}
