package main

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/logging"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/signals"
)

// shutdownDelayEnv is no flag and no key, so that the chart also works with an older image.
const shutdownDelayEnv = "ROTA_SHUTDOWN_DELAY"

func newRunCommand(ui *console, g *globals) *cobra.Command {
	begin, anew, replace, token, first := false, false, false, "", ""
	c := &cobra.Command{
		Use:   "run",
		Short: "Run rota: check the endpoints, and keep the DNS in sync",
		Long: "Run a node until SIGTERM or SIGINT. The node reloads its configuration on SIGHUP and when the file " +
			"changes.\n\n" +
			"If the file has errors, the old configuration stays in use. After a restart, the name server answers " +
			"immediately from the last saved state. When the node stops, its records remain in the DNS. --bootstrap " +
			"and --join have no effect once the node is a member of a cluster, so you can leave them in the command " +
			"line.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := refuseDataDirFlag(c); err != nil {
				return err
			}
			return runNode(c.Context(), g.ConfigPath(), replace, ui.err, func(cfg *config.Config, log *slog.Logger) membership.BecomeMemberOptions {
				membership.WarnTokenInArguments(log, token)
				isFirst := first != "" && first == cfg.Node.Name
				begin = begin || isFirst
				if token == "" && !begin && cfg.Cluster.Election == config.Raft {
					token = g.Getenv(membership.JoinTokenEnv)
				}
				return membership.BecomeMemberOptions{Bootstrap: begin, Anew: anew, OrJoin: isFirst, Token: token}
			})
		},
	}
	c.Flags().BoolVar(&begin, "bootstrap", false, "create a cluster like \"rota cluster bootstrap\", unless this node is already a member")
	c.Flags().StringVar(&first, "bootstrap-node", "", "like --bootstrap, but only on the node with this `name`, so that all nodes can start with the same arguments. With cluster.tls, that node joins the cluster if it already exists")
	c.Flags().BoolVar(&anew, "anew", false, "with --bootstrap: create a new cluster even if the DNS or other nodes show that a cluster already exists")
	c.Flags().StringVar(&token, "join", "", "join a cluster with this `token`, or @FILE, like \"rota cluster join\", unless this node is already a member")
	c.Flags().BoolVar(&replace, "replace", false, "take over from the running rota process without losing a query; the old process keeps running if the configuration has errors")
	return c
}

func runNode(ctx context.Context, path string, replace bool, stderr io.Writer, options func(*config.Config, *slog.Logger) membership.BecomeMemberOptions) error {
	nameserver.AnswerWhileBusy(os.Getenv)
	restart := node.NewRestart()
	defer restart.Close()
	var noAnswers error
	if !replace {
		noAnswers = restart.Answer(node.DataDirOf(path, os.LookupEnv))
	}
	reader := config.NewReader(path, build.WithKinds(config.Options{Program: build.FindProgram, User: process.CheckUser, Runs: true}))
	cfg, err := reader.Load()
	if err != nil {
		return explainMissingConfig(path, explainOldConfig(path, err))
	}
	log, logs, err := logging.New(cfg.Log.Level, string(cfg.Log.Format), cfg.Log.File, stderr)
	if err != nil {
		return err
	}
	defer logs.Close()
	defer logs.StartQueue()()
	how := options(cfg, log)
	if replace {
		if err := how.Check(cfg); err != nil { // Replace refuses a change to raft, and on a member the flags do nothing
			return err
		}
		if err := restart.Replace(ctx, cfg, log); err != nil {
			return err
		}
		noAnswers = restart.Answer(cfg.Node.DataDir)
	}
	log.Debug("answers of the last process", "given", noAnswers == nil, "err", noAnswers)
	if cfg.DNS == nil || cfg.Cluster.Election == config.Kubernetes {
		restart.Release()
	}
	if err := membership.BecomeMember(ctx, cfg, log, how); err != nil {
		return err
	}
	process := node.Process{Load: reader.Reload, LoadDraft: reader.LoadDraft, Share: reader.Share, ReopenLog: logs.Reopen, LogTrouble: logs.Trouble, Hangups: signals.Hangups()}
	if cfg.Cluster.Election == config.Kubernetes {
		if process.ShutdownDelay, err = time.ParseDuration(cmp.Or(os.Getenv(shutdownDelayEnv), "0s")); err != nil {
			return exitcode.Usagef("%s must be a time such as 10s: %v", shutdownDelayEnv, err)
		}
	}
	n, err := node.NewAfter(restart, cfg, log)
	if err != nil {
		return err
	}
	process.Limits = build.EnterSandbox(cfg, log)
	n.Process = process
	return n.Run(ctx)
}
