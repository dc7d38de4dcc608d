package direct

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/provider/zonefile"
)

// UnitInstalled reports whether this machine has the unit rota.service.
func UnitInstalled() bool {
	units, _ := filepath.Glob("/*/systemd/system/rota.service")
	more, _ := filepath.Glob("/usr/*/systemd/system/rota.service")
	return len(units)+len(more) > 0
}

// UnitUnconfigured reports whether the systemd unit is installed, and still has the empty configuration of the package.
func UnitUnconfigured() bool {
	text, err := os.ReadFile(firststeps.UnitConfig)
	return err == nil && firststeps.Unconfigured(string(text)) && UnitInstalled()
}

// unitFindings looks at the drop-ins of the systemd unit, if it is installed.
func unitFindings(cfg *config.Config) []firststeps.Finding {
	if !UnitInstalled() {
		return nil
	}
	var written []string
	if cfg.Log.File != "" {
		written = append(written, cfg.Log.File)
	}
	for _, p := range cfg.Publishers {
		if z, ok := p.Settings.(*zonefile.Options); ok && !p.DryRun {
			written = append(written, z.Path)
		}
	}
	return firststeps.UnitWrites(written, readAll("/etc/systemd/system/rota.service.d/*.conf"))
}

// UnitEnvironment returns the variables that the systemd unit gives to rota, as far as this user can read them.
func UnitEnvironment() map[string]string {
	unit, _ := UnitText(firststeps.UnitConfig)
	env, _ := firststeps.UnitEnvironment(unit, ReadAll)
	return env
}

// UnitEnv returns os.LookupEnv with the variables of the systemd unit in place of those of this process.
func UnitEnv() func(name string) (string, bool) {
	env := UnitEnvironment()
	return func(name string) (string, bool) {
		if value, ok := env[name]; ok {
			return value, true
		}
		return os.LookupEnv(name)
	}
}

// UnitText returns the systemd unit with its drop-ins, if it runs or is enabled, and reads this configuration file.
func UnitText(configFile string) (unit string, reads bool) {
	enabled, _ := filepath.Glob("/etc/systemd/system/*.wants/rota.service")
	_, err := os.Lstat("/run/systemd/units/invocation:rota.service")
	if path, _ := filepath.Abs(configFile); path != firststeps.UnitConfig || err != nil && len(enabled) == 0 {
		return "", false
	}
	unit = cmp.Or(readAll("/etc/systemd/system/rota.service"), readAll("/usr/lib/systemd/system/rota.service"), readAll("/lib/systemd/system/rota.service"))
	for _, root := range []string{"/usr/lib", "/run", "/etc"} {
		unit += readAll(root + "/systemd/system/rota.service.d/*.conf")
	}
	return unit, true
}

// UnitReads returns config.Options.UnitReads for a configuration file. It is nil unless a systemd unit that runs or is enabled reads that file.
func UnitReads(configFile string) func(path string, asCredential bool) bool {
	unit, reads := UnitText(configFile)
	if !reads {
		return nil
	}
	return func(path string, asCredential bool) bool {
		isOwn := func(dir string) bool { return strings.HasPrefix(path, dir) }
		return slices.ContainsFunc([]string{"/var/lib/rota/", "/var/lib/private/rota/", "/run/rota/", "/run/credentials/"}, isOwn) || firststeps.UnitPasses(unit, path, asCredential)
	}
}

// UnitLacksCredential reports whether the running systemd service has started without the secret in a file. The unit
// passes a blank line in place of a missing file. If its credentials cannot be read, the age of the file has to tell.
func UnitLacksCredential(path string) bool {
	const passed = "/run/credentials/rota.service"
	if entries, err := os.ReadDir(passed); err != nil || len(entries) == 0 {
		start, startErr := os.Lstat("/run/systemd/units/invocation:rota.service")
		file, fileErr := os.Stat(path)
		return startErr == nil && fileErr == nil && file.ModTime().After(start.ModTime())
	}
	secret, err := os.ReadFile(filepath.Join(passed, filepath.Base(path)))
	return errors.Is(err, os.ErrNotExist) || err == nil && strings.TrimSpace(string(secret)) == ""
}

// ReadAll returns the text of the files that match a pattern, as far as they can be read, and whether it could read all.
func ReadAll(pattern string) (string, bool) {
	paths, _ := filepath.Glob(pattern)
	_, err := os.Stat(pattern) // Glob does not report a folder that it may not read
	complete := !errors.Is(err, os.ErrPermission)
	var all strings.Builder
	for _, path := range paths {
		if text, err := os.ReadFile(path); err == nil {
			all.Write(append(text, '\n'))
		} else {
			complete = false
		}
	}
	return all.String(), complete
}

func readAll(pattern string) string {
	text, _ := ReadAll(pattern)
	return text
}
