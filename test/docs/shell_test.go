package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestShell(t *testing.T) {
	each(t, "sh", func(t *testing.T, b block) {
		parse := exec.Command("bash", "-n")
		parse.Stdin = strings.NewReader(b.text)
		if out, err := parse.CombinedOutput(); err != nil {
			t.Fatalf("bash: %s", out)
		}
		for _, c := range commands(b.text) {
			checkCommand(t, c)
		}
	})
}

var separators = regexp.MustCompile(`&&|\|\||[|;&]`)

// commands splits shell text into simple commands, each a list of words.
func commands(text string) [][]string {
	var out [][]string
	text = strings.ReplaceAll(text, "\\\n", " ")
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(" "+line, " #")
		for _, c := range separators.Split(line, -1) {
			words := strings.Fields(strings.NewReplacer("'", "", `"`, "").Replace(c))
			for len(words) > 0 && (words[0] == "sudo" || strings.Contains(words[0], "=")) {
				words = words[1:]
			}
			if len(words) > 0 {
				out = append(out, words)
			}
		}
	}
	return out
}

func checkCommand(t *testing.T, words []string) {
	t.Helper()
	if slices.Equal(words[:min(3, len(words))], []string{"go", "run", "./cmd/rota"}) {
		words = append([]string{"rota"}, words[3:]...)
	}
	switch {
	case filepath.Base(words[0]) == "rota":
		checkRota(t, words[1:])
	case words[0] == "make":
		for _, target := range words[1:] {
			if !strings.Contains(target, "=") && !strings.Contains(read(t, "Makefile"), "\n"+target+":") {
				t.Errorf("the Makefile has no target %s", target)
			}
		}
	case strings.HasPrefix(words[0], "./"):
		if info, err := os.Stat(filepath.Join(root, words[0])); err != nil || info.Mode()&0o111 == 0 {
			t.Errorf("%s is not a program in the repository", words[0])
		}
	}
}

// Commands are listed under several headings between the usage and the flags.
var subcommands = regexp.MustCompile(`(?ms)^Usage:\n.*?\n\n(.*?)\n\nFlags:`)

var helps = map[string]string{} // output of `rota VERBS --help`, by its verbs

func help(t *testing.T, verbs []string) string {
	t.Helper()
	of := strings.Join(verbs, " ")
	if _, known := helps[of]; !known {
		args := append(slices.Clone(verbs), "--help")
		if len(verbs) == 0 {
			args = []string{"help", "all"}
		}
		out, err := rota(t, args...)
		if err != nil {
			t.Fatalf("rota %s --help: %v\n%s", of, err, out)
		}
		helps[of] = out
	}
	return helps[of]
}

// verbsOf splits the arguments of a call into the commands, such as cluster and token, and the rest. --addr may stand before the commands.
func verbsOf(t *testing.T, args []string) (verbs, rest []string) {
	t.Helper()
	if len(args) > 2 && args[0] == "--addr" {
		args = append(slices.Clone(args[2:]), args[:2]...)
	}
	for len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		m := subcommands.FindStringSubmatch(help(t, verbs) + "\n\n")
		if m == nil || !regexp.MustCompile(`(?m)^  `+regexp.QuoteMeta(args[0])+` `).MatchString(m[1]+" ") {
			break
		}
		verbs, args = append(verbs, args[0]), args[1:]
	}
	return verbs, args
}

// checkRota checks the commands and flags of a call with the help of the program.
func checkRota(t *testing.T, args []string) {
	t.Helper()
	verbs, rest := verbsOf(t, args)
	if len(verbs) == 0 && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		t.Errorf("rota has no verb %q", rest[0])
	}
	text := help(t, verbs)
	for _, a := range rest {
		flag, _, _ := strings.Cut(a, "=")
		if !strings.HasPrefix(flag, "-") || flag == "-" || flag == "--" {
			continue
		}
		if !regexp.MustCompile(`(^|[\s,])` + regexp.QuoteMeta(flag) + `([\s,]|$)`).MatchString(text) {
			t.Errorf("rota %s has no flag %s", strings.Join(verbs, " "), flag)
		}
	}
}
