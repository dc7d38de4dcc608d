package unit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
)

// JoinOptions are the flags of `rota cluster join --systemd`.
type JoinOptions struct {
	Name      string   // empty: the host name
	Advertise string   // HOST or HOST:PORT; empty: found
	Listen    []string // of the name server, ADDRESS or ADDRESS:PORT; empty: like the first node
	Nonvoter  bool
}

// Join lets the service join a cluster, unless it is a member of that cluster, and starts it. It returns the configuration of the node, and whether it is new. If the node gets no
// certificate, the machine is as before.
func Join(ctx context.Context, j *JoinFile, o JoinOptions, say Say) (_ *config.Config, joined bool, err error) {
	if err := checkMachine(); err != nil {
		return nil, false, err
	}
	token, err := membership.ReadToken(j.Token)
	if err != nil {
		return nil, false, exitcode.With(exitcode.Usage, err)
	}
	var c changes
	defer func() {
		if err != nil {
			err = errors.Join(err, c.revert())
		}
	}()
	cfg, install, err := o.configuration(&c, j, token)
	if err != nil {
		return nil, false, err
	}
	if want := config.DefaultDataDir(options().Env); cfg.Node.DataDir != want {
		return nil, false, exitcode.Usagef("--systemd needs the data directory of the unit, %s: remove node.data_dir", want)
	}
	dir := realDataDir(cfg.Node.DataDir)
	if membership.IsMember(dir) {
		id, err := cluster.ReadIdentity(dir)
		again := fmt.Sprintf("run `systemctl stop rota` and `mv %s %s`, and repeat the command", dir, membership.OldName(dir))
		if err != nil || id.Cluster != token.Cluster || install {
			return nil, false, errors.Join(fmt.Errorf("%s has the data of a node of cluster %s. To join cluster %s as a new node, %s", dir, cmp.Or(id.Cluster, "?"), token.Cluster, again), err)
		}
		say("Node %s is already a member of cluster %s; nothing was changed. If it was removed from the cluster, %s.", id.Name, id.Cluster, again)
		return cfg, false, systemctl(ctx, "start", "rota")
	}

	// The service runs on until the node has its certificate. The directory has a fixed name, so that an interrupted command needs no new token.
	joining := *cfg
	joining.Node.DataDir = dir + ".joining"
	if id, err := cluster.ReadIdentity(joining.Node.DataDir); err == nil && id.Cluster != token.Cluster {
		if err := os.RemoveAll(joining.Node.DataDir); err != nil {
			return nil, false, err
		}
	}
	if _, _, err := membership.Join(ctx, &joining, j.Token, o.Nonvoter); err != nil {
		return nil, false, fmt.Errorf("%w\nNothing was changed.%s", err, joinAdvice(err))
	}
	if install {
		a, err := j.main().access()
		if err != nil {
			return nil, false, err
		}
		if _, err := c.replace(firststeps.UnitConfig, a, j.main().Content); err != nil {
			return nil, false, err
		}
		say("Installed in %s: %s. The settings of this node are in %s.", configDir, strings.Join(j.Names(), ", "), nodeFile)
		if _, err := os.Stat(dropInFile); err == nil {
			say("%s lets the service read these files.", dropInFile)
		}
	}
	c.undo = nil
	if err := systemctl(ctx, "daemon-reload"); err != nil {
		return nil, false, err
	}
	if err := systemctl(ctx, "stop", "rota"); err != nil {
		return nil, false, err
	}
	if err := os.Rename(dir, membership.OldName(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, fmt.Errorf("%w. Empty that directory, move the content of %s there, give it to root, and start rota", err, joining.Node.DataDir)
	}
	if err := errors.Join(os.Rename(joining.Node.DataDir, dir), files.SyncDir(filepath.Dir(dir))); err != nil {
		return nil, false, err
	}
	if err := systemctl(ctx, "start", "rota"); err != nil {
		return nil, false, fmt.Errorf("%w. The node has its certificate: correct the cause, and run `systemctl restart rota`", err)
	}
	return cfg, true, nil
}

// joinAdvice adds to the error of a join what is different with --systemd.
func joinAdvice(err error) string {
	no, refused := errors.AsType[*link.JoinError](err)
	if !refused {
		return ""
	}
	switch no.Reason {
	case link.JoinNotAdmitted:
		return " The flag --name NAME sets node.name."
	case link.TokenWrong, link.TokenExpired, link.TokenUsed, link.TokenRevoked, link.JoinOtherCA:
		return " `rota cluster bootstrap --systemd` on a node of the cluster writes a new join file."
	}
	return ""
}

// realDataDir returns the data directory of the service. For a dynamic user, systemd makes the usual path a link.
func realDataDir(dir string) string {
	to, err := os.Readlink(dir)
	switch {
	case err != nil:
		return dir
	case filepath.IsAbs(to):
		return to
	}
	return filepath.Join(filepath.Dir(dir), to)
}

// configuration returns the configuration of the node: the one that the machine has for a cluster, or else that of the join file. For the latter it creates
// all files but the main one, and install is true.
func (o JoinOptions) configuration(c *changes, j *JoinFile, token link.Token) (cfg *config.Config, install bool, err error) {
	text, err := os.ReadFile(firststeps.UnitConfig)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	_, noNodeFile := os.Lstat(nodeFile)
	copied := noNodeFile != nil && bytes.Equal(text, j.main().Content) // by hand
	if install = j.main().Content != nil && (copied || firststeps.Unconfigured(string(text))); install {
		if err := o.createFiles(c, j, token); err != nil {
			return nil, false, err
		}
		text = j.main().Content
	}
	cfg, err = parse(text)
	switch {
	case err != nil && install:
		return nil, false, fmt.Errorf("%w\nThe configuration of the cluster does not work on this machine yet. Nothing was changed: correct this, and repeat the command", err)
	case err != nil:
		return nil, false, err
	case cfg.Cluster.Election == config.Raft:
	case j.main().Content == nil:
		return nil, false, exitcode.Usagef("this is only a token, and this machine has no configuration for a cluster: use the join file of `rota cluster bootstrap --systemd`")
	case install:
		return nil, false, exitcode.Usagef("add `cluster: {election: raft}` to %s, or remove that file", nodeFile)
	default:
		return nil, false, exitcode.Usagef("%s has a configuration of its own, and joining would replace it and the node's state. If this is the first node, run "+
			"`rota cluster bootstrap --systemd` here. Otherwise stop rota, run `mv %[1]s %s`, and repeat the command", firststeps.UnitConfig, membership.OldName(firststeps.UnitConfig))
	}
	var listen []string
	if cfg.DNS != nil {
		listen = cfg.DNS.Listen
	}
	if err := cmp.Or(
		checkFlag("--name", o.Name, cfg.Node.Name, nodeFile),
		checkFlag("--advertise", advertiseOf(o.Advertise, config.NodeKeys{config.KeyClusterListen: {cfg.Cluster.Listen}}), cfg.Cluster.Advertise, nodeFile),
		checkFlag("--listen", strings.Join(o.listen(), ","), strings.Join(listen, ","), nodeFile),
	); err != nil || !install {
		return cfg, false, err
	}
	if _, err := advertised(cfg.Cluster, token.Addresses...); err != nil {
		return nil, false, err
	}
	if err := checkFree("tcp", cfg.Cluster.Listen); err != nil {
		return nil, false, fmt.Errorf("%w: stop it, and repeat the command", err)
	}
	if err := cmp.Or(checkFree("udp", listen...), checkFree("tcp", listen...)); err != nil {
		return nil, false, fmt.Errorf("%w: stop it, or choose the address of rota's name server with --listen ADDRESS", err)
	}
	return cfg, true, nil
}

func (o JoinOptions) listen() (out []string) {
	for _, at := range o.Listen {
		out = append(out, withPort(at, "53"))
	}
	return out
}

// createFiles creates the files that the main one names, and the drop-in for them. A file with the settings of this node stays, if the operator has written one.
func (o JoinOptions) createFiles(c *changes, j *JoinFile, token link.Token) error {
	if err := j.install(c, configDir); err != nil {
		return err
	}
	unit, _ := direct.UnitText(firststeps.UnitConfig)
	if text := j.dropIn(unit); text != nil {
		if err := c.create(dropInFile, public(0o644), text); err != nil {
			return err
		}
	}
	reads := direct.UnitReads(firststeps.UnitConfig)
	if path := firststeps.UnitConfig; j.main().Mode&0o004 == 0 && !reads(path, false) { // parse checks this only for secrets
		return fmt.Errorf("the service could not read %s, which belongs to %s:%s: give it the user of the first node with `systemctl edit rota`, and repeat the command", path, j.main().Owner, j.main().Group)
	}
	if _, err := os.Lstat(nodeFile); err == nil {
		return nil
	}
	advertise := advertiseOf(o.Advertise, j.Node)
	own := config.NodeKeys{}
	maps.Copy(own, j.Node)
	for key, given := range (config.NodeKeys{config.KeyName: strings.Fields(o.Name), config.KeyAdvertise: strings.Fields(advertise), config.KeyDNSListen: o.listen()}) {
		if len(given) > 0 {
			own[key] = given
		}
	}
	here, err := own.At(func() (a, other netip.Addr, err error) {
		a, err = localAddress(advertise, token.Addresses)
		return a, otherFamily(a, addressesBeside(a)), err
	})
	if err != nil {
		return err
	}
	if want, got := own[config.KeyDNSListen], here[config.KeyDNSListen]; len(got) < len(want) && len(o.Listen) == 0 {
		return exitcode.Usagef("the name server of the first node listens on %d addresses, but here rota can only choose %s: name each address with --listen ADDRESS", len(want), strings.Join(got, ", "))
	}
	return c.create(nodeFile, public(0o644), here.Text())
}

// addressesBeside returns the addresses of the network interface that has this one.
func addressesBeside(a netip.Addr) []netip.Addr {
	interfaces, _ := net.Interfaces() // without them, the operator is asked for the addresses
	for _, i := range interfaces {
		var all []netip.Addr
		addresses, _ := i.Addrs()
		for _, at := range addresses {
			if p, err := netip.ParsePrefix(at.String()); err == nil {
				all = append(all, p.Addr())
			}
		}
		if slices.Contains(all, a) {
			return all
		}
	}
	return nil
}

// otherFamily returns the only global address that is not of the family of a, or the zero value.
func otherFamily(a netip.Addr, all []netip.Addr) netip.Addr {
	all = slices.DeleteFunc(all, func(b netip.Addr) bool { return b.Is4() == a.Is4() || !b.IsGlobalUnicast() })
	if len(all) != 1 {
		return netip.Addr{}
	}
	return all[0]
}

// localAddress returns the address of this machine to listen on. Behind a NAT, that is not the advertised one.
func localAddress(advertise string, others []string) (netip.Addr, error) {
	if at, err := netip.ParseAddrPort(advertise); err == nil {
		if socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.Addr(), 0))); err == nil {
			return at.Addr(), socket.Close()
		}
	}
	found, err := advertised(config.Cluster{Listen: config.DefaultClusterListen}, others...)
	if err != nil {
		return netip.Addr{}, err
	}
	at, err := netip.ParseAddrPort(found)
	return at.Addr(), err
}
