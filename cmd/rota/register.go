package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/register"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const registerHelp = "Add the addresses of this host to the DNS, under its own name and the name of its " +
	"service, and add a PTR record for each address.\n\n" +
	"Both names are derived from the host name. For the host cyberdyne-web-sfo-prod, the pattern " +
	"{id}-{service}-{env} yields the service web. The command adds the addresses of the host to two names, " +
	"cyberdyne-web-sfo-prod.ZONE and web.ZONE, and adds a PTR record for each address.\n\n" +
	"By default the command registers through the rota daemon, whose configuration must have a block with " +
	"`type: register`. The command can also write directly to an authoritative name server: --server names " +
	"the server, and --direct uses the server of the block's publisher. In both cases, the command first " +
	"reads the current records from that server. It changes each zone in one update, which the server " +
	"accepts only if nobody has changed the records in the meantime. If the records are already correct, " +
	"nothing is written."

func newRegisterCommand(ui *console, g *globals) *cobra.Command {
	return newHostCommand(ui, g, "register", "Add this host to the DNS", registerHelp, true,
		"  rota register --server ns.example.org --key file:/etc/rota/ddns.key \\\n"+
			"    --zone skynet.example.org\n"+
			"  rota register --server 192.0.2.53 --zone example.org \\\n"+
			"    --host-name '{service}{id}' --ptr 37.13.in-addr.arpa --dry-run")
}

func newDeregisterCommand(ui *console, g *globals) *cobra.Command {
	return newHostCommand(ui, g, "deregister", "Remove this host or another host from the DNS",
		"Undo `rota register`. The command deletes the host's own record and the PTR records for the host's "+
			"addresses. It also removes those addresses from the service's record. With --name, the command removes "+
			"another host. It reads that host's record to find out which addresses to remove.", false,
		"  rota deregister --server ns.example.org --key file:/etc/rota/ddns.key \\\n"+
			"    --zone skynet.example.org\n"+
			"  rota deregister --server ns.example.org --key file:/etc/rota/ddns.key \\\n"+
			"    --zone skynet.example.org --name cyberdyne-web-sfo-prod")
}

type registerOptions struct {
	direct.RegisterOptions
	ui *console
	g  *globals
}

// newHostCommand returns `rota register`, or if in is false `rota deregister`.
func newHostCommand(ui *console, g *globals, use, short, long string, in bool, example string) *cobra.Command {
	o := registerOptions{ui: ui, g: g}
	c := &cobra.Command{Use: use, Short: short, Long: long, Example: example, Args: cobra.NoArgs}
	f := c.Flags()
	f.StringVar(&o.Name, "name", "", "name of the host (default: this machine's name); only the part before the first dot is used")
	f.StringArrayVar(&o.Addresses, "address", nil, "address of the host, which replaces its earlier addresses; "+
		"repeatable (default: the addresses that the host uses to reach the server)")
	f.StringVar(&o.Interface, "interface", "", "use the first IPv4 and IPv6 address of this interface; they replace the host's earlier addresses")
	f.StringVar(&o.Discover, "discover", "", "name of the block with type: register, if there are several")
	f.BoolVar(&o.Direct, "direct", false, "write to the name server of the block's publisher, instead of going through the rota daemon")
	f.StringArrayVar(&o.Servers, "server", nil, "write to this authoritative name server, HOST or HOST:PORT; repeatable for servers with the same zones")
	f.StringVar(&o.Key, "key", "", "with --server: TSIG key, file:PATH or env:NAME, in the format of BIND, Knot or NSD")
	f.StringVar(&o.Zone, "zone", "", "with --server: the forward zone")
	f.StringVar(&o.Pattern, "host-name", "{id}-{service}-{env}", "with --server: pattern of the host's name")
	f.StringVar(&o.ServiceName, "service-name", "", "with --server: template of the service's name, or off (default {service}.ZONE)")
	f.StringVar(&o.HostRecord, "host-record", "", "with --server: template of the host's own name, or off (default {host}.ZONE)")
	f.StringArrayVar(&o.PTR, "ptr", []string{"auto"}, "with --server: reverse zone, which may be classless "+
		"(RFC 2317); repeatable; auto: the reverse zones that the server has; off: none")
	f.DurationVar(&o.TTL, "ttl", 2*time.Hour, "with --server: TTL of new records; the record of an existing service keeps its TTL")
	f.DurationVar(&o.Patience, "patience", register.DefaultPatience, "with --server or --direct: how long to retry if another client updates the zone at the same time, or no server answers")
	f.BoolVar(&o.Beside, "beside", false, "with --server or --direct: also write to a zone in which a rota cluster manages other names")
	f.BoolVar(&o.PlainReads, "plain-reads", false, "with --server: do not sign queries")
	f.BoolVar(&o.DryRun, "dry-run", false, "show what would change, and change nothing")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, form format) error {
		if err := checkRegisterFlags(cmd, &o.RegisterOptions); err != nil {
			return err
		}
		if len(o.Servers) == 0 && !o.Direct {
			return o.throughCluster(cmd.Context(), form, in)
		}
		out, err := direct.Register(cmd.Context(), func() (*config.Config, error) { return g.load(config.Options{}) }, &o.RegisterOptions, in)
		if len(out.Updates) > 0 || err == nil {
			return cmp.Or(o.showRegistered(form, out, err), err)
		}
		return err
	})
	return c
}

// checkRegisterFlags returns an error for flags that are wrong or contradict each other.
func checkRegisterFlags(c *cobra.Command, o *direct.RegisterOptions) error {
	ofServer := []string{"key", "zone", "host-name", "service-name", "host-record", "ptr", "ttl", "plain-reads"}
	switch i := slices.IndexFunc(ofServer, c.Flags().Changed); {
	case len(o.Servers) == 0 && i >= 0:
		return exitcode.Usagef("--%s can only be used with --server; without --server its value comes from the configuration", ofServer[i])
	case len(o.Servers) > 0 && (o.Direct || o.Discover != ""):
		return exitcode.Usagef("--server cannot be used with --direct or --discover, which use a block of the configuration")
	case len(o.Servers) == 0 && !o.Direct && (o.Beside || c.Flags().Changed("patience")):
		return exitcode.Usagef("--beside and --patience can only be used with --server or --direct")
	case o.TTL < 0 || o.TTL >= 1<<31*time.Second || o.TTL%time.Second != 0:
		return exitcode.Usagef("--ttl %v: want whole seconds, less than 2^31", o.TTL)
	case o.Patience <= 0:
		return exitcode.Usagef("--patience %v: want more than 0", o.Patience)
	}
	return nil
}

// showRegistered shows the changes that were written, or in a dry run would be written.
func (o *registerOptions) showRegistered(f format, r register.Result, failed error) error {
	return o.ui.show(f, r, func(b *strings.Builder) {
		n := 0
		for _, u := range r.Updates {
			n += len(u.Changes)
			for _, c := range u.Changes {
				fmt.Fprintf(b, "%s: %s\n", u.Zone.Short(), c)
			}
		}
		switch {
		case o.DryRun:
			fmt.Fprintf(b, "%s would change; nothing was written\n", humanize.Count(n, "RRset"))
		case failed == nil && n == 0:
			fmt.Fprintf(b, "%s: nothing to do, all records are right\n", r.Host)
		case failed == nil:
			fmt.Fprintf(b, "%s: written and read back\n", r.Host)
		}
		for _, n := range r.Notes {
			fmt.Fprintln(b, "note: "+n)
		}
	})
}

// throughCluster registers a host with a running rota, or deregisters it.
func (o *registerOptions) throughCluster(ctx context.Context, f format, in bool) error {
	cl, err := o.g.client()
	if err != nil {
		return err
	}
	host, _, err := o.Host()
	if err != nil {
		return err
	}
	if !in {
		return o.deregisterHost(ctx, cl, f, host)
	}
	req := api.RegisterRequest{Host: host, Template: o.Discover, DryRun: o.DryRun}
	if req.Addresses, req.Whole, err = o.OwnAddresses(ctx, cl.Servers()); err != nil {
		return err
	}
	reply, err := o.sendRegistration(ctx, cl, req)
	if err != nil {
		return err
	}
	return o.ui.show(f, reply, func(b *strings.Builder) {
		names := slices.DeleteFunc([]string{reply.Service.Short(), reply.Record.Short()}, func(s string) bool { return s == "" })
		what := "is registered"
		switch {
		case o.DryRun:
			what = "would be registered"
		case reply.Event == 0:
			what = "is already registered, without changes"
		}
		fmt.Fprintf(b, "%s %s: %s for %s\n", reply.Host, what, strings.Join(humanize.Addresses(reply.Addresses), " "), strings.Join(names, " and "))
		if !reply.Expires.IsZero() {
			fmt.Fprintf(b, "until %s, unless the host registers again; `rota agent --register` does this automatically\n", reply.Expires.UTC().Format(time.DateTime+"Z"))
		}
		for _, n := range reply.Notes {
			fmt.Fprintln(b, "note: "+n)
		}
	})
}

// sendRegistration repeats the request while the node asks for that. A host often registers only once, at its boot, and
// would otherwise stay out of its pool because a name server was restarting or the nodes were electing a leader.
func (o *registerOptions) sendRegistration(
	ctx context.Context, cl *client.Client, req api.RegisterRequest,
) (api.RegisterReply, error) {
	var reply api.RegisterReply
	var refusal error
	var sayOnce sync.Once
	err := client.OrderThroughRestart(ctx, func() error {
		if refusal != nil {
			sayOnce.Do(func() { o.ui.say("repeating the request for up to a minute: %v", refusal) })
		}
		refusal = cl.Call(ctx, http.MethodPost, "/api/v1/registrations", nil, req, &reply)
		return refusal
	})
	return reply, err
}

func (o *registerOptions) deregisterHost(ctx context.Context, cl *client.Client, f format, host string) error {
	q := client.Query(map[string]string{"host": host, "template": o.Discover})
	if o.DryRun {
		q.Set("dry_run", "true")
	}
	var reply api.DeregisterReply
	if err := cl.Call(ctx, http.MethodDelete, "/api/v1/registrations", q, nil, &reply); err != nil {
		return err
	}
	return o.ui.show(f, reply, func(b *strings.Builder) {
		what := "is deregistered"
		if o.DryRun {
			what = "would be deregistered"
		}
		fmt.Fprintf(b, "%s %s\n", reply.Host, what)
		for _, l := range reply.Leftovers {
			fmt.Fprintf(b, "%s removes %s %s\n", l.Publisher, l.Key, strings.Join(l.Data, " "))
		}
	})
}
