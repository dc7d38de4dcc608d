package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

func newGetCommand(ui *console, g *globals) *cobra.Command {
	all := resources()
	names := make([]string, len(all))
	for i, r := range all {
		names[i] = r.name
	}
	get := &cobra.Command{
		Use:   "get " + strings.Join(names, "|"),
		Short: "Show services, endpoints, checks, vantages, overrides and more",
		Args:  cobra.NoArgs,
		RunE:  usageError("the kind of object is missing: want %s", strings.Join(names, ", ")),
	}
	short := map[string]string{"services": "svc", "endpoints": "ep"} // as kubectl has them; hidden, so that the help stays as it was
	for _, r := range all {
		get.AddCommand(newResourceCommand(ui, g, r))
		if name := short[r.name]; name != "" {
			c := newResourceCommand(ui, g, r)
			c.Use, c.Aliases, c.Hidden = strings.Replace(c.Use, r.name, name, 1), nil, true
			get.AddCommand(c)
		}
	}
	return get
}

func newResourceCommand(ui *console, g *globals, r resource) *cobra.Command {
	var noHeaders, watch, held bool
	var selector []string
	var limit int
	c := &cobra.Command{
		Use: r.name, Aliases: []string{strings.TrimSuffix(r.name, "s")}, Short: "Show " + resourceHelp[r.name], Args: cobra.NoArgs,
		Example: "  rota get " + r.name + "\n  rota get " + r.name + " -o json",
	}
	if r.match {
		c.Use += " [MATCH]"
		c.Args = cobra.MaximumNArgs(1)
		c.Long = c.Short + "." + matchHelp
		c.Flags().StringArrayVarP(&selector, "selector", "l", nil, "show only objects with the label KEY=VALUE; may be repeated")
	}
	if r.detail != nil {
		c.Use, c.Args, c.Long = c.Use+" ["+r.detail.argument+"]", cobra.MaximumNArgs(1), c.Short+". "+r.detail.help
	}
	if r.limit {
		c.Flags().IntVar(&limit, "limit", 50, "show only the newest entries, up to this number")
	}
	var addToQuery func(q url.Values, args []string)
	if r.extend != nil {
		addToQuery = r.extend(c)
	}
	if r.name == "changes" {
		c.Flags().BoolVar(&held, "held", false, "show the changes that a safety limit holds back now; this reads the DNS of the publishers")
	}
	c.Flags().BoolVar(&noHeaders, "no-headers", false, "do not print the header line")
	c.Flags().BoolVarP(&watch, "watch", "w", false, "print the list again after each event")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		q := url.Values{}
		what := r
		switch {
		case len(args) == 0:
			what.detail = nil
		case r.detail != nil:
			r.detail.query(q, args[0])
		case r.match:
			q.Set("match", args[0])
		}
		for _, s := range selector {
			if k, _, ok := strings.Cut(s, "="); !ok || k == "" {
				return exitcode.Usagef("-l %q: want KEY=VALUE", s)
			}
			q.Add("label", s)
		}
		switch {
		case held:
			what = heldChanges()
			q.Set("state", string(api.RecordHeld))
		case r.limit:
			q.Set("limit", fmt.Sprint(limit))
		}
		if addToQuery != nil {
			addToQuery(q, args)
		}
		cl, err := g.client()
		if err != nil {
			return err
		}
		show := func() error {
			b, err := cl.Raw(cmd.Context(), what.path, q)
			if err != nil {
				return err
			}
			return writeResource(ui, what, b, f, !noHeaders)
		}
		if err := show(); err != nil || !watch {
			return err
		}
		return afterEvents(cmd.Context(), ui, cl, show)
	}, formatTable, formatWide, formatJSON, formatYAML, formatName)
	return c
}

// writeResource writes an answer of the API in the wanted format.
func writeResource(ui *console, r resource, answer []byte, f format, headers bool) error {
	switch f {
	case formatJSON, formatYAML:
		return ui.show(f, json.RawMessage(answer), nil)
	case formatName:
		names, err := r.names(answer)
		if err != nil {
			return err
		}
		return ui.print(func(b *strings.Builder) {
			for _, n := range names {
				b.WriteString(ui.screen.Whole(n) + "\n")
			}
		})
	}
	if r.detail != nil {
		text, err := r.detail.text(answer, ui.hintedScreen())
		if err != nil {
			return err
		}
		return ui.print(func(b *strings.Builder) { b.WriteString(text) })
	}
	t, err := r.table(answer, ui.now())
	if err != nil {
		return err
	}
	t.Long, t.Spare = r.long, r.spare
	err = ui.print(func(b *strings.Builder) { ui.fitted(t, f).Write(b, f == formatWide, headers) })
	if err != nil || r.warnings == nil || r.isLegend && !headers {
		return err
	}
	warnings, err := r.warnings(answer)
	if err != nil || warnings == "" {
		return err
	}
	return ui.note(warnings)
}

// afterEvents calls show after every event until ctx ends.
func afterEvents(ctx context.Context, ui *console, cl *client.Client, show func() error) error {
	first := true
	err := cl.Follow(ctx, url.Values{"limit": {"1"}}, "", func(string, []byte) error {
		if first { // the list that was just shown includes this event
			first = false
			return nil
		}
		if _, err := fmt.Fprintln(ui.out); err != nil {
			return err
		}
		return show()
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// newMaintenanceCommand shows what `rota get maintenance` shows.
func newMaintenanceCommand(ui *console, g *globals) *cobra.Command {
	all := resources()
	c := newResourceCommand(ui, g, all[slices.IndexFunc(all, func(r resource) bool { return r.name == "maintenance" })])
	c.Use, c.Aliases, c.Short = "maintenance [list]", nil, "Show current and upcoming planned maintenance"
	c.Long = c.Short + ". Maintenance windows are defined under `maintenance` in the configuration.\n\nTo bring endpoints back before their window ends, run `rota ready MATCH`."
	c.Example = "  rota maintenance\n  rota maintenance -o json"
	c.Args = cobra.ArbitraryArgs
	show := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && !slices.Equal(args, []string{"list"}) {
			return exitcode.Usagef("maintenance only shows what is planned; `rota maint %s --reason repair` takes endpoints out at once", text.ShellWord(args[0]))
		}
		return show(cmd, nil)
	}
	return c
}

// resource is a kind of object that `rota get` lists.
type resource struct {
	name, path string
	match      bool                                               // takes MATCH and -l
	limit      bool                                               // takes --limit
	table      func(b []byte, now time.Time) (*view.Table, error) // from the API's answer
	names      func(b []byte) ([]string, error)                   // for -o name
	detail     *detail                                            // nil: it has none
	warnings   func(b []byte) (string, error)                     // lines for standard error, after the table; may be nil
	isLegend   bool                                               // the warnings only explain the table, so --no-headers leaves them out
	long       string                                             // see view.Table
	spare      []string                                           // likewise

	// extend gives the command further flags or arguments, and returns a function that adds these to a query. It may be nil.
	extend func(c *cobra.Command) func(q url.Values, args []string)
}

// periodFlags gives a command --since and --until. The result adds their values to a query.
func periodFlags(c *cobra.Command) func(url.Values) {
	since := c.Flags().String("since", "", "start of the period, such as 2027-01-01 or 7d")
	until := c.Flags().String("until", "", "end of the period (default now)")
	return func(q url.Values) { maps.Copy(q, client.Query(map[string]string{"since": *since, "until": *until})) }
}

// detail is an argument that selects items, which are then shown as text in place of the table.
type detail struct {
	argument, help string
	query          func(q url.Values, argument string)
	text           func(answer []byte, screen view.Screen) (string, error)
}

// listOf returns a resource whose items have type T. row returns the cells of an item, and id its name for -o name.
func listOf[T any](name, path string, wide int, head []string, row func(x T, now time.Time) []string, id func(T) string) resource {
	read := func(b []byte) ([]T, error) {
		var l api.List[T]
		err := json.Unmarshal(b, &l)
		return l.Items, err
	}
	return resource{
		name: name, path: path,
		table: func(b []byte, now time.Time) (*view.Table, error) {
			items, err := read(b)
			t := &view.Table{Head: head, Wide: wide}
			for _, x := range items {
				t.Add(row(x, now)...)
			}
			return t, err
		},
		names: func(b []byte) ([]string, error) {
			items, err := read(b)
			out := make([]string, len(items))
			for i, x := range items {
				out[i] = id(x)
			}
			return out, err
		},
	}
}

func (r resource) matching() resource { r.match = true; return r }
func (r resource) limited() resource  { r.limit = true; return r }

// narrowed sets the column that a narrow terminal wraps, and the columns that it drops, the least important first.
func (r resource) narrowed(long string, spare ...string) resource {
	r.long, r.spare = long, spare
	return r
}

// lastResortWarnings names the services that depend on a drained server. The table has no room for that, because scripts
// read its rows and cells.
func lastResortWarnings(answer []byte) (string, error) {
	var services api.List[status.ServiceView]
	err := json.Unmarshal(answer, &services)
	var lines strings.Builder
	for i := range services.Items {
		s := &services.Items[i]
		if warning := s.Served.LastResortWarning(); warning != "" {
			lines.WriteString(s.Service + ": " + warning + "\n")
		}
	}
	return lines.String(), err
}

func resources() []resource {
	publishers := listOf("publishers", "/api/v1/publishers", 0, nil, nil, func(p status.PublisherStatus) string { return p.Publisher })
	publishers.table = publisherTable // a row for each zone
	services := listOf("services", "/api/v1/services", 6,
		[]string{"SERVICE", "STATUS", "UP", "ANSWER", "TTL", "CHANGED", "MODE A", "MODE AAAA", "PUBLISH", "ZONE", "LABELS", "WANTED", "OBSTACLE"},
		func(s status.ServiceView, now time.Time) []string {
			answer := humanize.Few(s.ShownClients(), " ") + view.WantedMark(&s)
			return []string{
				s.Service, view.ServiceStatusText(s), fmt.Sprintf("%d/%d", s.Up, s.Endpoints), answer, fmt.Sprint(s.TTL), view.Age(s.LastChange(), now),
				s.ModeA.String(), s.ModeAAAA.String(), strings.Join(s.Publish, " "), s.Zone, labels(s.Labels), humanize.Few(s.Answered(), " "), s.Obstacle,
			}
		}, func(s status.ServiceView) string { return s.Service }).matching()
	services.warnings = lastResortWarnings
	return []resource{
		services.narrowed("ANSWER", "TTL", "CHANGED"),
		listOf("endpoints", "/api/v1/endpoints", 9,
			[]string{"SERVICE", "ENDPOINT", "VERDICT", "VOTES", "SINCE", "STREAK", "LATENCY", "PUBLISHED", "STATE", "WEIGHT", "PRIORITY", "SITE", "STEP", "WHY"},
			endpointRow, func(e status.EndpointView) string { return e.Service + "/" + e.Endpoint.String() }).matching().
			narrowed("VOTES", "STREAK", "LATENCY", "SINCE"),
		listOf("checks", "/api/v1/checks", 6,
			[]string{"ADDRESS", "CHECK", "KIND", "VERDICT", "SINCE", "LAST", "INTERVAL", "TIMEOUT", "SERVICES", "TARGET"},
			checkRow, func(c status.CheckView) string { return string(c.Target) }).matching().narrowed("LAST", "KIND", "SINCE"),
		listOf("vantages", "/api/v1/vantages", 8,
			[]string{
				"VANTAGE", "SITE", "STATE", "KIND", "REPORT", "CHECKS", "AGAINST", "REASON",
				"UP", "DOWN", "DRAINING", "UNKNOWN", "FAILING", "SEQ", "CLOCK", "BYTES", "REFUSED", "LAST REFUSAL", "FROM",
			}, vantageRow, func(v status.VantageView) string { return v.Vantage }).narrowed("REASON", "KIND", "CHECKS", "SITE"),
		publishers.narrowed("ERROR", "EPOCH", "TYPE", "DRIFT", "READ", "FAILURES", "WRITTEN"),
		listOf("zones", "/api/v1/zones", 5,
			[]string{"ZONE", "PUBLISHER", "STATE", "SERVICES", "WRITTEN", "SERIAL", "SERVERS", "ERROR"},
			func(z status.ZoneView, now time.Time) []string {
				serial := ""
				if z.Serial != 0 {
					serial = fmt.Sprint(z.Serial)
				}
				return []string{
					z.Zone, z.Publisher, z.State.Emphasized(), fmt.Sprint(z.Services), view.Age(z.Written, now),
					serial, strings.Join(z.Servers, " "), z.Error,
				}
			}, func(z status.ZoneView) string { return z.Zone }).narrowed("ERROR", "SERVICES", "WRITTEN"),
		incidents(),
		availability(),
		listOf("events", "/api/v1/events", 5,
			[]string{"EVENT", "AGE", "KIND", "ACTOR", "WHAT", "TIME"},
			func(r explain.Record, now time.Time) []string {
				return []string{
					fmt.Sprint(r.Event.Index), view.Age(r.Event.At, now), string(r.Event.Kind), r.Event.Actor,
					eventtext.Summary(r), r.Event.At.UTC().Format(time.RFC3339),
				}
			}, func(r explain.Record) string { return fmt.Sprint(r.Event.Index) }).limited().narrowed("WHAT", "KIND"),
		listOf("changes", "/api/v1/changes", 7,
			[]string{"EVENT", "AGE", "WHAT", "NAME", "TYPE", "CHANGE", "WHY", "PUBLISHER", "ZONE", "MODE"},
			func(c status.ChangeView, now time.Time) []string {
				return []string{
					fmt.Sprint(c.Event), view.Age(c.At, now), c.What, c.Service, c.Type.String(), changeText(c), humanize.Few(c.Why, "; "),
					c.Publisher, c.Zone, c.Mode.String(),
				}
			}, func(c status.ChangeView) string { return fmt.Sprint(c.Event) }).limited().narrowed("WHY", "TYPE", "EVENT"),
		listOf("instructions", "/api/v1/instructions", 6,
			[]string{"EVENT", "AGE", "WHAT", "ACTOR", "UNTIL", "REASON"},
			func(x state.Instructed, now time.Time) []string {
				until := "until import"
				if !x.Until.IsZero() {
					until = "in " + humanize.Span(x.Until.Sub(now))
				}
				return []string{fmt.Sprint(x.Index), view.Age(x.At, now), eventtext.Instruction(x.Instruction), x.Actor, until, x.Reason}
			}, func(x state.Instructed) string { return fmt.Sprint(x.Index) }).narrowed("REASON", "EVENT", "AGE"),
		listOf("overrides", "/api/v1/overrides", 6,
			[]string{"ENDPOINT", "ACTION", "AUTHOR", "SET", "EXPIRES", "REASON"},
			func(o api.ListedOverride, now time.Time) []string {
				action := humanize.Emphasized(string(o.Action))
				expires := "in " + humanize.Span(o.Expires.Sub(now))
				return []string{o.EndpointText(), action, o.Author, view.Age(o.Set, now), expires, o.Reason}
			}, func(o api.ListedOverride) string { return o.Endpoint.String() }).narrowed("REASON", "SET"),
		listOf("maintenance", "/api/v1/maintenance", 0,
			[]string{"MATCH", "STATE", "FROM", "UNTIL", "EVERY", "ACTION", "ENDPOINTS", "NOT TAKEN OUT", "REASON"},
			func(m status.MaintenanceView, _ time.Time) []string {
				const layout = "2006-01-02 15:04Z"
				return []string{
					m.Match, string(m.State), m.From.UTC().Format(layout), m.Until.UTC().Format(layout), m.Every,
					string(m.Action), fmt.Sprint(m.Endpoints), humanize.Few(m.Held, " "), m.Reason,
				}
			}, func(m status.MaintenanceView) string { return m.Match }).narrowed("REASON", "ENDPOINTS", "ACTION"),
		listOf("registrations", "/api/v1/registrations", 6,
			[]string{"HOST", "ADDRESSES", "SERVICE", "SINCE", "RENEWED", "EXPIRES", "RECORD", "BLOCK", "ACTOR", "PROBLEM"},
			func(r state.Registered, now time.Time) []string {
				expires := "never"
				if !r.Expires.IsZero() {
					expires = "in " + humanize.Span(r.Expires.Sub(now))
				}
				return []string{
					r.Host, strings.Join(humanize.Addresses(r.Addresses), " "), r.Service.Short(), view.Age(r.At, now), view.Age(r.Renewed, now), expires, r.Record.Short(), r.Template, r.Actor, r.Problem,
				}
			}, func(r state.Registered) string { return r.Host }).narrowed("ADDRESSES", "SINCE", "RENEWED"),
		listOf("removed-services", "/api/v1/removed-services", 3,
			[]string{"SERVICE", "SINCE", "RECORDS"},
			func(r status.RemovedService, now time.Time) []string {
				records := make([]string, len(r.Records))
				for i, x := range r.Records {
					records[i] = fmt.Sprintf("%s (%s)", x, x.State)
				}
				return []string{r.Service, view.Age(r.Since, now), strings.Join(records, "; ")}
			}, func(r status.RemovedService) string { return r.Service }).narrowed("RECORDS"),
	}
}

// resourceHelp says what each resource lists.
var resourceHelp = map[string]string{
	"services":         "services with their status and answer",
	"endpoints":        "endpoints with their verdicts and votes",
	"checks":           "checks with their last probe",
	"vantages":         "the nodes and agents that probe",
	"publishers":       "publishers with their errors",
	"zones":            "zones with their state",
	"incidents":        "what failed, for how long, and how clients were affected",
	"availability":     "the availability of each name in a period",
	"events":           "the event log",
	"changes":          "changes of answers and records",
	"instructions":     "commands to publishers that are in effect",
	"overrides":        "overrides with author and expiry",
	"maintenance":      "planned maintenance",
	"registrations":    "registered hosts",
	"removed-services": "removed services that still have records",
}

// heldChanges is what `rota get changes --held` shows.
func heldChanges() resource {
	return listOf("changes", "/api/v1/records", 6,
		[]string{"PUBLISHER", "ZONE", "NAME", "TYPE", "HELD", "WHY"},
		func(r api.RecordView, _ time.Time) []string {
			name, change := view.RelativeName(r.Name, r.Zone), eventtext.DataChange(r.Data, r.Want)
			return []string{r.Publisher, r.Zone.Short(), name, r.Type.String(), change, r.Why}
		}, func(r api.RecordView) string { return r.Name.Short() + "/" + r.Type.String() }).narrowed("WHY")
}

func endpointRow(e status.EndpointView, now time.Time) []string {
	votes := ""
	if e.Votes.Of > 0 {
		votes = fmt.Sprintf("%d/%d", e.Votes.For, e.Votes.Of)
		if len(e.Votes.Against) > 0 {
			against := make([]string, len(e.Votes.Against))
			for i, a := range e.Votes.Against {
				against[i] = shortReason(a)
			}
			votes += " (" + strings.Join(against, ", ") + ")"
		}
	}
	streak := ""
	switch {
	case e.Failures > 0:
		streak = fmt.Sprintf("down %d", e.Failures)
	case e.Verdict != rota.Up && e.Successes > 0:
		streak = fmt.Sprintf("up %d", e.Successes)
	}
	published := make([]string, len(e.Published))
	for i, p := range e.Published {
		published[i] = p.Publisher
		if p.State != status.PublishedThere {
			published[i] += " (" + string(p.State) + ")"
		}
	}
	if e.MayBeInDNS() {
		published = []string{"unknown"}
	}
	return []string{
		e.Service, e.AddressText(), view.EndpointVerdictText(&e), votes, view.Age(e.Since, now), streak, view.LatencyText(&e), strings.Join(published, " "), humanize.Emphasized(e.State),
		weightText(e), fmt.Sprint(e.Priority), e.Site, e.Step.String(), e.Why,
	}
}

// weightText writes an endpoint's weight, and the percentage of it that is used now.
func weightText(e status.EndpointView) string {
	if e.Share == 0 {
		return fmt.Sprint(e.Weight)
	}
	return fmt.Sprintf("%d (%d %%)", e.Weight, e.Share)
}

func checkRow(c status.CheckView, now time.Time) []string {
	last := ""
	if c.Probes != nil && !c.Probes.Streak.Last.At.IsZero() {
		o := c.Probes.Streak.Last
		last = view.DurationText(o.Took)
		if o.Status != rota.Up {
			last = o.Reason
		}
		last += " " + view.Age(o.At, now) + " ago"
	}
	verdict := humanize.Emphasized(c.Verdict.String())
	switch len(c.Trials) {
	case 0:
	case len(c.Services):
		verdict += " (on trial)"
	default:
		verdict += " (on trial in " + strings.Join(c.Trials, " ") + ")"
	}
	return []string{
		c.Address.String(), c.Check, string(c.Kind), verdict, view.Age(c.Since, now), last, c.Interval.String(), c.Timeout.String(),
		strings.Join(c.Services, " "), string(c.Target),
	}
}

func vantageRow(v status.VantageView, now time.Time) []string {
	against, seq, clock, size := "", "", "", ""
	if v.Compared > 0 {
		against = fmt.Sprintf("%d/%d", v.Against, v.Compared)
	}
	if v.Outlier {
		against += " OUTLIER"
	}
	if v.Seq > 0 {
		seq = fmt.Sprint(v.Seq)
	}
	if v.Taken > 0 {
		clock, size = v.Offset.Round(time.Millisecond).String(), fmt.Sprint(v.Bytes)
	}
	var refused []string
	for _, kind := range slices.Sorted(maps.Keys(v.Refused)) {
		refused = append(refused, fmt.Sprintf("%s %d", kind, v.Refused[kind]))
	}
	reason := v.Reason
	if v.Noisy {
		reason = strings.TrimPrefix(fmt.Sprintf("%s; NOISY: %d targets that it reports as up had failed probes lately", reason, v.Failing), "; ")
	}
	if !v.Twice.IsZero() {
		reason = strings.TrimPrefix(reason+"; ", "; ") + "TWO PROCESSES report with this name, last " + view.Age(v.Twice, now) + " ago"
	}
	count := func(n int) string {
		if v.State == status.VantageUnknown { // only the leader has its report
			return ""
		}
		return fmt.Sprint(n)
	}
	return []string{
		v.Vantage, v.Site, string(v.State), v.Kind, view.Age(v.Report, now), count(v.Checks), against, reason,
		count(v.Up), count(v.Down), count(v.Draining), count(v.Unknown), count(v.Failing), seq, clock, size, strings.Join(refused, ", "), v.LastRefusal, v.From,
	}
}

func publisherTable(b []byte, now time.Time) (*view.Table, error) {
	var l api.List[status.PublisherStatus]
	err := json.Unmarshal(b, &l)
	t := &view.Table{Head: []string{"PUBLISHER", "TYPE", "ZONE", "STATE", "READ", "WRITTEN", "DRIFT", "FAILURES", "EPOCH", "ERROR"}, Wide: 8}
	for _, p := range l.Items {
		if len(p.Zones) == 0 {
			t.Add(p.Publisher, p.Type, "", string(status.ZoneUnread), "", "", "", "", "", "")
		}
		for _, z := range p.Zones {
			if z.Error != "" {
				t.Wide = 0 // `rota status` names this command as the next one, so it must say what is wrong
			}
			t.Add(p.Publisher, p.Type, z.Zone.Short(), z.State.Emphasized(),
				view.Age(z.Read, now), view.Age(z.Written, now), fmt.Sprint(z.Drift), fmt.Sprint(z.Failures),
				fmt.Sprint(z.Epoch), z.Errors())
		}
	}
	return t, err
}

func labels(m map[string]string) string {
	out := make([]string, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, ",")
}

// changeText writes what a change did to the answer, or to the mode if the answer stayed the same.
func changeText(c status.ChangeView) string {
	d := eventtext.DataChange(c.Before, c.After)
	if d == "" && c.Was != c.Mode {
		return c.Was.String() + " → " + c.Mode.String()
	}
	return d
}

// incidents is what `rota get incidents` shows.
func incidents() resource {
	r := listOf("incidents", "/api/v1/incidents", 6,
		[]string{"ID", "BEGAN", "DURATION", "IMPACT", "WHAT", "SERVICES", "CAUSE"},
		func(x incident.Incident, _ time.Time) []string {
			what := x.Title
			if x.Failures > 1 {
				what += fmt.Sprintf(" (%d times)", x.Failures)
			}
			return []string{x.ID, x.Began.UTC().Format(time.DateTime + "Z"), x.Length(), string(x.Shown().Impact), what, x.AllServices().ServicesText(1), x.Cause}
		}, func(x incident.Incident) string { return x.ID }).limited().narrowed("WHAT", "SERVICES")
	r.detail = &detail{
		argument: "ID|SERVICE", help: "If you give an incident's id or a service's name, the command prints each " +
			"matching incident with its timeline. You can paste the text into a report.",
		query: selectIncidents, text: incidentReports,
	}
	r.extend = func(c *cobra.Command) func(url.Values, []string) {
		addPeriod := periodFlags(c)
		return func(q url.Values, _ []string) {
			addPeriod(q)
			if q.Has("since") && !c.Flags().Changed("limit") { // the default limit would silently cut off the beginning of the period
				q.Del("limit")
			}
		}
	}
	return r
}

func selectIncidents(q url.Values, argument string) {
	if incident.IsID(argument) {
		q.Set("id", argument)
	} else {
		q.Set("service", argument)
	}
}

func incidentReports(answer []byte, screen view.Screen) (string, error) {
	var l api.List[incident.Incident]
	if err := json.Unmarshal(answer, &l); err != nil {
		return "", err
	}
	var texts []string
	for _, x := range l.Items {
		texts = append(texts, incidentText(&x, screen))
	}
	return cmp.Or(strings.Join(texts, "\n"), "No recorded incident lists this service.\n"), nil
}

// incidentLine finds the label or the time at the beginning of a line of an incident, and the text beside it.
var incidentLine = regexp.MustCompile(`(?m)^(.{9}\S* )(.*)\n`)

// incidentText wraps the texts of an incident beside their labels, of which some are followed by only one space.
func incidentText(x *incident.Incident, screen view.Screen) string {
	title, details, _ := strings.Cut(view.Printable(x.Text()), "\n")
	return title + "\n" + incidentLine.ReplaceAllStringFunc(details, func(line string) string {
		parts := incidentLine.FindStringSubmatch(line)
		return screen.Paragraph(parts[1], parts[2])
	})
}
