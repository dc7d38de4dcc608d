package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// overview is what `rota status` shows.
type overview struct {
	Problems   *api.List[api.Problem]        `json:"problems,omitempty"`
	Cluster    *api.ClusterStatus            `json:"cluster,omitempty"`
	Services   api.List[api.ServiceView]     `json:"services"`
	Vantages   api.VantageList               `json:"vantages"`
	Publishers api.List[api.PublisherStatus] `json:"publishers"`
	Overrides  api.List[rota.Override]       `json:"overrides"`
	Proof      *api.Proof                    `json:"proof,omitempty"`
	Freeze     api.FreezeView                `json:"freeze"`

	Maintenance *api.List[api.MaintenanceView] `json:"maintenance,omitempty"` // nil: a node of an earlier version

	terminal bool // a person reads the text
}

func (a *app) statusCommand() *cobra.Command {
	var detailed bool
	var nagios pluginFlag
	c := &cobra.Command{
		Use: "status [MATCH]", Short: "Show what is wrong, and the status of all services or of one",
		Args: func(c *cobra.Command, args []string) error {
			if nagios.name == "" {
				return cobra.MaximumNArgs(1)(c, args)
			}
			return cobra.NoArgs(c, args)
		},
		Long: "Show what is wrong, the worst first, and the status of the node and its services.\n\n" +
			"The exit code is 0 if the status could be read. With --detailed-exitcode it is 3 if a service is not up, if a\n" +
			"failing or stopped publisher leaves wrong records, or if another installation owns a zone. With --nagios it is 0\n" +
			"OK, 1 WARNING, 2 CRITICAL or 3 UNKNOWN.\n\n" +
			"If the node does not know its services yet, the command waits up to three seconds, and then says why. With MATCH or\n" +
			"--detailed-exitcode the exit code is then 1, and with --nagios it is 3." + matchHelp,
		Example: "  rota status\n  rota status www.example.org\n  rota status 192.0.2.11\n  rota status --nagios www.example.org",
	}
	c.Flags().Var(&nagios, "nagios", "one line and the exit code of a Nagios plugin, for one service or for all")
	c.Flags().Lookup("nagios").NoOptDefVal = "true"
	c.Flags().BoolVar(&detailed, "detailed-exitcode", false, "exit with 3 if a service is not up, or clients get other addresses than rota wants")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		if nagios.on {
			return a.pluginStatus(cmd.Context(), strings.Join(append(args, nagios.name), ""))
		}
		cl, err := a.client()
		if err != nil {
			return err
		}
		if err := a.awaitFirstState(cmd.Context(), cl); errors.Is(err, errNoState) && len(args) == 0 && !detailed {
			a.clientOptions().Warn(err.Error()) // the status of its cluster may show the cause
		} else if err != nil {
			return duringOutage(err)
		}
		if len(args) == 1 {
			return a.statusOf(cmd.Context(), cl, f, args[0], detailed)
		}
		o, err := readOverview(cmd.Context(), cl)
		if err != nil {
			return duringOutage(err)
		}
		o.terminal = a.terminal
		if err := a.show(f, o, func(b *strings.Builder) { o.write(b, a.now()) }); err != nil {
			return err
		}
		bad := slices.ContainsFunc(o.Services.Items, isBad)
		for _, p := range o.Publishers.Items {
			bad = bad || slices.ContainsFunc(p.Zones, func(z api.PublishedZone) bool { return z.Code == string(publish.CodeConflict) })
		}
		if detailed && bad {
			return &exitcode.Error{Code: exitcode.Found}
		}
		return nil
	})
	c.MarkFlagsMutuallyExclusive("nagios", "output")
	c.MarkFlagsMutuallyExclusive("nagios", "detailed-exitcode")
	return c
}

func readOverview(ctx context.Context, c *client.Client) (*overview, error) {
	var o overview
	for _, x := range []struct {
		path string
		into any
	}{{"services", &o.Services}, {"vantages", &o.Vantages}, {"publishers", &o.Publishers}, {"overrides", &o.Overrides}, {"freeze", &o.Freeze}} {
		if err := c.Get(ctx, "/api/v1/"+x.path, nil, x.into); err != nil {
			return nil, err
		}
	}
	var err error
	if o.Problems, err = c.Problems(ctx, ""); err != nil {
		return nil, err
	}
	if o.Cluster, err = c.Cluster(ctx); err != nil {
		return nil, err
	}
	if o.Proof, err = c.Proof(ctx); err != nil {
		return nil, err
	}
	if err = c.Get(ctx, "/api/v1/maintenance", nil, &o.Maintenance); client.NotFound(err) {
		err = nil
	}
	return &o, err
}

// maxFailing is the number of reasons of one kind that `rota status` shows for a service. Each endpoint can have its own: they may contain numbers.
const maxFailing = 3

// maxListed is the number of services that `rota status` lists.
const maxListed = 20

func (o *overview) write(b *strings.Builder, now time.Time) {
	first := headline{services: o.Services.Items, overrides: o.Overrides.Items, shown: "rota status"}
	if o.Problems != nil {
		first.problems = o.Problems.Items
	}
	first.write(b)
	writeFreeze(b, &o.Freeze) // first, because it explains why all else stays as it is
	b.WriteString(rememberedText(first.problems) + totalsText(o.Services.Items) + "\n\n")
	if o.Problems != nil {
		writeProblems(b, slices.DeleteFunc(slices.Clone(o.Problems.Items), func(p api.Problem) bool { return p.Kind == "frozen" }), now)
	}
	if c := o.Cluster; c != nil {
		leader := cmp.Or(c.Leader, "NONE")
		fmt.Fprintf(b, "node %s, leader %s, term %d, event %d\n", c.Node, leader, c.Term, c.Applied)
		writeWarnings(b, c)
	}
	votes, inSync := "voices heard", "in-step" // scripts look for these words
	if o.terminal {
		votes, inSync = "votes received", "in sync"
	}
	switch vs := o.Vantages; {
	case vs.Voting < 0 && vs.Ask == "":
		fmt.Fprintf(b, "vantages: NO LEADER receives their reports, so verdicts do not change\n")
	case vs.Voting < 0:
		fmt.Fprintf(b, "vantages: the leader %s receives their reports; a verdict needs %d of %d votes\n", vs.Ask, vs.Need, vs.Voices)
	case vs.Voting < vs.Need:
		fmt.Fprintf(b, "vantages: %d of %d %s, %d needed: NO QUORUM, so verdicts do not change\n", vs.Voting, vs.Voices, votes, vs.Need)
	default:
		fmt.Fprintf(b, "vantages: %d of %d %s, %d needed\n", vs.Voting, vs.Voices, votes, vs.Need)
	}
	if c := o.Cluster; c != nil && !c.Leading && len(o.Publishers.Items) > 0 {
		if len(c.YieldsTo) > 0 {
			fmt.Fprintf(b, "publishers: this cluster writes to no DNS, because another cluster does\n")
		} else if c.Leader == "" {
			fmt.Fprintf(b, "publishers: NO LEADER, so nobody writes to the DNS, and its records do not change\n")
		} else {
			fmt.Fprintf(b, "publishers: only the leader %s writes to the DNS; see `rota status` there\n", c.Leader)
		}
	}
	for _, p := range o.Publishers.Items {
		for _, z := range p.Zones {
			if z.State == "standby" {
				continue
			}
			if z.State == "in-step" {
				z.State = inSync
			}
			fmt.Fprintf(b, "publisher %s: %s", p.Publisher, strings.TrimPrefix(z.Zone.Short()+" "+humanize.Emphasized(z.State), " "))
			if z.Error != "" {
				fmt.Fprintf(b, " (%s)", z.Error)
			}
			if n := len(z.Held); n > 0 && z.State != "held" { // z.Error already has the number
				fmt.Fprintf(b, ", %s held back: see `rota plan`", humanize.Count(n, "change"))
			}
			for _, note := range z.Notes {
				b.WriteString("; " + note)
			}
			b.WriteByte('\n')
		}
	}
	writeProof(b, o.Proof, now)
	sameEndpoint := func(x, y rota.Override) bool { return x.Endpoint == y.Endpoint }
	if n := len(slices.CompactFunc(slices.Clone(o.Overrides.Items), sameEndpoint)); n > 0 {
		fmt.Fprintf(b, "%s with an override: see `rota get overrides`\n", humanize.Count(n, "endpoint"))
	}
	if o.Maintenance != nil {
		for _, m := range o.Maintenance.Items {
			switch {
			case m.State == "running":
				fmt.Fprintf(b, "planned maintenance of %s runs until %s\n", m.Match, m.Until.UTC().Format("2006-01-02 15:04Z"))
			case m.State == "planned" && m.From.Sub(now) < 24*time.Hour:
				fmt.Fprintf(b, "planned maintenance of %s begins in %s\n", m.Match, humanize.Span(m.From.Sub(now)))
			}
		}
	}
	b.WriteByte('\n')
	items := o.listed()
	if len(items) > 0 {
		o.writeServices(b, items, now)
	}
	if hidden := len(o.Services.Items) - len(items); hidden > 0 {
		fmt.Fprintf(b, "%s not listed here: `rota get services` lists all, and `rota status NAME` shows one\n", humanize.Count(hidden, "service"))
	}
}

// listed returns the services for the table, the worst first. Of equally bad ones, those come first that no problem of several services explains.
func (o *overview) listed() []api.ServiceView {
	explained := map[string]int{}
	if o.Problems != nil {
		for _, p := range o.Problems.Items {
			for _, name := range p.Services {
				explained[name] = 1
			}
		}
	}
	rank := func(s api.ServiceView) int {
		switch {
		case s.Status == "degraded" && s.Held > 0 && len(s.Failing) == 0 && !getOther(&s): // as somebody wants it
			return 1
		case isBad(s), failsOnTrial(s):
			return 0
		}
		return 2
	}
	items := slices.Clone(o.Services.Items)
	slices.SortStableFunc(items, func(x, y api.ServiceView) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x.Severity(), y.Severity()), cmp.Compare(len(y.Dead), len(x.Dead)),
			cmp.Compare(len(y.Trials), len(x.Trials)), cmp.Compare(explained[x.Service], explained[y.Service]))
	})
	return items[:min(len(items), maxListed)]
}

// totalsText counts services and endpoints by their status.
func totalsText(all []api.ServiceView) string {
	services, endpoints := api.Totals(all)
	text := fmt.Sprintf("%s: %s; %s: %s", services.Of, services.States, endpoints.Of, endpoints.States)
	dead := 0
	for i := range all {
		dead += len(all[i].Dead)
	}
	if dead > 0 {
		text += fmt.Sprintf("; %d answered in spite of failing checks", dead)
	}
	return text
}

// writeServices writes a table of services, each with the reasons for its status.
func (o *overview) writeServices(b *strings.Builder, items []api.ServiceView, now time.Time) {
	overrides := map[string][]string{}
	for _, v := range o.Overrides.Items {
		name := v.Endpoint.Service.Short()
		overrides[name] = append(overrides[name], strings.TrimSuffix(fmt.Sprintf("%s: %s by %s: %s", v.Endpoint.Address, humanize.Emphasized(string(v.Action)), v.Author, v.Reason), ": "))
	}
	t := &table{head: []string{"SERVICE", "STATUS", "UP", "ANSWER", "CHANGED"}}
	for _, s := range items {
		t.add(s.Service, serviceStatusText(s), fmt.Sprintf("%d/%d", s.Up, s.Endpoints), humanize.Few(clientsOf(&s), " "), age(s.Changed, now))
		if getOther(&s) {
			t.note(fmt.Sprintf("rota wants %s: %s", cmp.Or(humanize.Few(s.Answer, " "), "no address"), s.Obstacle))
		}
		if text := panicText(&s); text != "" {
			t.note(text)
		}
		for _, reasons := range [][]string{otherNotes(&s), s.Failing, s.Undecided, s.Observed, overrides[s.Service]} {
			for i, r := range reasons {
				if i == maxFailing {
					t.note(fmt.Sprintf("%s: see `rota explain %s`", humanize.Count(len(reasons)-i, "more reason"), s.Service))
					break
				}
				t.note(r)
			}
		}
		for _, u := range slices.Concat(s.Unprobed, s.Unsaid) {
			t.note(u)
		}
		if len(s.Trials) > 0 {
			t.note("on trial, because no endpoint has passed it yet: " + strings.Join(s.Trials, ", "))
		}
	}
	t.write(b, true, true)
}

// otherNotes returns the notes of a service without the one about dead addresses, which its problem has.
func otherNotes(s *api.ServiceView) []string { return s.Notes[min(len(s.Dead), len(s.Notes), 1):] }

// pluginTimeout is shorter than that of NRPE, which kills a plugin after 10 s, before it prints anything.
const pluginTimeout = 8 * time.Second

// pluginFlag is the flag --nagios. It has an optional value, the name of a service, after = or as the next argument.
type pluginFlag struct {
	on   bool
	name string
}

func (f *pluginFlag) String() string { return f.name }

func (f *pluginFlag) Type() string { return "bool" } // so that the value is optional

func (f *pluginFlag) Set(s string) error {
	f.on = true
	if s != "true" {
		f.name = s
	}
	return nil
}

// wantsPlugin reports whether a command line has --nagios, even if cobra refuses it.
func wantsPlugin(args []string) bool {
	return slices.Contains(args, "status") && slices.ContainsFunc(args, func(a string) bool {
		return a == "--nagios" || strings.HasPrefix(a, "--nagios=")
	})
}

// plugin writes the line of a Nagios plugin, and returns the exit code.
func (a *app) plugin(c nagios.Code, text, numbers string) int {
	_, _ = fmt.Fprintln(a.out, nagios.Line(c, text, numbers))
	return int(c)
}

// pluginStatus prints the status of a service, or of all if name is empty, as a plugin for Nagios and Icinga: with one line and the exit code. Errors
// of the command itself are UNKNOWN.
func (a *app) pluginStatus(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, pluginTimeout)
	defer cancel()
	cl, err := a.client()
	if err != nil {
		return err
	}
	if err := a.awaitFirstState(ctx, cl); err != nil {
		return err
	}
	var services []api.ServiceDetail
	if name != "" {
		services = make([]api.ServiceDetail, 1)
		err = cl.Get(ctx, "/api/v1/services/"+url.PathEscape(name), nil, &services[0])
	} else {
		services, err = serviceDetails(ctx, cl)
	}
	if err != nil {
		return err
	}
	var w nagios.Situation
	var publishers api.List[api.PublisherStatus]
	for _, x := range []struct {
		path string
		into any
	}{{"vantages", &w.Vantages}, {"publishers", &publishers}, {"freeze", &w.Freeze}} {
		if err := cl.Get(ctx, "/api/v1/"+x.path, nil, x.into); err != nil {
			return err
		}
	}
	w.Publishers = publishers.Items
	if w.Cluster, err = cl.Cluster(ctx); err != nil {
		return err
	}
	problems, err := cl.Problems(ctx, name)
	if err != nil {
		return err
	}
	if problems != nil {
		w.Problems = problems.Items
	}
	if name != "" {
		s := &services[0]
		code, text := nagios.Judge(s, &w)
		return &exitcode.Error{Code: a.plugin(code, s.Service.Service+": "+text, fmt.Sprintf("up=%d;;;0;%d answered=%d;;;0", s.Service.Up, s.Service.Endpoints, len(s.Service.Answer)))}
	}
	code, text, good := nagios.JudgeAll(services, &w)
	return &exitcode.Error{Code: a.plugin(code, text, fmt.Sprintf("ok=%d;;;0;%d", good, len(services)))}
}

// serviceDetails returns every service with its endpoints.
func serviceDetails(ctx context.Context, c *client.Client) ([]api.ServiceDetail, error) {
	var services api.List[api.ServiceView]
	var endpoints api.List[api.EndpointView]
	if err := c.Get(ctx, "/api/v1/services", nil, &services); err != nil {
		return nil, err
	}
	if err := c.Get(ctx, "/api/v1/endpoints", nil, &endpoints); err != nil {
		return nil, err
	}
	of := map[string][]api.EndpointView{}
	for _, e := range endpoints.Items {
		of[e.Service] = append(of[e.Service], e)
	}
	out := make([]api.ServiceDetail, len(services.Items))
	for i, s := range services.Items {
		out[i] = api.ServiceDetail{Service: s, Members: of[s.Service]}
	}
	return out, nil
}
