package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func (a *app) freezeCommand() *cobra.Command {
	var reason string
	var here, dryRun bool
	c := &cobra.Command{
		Use: "freeze --reason TEXT", Short: "Stop all automatic changes, even without a leader or network", Args: cobra.NoArgs,
		Long: "Stop all automatic changes until `rota thaw`, even without a leader. Overrides and reloads still change answers.\n\n" +
			"First the command freezes this node, or that of --addr, by the file frozen in its data directory: within a second\n" +
			"the node stops writing to the DNS and changing its answers. Then it freezes the cluster, and removes the file if\n" +
			"that succeeds. The exit code is 0 if this node is frozen in either way.",
	}
	c.Flags().StringVar(&reason, "reason", "", "why; required")
	c.Flags().BoolVar(&here, "here", false, "freeze only this node, not the cluster")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be frozen, and freeze nothing")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if strings.TrimSpace(reason) == "" && !dryRun {
			return exitcode.Usagef("--reason is missing: say why, so that others can understand it later")
		}
		file, ferr := a.freezeFile()
		if dryRun {
			return a.dryFreeze(file, here)
		}
		show := func(format string, args ...any) error {
			return a.printf(format+"\n", args...)
		}
		before := ferr == nil && node.ReadFreeze(filepath.Dir(file)) != nil
		if ferr == nil {
			ferr = node.WriteFreeze(filepath.Dir(file), node.NodeFreeze{Freeze: rota.Freeze{
				At: a.now().UTC().Round(0), Actor: cmp.Or(client.Author(), "somebody"), Reason: rota.CleanReason("%s", strings.TrimSpace(reason)),
			}, Here: here})
		}
		if ferr == nil {
			if err := show("this node: FROZEN by %s", file); err != nil {
				return err
			}
		}
		cl, err := a.client()
		if err != nil {
			return err
		}
		var out api.FreezeView
		err = cl.Call(cmd.Context(), http.MethodPost, "/api/v1/freeze", nil, api.FreezeRequest{Reason: reason, Author: client.Author(), Here: here}, &out)
		switch {
		case exitcode.Of(err) == exitcode.Held: // another cluster writes to the DNS
			if ferr == nil && !before {
				if e := node.RemoveFreeze(filepath.Dir(file)); e != nil {
					return fmt.Errorf("%w; this node stays frozen: %w", err, e)
				}
				err = errors.Join(err, show("this node: thawed again, because its cluster accepts no commands"))
			}
			return err
		case err != nil && ferr == nil:
			// A success: the node reads the file within a second, or at its next start.
			return show("the cluster: NOT REACHED: %v", err)
		case err != nil:
			return fmt.Errorf("%w; this node is not frozen either, because the file could not be written: %w", err, ferr)
		}
		if ferr != nil && out.Node != nil {
			if err := show("this node: FROZEN"); err != nil {
				return err
			}
		}
		switch {
		case out.Cluster != nil:
			return show("the cluster: FROZEN, event %d", out.Event)
		case here:
			return nil
		}
		return show("the cluster: NOT REACHED: %s\nFreeze the other nodes one by one, or repeat the command when there is a leader.", out.Trouble)
	}
	return c
}

// freezeFile returns the path of the file that freezes the node of this machine. It returns an error if the command line names a node elsewhere,
// or if there is no node here.
func (a *app) freezeFile() (string, error) {
	var dir client.Directory
	if addr := cmp.Or(a.addr, a.getenv("ROTA_ADDR")); addr == "" {
		var err error
		if dir, err = a.clientOptions().DataDirectory(); err != nil {
			return "", err
		}
	} else if path, local := strings.CutPrefix(addr, "unix://"); local && filepath.Base(path) == api.SocketName {
		dir.Path = filepath.Dir(path)
	} else {
		return "", errors.New("--addr names a node on another machine")
	}
	_, err := os.Stat(filepath.Join(dir.Path, api.SocketName))
	if err != nil && dir.Guess != nil {
		return "", dir.Guess
	}
	if _, err := os.Stat(dir.Path); err != nil {
		return "", err
	}
	return filepath.Join(dir.Path, node.FreezeFile), nil
}

func (a *app) dryFreeze(file string, here bool) error {
	var parts []string
	if file != "" {
		parts = append(parts, "this node by the file "+file)
	}
	if !here {
		parts = append(parts, "the cluster by an event")
	}
	_, err := fmt.Fprintln(a.out, printable("would freeze "+strings.Join(parts, ", and ")))
	return err
}

func (a *app) thawCommand() *cobra.Command {
	var reason string
	var here, dryRun bool
	c := &cobra.Command{
		Use: "thaw", Short: "End the freeze of this node and of the cluster", Args: cobra.NoArgs,
		Long: "End the freeze of this node and of the cluster.\n\nThen rota selects all answers again, from the current results of the checks.",
	}
	c.Flags().StringVar(&reason, "reason", "", "why")
	c.Flags().BoolVar(&here, "here", false, "thaw only this node, not the cluster")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what is frozen, and change nothing")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cl, err := a.client()
		if err != nil {
			return err
		}
		if dryRun {
			var out api.FreezeView
			if err := cl.Get(cmd.Context(), "/api/v1/freeze", nil, &out); err != nil {
				return err
			}
			var b strings.Builder
			writeFreeze(&b, &out)
			_, err := fmt.Fprint(a.out, printable(cmp.Or(b.String(), "Nothing is frozen.\n")))
			return err
		}
		q := url.Values{"author": {client.Author()}}
		if reason != "" {
			q.Set("reason", reason)
		}
		if here {
			q.Set("here", "true")
		}
		var out api.FreezeView
		if err := cl.Call(cmd.Context(), http.MethodDelete, "/api/v1/freeze", q, nil, &out); err != nil {
			return a.thawAlone(err)
		}
		switch {
		case out.Node != nil:
			return fmt.Errorf("this node is still %s: %s", out.Node, out.Trouble)
		case out.Cluster != nil && !here:
			return exitcode.With(exitcode.NoLeader, fmt.Errorf("the cluster is still %s: %s", out.Cluster, out.Trouble))
		case out.Trouble != "":
			_, err = fmt.Fprintln(a.out, printable("this node: thawed\nthe cluster: NOT REACHED: "+out.Trouble))
			return err
		}
		_, err = fmt.Fprintln(a.out, "thawed")
		return err
	}
	return c
}

// thawAlone removes the file that freezes this machine's node, if the node does not answer. why is the error of the request to the node.
func (a *app) thawAlone(why error) error {
	var c *exitcode.Error
	if errors.As(why, &c) { // the node answered
		return why
	}
	file, err := a.freezeFile()
	if err != nil {
		return why
	}
	if _, err := os.Stat(file); err != nil {
		return why
	}
	if err := node.RemoveFreeze(filepath.Dir(file)); err != nil {
		return errors.Join(why, err)
	}
	_, err = fmt.Fprintln(a.out, printable(fmt.Sprintf("this node: thawed, %s was removed\nthe cluster: NOT REACHED: %v", file, why)))
	return err
}

// writeFreeze writes whether the cluster and the node are frozen, by whom and since when.
func writeFreeze(b *strings.Builder, f *api.FreezeView) {
	emphasize := func(x *rota.Freeze) string { return strings.Replace(x.String(), "frozen", "FROZEN", 1) }
	if f.Cluster != nil {
		fmt.Fprintf(b, "%s\n  results of checks and the passing of time change no answer until `rota thaw`\n", emphasize(f.Cluster))
	}
	if f.Node != nil {
		fmt.Fprintf(b, "only this node: %s\n  it writes to no DNS, and the answers of its name server do not change until `rota thaw` on this node\n", emphasize(f.Node))
	}
}
