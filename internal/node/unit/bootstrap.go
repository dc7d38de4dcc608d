package unit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// BootstrapOptions are the flags of `rota cluster bootstrap --systemd`.
type BootstrapOptions struct {
	Advertise string // HOST or HOST:PORT; empty: as configured or found
	Anew      bool
}

// Bootstrap makes the service the first node of a cluster, unless it is a member of one. It returns a join file without a token. On a member it
// changes no file. After an error the configuration is as before, unless the node has become a member.
func Bootstrap(ctx context.Context, o BootstrapOptions, say Say) (j *JoinFile, err error) {
	if err := checkMachine(); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(firststeps.UnitConfig)
	if err != nil {
		return nil, err
	}
	if firststeps.Unconfigured(string(text)) {
		return nil, exitcode.Usagef("%s is empty: run this command on the machine that has your configuration, and `rota cluster join --systemd @FILE` here", firststeps.UnitConfig)
	}
	cfg, err := parse(text)
	if err != nil {
		return nil, err
	}
	dir := cfg.Node.DataDir
	if dir == config.DefaultDataDir(options().Env) { // systemd gives this directory to the service at its start
		if err := os.MkdirAll(realDataDir(dir), 0o700); err != nil {
			return nil, err
		}
	}
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("node.data_dir: %w: create that directory, and let the service write to it", err)
	}
	member := membership.IsMember(dir)

	var c changes
	defer func() {
		if err != nil {
			err = errors.Join(err, c.revert())
		}
	}()
	shared, own, err := config.SplitNodeKeys(firststeps.UnitConfig, text, options())
	if err != nil {
		return nil, err
	}
	ownKeysIn := nodeFile
	if !bytes.Equal(shared, text) && member {
		ownKeysIn = firststeps.UnitConfig
	}
	split, advertise := !bytes.Equal(shared, text) && !member, advertiseOf(o.Advertise, own)
	if split {
		if advertise != "" {
			own[config.KeyAdvertise] = []string{advertise}
		}
		if err := c.create(nodeFile, public(0o644), own.Text()); err != nil {
			return nil, err
		}
		if cfg, err = parse(shared); err != nil {
			return nil, err
		}
	}
	if cfg.Cluster.Election != config.Raft {
		return nil, exitcode.Usagef("add `cluster: {election: raft}` to %s, and repeat the command", ownKeysIn)
	}
	if err := checkFlag("--advertise", advertise, cfg.Cluster.Advertise, ownKeysIn); err != nil {
		return nil, err
	}
	if !member {
		if _, err := advertised(cfg.Cluster, cfg.Cluster.Join...); err != nil {
			return nil, err
		}
		if err := checkFree("tcp", cfg.Cluster.Listen); err != nil {
			return nil, fmt.Errorf("%w: stop it, or write another port into cluster.listen", err)
		}
	}
	j, byHand, err := newJoinFile(shared, own)
	if err != nil {
		return nil, err
	}

	kept := ""
	if split {
		a, err := accessOf(firststeps.UnitConfig)
		if err != nil {
			return nil, err
		}
		if kept, err = c.replace(firststeps.UnitConfig, a, shared); err != nil {
			return nil, err
		}
	}
	if !member {
		if err := membership.RequestBootstrap(dir, o.Anew); err != nil {
			return nil, err
		}
		c.undo = append(c.undo, func() error { return membership.CancelBootstrap(dir) })
	}
	verb := "start"
	if !member {
		verb = "restart"
	}
	if err = systemctl(ctx, verb, "rota"); err != nil && !membership.IsMember(dir) {
		err = errors.Join(fmt.Errorf("%w. The configuration is as before", err), c.revert(), systemctl(context.WithoutCancel(ctx), "restart", "rota"))
	}
	c.undo = nil // a member cannot start with the old file
	if err != nil {
		return nil, err
	}
	if split {
		say("The settings of this node are now in %s. The old configuration is %s.", nodeFile, kept)
	}
	if ownKeysIn != nodeFile {
		say("This node has its own settings in %s, and a new node gets them in %s. So do not copy %[1]s between the two.", mainFile, config.NodeFile)
	}
	for _, sentence := range byHand {
		say("%s", sentence)
	}
	return j, nil
}

// ErrNoCluster says that a node is configured for a cluster, but has neither created nor joined one.
var ErrNoCluster = errors.New("cluster.election is raft, but this node is in no cluster. " +
	"Run `rota cluster bootstrap --systemd` on the first node, and `rota cluster join --systemd @FILE` on the others")

// AwaitsCluster reports whether the installed configuration is still that of the package, or is meant for a cluster.
// Otherwise the service works as a single node, which the configuration of a cluster would stop.
func AwaitsCluster() bool {
	text, err := os.ReadFile(firststeps.UnitConfig)
	if err != nil {
		return errors.Is(err, os.ErrNotExist)
	}
	if firststeps.Unconfigured(string(text)) {
		return true
	}
	o := options()
	o.NoSecrets, o.Checkout = true, true
	cfg, err := config.Parse(firststeps.UnitConfig, text, o)
	return err == nil && cfg.Cluster.Election == config.Raft
}

// CheckStart returns an error if the service could not start with a configuration, because of the node's address or its membership. It returns nil
// if the service does not read this file.
func CheckStart(path string, cfg *config.Config) error {
	text, reads := direct.UnitText(path)
	if !reads {
		return nil
	}
	dir := cfg.Node.DataDir
	if _, err := os.ReadDir(dir); errors.Is(err, os.ErrPermission) {
		return nil // only root can know
	}
	switch joins, bootstraps := firststeps.UnitMembership(text, direct.ReadAll); {
	case cfg.Cluster.Election == config.Singleton && membership.CountKnownNodes(dir) > 1:
		return fmt.Errorf("rota could not start: this node is a member of a cluster, but cluster.election is not raft. If you replaced the file, add `include: %s` again", config.NodeFile)
	case cfg.Cluster.Election != config.Raft, membership.IsMember(dir), joins: // a token names other nodes, and the route to them gives the address
		return nil
	case cfg.Cluster.CertFile == "" && !bootstraps && !membership.BootstrapRequested(dir):
		return fmt.Errorf("rota could not start: %w", ErrNoCluster)
	}
	if _, err := membership.Advertised(cfg.Cluster, cfg.Cluster.Join...); err != nil {
		return fmt.Errorf("rota could not start: %w", err)
	}
	return nil
}
