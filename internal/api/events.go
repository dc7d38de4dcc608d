package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Streams sends events to clients that stay connected.
type Streams struct {
	source  Source
	records func(after uint64, limit int) []explain.Record
	now     func() time.Time
	log     *slog.Logger
	auth    *auth.Gate
	open    *clientlimit.Counter
	closing chan struct{} // closed when the server begins to stop

	// As in Options.
	local        func() []explain.Record
	localChanged func() <-chan struct{}
}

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
	Local       bool   `query:"local" doc:"Also what this node has decided alone. Each such record has the kind local, and the index of the event before it."`
	LastEventID string `header:"Last-Event-ID" maxLength:"20" doc:"Go on after this event."`
	Accept      string `header:"Accept" doc:"text/event-stream follows; anything else lists."`
}

func (s *Server) defineEvents(a huma.API, op huma.Operation) {
	op.Description += " As text/event-stream each event has the event's index as its id; a stream resumes by Last-Event-ID or after, else it begins with the newest `limit` events. " +
		"History is bounded: a client that was away for long should read the state again."
	schemas := a.OpenAPI().Components.Schemas
	op.Responses = map[string]*huma.Response{"200": {
		Description: "OK",
		Content: map[string]*huma.MediaType{
			"application/json":  {Schema: schemas.Schema(reflect.TypeFor[List[explain.Record]](), true, "")},
			"text/event-stream": {Schema: schemas.Schema(reflect.TypeFor[explain.Record](), true, "")},
		},
	}}
	huma.Register(a, op, s.Streams.events)
}

func (s *Streams) events(_ context.Context, in *eventsInput) (*huma.StreamResponse, error) {
	st := s.source.State()
	filter, err := newEventFilter(st, s.now(), in.Since, in.Match, func() []explain.Record { return s.records(0, 0) })
	if err != nil {
		return nil, err
	}
	if !strings.Contains(in.Accept, "text/event-stream") {
		records := filter.pick(mergeRecords(s.records(in.After, 0), localAfter(s.localRecords(in), in.After)), in.Limit)
		return &huma.StreamResponse{Body: func(c huma.Context) {
			c.SetHeader("Content-Type", "application/json")
			_ = json.NewEncoder(c.BodyWriter()).Encode(ForOutput(list(st, records)))
		}}, nil
	}
	after, resume := in.After, in.After > 0
	if in.LastEventID != "" {
		id, err := strconv.ParseUint(in.LastEventID, 10, 64)
		if err != nil {
			return nil, statusError(http.StatusUnprocessableEntity, "Last-Event-ID %q: want the index of an event", in.LastEventID)
		}
		after, resume = id, true
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		r, w := humago.Unwrap(c)
		if !auth.CallerOf(r.Context()).Unix { // the number of its connections is limited
			leave := s.open.Acquire(clientlimit.ParseSource(r.RemoteAddr))
			if leave == nil {
				fail(w, r, statusError(http.StatusServiceUnavailable, "%d event streams of one caller are open, or %d of all, which is as many as there may be", maxStreams.PerClient, maxStreams.All))
				return
			}
			defer leave()
		}
		ctx, done := s.auth.WhileAdmitted(r)
		defer done()
		s.stream(ctx, w, after, resume, in, filter)
		if errors.Is(context.Cause(ctx), auth.ErrNotAdmitted) {
			panic(http.ErrAbortHandler) // closes the connection
		}
	}}, nil
}

// localRecords returns none unless the client asks for them, because others may rely on each index being unique.
func (s *Streams) localRecords(in *eventsInput) []explain.Record {
	if !in.Local {
		return nil
	}
	return s.local()
}

// stream writes events until the client disconnects or the server stops. It has no queue for a slow client: the next
// event is read from the history after the last one was written.
func (s *Streams) stream(ctx context.Context, w http.ResponseWriter, after uint64, resume bool, in *eventsInput, filter *eventFilter) {
	write := beginStream(ctx, w)
	if !write(fmt.Sprintf("retry: %d\n\n", streamsTry*1000)) {
		return
	}
	pulse := time.NewTicker(beat)
	defer pulse.Stop()
	var sent []explain.Record // local ones
	for first := true; ; first = false {
		changed, decided := s.source.Changed(), s.localChanged() // before reading, so that no event is missed
		n := 0
		if first && !resume {
			n = in.Limit
		}
		records, local := s.records(after, 0), s.localRecords(in)
		own := localSince(local, sent)
		if sent = local; first {
			own = localAfter(own, after)
		}
		if len(records) > 0 {
			after = records[len(records)-1].Event.Index
		}
		for _, r := range filter.pick(mergeRecords(records, own), n) {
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
		case <-decided:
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

// beginStream sets the headers of an event stream. write sends a text at once, and reports whether the stream can go on.
func beginStream(ctx context.Context, w http.ResponseWriter) (write func(string) bool) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	rc := http.NewResponseController(w)
	return func(text string) bool {
		if ctx.Err() != nil {
			return false
		}
		_ = rc.SetWriteDeadline(time.Now().Add(beatWrite))
		_, err := w.Write([]byte(text))
		return err == nil && rc.Flush() == nil
	}
}

// Timing of Follow.
const (
	followEvery = time.Second     // how often it looks for a new value while the state does not change
	followBeat  = 3 * time.Second // an older value is repeated at the next look; the page's script relies on this
)

// Follow sends a value as a server-sent event, and again whenever it has changed, until the client disconnects. It also
// repeats the value as a heartbeat, because a browser hides comments from scripts. value must not contain a line break.
func (s *Streams) Follow(w http.ResponseWriter, r *http.Request, value func(*http.Request) string) {
	leave := s.open.Acquire(clientlimit.ParseSource(r.RemoteAddr))
	if leave == nil {
		fail(w, r, statusError(http.StatusServiceUnavailable, "too many event streams are open"))
		return
	}
	defer leave()
	ctx, done := s.auth.WhileAdmitted(r)
	defer done()
	s.follow(ctx, beginStream(ctx, w), func() string { return value(r) })
	if errors.Is(context.Cause(ctx), auth.ErrNotAdmitted) {
		panic(http.ErrAbortHandler) // closes the connection
	}
}

func (s *Streams) follow(ctx context.Context, send func(string) bool, value func() string) {
	if !send("retry: 1000\n\n") {
		return
	}
	look := time.NewTicker(followEvery)
	defer look.Stop()
	last, sent := "", time.Now()
	for {
		changed := s.source.Changed() // before reading, so that no change is missed
		if now := value(); now != last || time.Since(sent) > followBeat {
			if !send("data: " + now + "\n\n") {
				return
			}
			last, sent = now, time.Now()
		}
		select {
		case <-changed:
			// Several events often follow each other, and one page shows them all.
			select {
			case <-time.After(followEvery / 4):
			case <-ctx.Done():
				return
			}
		case <-look.C:
		case <-ctx.Done():
			return
		case <-s.closing:
			return
		}
	}
}

// eventFilter selects events. The zero value selects all.
type eventFilter struct {
	since     time.Time
	endpoints map[rota.EndpointID]bool // nil: all events
	targets   map[rota.TargetID]bool   // of these endpoints
	services  map[rota.Name]bool       // of which all endpoints are selected
	named     rota.Name                // the service that the request names; its former endpoints are selected too
}

// newEventFilter returns the filter of a request. It calls history only if match names no current service or endpoint.
func newEventFilter(st *state.State, now time.Time, since, match string, history func() []explain.Record) (*eventFilter, error) {
	f := &eventFilter{}
	if since != "" {
		var err error
		if f.since, err = parsePast("since", since, now); err != nil {
			return nil, err
		}
	}
	if match == "" {
		return f, nil
	}
	f, err := f.limitedTo(st, match, history)
	if err != nil {
		return nil, noMatch(st, match, err)
	}
	return f, nil
}

// limitedTo returns the filter for a MATCH. Its error suggests no similar name, because that search reads all services.
func (f *eventFilter) limitedTo(st *state.State, match string, history func() []explain.Record) (*eventFilter, error) {
	ids, err := st.Matcher().Match(match)
	if err != nil {
		if n, malformed := rota.ParseName(match); malformed == nil {
			if svc := st.Catalog().ServiceNamed(n); svc != nil { // a service without endpoints
				return f.onlyService(svc.Name), nil
			}
			records := history() // the service may have been removed
			for _, name := range st.Catalog().NamesFor(n) {
				if only := f.onlyService(name); only.selectsAny(records) {
					return only, nil
				}
			}
		}
		return nil, err
	}
	if n, err := rota.ParseName(match); err == nil {
		if svc := st.Catalog().ServiceNamed(n); svc != nil {
			f.named = svc.Name
		}
	}
	f.selectEndpoints(st, ids)
	return f, nil
}

// EventsAbout returns a function that reports whether `rota events MATCH` would list a record.
func (s *Reader) EventsAbout(match string) func(explain.Record) bool {
	f, err := new(eventFilter).limitedTo(s.o.LocalState(), match, s.Records)
	return func(r explain.Record) bool { return err == nil && concerns(new(f.part(r))) }
}

// EventsAboutEndpoints returns a function that reports whether a record concerns one of these endpoints.
func (s *Reader) EventsAboutEndpoints(ids []rota.EndpointID) func(explain.Record) bool {
	var f eventFilter
	f.selectEndpoints(s.o.LocalState(), ids)
	return func(r explain.Record) bool { return concerns(new(f.part(r))) }
}

// selectEndpoints limits the filter to some endpoints of the state.
func (f *eventFilter) selectEndpoints(st *state.State, ids []rota.EndpointID) {
	f.endpoints, f.targets, f.services = map[rota.EndpointID]bool{}, map[rota.TargetID]bool{}, map[rota.Name]bool{}
	for _, id := range ids {
		f.endpoints[id] = true
	}
	for _, id := range ids {
		svc := st.Service(id.Service)
		if svc == nil || f.services[id.Service] {
			continue
		}
		whole := true
		for i := range svc.Endpoints {
			e := &svc.Endpoints[i]
			if !f.endpoints[rota.EndpointID{Service: svc.Name, Address: e.Address}] {
				whole = false
				continue
			}
			for _, u := range e.Checks {
				f.targets[e.Target(u).ID] = true
			}
		}
		f.services[id.Service] = whole
	}
}

// onlyService returns a copy of the filter that selects one service, whose endpoints are not known.
func (f *eventFilter) onlyService(n rota.Name) *eventFilter {
	return &eventFilter{since: f.since, endpoints: map[rota.EndpointID]bool{}, services: map[rota.Name]bool{n: true}, named: n}
}

// selectsAny reports whether a record of any age is about what the filter selects.
func (f *eventFilter) selectsAny(records []explain.Record) bool {
	return slices.ContainsFunc(records, func(r explain.Record) bool { return concerns(new(f.part(r))) })
}

// pick returns the newest records that the filter selects, at most limit; 0: all.
func (f *eventFilter) pick(records []explain.Record, limit int) []explain.Record {
	out := make([]explain.Record, 0, len(records))
	for _, r := range records {
		if !f.since.IsZero() && r.Event.At.Before(f.since) {
			continue
		}
		if f.endpoints != nil {
			if r = f.part(r); !concerns(&r) {
				continue
			}
		}
		out = append(out, r)
	}
	if limit > 0 && len(out) > limit {
		out = out[len(out)-limit:]
	}
	return out
}

// concerns reports whether something is left of a record.
func concerns(r *explain.Record) bool {
	e := &r.Event
	return len(e.Verdicts)+len(e.Overrides)+len(e.Lift)+len(e.Failback)+len(e.Failovers)+len(e.Added)+len(e.Balances)+len(r.Transitions) > 0 || e.Published != nil && len(e.Published.Changes) > 0 ||
		e.Edit != nil && len(e.Edit.Services)+len(e.Edit.Gone) > 0 || e.Shift != nil
}

// part returns the part of a record that is about the selected endpoints.
func (f *eventFilter) part(r explain.Record) explain.Record {
	e := &r.Event
	e.Verdicts = immutable.Filter(e.Verdicts, func(v rota.Verdict) bool { return f.targets[v.Target] })
	e.Overrides = immutable.Filter(e.Overrides, func(o rota.Override) bool { return f.selects(o.Endpoint) })
	e.Lift = immutable.Filter(e.Lift, f.selects)
	selected := func(n rota.Name) bool { _, has := f.services[n]; return has }
	e.Failback = immutable.Filter(e.Failback, selected)
	e.Failovers = immutable.Filter(e.Failovers, func(x state.Failover) bool { return selected(x.Service) })
	e.Added = immutable.Filter(e.Added, func(x state.AddedChange) bool { return selected(x.Service.Name) })
	e.Balances = immutable.Filter(e.Balances, func(b rota.Balance) bool { return selected(b.Service) })
	r.Transitions = immutable.Filter(r.Transitions, func(t explain.Transition) bool { return f.moved(t.Service, t.Before, t.After) })
	if e.Shift != nil && !selected(e.Shift.Service) {
		e.Shift = nil
	}
	if e.Edit != nil {
		x := *e.Edit
		x.Services = immutable.Filter(x.Services, func(v rota.Service) bool { return selected(v.Name) })
		x.Gone = immutable.Filter(x.Gone, selected)
		e.Edit = &x
	}
	if e.Published != nil {
		p := *e.Published
		p.Changes = immutable.Filter(p.Changes, func(c rota.Change) bool { return f.moved(c.Key().Name, c.Old.Data, c.New.Data) })
		e.Published = &p
	}
	return r
}

// selects reports whether an endpoint is selected.
func (f *eventFilter) selects(id rota.EndpointID) bool {
	return f.endpoints[id] || id.Service == f.named
}

// moved reports whether a change from before to after is about a selected service, or adds or removes a selected endpoint of it.
func (f *eventFilter) moved(name rota.Name, before, after []string) bool {
	if whole, some := f.services[name]; whole || !some {
		return whole
	}
	for _, data := range slices.Concat(before, after) {
		address, _ := netip.ParseAddr(data) // other data names no endpoint
		isSelected := f.endpoints[rota.EndpointID{Service: name, Address: address}]
		if isSelected && slices.Contains(before, data) != slices.Contains(after, data) {
			return true
		}
	}
	return false
}
