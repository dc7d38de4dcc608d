package main

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/status"
)

// aliases are words that people know from similar tools, for commands that do the same.
var aliases = map[string][]string{
	"explain": {"describe"}, "drain": {"cordon"}, "ready": {"undrain", "uncordon"}, "thaw": {"unfreeze"}, "plan": {"preview"},
}

// suggested are words for which another command is suggested, because that one does not do quite the same.
var suggested = map[string][]string{
	"status": {"show", "ps", "ls", "list", "info", "health"}, "events": {"logs", "log", "history"}, "maint": {"disable", "set"}, "drain": {"set"}, "ready": {"set"},
	"service": {"add", "create", "delete"}, "get services": {"all"}, "get endpoints": {"pods", "servers", "backends", "hosts"}, "get vantages": {"node", "nodes", "agents"},
}

// withoutKind removes the kind of object that kubectl wants before a name, as in `describe svc NAME` and `describe service/NAME`.
func withoutKind(args []string) []string {
	kinds := []string{"service", "services", "svc", "endpoint", "endpoints", "ep"}
	if len(args) > 1 && slices.Contains(kinds, args[0]) {
		return args[1:]
	}
	if kind, name, ok := strings.Cut(args[0], "/"); ok && slices.Contains(kinds, kind) {
		return append([]string{name}, args[1:]...)
	}
	return args
}

// addHabits lets the command tree understand what people type from habit.
func addHabits(ui *console, g *globals, version string, root *cobra.Command) {
	for path, words := range aliases {
		if c, _, err := root.Find(strings.Fields(path)); err == nil {
			c.Aliases = append(c.Aliases, words...)
		}
	}
	for path, words := range suggested {
		if c, _, err := root.Find(strings.Fields(path)); err == nil {
			c.SuggestFor = append(c.SuggestFor, words...)
		}
	}
	members := newClusterStatusCommand(ui, g)
	members.Use, members.Hidden = "members", true
	root.AddCommand(members)

	// Not cobra's own flag: its text needs a template, and then the linker keeps all methods of all types.
	showVersion := root.Flags().BoolP("version", "v", false, "version for rota")
	test := root.Flags().BoolP("test", "t", false, "check the configuration file, like `rota validate`")
	_ = root.Flags().MarkHidden("test") // fails only without this flag
	help := root.RunE
	root.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case *showVersion:
			_, err := fmt.Fprintln(ui.out, "rota", version)
			return err
		case *test:
			return runInstead(c, nil, "validate")
		}
		return help(c, args)
	}
}

// runInstead runs another command with its default flags.
func runInstead(c *cobra.Command, args []string, path ...string) error {
	other, _, err := c.Root().Find(path)
	if err != nil {
		return err
	}
	other.SetContext(c.Context())
	return other.RunE(other, args)
}

// completed lists the commands whose first argument is a service, or an endpoint as SERVICE/ADDRESS.
var completed = []string{
	"explain", "drain", "maint", "force up", "force down", "ready", "failback", "check", "get services", "get endpoints", "get checks", "refresh", "propagation", "report", "status", "events", "top",
	"failover", "shift", "service put", "service delete",
}

// addCompletion lets shells complete names of services and endpoints of the running rota.
func addCompletion(g *globals, root *cobra.Command) {
	for _, path := range completed {
		if c, _, err := root.Find(strings.Fields(path)); err == nil {
			c.ValidArgsFunction = func(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
				return completeEndpoint(g, args, typed), cobra.ShellCompDirectiveNoFileComp
			}
		}
	}
}

// completeEndpoint returns services that begin with the typed text, or endpoints if it has a slash. Without a running rota it returns nothing.
func completeEndpoint(g *globals, args []string, typed string) []string {
	if len(args) > 0 {
		return nil
	}
	cl, err := g.client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var out []string
	if service, _, ok := strings.Cut(typed, "/"); ok {
		var l api.List[status.EndpointView]
		if err := cl.Get(ctx, "/api/v1/endpoints", url.Values{"match": {service}}, &l); err != nil {
			return nil
		}
		for _, e := range l.Items {
			out = append(out, e.Service+"/"+e.Endpoint.String())
		}
	} else {
		var l api.List[status.ServiceView]
		if err := cl.Get(ctx, "/api/v1/services", url.Values{"match": {typed + "*"}}, &l); err != nil {
			return nil
		}
		for _, s := range l.Items {
			out = append(out, s.Service)
		}
	}
	return slices.DeleteFunc(out, func(s string) bool { return !strings.HasPrefix(s, typed) })
}

// takesNames recognizes commands with domain names as arguments.
var takesNames = regexp.MustCompile(`\b(NAME|MATCH|SERVICE|ZONE)\b`)

// acceptLetters lets people type names as they write them, such as bücher.example.org. The DNS and the API have xn--bcher-kva.example.org.
func acceptLetters(c *cobra.Command) {
	if run := c.RunE; run != nil && takesNames.MatchString(c.Use) && !strings.Contains(c.Use, "FILE") {
		c.RunE = func(c *cobra.Command, args []string) error {
			for i, a := range args {
				args[i] = encodedName(a)
			}
			return run(c, args)
		}
	}
	for _, sub := range c.Commands() {
		acceptLetters(sub)
	}
}

// encodedName encodes the labels of a name that have other letters than ASCII. An address or a host name may follow after a slash.
func encodedName(s string) string {
	name, address, endpoint := strings.Cut(s, "/")
	if strings.Contains(name, ":") { // a URL, site:NAME or label:KEY=VALUE
		return s
	}
	labels := strings.Split(name, ".")
	for i, l := range labels {
		if strings.ContainsFunc(l, func(r rune) bool { return r >= utf8.RuneSelf }) {
			if n, err := config.ParseService(l); err == nil {
				labels[i] = n.Short()
			}
		}
	}
	if name = strings.Join(labels, "."); endpoint {
		name += "/" + encodedName(address)
	}
	return name
}
