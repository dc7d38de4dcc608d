package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/unit"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

const (
	defaultJoinFile = "rota.join"
	advertiseHelp   = "with --systemd: `ADDRESS` or host name at which the other nodes reach this node, optionally with :PORT (default: detected automatically, if possible)"

	// memberWait is how long a command waits until the node that it has started is a member.
	memberWait = time.Minute
)

// checkSystemdFlags returns an error if flags that need --systemd lack it, or if the command line names another node than the service.
func checkSystemdFlags(c *cobra.Command, g *globals, systemd bool, flags ...string) error {
	if !systemd {
		if i := slices.IndexFunc(flags, c.Flags().Changed); i >= 0 {
			return exitcode.Usagef("--%s can only be used with --systemd", flags[i])
		}
		return nil
	}
	path, _ := filepath.Abs(cmp.Or(g.Config, g.Getenv("ROTA_CONFIG"), firststeps.UnitConfig))
	if path != firststeps.UnitConfig || cmp.Or(g.Addr, g.Getenv("ROTA_ADDR")) != "" {
		return exitcode.Usagef("--systemd is for the service of this machine, which reads %s: leave out --config and --addr, and unset ROTA_CONFIG and ROTA_ADDR", firststeps.UnitConfig)
	}
	return refuseDataDirFlag(c)
}

// bootstrapService makes the service the first node of a cluster, and writes a join file.
func bootstrapService(ctx context.Context, ui *console, g *globals, o unit.BootstrapOptions, output string, uses int) error {
	if uses < 1 {
		return exitcode.Usagef("--uses %d: want 1 or more", uses)
	}
	if output != "-" {
		if err := unit.CheckOutput(output); err != nil {
			return err
		}
	}
	j, err := unit.Bootstrap(ctx, o, ui.say)
	if err != nil {
		return err
	}
	s, me, err := awaitMember(ctx, g, func(cluster.Member) bool { return true })
	if err != nil {
		return fmt.Errorf("%w: see `rota cluster status`, and repeat the command when there is a leader", err)
	}
	req := api.TokenRequest{Role: "node", Uses: uses, Author: client.Author()}
	var token api.TokenReply
	if err := g.ask(ctx, http.MethodPost, clusterPath+"/tokens", nil, req, &token); err != nil {
		return err
	}
	j.Token = token.Token
	content, err := j.Text()
	if err != nil {
		return err
	}
	name, there := output, text.ShellWord(output)
	if output == "-" {
		name, there = "The output", "FILE"
		_, err = ui.out.Write(content)
	} else {
		_, err = files.Save(output, bytes.NewReader(content))
	}
	if err != nil {
		return err
	}
	ui.say("Node %s is a member of cluster %s. The other nodes must reach it at %s (TCP).", me.Label(), s.Cluster, me.Address)
	ui.say("%s contains a token for %s, valid until %s, and these files: %s. Keep the join file secret.", name, tokenUsers(req), token.Expires.UTC().Format("2006-01-02 15:04:05Z"), strings.Join(j.Names(), ", "))
	ui.say("Copy it to each new machine, and run there: rota cluster join --systemd @%s", there)
	return nil
}

// joinService lets the service join a cluster. argument is @FILE or a token.
func joinService(ctx context.Context, ui *console, g *globals, o unit.JoinOptions, argument string) error {
	content := []byte(argument)
	path, isFile := strings.CutPrefix(argument, "@")
	if _, err := os.Stat(argument); argument == "" || err == nil {
		return exitcode.Usagef("put @ before the name of the join file: rota cluster join --systemd @%s", text.ShellWord(cmp.Or(argument, defaultJoinFile)))
	}
	if isFile {
		var err error
		if content, err = readJoinFile(path); err != nil {
			return exitcode.Usagef("join file: %w", err)
		}
	}
	j, err := unit.ParseJoinFile(content)
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	cfg, joined, err := unit.Join(ctx, j, o, ui.say)
	if err != nil {
		return err
	}
	s, me, err := awaitMember(ctx, g, func(m cluster.Member) bool { return m.Voter || o.Nonvoter })
	if me.Self && err != nil && ctx.Err() == nil {
		ui.say("Node %s is a member, but has no vote yet. `rota cluster status` on the leader says why.", me.Label())
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w. The service keeps trying. Check that the other nodes can connect to this machine at %s (TCP). If the address is wrong, "+
			"write cluster.advertise into its %s, and restart rota",
			err, cmp.Or(cfg.Cluster.Advertise, cfg.Cluster.Listen), config.NodeFile)
	}
	if !joined {
		return nil
	}
	ui.say("Node %s is a %s of cluster %s, which has %s. The other nodes reach it at %s.", me.Label(), memberRole(me), s.Cluster, humanize.Count(len(s.Members), "node"), me.Address)
	if cfg.DNS != nil {
		ui.say("Its name server listens on %s. Add this name server to `ns` and to the delegation, so that clients use it.", strings.Join(cfg.DNS.Listen, ", "))
	}
	voters := slices.DeleteFunc(slices.Clone(s.Members), func(m cluster.Member) bool { return !m.Voter })
	if len(voters) == 2 {
		adviseTwoVoters(ui, cfg)
	}
	return nil
}

// adviseTwoVoters warns of the publishers that would keep the address of a server that dies with its node.
func adviseTwoVoters(ui *console, cfg *config.Config) {
	for _, p := range cfg.Publishers {
		advice := "Add a third node."
		if p.CanWriteAlone() {
			advice = "Add a third node, or give the publisher `without_leader: failover` on both nodes (in a URL: `&without_leader=failover`)."
		}
		if !p.WritesAlone() && !p.DryRun {
			ui.say("warning: with two voters, rota writes to %s only while both nodes are running. %s", p.Name, advice)
		}
	}
}

// maxJoinFile limits a file for joining, in bytes. It contains a configuration with the files that this names.
const maxJoinFile = 64 << 20

func readJoinFile(path string) ([]byte, error) {
	if isPipe(path) {
		return readPipe(path, maxJoinFile)
	}
	return files.ReadRegular(path, maxJoinFile)
}

// awaitMember waits until the node of this machine has a leader, and is a member that satisfies done. With an error it returns what it saw last.
func awaitMember(ctx context.Context, g *globals, done func(cluster.Member) bool) (s *status.ClusterStatus, me cluster.Member, err error) {
	g.ServiceDir = config.DefaultDataDir(direct.UnitEnv()) // a drop-in may have changed it
	cl, err := g.client()
	if err != nil {
		return nil, me, err
	}
	cl.Stale = nil
	ctx, cancel := context.WithTimeout(ctx, memberWait)
	defer cancel()
	for {
		s = new(status.ClusterStatus)
		if cl.Get(ctx, clusterPath, nil, s) == nil && s.Leader != "" {
			if i := slices.IndexFunc(s.Members, func(m cluster.Member) bool { return m.Self }); i >= 0 {
				if me = s.Members[i]; done(me) {
					return s, me, nil
				}
			}
		}
		if clock.Pause(ctx, await.Interval, nil) != nil {
			return s, me, exitcode.With(exitcode.NoLeader, fmt.Errorf("the node could not reach a leader within %s", humanize.Span(memberWait)))
		}
	}
}
