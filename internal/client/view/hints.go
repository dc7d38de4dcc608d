package view

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/util/text"
)

// Hints adds the flag that names the rota to suggested commands, so that they work when they are copied. Its fields are the flags of this command line.
type Hints struct{ Config, Addr, DataDir string }

var (
	// hint finds the commands that a text suggests.
	hint = regexp.MustCompile("`(rota [a-z][^`\n]*)")

	// elsewhereBefore and elsewhereAfter find the words around a hint that send it to another machine, whose files may have other names.
	elsewhereBefore = regexp.MustCompile(`(?i)(\b(another|next|new|each)( of its)? nodes?|on a node|\bthere:|there with)([^.;\n]|\.\S)*$`)
	elsewhereAfter  = regexp.MustCompile("^` (there|on)\\b")

	// needsNoFlag finds commands that use neither a running rota nor its configuration, or that name them already.
	needsNoFlag = regexp.MustCompile(`^(agent|demo|init|migrate|help|schema|openapi|version)\b|--(help|config|addr|data-dir)\b|://`)

	// readsConfig finds commands that ask no running rota.
	readsConfig = regexp.MustCompile(`^(run|check|validate|doctor|fmt|provider|config|cluster (bootstrap|join|recover))\b`)

	// placeholder finds arguments such as MATCH. A command with them is described, and not meant to be copied.
	placeholder = regexp.MustCompile(`\b(MATCH|NAME|NODE|FILE|SERVICE|ADDRESS|ZONE)\b`)
)

// InText is Command for the commands in a text that has sentences of a node, such as reasons and errors. These have no field that says for which
// machine a command is.
func (h Hints) InText(text string) string {
	var b strings.Builder
	done := 0
	for _, m := range hint.FindAllStringSubmatchIndex(text, -1) {
		before, command, after := text[strings.LastIndexByte(text[:m[0]], '\n')+1:m[0]], text[m[2]:m[3]], text[m[3]:]
		here := strings.HasSuffix(before, "next: ") || strings.HasPrefix(after, "` here")
		if here || !elsewhereBefore.MatchString(before) && !elsewhereAfter.MatchString(after) {
			b.WriteString(text[done:m[2]] + h.Command(command))
			done = m[3]
		}
	}
	return b.String() + text[done:]
}

// Command returns a command for this machine, such as "rota plan", with the flag that it needs.
func (h Hints) Command(command string) string {
	args, ours := strings.CutPrefix(command, "rota ")
	words := strings.Fields(args)
	asks := !readsConfig.MatchString(args) || slices.Contains(words, "--last") || slices.Contains(words, "--running")
	switch { // in the order in which the client uses them
	case !ours, needsNoFlag.MatchString(args), placeholder.MatchString(args):
	case asks && h.Addr != "":
		return "rota --addr " + text.ShellWord(h.Addr) + " " + args
	case asks && h.DataDir != "":
		return "rota --data-dir " + text.ShellWord(h.DataDir) + " " + args
	case h.Config != "":
		return "rota --config " + text.ShellWord(h.Config) + " " + args
	}
	return command
}
