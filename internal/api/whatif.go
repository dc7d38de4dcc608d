package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// WhatIfRequest asks what clients would get. All of it happens at the same moment: the reload, the order, then the steps.
type WhatIfRequest struct {
	Name     string           `json:"name,omitempty" maxLength:"300" doc:"Only this service. Default: those of the override, failover or failback, else all whose answers change or fail."`
	Client   string           `json:"client,omitempty" maxLength:"60" doc:"With name: only the client with this address or prefix."`
	If       []string         `json:"if,omitempty" maxItems:"20" doc:"Steps as in a file of rota test, such as down site:ams or down=site:ams, of at most 300 bytes each."`
	Override *OverrideRequest `json:"override,omitempty" doc:"Needs an operator."`
	Reload   bool             `json:"reload,omitempty" doc:"Read the configuration, with FILE.draft.tmp in place of each FILE that has one. Needs an admin."`

	Failover    *FailoverRequest `json:"failover,omitempty" doc:"In place of override. Needs an operator."`
	EndFailover string           `json:"end_failover,omitempty" maxLength:"300" doc:"In place of override: SERVICE or site:NAME, whose failover ends. Needs an operator."`
	Failback    *FailbackRequest `json:"failback,omitempty" doc:"In place of override. Needs an operator."`
}

// orders counts the commands that the request asks about.
func (in WhatIfRequest) orders() int {
	return len(immutable.Filter([]bool{in.Override != nil, in.Failover != nil, in.EndFailover != "", in.Failback != nil}, func(asked bool) bool { return asked }))
}

// Limits of a forecast.
const (
	maxStepBytes    = 300
	maxForecastTime = writeTimeout - 10*time.Second // with the wait for other forecasts
)

// Question is a WhatIfRequest that its caller may ask.
type Question struct {
	State  *state.State
	Names  []rota.Name // sorted; nil: all whose answers change or fail
	Reload bool
	Event  *state.Event // of the override, failover or failback; may be nil
	Steps  []string

	// CheckTarget refuses a target of a step that the caller may not name.
	CheckTarget func(string) error
	// Limited says that the caller may know nothing of other services than Names.
	Limited bool

	Client    netip.Addr // zero: all clients
	ClientMap func(*rota.SiteMap) *clients.Map
}

// Forecaster says what would happen. It has no function that changes anything.
type Forecaster struct {
	reader   *Reader
	order    func(auth.Caller, *status.View, WhatIfRequest) (*state.Event, []rota.Name, error)
	simulate func(context.Context, Question) (*Forecast, error) // nil if Options lacks it
	running  chan struct{}                                      // has a token during a simulation, so that they use only one processor
}

// WhatIf simulates a request on the present state.
func (s *Forecaster) WhatIf(ctx context.Context, in WhatIfRequest) (*Forecast, error) {
	c := auth.CallerOf(ctx)
	if err := cmp.Or(checkLengths(in), in.check(c)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, maxForecastTime)
	defer cancel()
	select {
	case s.running <- struct{}{}:
		defer func() { <-s.running }()
	case <-ctx.Done():
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "this node simulates something else now: try again"))
	}
	q, err := s.question(c, in)
	if err != nil {
		return nil, err
	}
	if s.simulate == nil {
		return nil, statusError(http.StatusNotFound, "this node simulates nothing")
	}
	s.reader.AskLeader(ctx)
	out, err := s.simulate(ctx, q)
	switch {
	case err == nil || errors.As(err, new(interface{ GetStatus() int })):
		return out, err
	case ctx.Err() != nil:
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "the simulation did not end within %v: try again, or use `rota test`", maxForecastTime))
	}
	return nil, operatorProblem(err)
}

// check refuses what is wrong in any state. To ask about a command needs the role that may give it.
func (in WhatIfRequest) check(c auth.Caller) error {
	switch {
	case in.Reload && !auth.AccessAdmin.Allows(c.Role):
		return statusError(http.StatusForbidden, "only an admin may ask about a reload")
	case in.orders() > 0 && !auth.AccessOperator.Allows(c.Role):
		return statusError(http.StatusForbidden, "only an operator may ask about an override, a failover or a failback")
	case in.orders() > 1:
		return statusError(http.StatusUnprocessableEntity, "want only one of override, failover, end_failover and failback")
	case c.Names != nil && in.Name == "" && in.orders() == 0:
		return statusError(http.StatusForbidden, "%s: name one of them", c.LimitText())
	case in.Client != "" && in.Name == "":
		return statusError(http.StatusUnprocessableEntity, "client needs a name")
	case len(in.If) == 0 && in.orders() == 0 && !in.Reload:
		return statusError(http.StatusUnprocessableEntity, "say what happens, such as down site:ams")
	case slices.ContainsFunc(in.If, func(step string) bool { return len(step) > maxStepBytes }):
		return statusError(http.StatusUnprocessableEntity, "a step is too long: want at most %d bytes", maxStepBytes)
	}
	return nil
}

func (s *Forecaster) question(c auth.Caller, in WhatIfRequest) (Question, error) {
	v := s.reader.View()
	q := Question{State: v.State.Committed(), Reload: in.Reload, Limited: c.Names != nil}
	for _, step := range in.If {
		if verb, rest, ok := strings.Cut(step, "="); ok && !strings.Contains(verb, " ") { // a label has an equals sign, too
			step = verb + " " + rest
		}
		q.Steps = append(q.Steps, step)
	}
	if in.orders() > 0 {
		e, services, err := s.order(c, v, in)
		if err != nil {
			return q, err
		}
		q.Event, q.Names = e, []rota.Name{} // not nil, which would be all
		for _, n := range services {
			q.Names = append(q.Names, v.State.Catalog().NamesOf(n)...)
		}
		slices.Sort(q.Names)
		q.Names = slices.Compact(q.Names)
	}
	if in.Name != "" {
		svc, err := serviceNamed(v.State, in.Name)
		if err := cmp.Or(c.CheckService(v.State, in.Name), err); err != nil {
			return q, err
		}
		q.Names = []rota.Name{svc.Name}
	}
	if in.Client != "" {
		subnet, err := status.ParseClient(in.Client)
		if err != nil {
			return q, statusError(http.StatusUnprocessableEntity, "client %v", err)
		}
		q.Client, q.ClientMap = subnet.Addr().Unmap(), s.reader.clientMap
	}
	q.CheckTarget = func(target string) error { return checkTarget(c, v.State, q.Names, target) }
	return q, nil
}

// requestedOrder returns the event that the command in a request would append, or nil if it would append none, and its services.
func (s *Writer) requestedOrder(c auth.Caller, v *status.View, in WhatIfRequest) (_ *state.Event, services []rota.Name, err error) {
	var e state.Event
	switch {
	case in.Override != nil:
		req := *in.Override
		req.DryRun = true // so it needs no reason
		e, err = s.requestedOverride(c, v, req)
	case in.Failover != nil:
		req := *in.Failover
		req.DryRun = true
		e, _, err = s.requestedFailover(c, v, req)
	case in.Failback != nil:
		f, err := s.requestedFailback(c, v, *in.Failback)
		if len(f.names) == 0 && len(f.refused) > 0 {
			err = refusedFailbacks(f.refusedResults())
		}
		if err != nil || len(f.event.Failback) == 0 {
			return nil, f.names, err
		}
		e, services = f.event, f.names
	default:
		e, err = s.requestedEndOfFailover(c, v, EndFailoverRequest{Match: in.EndFailover})
	}
	for _, o := range e.Overrides {
		services = append(services, o.Endpoint.Service)
	}
	for _, id := range e.Lift {
		services = append(services, id.Service)
	}
	return &e, services, err
}

// checkTarget is auth.CheckMatch for a simulation that shows only some services. Since it changes nothing, it may also name their sites and addresses.
func checkTarget(c auth.Caller, st *state.State, shown []rota.Name, target string) error {
	named := func(e rota.Endpoint) bool { return target == "site:"+e.Site || target == e.Address.String() }
	if c.Names == nil || slices.ContainsFunc(shown, func(n rota.Name) bool { return slices.ContainsFunc(st.Service(n).Endpoints, named) }) {
		return nil
	}
	return c.CheckMatch(st, target)
}

// MaxForecastAnswers limits the answers of a Forecast.
const MaxForecastAnswers = 200

// OpenConnectionsNote follows each text that says when an address leaves the answers. rota knows that of resolvers, but not of clients.
const OpenConnectionsNote = "Open connections may stay at an old address, and some clients cache it beyond the TTL: see docs/guides/clients.md"

// Forecast is what clients would get.
type Forecast struct {
	Index   uint64           `json:"index" doc:"Of the state with which the simulation began."`
	For     time.Duration    `json:"for_ns" doc:"The time that was simulated."`
	Answers []ForecastAnswer `json:"answers" nullable:"false" doc:"The worst first; at most 200."`
	More    int              `json:"more,omitempty" doc:"Answers that were left out."`
	Notes   []string         `json:"notes,omitempty" doc:"What was assumed, and what else would happen."`
	Edit    *config.Diff     `json:"edit,omitempty" doc:"With reload: what changes in the configuration."`

	OlderTargets *OlderTargets `json:"older_targets,omitempty" doc:"With reload: what only a forced reload would change, as soon as this node leads. The answers leave that out."`
}

// OlderTargets describes a node's files with targets that are older than the targets in force.
type OlderTargets struct {
	Files     []string `json:"files" nullable:"false"`
	Returning []string `json:"returning,omitempty" doc:"The endpoints that only these files have, as SERVICE/ADDRESS."`
	Leaving   []string `json:"leaving,omitempty" doc:"The endpoints in force that these files lack."`
}

// note says what a forced reload would do with the files.
func (o *OlderTargets) note() string {
	const maxNamed = 10
	note := "`rota reload --force` would also bring back the older targets in " + humanize.Names(o.Files, maxNamed) +
		" as soon as this node leads."
	if len(o.Returning) > 0 {
		note += " It would add " + humanize.Names(o.Returning, maxNamed) + "."
	}
	if len(o.Leaving) > 0 {
		note += " It would remove " + humanize.Names(o.Leaving, maxNamed) + "."
	}
	return note + " To keep the targets in force, first copy the newer files to this node."
}

// ForecastAnswer is what some clients of one name would get.
type ForecastAnswer struct {
	Service   string           `json:"service"`
	Publisher string           `json:"publisher"`
	Node      string           `json:"node,omitempty" doc:"Only the name server of this node, which would not reach the leader."`
	Place     string           `json:"place,omitempty" doc:"Of the clients, if the publisher answers by place."`
	Before    []ForecastRecord `json:"before" nullable:"false"`
	After     []ForecastRecord `json:"after" nullable:"false"`
	TTL       uint32           `json:"ttl" doc:"Before: caches keep that answer for so many seconds."`
	TTLAfter  uint32           `json:"ttl_after"`
	Changed   time.Duration    `json:"changed_ns" doc:"Until the last change of the records, if the next probes come as late as possible."`
	Failing   float64          `json:"failing" doc:"The largest share of clients that get nothing that works, 0 to 1."`
	Remaining float64          `json:"failing_after" doc:"That share at the end."`
	Recovered time.Duration    `json:"recovered_ns" doc:"Until that share is 0, without the TTL. It means nothing unless failing_after is 0."`
	Why       []string         `json:"why,omitempty" doc:"What keeps rota from changing the answer, or why it keeps one that fails."`

	OldTTLLeft time.Duration `json:"old_ttl_left_ns,omitempty" doc:"For how long resolvers may still hold the name with a former, longer TTL."`
}

// ForecastRecord is an address or an alias in an answer.
type ForecastRecord struct {
	Type  string  `json:"type"`
	Data  string  `json:"data"`
	Site  string  `json:"site,omitempty"`
	Share float64 `json:"share" doc:"Of the clients that ask for its type, 0 to 1."`
	Dead  bool    `json:"dead,omitempty" doc:"It does not work."`
}

// Summary is the first sentence of a forecast, for commands and pages.
func (f *Forecast) Summary() string {
	text := "No answer would change"
	switch {
	case slices.ContainsFunc(f.Answers, func(a ForecastAnswer) bool { return a.Remaining > 0 }):
		return "Clients would still FAIL after " + wholeSeconds(f.For)
	case slices.ContainsFunc(f.Answers, ForecastAnswer.KeepsDead):
		return "Clients would still get DEAD addresses after " + wholeSeconds(f.For)
	case slices.ContainsFunc(f.Answers, func(a ForecastAnswer) bool { return a.Failing > 0 }):
		var longest time.Duration
		for _, a := range f.Answers {
			longest = max(longest, a.FailsFor())
		}
		return "Resolvers would give failing answers for up to " + wholeSeconds(longest)
	case slices.ContainsFunc(f.Answers, ForecastAnswer.Changes):
		text = "Answers would change, and none would fail"
	case f.OlderTargets != nil:
		return "A forced reload would bring back OLDER targets, and can change answers"
	}
	return text + " in the next " + wholeSeconds(f.For)
}

// AllNotes returns the notes for commands and pages.
func (f *Forecast) AllNotes() []string {
	notes := slices.Clone(f.Notes)
	if f.OlderTargets != nil {
		notes = slices.Insert(notes, 0, f.OlderTargets.note())
	}
	if slices.ContainsFunc(f.Answers, ForecastAnswer.losesRecord) {
		notes = append(notes, OpenConnectionsNote)
	}
	return notes
}

// losesRecord reports whether clients have to leave an address or an alias, for a time or to the end.
func (a ForecastAnswer) losesRecord() bool {
	return a.Failing > a.Remaining || slices.ContainsFunc(a.Before, func(old ForecastRecord) bool {
		return !slices.ContainsFunc(a.After, func(r ForecastRecord) bool { return r.Data == old.Data })
	})
}

// Changes reports whether the answer differs at the end.
func (a ForecastAnswer) Changes() bool {
	same := func(x, y ForecastRecord) bool { return x.Data == y.Data && x.Share == y.Share }
	return !slices.EqualFunc(a.Before, a.After, same) || a.TTL != a.TTLAfter
}

// KeepsDead reports whether the answer has a dead record at the end, even if it never comes first.
func (a ForecastAnswer) KeepsDead() bool {
	return slices.ContainsFunc(a.After, func(r ForecastRecord) bool { return r.Dead })
}

// FailsFor returns the time until no resolver has an answer that fails.
func (a ForecastAnswer) FailsFor() time.Duration {
	if a.Failing == 0 {
		return 0
	}
	return a.cachedFor(a.Recovered)
}

// cachedFor returns the time until no resolver has the old answer, if the DNS replaces that answer after a time.
func (a ForecastAnswer) cachedFor(replaced time.Duration) time.Duration {
	return readiness.Delay{Write: replaced, TTL: a.TTL, OldTTLLeft: a.OldTTLLeft}.Total()
}

// Title says whose answer it is.
func (a ForecastAnswer) Title() string {
	text := a.Service + " at publisher " + a.Publisher
	if a.Publisher == rota.Embedded {
		text = a.Service + " at rota's name server"
	}
	if a.Node != "" {
		text += " on node " + a.Node
	}
	if a.Place != "" {
		text += ", for clients of " + a.Place
	}
	return text
}

// Lines returns the answer in words, for commands and pages: each line has a label and a text.
func (a ForecastAnswer) Lines() (out [][2]string) {
	line := func(label, format string, args ...any) {
		out = append(out, [2]string{label, fmt.Sprintf(format, args...)})
	}
	if a.Changes() {
		when := "at once"
		if a.Changed > 0 {
			when = "after " + wholeSeconds(a.Changed)
		}
		if a.TTL != a.TTLAfter && len(a.After) > 0 {
			when += fmt.Sprintf(", with ttl %d", a.TTLAfter)
		}
		line("now", "%s", forecastRecords(a.Before))
		line("then", "%s, %s", forecastRecords(a.After), when)
	} else {
		line("stays", "%s", forecastRecords(a.After))
	}
	switch {
	case a.Remaining > 0:
		line("answers", "%s FAIL", ShareText(a.Remaining))
	case a.KeepsDead():
		line("answers", "some may FAIL: the dead addresses come last, but resolvers change the order")
	case a.Failing > 0:
		line("answers", "%s fail for %s, or for up to %s if a resolver has cached them", ShareText(a.Failing), wholeSeconds(a.Recovered), wholeSeconds(a.FailsFor()))
	case a.Changes() && len(a.Before) > 0:
		line("answers", "all keep working; resolvers may cache the old answer for up to %.0fs", a.cachedFor(0).Seconds())
	}
	if a.OldTTLLeft > time.Duration(a.TTL)*time.Second {
		line("caches", "may hold the name with its former TTL for another %s", wholeSeconds(a.OldTTLLeft))
	}
	for _, why := range a.Why {
		line("why", "%s", humanize.CheckText(why))
	}
	return out
}

// forecastRecords has shares only where they say more than the list does.
func forecastRecords(records []ForecastRecord) string {
	texts := make([]string, len(records))
	for i, r := range records {
		about := r.Site
		if slices.ContainsFunc(records, func(o ForecastRecord) bool { return o.Type == r.Type && o.Share != r.Share }) {
			about = strings.TrimPrefix(about+", "+ShareText(r.Share), ", ")
		}
		if texts[i] = r.Data + humanize.InBrackets(about); r.Dead {
			texts[i] += " DEAD"
		}
	}
	return cmp.Or(humanize.Few(texts, ", "), "nothing")
}

// ShareText writes a share from 0 to 1 in percent.
func ShareText(share float64) string {
	if share > 0 && share < 0.01 {
		return "under 1 %"
	}
	return fmt.Sprintf("%.0f %%", math.Round(100*share))
}

// wholeSeconds rounds up, so that no time looks shorter than it is.
func wholeSeconds(d time.Duration) string {
	return humanize.Span((d + time.Second - 1).Truncate(time.Second))
}
