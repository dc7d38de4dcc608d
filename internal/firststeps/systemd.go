package firststeps

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/util/text"
)

// The files that the unit rota.service reads.
const (
	UnitConfig = "/etc/rota/rota.yaml"
	UnitKey    = "/etc/rota/tsig.key"
)

var secretName = regexp.MustCompile(`^\w[\w.-]{0,99}$`)

// IsSecretName reports whether a file name can stand in a unit as it is, as the name of a credential.
func IsSecretName(name string) bool { return secretName.MatchString(name) }

// Unconfigured reports whether a configuration says no more than the one that the packages install.
func Unconfigured(text string) bool {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' && line != "services: {}" {
			return false
		}
	}
	return true
}

// UnitWrites judges whether the unit rota.service lets rota write these files. dropIns is the text of its drop-ins.
func UnitWrites(paths []string, dropIns string) []Finding {
	writable := []string{"/var/lib/rota", "/var/log/rota", "/run/rota", "/dev"}
	for line := range strings.Lines(dropIns) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "ProtectSystem":
			return nil // somebody has decided about it
		case "ReadWritePaths":
			for _, p := range strings.Fields(value) {
				writable = append(writable, filepath.Clean(strings.TrimLeft(p, "-+")))
			}
		}
	}
	var out []Finding
	for _, p := range paths {
		if !slices.ContainsFunc(writable, func(w string) bool { return p == w || strings.HasPrefix(p, strings.TrimSuffix(w, "/")+"/") }) {
			out = append(out, Finding{
				About: p, Text: "rota cannot write this file under the systemd unit",
				Cure: "run `systemctl edit rota`, and add ReadWritePaths=" + filepath.Dir(p) + " below [Service]",
			})
		}
	}
	return out
}

// UnitPasses reports whether rota can read a secret under a unit, although not everybody may read its file. unit is the text of the unit with its drop-ins. With
// asCredential the configuration names only the credential. If somebody has chosen the user, or credentials by a pattern, it is taken to work.
func UnitPasses(unit, path string, asCredential bool) bool {
	ownUser := false
	for line := range strings.Lines(unit) {
		key, value, _ := strings.Cut(line, "=")
		switch name, _, _ := strings.Cut(strings.TrimSpace(value), ":"); strings.TrimSpace(key) {
		case "DynamicUser":
			ownUser = name == "yes"
		case "User", "Group", "SupplementaryGroups", "ImportCredential":
			return true
		case "LoadCredential", "LoadCredentialEncrypted", "SetCredential", "SetCredentialEncrypted":
			if name == filepath.Base(path) && (asCredential || filepath.Dir(path) == filepath.Dir(UnitConfig)) {
				return true
			}
		}
	}
	return !ownUser
}

// UnitSetting returns the values of a setting that may be repeated. unit is the text of a unit with its drop-ins; an empty value removes those before it.
func UnitSetting(unit, key string) (values []string) {
	for line := range strings.Lines(strings.ReplaceAll(unit, "\\\n", " ")) {
		switch name, value, _ := strings.Cut(line, "="); {
		case strings.TrimSpace(name) != key:
		case strings.TrimSpace(value) == "":
			values = nil
		default:
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// unitWord is a word of a setting, in which quotes may enclose spaces; unitQuoted is such a part.
var (
	unitQuoted = regexp.MustCompile(`"((?:[^"\\]|\\.)*)"|'([^']*)'`)
	unitWord   = regexp.MustCompile(`(?:` + unitQuoted.String() + `|\S)+`)
	unitEscape = strings.NewReplacer(`\\`, `\`, `\"`, `"`)
)

func unquote(s string) string { return unitEscape.Replace(unitQuoted.ReplaceAllString(s, "$1$2")) }

// UnitWords is UnitSetting for a setting whose values are lists of words.
func UnitWords(unit, key string) []string {
	words := unitWord.FindAllString(strings.Join(UnitSetting(unit, key), " "), -1)
	for i, w := range words {
		words[i] = unquote(w)
	}
	return words
}

// UnitEnvironment returns the variables that a unit gives to rota, and whether these are all. read returns the text of the files that match a pattern,
// and false if it could not read them.
func UnitEnvironment(unit string, read func(pattern string) (string, bool)) (env map[string]string, all bool) {
	env, all = map[string]string{}, true
	for _, d := range []struct{ key, variable, below string }{
		{"StateDirectory", "STATE_DIRECTORY", "/var/lib"},
		{"LogsDirectory", "LOGS_DIRECTORY", "/var/log"},
		{"RuntimeDirectory", "RUNTIME_DIRECTORY", "/run"},
		{"ConfigurationDirectory", "CONFIGURATION_DIRECTORY", "/etc"},
	} {
		var paths []string
		for _, word := range UnitWords(unit, d.key) {
			name, _, _ := strings.Cut(word, ":")
			paths = append(paths, filepath.Join(d.below, name))
		}
		if paths != nil {
			env[d.variable] = strings.Join(paths, ":")
		}
	}
	for _, word := range UnitWords(unit, "Environment") {
		name, value, _ := strings.Cut(word, "=")
		env[name] = strings.ReplaceAll(value, "%%", "%")
	}
	for _, pattern := range UnitSetting(unit, "EnvironmentFile") {
		text, ok := read(strings.TrimPrefix(pattern, "-"))
		all = all && ok && !strings.Contains(pattern, "%") // only systemd knows its specifiers
		for line := range strings.Lines(text) {
			if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.ContainsAny(name, "#;") {
				env[strings.TrimSpace(name)] = unquote(strings.TrimSpace(value))
			}
		}
	}
	return env, all
}

// UnitMembership reports whether a unit, with its drop-ins, may give rota a join token, or lets it create a cluster. read is as for UnitEnvironment.
func UnitMembership(unit string, read func(pattern string) (string, bool)) (joins, bootstraps bool) {
	env, all := UnitEnvironment(unit, read)
	joins = !all || env["ROTA_JOIN_TOKEN"] != ""
	for _, line := range slices.AppendSeq(strings.Split(unit, "\n"), maps.Values(env)) { // a command may take its flags from a variable
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") && !strings.HasPrefix(line, ";") {
			joins = joins || strings.Contains(line, "--join") || strings.Contains(line, "ROTA_JOIN_TOKEN") || strings.Contains(line, "cluster join")
			bootstraps = bootstraps || strings.Contains(line, "--bootstrap") || strings.Contains(line, "cluster bootstrap")
		}
	}
	return joins, bootstraps
}

// UnitReads judges whether the unit rota.service, as it is installed, lets rota read a file with this absolute path and mode.
func UnitReads(path string, mode fs.FileMode) []Finding {
	f := Finding{About: path, Text: "rota may be unable to read this file under the systemd unit"}
	switch {
	case slices.ContainsFunc([]string{"/home/", "/root/", "/run/user/", "/tmp/", "/var/tmp/"}, func(dir string) bool { return strings.HasPrefix(path, dir) }):
		f.Cure = "the unit hides home and temporary directories: move the file to another directory"
	case mode&0o004 == 0:
		f.Cure = "the unit has its own user: run `chmod a+r " + text.ShellWord(path) + "`"
	default:
		return nil
	}
	return []Finding{f}
}

// SystemdSteps says how to run a configuration file with the unit rota.service. key is a file with a secret that the unit does not pass yet; empty: none.
func SystemdSteps(services []Service, config, key string) string {
	var b strings.Builder
	b.WriteString(installSteps(config))
	if key != "" && key != UnitKey && slices.ContainsFunc(services, func(s Service) bool { return s.Key != "" }) {
		fmt.Fprintf(&b, "rota secret add %s <%s\n", text.ShellWord(filepath.Base(key)), text.ShellWord(key))
	}
	b.WriteString(DoctorCommand(services) + "\nrota test\nsystemctl enable rota\nsystemctl restart rota\nrota status\n")
	return b.String()
}

// installSteps begins the steps for the unit, which reads only UnitConfig.
func installSteps(config string) string {
	steps := "# Next, as root:\n"
	if config != UnitConfig {
		steps += "# If the service runs, it loads the installed file within 10 seconds.\n"
		steps += fmt.Sprintf("install -D -m 0644 %s /etc/rota/rota.yaml\n", text.ShellWord(config))
	}
	return steps
}

// DoctorCommand returns the command that tries a new configuration. Only a write shows whether the token of a provider may write.
func DoctorCommand(services []Service) string {
	if slices.ContainsFunc(services, func(s Service) bool { return s.Provider != "" && !s.DryRun }) {
		return "rota doctor --write"
	}
	return "rota doctor"
}
