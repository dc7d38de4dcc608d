package build

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider/libdns"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/provider/rfc2136"
	"github.com/rota-dns/rota/internal/provider/route53"
	"github.com/rota-dns/rota/internal/provider/script"
	"github.com/rota-dns/rota/internal/provider/zonefile"
	"github.com/rota-dns/rota/internal/util/sandbox"
)

// EnterSandbox takes all rights from this process that a configuration does not need. Call it when the data directory exists.
func EnterSandbox(cfg *config.Config, log *slog.Logger) *sandbox.Limits {
	if cfg.Node.Sandbox == config.SandboxOff {
		return nil
	}
	return sandbox.Enter(needsOf(cfg), log.With("component", "sandbox"))
}

// needsOf returns what a node does with this configuration besides reading files and using the network.
func needsOf(cfg *config.Config) sandbox.Needs {
	n := sandbox.Needs{DataDir: cfg.Node.DataDir}
	if !filepath.IsAbs(n.DataDir) {
		// Somebody tries rota in a directory with everything in it, and may add a zone file there.
		n.Files = append(n.Files, n.DataDir)
	}
	if cfg.Log.File != "" {
		n.Files = append(n.Files, cfg.Log.File)
	}
	if len(cfg.Commands) > 0 {
		n.Programs = append(n.Programs, "checks of type exec")
	}
	for _, r := range cfg.Receivers {
		if _, runs := r.Settings.(*notify.CommandSender); runs {
			n.Programs = append(n.Programs, "notify "+r.Name)
		}
	}
	for _, p := range slices.Concat(cfg.Publishers, cfg.Idle) { // a reload may put idle ones into use
		if publisherMayRunPrograms(p) {
			n.Programs = append(n.Programs, "publish."+p.Name)
		}
		switch s := p.Settings.(type) {
		case *zonefile.Options:
			n.Files = append(n.Files, s.Path)
		case *mock.JSONOptions:
			n.Files = append(n.Files, s.State)
		}
	}
	// The account of a pod needs no program. A kubeconfig may name one that fetches a token.
	inPod := os.Getenv("KUBERNETES_SERVICE_HOST") != ""
	for _, k := range cfg.Kubernetes {
		if k.Kubeconfig != "" || !inPod {
			n.Programs = append(n.Programs, "the kubeconfig of discover "+k.Name)
		}
	}
	if cfg.Cluster.Election == config.Kubernetes && !inPod {
		n.Programs = append(n.Programs, "the kubeconfig of cluster.lease")
	}
	return n
}

// publisherMayRunPrograms reports whether a publisher runs programs, or uses a library that may run some.
func publisherMayRunPrograms(p config.Publisher) bool {
	switch s := p.Settings.(type) {
	case *script.ExecOptions, *rfc2136.NSUpdateOptions, *libdns.Options:
		return true
	case *zonefile.Options:
		return len(s.Reload) > 0
	case *route53.Options:
		return s.AccessKey.Reveal() == "" // the shared files of AWS may name a program that fetches credentials
	}
	return false
}

// NeedsRestart returns an error for each file of a newer configuration that the limits of this process do not allow to write.
func NeedsRestart(limits *sandbox.Limits, next *config.Config) error {
	var errs []error
	for _, err := range limits.Missing(needsOf(next)) {
		errs = append(errs, fmt.Errorf("%w: restart rota to allow it; all other changes are in force", err))
	}
	return errors.Join(errs...)
}

// WarnOfLimitedPrograms logs that programs of a newer configuration have fewer rights than after a restart.
func WarnOfLimitedPrograms(limits *sandbox.Limits, next *config.Config, log *slog.Logger) {
	if programs := needsOf(next).Programs; len(programs) > 0 && limits.LimitsPrograms() {
		log.Warn("the configuration now has programs, and had none when rota started: until you restart rota, they can write only in a few directories, and get no "+
			"more rights by sudo or setuid (node.sandbox)", "programs", programs)
	}
}
