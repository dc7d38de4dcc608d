package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
)

// aliases are words that people know from similar tools, for commands that do the same.
var aliases = map[string][]string{
	"explain": {"describe"}, "drain": {"cordon"}, "ready": {"undrain", "uncordon"}, "thaw": {"unfreeze"}, "plan": {"preview"},
}

// suggested are words for which another command is suggested, because that one does not do quite the same.
var suggested = map[string][]string{
	"status": {"show", "ps", "ls", "list", "info", "health"}, "events": {"logs", "log", "history"}, "maint": {"disable", "set"}, "drain": {"set"}, "ready": {"set"},
	"get services": {"all"}, "get endpoints": {"pods", "servers", "backends", "hosts"}, "get vantages": {"node", "nodes", "agents"},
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
func (a *app) addHabits(root *cobra.Command) {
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
	members := a.clusterStatusCommand()
	members.Use, members.Hidden = "members", true
	root.AddCommand(members)

	// Not cobra's own flag: its text needs a template, and then the linker keeps all methods of all types.
	version := root.Flags().BoolP("version", "v", false, "version for rota")
	test := root.Flags().BoolP("test", "t", false, "check the configuration file, like `rota validate`")
	_ = root.Flags().MarkHidden("test") // fails only without this flag
	help := root.RunE
	root.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case *version:
			_, err := fmt.Fprintln(a.out, "rota", a.version)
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
}

// addCompletion lets shells complete names of services and endpoints of the running rota.
func (a *app) addCompletion(root *cobra.Command) {
	for _, path := range completed {
		if c, _, err := root.Find(strings.Fields(path)); err == nil {
			c.ValidArgsFunction = a.completeEndpoint
		}
	}
}

// completeEndpoint returns services that begin with the typed text, or endpoints if it has a slash. Without a running rota it returns nothing.
func (a *app) completeEndpoint(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	const nothing = cobra.ShellCompDirectiveNoFileComp
	if len(args) > 0 {
		return nil, nothing
	}
	cl, err := a.client()
	if err != nil {
		return nil, nothing
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(cmdContext(c)), 2*time.Second)
	defer cancel()
	var out []string
	if service, _, ok := strings.Cut(typed, "/"); ok {
		var l api.List[api.EndpointView]
		if err := cl.Get(ctx, "/api/v1/endpoints", url.Values{"match": {service}}, &l); err != nil {
			return nil, nothing
		}
		for _, e := range l.Items {
			out = append(out, e.Service+"/"+e.Endpoint.String())
		}
	} else {
		var l api.List[api.ServiceView]
		if err := cl.Get(ctx, "/api/v1/services", url.Values{"match": {typed + "*"}}, &l); err != nil {
			return nil, nothing
		}
		for _, s := range l.Items {
			out = append(out, s.Service)
		}
	}
	return slices.DeleteFunc(out, func(s string) bool { return !strings.HasPrefix(s, typed) }), nothing
}

// cmdContext returns the context of a command. Cobra gives none to commands that it only completes.
func cmdContext(c *cobra.Command) context.Context {
	if ctx := c.Context(); ctx != nil {
		return ctx
	}
	return context.Background()
}
