package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func newExplainCommand(ui *console, g *globals) *cobra.Command {
	var typ, asker string
	var steps []string
	c := &cobra.Command{
		Use: "explain NAME [ADDRESS]", Short: "Explain why a name resolves to its current addresses", Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				args = withoutKind(args)
			}
			return cobra.RangeArgs(1, 2)(c, args)
		},
		Long: "Show the DNS answer for a name and the records at each publisher. Explain why each endpoint is " +
			"included or left out. To see only one endpoint, add its ADDRESS, or write NAME/ADDRESS.\n\n" +
			"If the service has policy.place, the command also shows which site serves which clients. With --client, " +
			"the command shows how rota chooses the answer for one client.",
		Example: "  rota explain www.example.org\n  rota explain www.example.org 192.0.2.11 -v\n  rota explain www.example.org --type AAAA\n  rota explain www.example.org --client 203.0.113.7\n" +
			"  rota explain www.example.org --if down=site:ams",
	}
	c.Flags().StringVar(&typ, "type", "", "A or AAAA (default: the type of ADDRESS; without ADDRESS both)")
	c.Flags().StringVar(&asker, "client", "", "explain the answer for a client with this address or subnet")
	c.Flags().StringArrayVar(&steps, "if", nil, "simulate an event, such as down=site:ams, without changing anything; takes the steps of a test file, and may be repeated")
	verbose := ui.verboseFlag(c, "the votes, the probes and each step in selecting the answer")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		args = withoutKind(args)
		if name, address, ok := strings.Cut(args[0], "/"); ok && len(args) == 1 {
			if _, err := netip.ParseAddr(address); err == nil { // a name may contain a slash, too
				args = []string{name, address}
			}
		}
		if _, err := netip.ParseAddr(args[0]); err == nil {
			return exitcode.Usagef("%s is an address: `rota status %[1]s` shows it in all services, and `rota explain NAME %[1]s` explains it for one service", args[0])
		}
		if len(steps) > 0 {
			if len(args) == 2 || typ != "" {
				return exitcode.Usagef("--if takes one argument, as in --if down=site:ams; the simulation shows the whole answer, so leave out ADDRESS and --type")
			}
			return showWhatIf(cmd.Context(), ui, g, f, api.WhatIfRequest{Name: args[0], Client: asker, If: steps})
		}
		var only netip.Addr
		if len(args) == 2 {
			var err error
			if only, err = netip.ParseAddr(args[1]); err != nil {
				return exitcode.Usagef("ADDRESS %q: want an address such as 192.0.2.10", args[1])
			}
		}
		types := []string{"A", "AAAA"}
		switch {
		case typ != "":
			if types = []string{strings.ToUpper(typ)}; types[0] != "A" && types[0] != "AAAA" {
				return exitcode.Usagef("--type %q: want A or AAAA", typ)
			}
		case only.Is4():
			types = types[:1]
		case only.IsValid():
			types = types[1:]
		case f != formatTable:
			types = types[:1] // JSON and YAML output is one document
		}
		cl, err := g.client()
		if err != nil {
			return err
		}
		warnUnless := deferStaleWarning(ui, cl)
		var first view.Headline
		defer func() { warnUnless(first.ProtectsAll()) }()
		var text strings.Builder
		shown := false
		var last *status.Explained
		for _, t := range types {
			q := client.Query(map[string]string{"type": t, "client": asker})
			q.Set("name", args[0])
			var x status.Explained
			if f != formatTable {
				return ui.get(cmd.Context(), cl, f, "/api/v1/explain", q, &x, nil)
			}
			if err := cl.Get(cmd.Context(), "/api/v1/explain", q, &x); err != nil {
				return duringOutage(err)
			}
			again := last != nil && last.Service == x.Service && last.Type == x.Type          // a PTR name gives the same explanation for A and AAAA
			again = again || shown && x.Mode == selection.ModeAbsent && len(x.Endpoints) == 0 // it has at most the same CNAME
			if typ == "" && (again || len(x.Endpoints)+len(x.Answer) == 0 && (shown || t == "A" && len(types) > 1)) {
				continue
			}
			last = &x
			if only.IsValid() && !slices.ContainsFunc(x.Endpoints, func(e explain.EndpointExplanation) bool { return e.Address == only }) {
				return fmt.Errorf("%s has no endpoint %s; `rota get endpoints %s` lists them", args[0], only, args[0])
			}
			if shown {
				text.WriteByte('\n')
			} else {
				first = view.ReadHeadline(cmd.Context(), cl, x.Service.Short(), "rota explain")
				first.ForPeople = ui.terminal
				first.Write(&text, ui.hints())
				view.WriteRoutes(&text, &x, ui.hintedScreen(), ui.hints())
				view.WriteClient(&text, x.ForClient)
			}
			shown = true
			if verbose() {
				text.WriteString(explanationText(x, only, ui.now()))
			} else {
				text.WriteString(briefExplanationText(x, only, ui.hintedScreen(), ui.now()))
			}
		}
		if last == nil {
			return nil
		}
		if last.Unmanaged != "" {
			fmt.Fprintf(&text, "note: %s; see `%s`\n", last.Unmanaged, ui.hints().Command("rota plan"))
		}
		view.WriteDerived(&text, last, ui.screen)
		writeAdded(&text, last, only, ui.now())
		repeatsHeadline := !verbose() && first.ZoneFails()
		if p, err := cl.Proof(cmd.Context()); err == nil && !repeatsHeadline { // the explanation is complete without it
			view.WriteServiceProof(&text, p, last.Service.Short(), ui.now())
		}
		if verbose() {
			return ui.printf("%s", &text)
		}
		return ui.printf("%sAdd -v for votes and probes.\n", humanize.CheckText(text.String()))
	})
	return c
}

func showWhatIf(ctx context.Context, ui *console, g *globals, f format, in api.WhatIfRequest) error {
	out, err := askWhatIf(ctx, g, in)
	if err != nil {
		return err
	}
	return ui.show(f, out, func(b *strings.Builder) { view.WriteForecast(b, out) })
}

// askWhatIf has a path of its own, so that a node cannot take the question for a command.
func askWhatIf(ctx context.Context, g *globals, in api.WhatIfRequest) (*api.Forecast, error) {
	var out api.Forecast
	if err := g.ask(ctx, http.MethodPost, "/api/v1/what-if", nil, in, &out); err != nil {
		return nil, err
	}
	return &out, nil
}

// briefExplanationText writes the answer with its reason, one line for each endpoint, and one for each publisher.
func briefExplanationText(x status.Explained, only netip.Addr, screen view.Screen, now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s\n  because %s\n\n", answerLine(x), since(x.Changed, now), x.Summary)
	if len(x.Endpoints) > 0 {
		briefEndpoints(x.Endpoints, x.AnswerCuts, only, screen).Write(&b, true, true)
		b.WriteByte('\n')
	}
	writeUnexamined(&b, x.Now, only)
	writePublished(&b, x, true, now)
	return b.String()
}

// writeUnexamined writes what the checks did not examine. Endpoints with the same gap share one line.
func writeUnexamined(b *strings.Builder, checks []status.CheckView, only netip.Addr) {
	type gap struct{ check, text string }
	var gaps []gap
	addresses := map[gap][]string{}
	for _, c := range checks {
		if c.Probes == nil || c.Probes.Unexamined == "" || only.IsValid() && c.Address != only {
			continue
		}
		g := gap{c.Check, c.Probes.Unexamined}
		if addresses[g] == nil {
			gaps = append(gaps, g)
		}
		addresses[g] = append(addresses[g], c.Address.String())
	}
	for _, g := range gaps {
		fmt.Fprintf(b, "check %s of %s: %s\n", g.check, humanize.Few(addresses[g], ", "), g.text)
	}
}

// briefEndpoints returns a table of endpoints. It has a setting only if the endpoints differ in it: otherwise the setting explains nothing.
func briefEndpoints(all []explain.EndpointExplanation, cuts status.AnswerCuts, only netip.Addr, screen view.Screen) *view.Table {
	type endpoint = explain.EndpointExplanation
	type column struct {
		head string
		cell func(endpoint) string
	}
	settings := slices.DeleteFunc([]column{
		{"HOST", func(e endpoint) string { return e.Name.Short() }},
		{"NODE", func(e endpoint) string { return e.Node }},
		{"SITE", func(e endpoint) string { return e.Site }},
		{"PRIORITY", func(e endpoint) string { return fmt.Sprint(e.Priority) }},
		{"WEIGHT", func(e endpoint) string { return fmt.Sprint(e.Weight) }},
	}, func(c column) bool {
		return !slices.ContainsFunc(all, func(e endpoint) bool { return c.cell(e) != c.cell(all[0]) })
	})
	columns := slices.Concat([]column{{"ENDPOINT", func(e endpoint) string { return e.AddressText() }}}, settings, []column{
		{"SELECTED", func(e endpoint) string { return view.AnsweredText(e.InAnswer && !cuts.Omits(e.Address.String())) }},
		{"WHY", func(e endpoint) string { return humanize.CheckText(cmp.Or(e.Brief, e.Why)) }},
	})
	t := &view.Table{Screen: screen, Long: "WHY"}
	for _, c := range columns {
		t.Head = append(t.Head, c.head)
	}
	for _, e := range all {
		if only.IsValid() && e.Address != only {
			continue
		}
		var row []string
		for _, c := range columns {
			row = append(row, c.cell(e))
		}
		t.Add(row...)
	}
	return t
}

// explanationText writes an explanation: the answer with its reason, then each endpoint, then the records in the DNS of each publisher.
func explanationText(x status.Explained, only netip.Addr, now time.Time) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("%s", answerLine(x))
	line("  because %s", x.Summary)
	if x.Index > 0 {
		why, c := changeReasons(x.Transition, only), x.Transition
		if c != nil && c.Event != x.Index { // the mode changed after the answer
			line("  changed %s, event %d", ago(x.Changed, now), x.Index)
			if why != "" {
				line("  mode %s%s, event %d%s", c.Mode, since(c.At, now), c.Event, why)
			}
		} else {
			line("  changed %s, event %d%s", ago(x.Changed, now), x.Index, why)
		}
	}
	if x.Remembered != "" {
		line("  votes of other nodes and agents are from the time of the verdict; this node does not know their current votes: %s", x.Remembered)
	}
	type targetVariant struct {
		id      rota.TargetID
		variant int
	}
	current := make(map[targetVariant]*status.CheckView, len(x.Now))
	for i, c := range x.Now {
		current[targetVariant{c.Target, c.Variant}] = &x.Now[i]
	}
	for _, e := range x.Endpoints {
		if only.IsValid() && e.Address != only {
			continue
		}
		place := "in the answer"
		if x.IsUntouched() {
			place = "selected"
		}
		if !e.InAnswer || x.Omits(e.Address.String()) {
			place = "NOT " + place
		}
		line("")
		line("%s  %s", e.AddressText(), place)
		if e.Placeholder {
			line("  address   none is needed; %s is only a placeholder", e.Address)
		} else if e.Name != "" {
			line("  address   of %s", e.Name.Short())
		}
		if e.File != "" {
			line("  file      %s", e.File)
		}
		line("  why       %s", e.Why)
		for _, k := range e.Checks {
			role := ""
			if k.Observe {
				role = " (observed only, does not affect the answer)"
			}
			title := k.Check + role + ": " + k.Asks
			if strings.Contains(k.Check, "{}") || k.Check == k.Asks { // the check has no name, so its URL or program is shown
				title = k.Asks + role
			}
			line("  check     %s", title)
			need, voices := x.Need, x.Voices
			if n := current[targetVariant{k.Target, k.Variant}]; n != nil {
				writeVotes(line, *n, now)
				need, voices = cmp.Or(n.Need, need), cmp.Or(n.Voices, voices)
			}
			trial := ""
			if k.Trial {
				trial = "; on trial: no endpoint has passed this check yet, so its failures are ignored"
			}
			asks := ""
			if k.Verdict.Weight != 0 {
				asks = fmt.Sprintf(", asks for %d %% of its weight", k.Verdict.Weight)
			}
			line("  verdict   %s%s%s, %d of %d needed to change it%s", humanize.Emphasized(k.Verdict.Status.String()), since(k.Verdict.Since, now), asks, need, voices, trial)
		}
		if len(e.Checks) == 0 && e.Cause != selection.CauseReplaced && e.Cause != selection.CauseRemoved {
			line("  verdict   up: it has no check")
		}
		if o := e.Override; o != nil {
			line("  override  %s by %s until %s: %s", humanize.Emphasized(string(o.Action)), o.Author, view.ExpiryText(*o), o.Reason)
		}
		switch {
		case e.Step == selection.StepKept:
			line("  selected  kept to the end")
		case e.InAnswer && e.Cause == selection.CauseOverLimit:
			line("  selected  kept; rota's own name server applies the limit to each answer")
		default:
			line("  selected  dropped at %s", strings.TrimSpace(fmt.Sprintf("%s (%s)", e.Step, e.Cause)))
		}
	}
	if !only.IsValid() {
		line("")
		aliases := api.AliasNames{}
		for _, e := range x.Endpoints {
			aliases[e.Address] = e.AddressText()
		}
		for _, s := range x.Steps {
			kept := make([]string, len(s.Kept))
			for i, a := range s.Kept {
				kept[i] = aliases.Text(a)
			}
			text := cmp.Or(humanize.Few(kept, " "), "none")
			dropped := make([]string, len(s.Dropped))
			for i, d := range s.Dropped {
				dropped[i] = "without " + aliases.Text(d.Address)
			}
			if len(dropped) > 0 {
				text += ", " + humanize.Few(dropped, ", ")
			}
			line("step %-9s %s", s.Step, text)
		}
	}
	line("")
	writePublished(&b, x, false, now)
	return b.String()
}

// writeAdded says who has added a service and its endpoints by the API.
func writeAdded(b *strings.Builder, x *status.Explained, only netip.Addr, now time.Time) {
	a := x.Added
	if a == nil {
		return
	}
	line := func(what string, c status.LastChange) {
		fmt.Fprintf(b, "from the API: %s, last changed by %s %s\n", what, eventtext.Actor(c.Author), ago(c.At, now))
	}
	if !a.OnlyEndpoints {
		line("the service", a.LastChange)
	}
	for _, key := range slices.Sorted(maps.Keys(a.Endpoints)) {
		isHost := func(e explain.EndpointExplanation) bool { return e.Address == only && e.Name.Short() == key }
		if !only.IsValid() || key == only.String() || slices.ContainsFunc(x.Endpoints, isHost) {
			line(key, a.Endpoints[key])
		}
	}
	if a.Unused != "" {
		fmt.Fprintf(b, "rota uses the definition in the configuration file instead, because %s\n", a.Unused)
	}
}

func answerLine(x status.Explained) string {
	answer := cmp.Or(humanize.Few(x.WithoutOmitted(x.Answer), " "), "nothing")
	onePlace := len(x.Published) > 0 && !slices.ContainsFunc(x.Published, func(p status.PublisherAnswer) bool { return p.Place == "" || p.Place != x.Published[0].Place })
	if len(x.Routes) > 1 && len(x.Answer) > 1 && !onePlace {
		answer += ", depending on the client"
	}
	if x.IsUntouched() {
		return fmt.Sprintf("%s %s is left unchanged; rota would answer %s (ttl %d)", x.Service.Short(), x.Type, answer, x.TTL)
	}
	return fmt.Sprintf("%s %s answers %s (ttl %d)", x.Service.Short(), x.Type, answer, x.TTL)
}

// writePublished writes what the DNS of each publisher has. brief leaves out records that are as wanted.
func writePublished(b *strings.Builder, x status.Explained, brief bool, now time.Time) {
	line := func(format string, args ...any) { fmt.Fprintf(b, format+"\n", args...) }
	for _, p := range x.Published {
		if x.Remembered != "" && p.Publisher != rota.Embedded {
			line("%s: only the leader reads and writes this DNS", p.Publisher)
			continue
		}
		if p.Unknown == status.RecordsUntouched && p.Error == "" {
			line("publisher %s: rota neither changes nor reads the %s records of this name now", p.Publisher, x.Type)
			continue
		}
		place := ""
		if p.Place != "" {
			place = "; all its clients get the answer for " + p.Place
		}
		if brief && p.State == status.ZoneInStep && p.Error == "" {
			line("publisher %s: in sync%s", p.Publisher, place)
			continue
		}
		records := cmp.Or(humanize.Few(p.Records, " "), "nothing")
		if p.Unknown != "" {
			records = "unknown records"
		}
		text := fmt.Sprintf("%s has %s: %s", p.Publisher, records, p.State.Emphasized())
		if p.Publisher != rota.Embedded && !p.Read.IsZero() && p.Unknown == "" {
			text += ", read " + ago(p.Read, now)
		}
		if p.Error != "" {
			text += " (" + p.Error + ")"
		}
		line("%s%s", text, place)
	}
	for _, cut := range x.Cuts {
		line("note: %s", cut)
	}
	if len(x.Published) == 0 {
		line("no publisher is configured, so this answer is not published anywhere")
	}
}

func writeVotes(line func(string, ...any), c status.CheckView, now time.Time) {
	for _, v := range c.Votes {
		text := humanize.Emphasized(v.Status.String())
		if v.Weight != 0 {
			text += fmt.Sprintf(", asks for %d %%", v.Weight)
		}
		if v.Reason != "" && v.Status != rota.Up {
			text += ": " + v.Reason
		}
		if v.Status == rota.Unknown && v.Class == rota.ClassOK {
			text += ", too few successes so far"
		}
		line("  vote      %s %s%s", v.Vantage, text, since(v.Since, now))
	}
	if p := c.Probes; p != nil && !p.Streak.Last.At.IsZero() {
		o := p.Streak.Last
		successes := humanize.Count(p.Streak.Successes, "success")
		if p.Streak.Successes != 1 {
			successes = fmt.Sprintf("%d successes", p.Streak.Successes)
		}
		lost, failed := lastFailure(p.Recent)
		detail, last := "", failed && lost.At.Equal(o.At)
		if last {
			detail = phasesText(lost)
		}
		if view.HasLastProbe(p) {
			detail = ", took " + cmp.Or(view.DurationText(o.Took), "0ms") + detail
		}
		line("  probe     %s %s%s; %s counted, %s in a row", ago(o.At, now), view.ResultText(o), detail, humanize.Count(p.Streak.Failures, "failure"), successes)
		if failed && !last {
			line("  failure   %s %s, took %s%s", ago(lost.At, now), view.ResultText(lost.Observation), cmp.Or(view.DurationText(lost.Took), "0ms"), phasesText(lost))
		}
	}
}

// lastFailure returns the newest probe that was not up.
func lastFailure(probes []status.Probe) (status.Probe, bool) {
	for _, p := range slices.Backward(probes) {
		if p.Status != rota.Up {
			return p, true
		}
	}
	return status.Probe{}, false
}

// phasesText writes the duration of each phase of a probe, in brackets.
func phasesText(p status.Probe) string {
	if len(p.Steps) == 0 {
		return ""
	}
	return " (" + phases(p.Steps) + ")"
}

func since(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	return " for " + view.Age(t, now)
}

// changeReasons writes why the answer changed last. With an address it writes only the reasons that begin with that address.
func changeReasons(c *status.ChangeView, only netip.Addr) string {
	if c == nil {
		return ""
	}
	why := slices.Clone(c.Why)
	if only.IsValid() {
		why = slices.DeleteFunc(why, func(w string) bool { return !strings.HasPrefix(w, only.String()+" ") })
	}
	if len(why) == 0 {
		return ""
	}
	return ": " + humanize.Few(why, "; ")
}
