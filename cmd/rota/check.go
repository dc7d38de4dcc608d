package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// onceFunc runs one probe of a target. cfg lists the secrets that the probe may read and the programs that it may run; nil: none.
type onceFunc func(ctx context.Context, cfg *config.Config, t rota.Target) status.Probe

// checked is a target and its probes, as `rota check` shows them.
type checked struct {
	Target  rota.TargetID  `json:"target"`
	Check   string         `json:"check"`
	Kind    rota.Kind      `json:"kind"`
	Address netip.Addr     `json:"address"`
	Probes  []status.Probe `json:"probes"`         // newest last
	Note    string         `json:"note,omitempty"` // why there is none
}

type checkOptions struct {
	ui      *console
	g       *globals
	once    onceFunc
	verbose func() bool
}

func newCheckCommand(ui *console, g *globals, once onceFunc) *cobra.Command {
	o := checkOptions{ui: ui, g: g, once: once}
	var last bool
	c := &cobra.Command{
		Use: "check URL|SERVICE[/ADDRESS] [CHECK]", Short: "Probe endpoints once, and show the results", Args: cobra.RangeArgs(1, 2),
		Long: "Probe a URL, or the endpoints of a configured service, once from this machine. The exit code is 1 if a " +
			"result is not up.\n\n" +
			"Write URL in the same form as a check in the configuration: " +
			strings.Join(config.CheckSchemes(probe.Kinds()), ", ") + ". Write an IPv6 address in brackets. A " +
			"certificate must be valid for the name or address in the URL. If the URL contains a host name, all " +
			"addresses of that name are probed.\n\n" +
			"SERVICE is probed with the checks in this machine's configuration file. CHECK selects one of its " +
			"checks. The command reads secrets and runs programs as the current user. If node.program_user is set, " +
			"programs run as that user instead. Checks of type agent are skipped, because such endpoints report " +
			"their own status.\n\n" +
			"With --last, the command sends no probes. Instead it shows the results that the rota daemon has kept " +
			"for SERVICE: a few successful probes, and the most recent failures. Failures are kept longer than " +
			"successes. With thousands of targets, only the last result may be available.",
		Example: "  rota check https://192.0.2.10/health\n  rota check tcp://192.0.2.10:443\n  rota check icmp://[2001:db8::10]\n  rota check dns://192.0.2.53/www.example.org\n" +
			"  rota check www.example.org/192.0.2.10 web\n  rota check www.example.org/192.0.2.10 --last",
	}
	c.Flags().BoolVar(&last, "last", false, "show the daemon's most recent probes instead of probing")
	o.verbose = ui.verboseFlag(c, "the phases of each probe, the certificates, the request and the response")
	c.RunE = withFormat(c, func(cmd *cobra.Command, args []string, f format) error {
		name := strings.Join(args[1:], "")
		if last && strings.Contains(args[0], "://") {
			return exitcode.Usagef("%q: --last needs SERVICE[/ADDRESS] or ADDRESS, not a URL", args[0])
		}
		if last {
			return o.lastProbes(cmd.Context(), args[0], name, f)
		}
		cfg, targets, err := targetsOf(g, args[0])
		if err != nil {
			return err
		}
		if targets, err = checksNamed(targets, args[0], name, func(t rota.Target) string { return t.Check.ShownName() }); err != nil {
			return err
		}
		return o.checkNow(cmd.Context(), cfg, targets, f)
	})
	return c
}

// checksNamed returns the checks with this name, or all if it is empty.
func checksNamed[T any](all []T, of, name string, nameOf func(T) string) ([]T, error) {
	if name == "" {
		return all, nil
	}
	var out []T
	var known []string
	for _, x := range all {
		if nameOf(x) == name {
			out = append(out, x)
		}
		known = append(known, nameOf(x))
	}
	if len(out) == 0 {
		slices.Sort(known)
		return nil, exitcode.Usagef("%s has no check %q; it has %s", of, name, humanize.Few(slices.Compact(known), ", "))
	}
	return out, nil
}

// checkNow probes targets one after another and shows each as it ends.
func (o *checkOptions) checkNow(ctx context.Context, cfg *config.Config, targets []rota.Target, f format) error {
	up, asked, width := true, false, 0
	for _, t := range targets {
		width = max(width, humanize.Width(checkTitle(t.Address, t.Check.ShownName())))
	}
	var all []checked
	var hints []string
	for _, t := range targets {
		c := checked{Target: t.ID, Check: t.Check.ShownName(), Kind: t.Check.Kind, Address: t.Address, Probes: []status.Probe{}}
		if t.Check.Kind == rota.KindAgent {
			c.Note = view.NotProbed
		} else {
			p := o.once(ctx, cfg, t)
			c.Probes = append(c.Probes, p)
			up, asked = up && p.Status == rota.Up, true
			if f == formatTable {
				hints = append(hints, o.hostHint(ctx, cfg, t, p.Class))
			}
		}
		if f == formatTable {
			var b strings.Builder
			if o.verbose() {
				c.write(&b, "", func(p status.Probe) { writeProbe(&b, "  ", p); b.WriteString(observationLine(p.Observation) + "\n") })
			} else {
				title := checkTitle(c.Address, c.Check)
				fmt.Fprintf(&b, "%s%*s  %s\n", title, width-humanize.Width(title), "", c.result())
			}
			if err := o.ui.write(b.String()); err != nil {
				return err
			}
		}
		all = append(all, c)
	}
	if err := o.ui.show(f, all, func(b *strings.Builder) { // the results were shown probe by probe
		b.WriteString(strings.Join(humanize.Distinct(hints), ""))
		if !up && !o.verbose() {
			b.WriteString("Add -v for the details of each probe.\n")
		}
	}); err != nil {
		return err
	}
	return exitIf(!up || !asked, exitcode.Failed)
}

// hostHint returns a line of advice if a failing check passes with the port in its Host header. rota leaves the port out,
// because the checked port is often that of a backend, which clients never name. Only a second probe can tell: HAProxy
// sends status 503 both for an unknown host and for a dead application.
func (o *checkOptions) hostHint(ctx context.Context, cfg *config.Config, t rota.Target, result rota.Class) string {
	c := *t.Check
	usualPort, isWeb := map[rota.Kind]uint16{rota.KindHTTP: 80, rota.KindHTTPS: 443}[c.Kind]
	name, err := rota.ParseName(c.Host)
	sendsNameOfService := err == nil && cfg != nil && cfg.Services.Has(name) // a URL needs no configuration
	isWrongResponse := result == rota.ClassStatus || result == rota.ClassHeader || result == rota.ClassBody
	if !isWeb || c.Port == usualPort || !sendsNameOfService || !isWrongResponse {
		return ""
	}
	c.Host = fmt.Sprintf("%s:%d", c.Host, c.Port)
	if o.once(ctx, cfg, rota.NewTarget(t.Address, c)).Status != rota.Up {
		return ""
	}
	return fmt.Sprintf("A probe with the port in its Host header has passed. If clients use port %d, try `host: %s` in the check.\n",
		c.Port, c.Host)
}

// lastProbes shows what the running rota remembers.
func (o *checkOptions) lastProbes(ctx context.Context, match, name string, f format) error {
	var l api.List[status.CheckView]
	if err := o.g.ask(ctx, http.MethodGet, "/api/v1/traces", url.Values{"match": {match}}, nil, &l); err != nil {
		return err
	}
	views, err := checksNamed(l.Items, match, name, func(c status.CheckView) string { return c.Check })
	if err != nil {
		return err
	}
	var out strings.Builder
	var all []checked
	for _, v := range views {
		c := checked{Target: v.Target, Check: v.Check, Kind: v.Kind, Address: v.Address, Probes: []status.Probe{}, Note: view.MissingProbeNote(v, match)}
		if v.Probes != nil {
			c.Probes = v.Probes.Recent
		}
		c.write(&out, "  ", func(p status.Probe) {
			out.WriteString(p.At.UTC().Format("  2006-01-02T15:04:05Z ") + observationLine(p.Observation) + "\n")
			if o.verbose() {
				writeProbe(&out, "    ", p)
			}
		})
		all = append(all, c)
	}
	return o.ui.show(f, all, func(b *strings.Builder) { b.WriteString(out.String()) })
}

// result returns the result of the newest probe, or why there is none.
func (c checked) result() string {
	if len(c.Probes) == 0 {
		return c.Note
	}
	return observationLine(c.Probes[len(c.Probes)-1].Observation)
}

// write writes the title and the note, and calls show for each probe.
func (c checked) write(b *strings.Builder, indent string, show func(status.Probe)) {
	b.WriteString(checkTitle(c.Address, c.Check) + "\n")
	if c.Note != "" {
		b.WriteString(indent + c.Note + "\n")
	}
	for _, p := range c.Probes {
		show(p)
	}
}

// writeProbe writes the phases of a probe, its TLS handshake, and the heads of request and answer.
func writeProbe(b *strings.Builder, indent string, p status.Probe) {
	width := 0
	for _, s := range p.Steps {
		width = max(width, humanize.Width(s.Name))
	}
	for _, s := range p.Steps {
		line := fmt.Sprintf("%-*s  %6s at %6s  %s", width, s.Name, cmp.Or(view.DurationText(s.Took), "0ms"), cmp.Or(view.DurationText(s.At), "0ms"), s.Note)
		b.WriteString(indent + strings.TrimRight(line, " ") + "\n")
	}
	if f := p.TLS; f != nil {
		fmt.Fprintf(b, "%s%s %s", indent, f.Version, f.Cipher)
		if f.ServerName != "" {
			b.WriteString(", server name " + f.ServerName)
		}
		if f.ClientCertificate {
			b.WriteString(", wants a client's certificate")
		}
		b.WriteByte('\n')
		for _, c := range f.Chain {
			b.WriteString(indent + "certificate " + c.Subject)
			if len(c.Names) > 0 {
				b.WriteString(" for " + strings.Join(c.Names, " "))
			}
			fmt.Fprintf(b, ", by %s, valid %s to %s\n", c.Issuer, c.NotBefore.UTC().Format(time.DateOnly), c.NotAfter.UTC().Format(time.DateOnly))
		}
	}
	for _, head := range []struct{ mark, text string }{{"> ", p.Sent}, {"< ", p.Received}} {
		for line := range strings.Lines(head.text) {
			b.WriteString(indent + strings.TrimRight(head.mark+line, " \r\n") + "\n")
		}
	}
	if p.ReceivedSize > 0 {
		fmt.Fprintf(b, "%s%d bytes read\n", indent, p.ReceivedSize)
	}
}

// phases writes the duration of each phase of a probe in one line.
func phases(steps []rota.ProbeStep) string {
	const most = 8
	var out []string
	for _, s := range steps[:min(len(steps), most)] {
		out = append(out, s.Name+" "+cmp.Or(view.DurationText(s.Took), "0ms"))
	}
	if len(steps) > most {
		out = append(out, fmt.Sprintf("… (%d)", len(steps)))
	}
	return strings.Join(out, ", ")
}

// observationLine writes an observation in one line.
func observationLine(o rota.Observation) string {
	s := humanize.Emphasized(o.Status.String())
	if o.Reason != "" {
		s += ": " + o.Reason
	}
	if o.Weight != 0 {
		s += fmt.Sprintf(", weight %d %%", o.Weight)
	}
	if t := view.DurationText(o.Took); t != "" {
		s += " (" + t + ")"
	}
	return s
}

// targetsOf returns what `rota check` probes: the targets of a URL, or those of a service with the configuration that has it.
func targetsOf(g *globals, arg string) (*config.Config, []rota.Target, error) {
	if strings.Contains(arg, "://") {
		targets, err := direct.URLTargets(arg)
		return nil, targets, err
	}
	c, err := g.load(config.Options{NoSecrets: true})
	if err != nil {
		if isAddress(arg) {
			return nil, nil, exitcode.Usagef("%s is an address, but rota also needs to know how to check it; write a URL such as %s", arg, exampleURLs(arg))
		}
		return nil, nil, err
	}
	if err := g.mayRunChecks(c); err != nil {
		return nil, nil, err
	}
	state, unresolved, err := direct.WithAddresses(context.Background(), c)
	if err != nil {
		return nil, nil, err
	}
	ids, err := state.Matcher().Match(arg)
	if err != nil {
		if len(unresolved) > 0 {
			return nil, nil, fmt.Errorf("%w; %s: %s", err, unresolved[0].About, unresolved[0].Text)
		}
		if isAddress(arg) {
			return nil, nil, exitcode.Usagef("no service of %s has the endpoint %s; to probe another address, write a URL such as %s", g.ConfigPath(), arg, exampleURLs(arg))
		}
		if c.Offer != nil {
			err = fmt.Errorf("%s: %w; for a service or endpoint that was added through the API, use --last", g.ConfigPath(), err)
		}
		return nil, nil, err
	}
	var out []rota.Target
	for _, id := range ids {
		for _, e := range state.Service(id.Service).Endpoints {
			if e.Address != id.Address {
				continue
			}
			for _, u := range e.Checks {
				if u.Unresolved() {
					return nil, nil, fmt.Errorf("%s: rota knows no address for the monitor %s", arg, u.MonitorName.Short())
				}
				out = append(out, e.Target(u))
			}
		}
	}
	if len(out) == 0 {
		return nil, nil, fmt.Errorf("%s has no check", arg)
	}
	return c, out, nil
}

// mayRunChecks refuses somebody else's configuration if its checks would run programs as this user, or read and send files.
func (g *globals) mayRunChecks(c *config.Config) error {
	if len(c.Commands)+len(c.Places) == 0 {
		return nil
	}
	if err := g.CheckConfigOwner(g.ConfigPath()); err != nil {
		return exitcode.With(exitcode.Denied, err)
	}
	return nil
}

// isAddress reports whether an argument is an address, with or without a port.
func isAddress(arg string) bool {
	_, err := netip.ParseAddr(strings.Trim(arg, "[]"))
	_, err2 := netip.ParseAddrPort(arg)
	return err == nil || err2 == nil
}

// exampleURLs returns URLs that probe an address in several ways.
func exampleURLs(arg string) string {
	host, port := strings.Trim(arg, "[]"), "443"
	if a, err := netip.ParseAddrPort(arg); err == nil {
		host, port = a.Addr().String(), strconv.Itoa(int(a.Port()))
	}
	at := net.JoinHostPort(host, port)
	return fmt.Sprintf("tcp://%s, https://%s/ or icmp://%s", at, at, strings.TrimSuffix(at, ":"+port))
}
