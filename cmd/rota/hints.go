package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

var (
	// hint finds the commands that a text suggests. Its group has their arguments.
	hint = regexp.MustCompile("(?:`|next: |to end it: )rota ([a-z][^`\n]*)")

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

// pasteable adds the flag that names the rota to the commands in a text, so that they work when they are copied.
func (a *app) pasteable(text string) string {
	var b strings.Builder
	done := 0
	for _, m := range hint.FindAllStringSubmatchIndex(text, -1) {
		before, args, after := text[strings.LastIndexByte(text[:m[0]], '\n')+1:m[0]], text[m[2]:m[3]], text[m[3]:]
		here := strings.HasSuffix(before, "next: ") || strings.HasPrefix(after, "` here")
		if flag := a.flagFor(args); flag != "" && (here || !elsewhereBefore.MatchString(before) && !elsewhereAfter.MatchString(after)) {
			b.WriteString(text[done:m[2]] + flag + " ")
			done = m[2]
		}
	}
	return b.String() + text[done:]
}

// flagFor returns the flag of this command line that a command with these arguments needs too, or "".
func (a *app) flagFor(args string) string {
	words := strings.Fields(args)
	asks := !readsConfig.MatchString(args) || slices.Contains(words, "--last") || slices.Contains(words, "--running")
	switch { // in the order in which the client uses them
	case needsNoFlag.MatchString(args), placeholder.MatchString(args):
	case asks && a.addr != "":
		return "--addr " + rota.ShellWord(a.addr)
	case asks && a.dataDir != "":
		return "--data-dir " + rota.ShellWord(a.dataDir)
	case a.config != "":
		return "--config " + rota.ShellWord(a.config)
	}
	return ""
}

// advise writes a text with hints to the standard error.
func (a *app) advise(format string, args ...any) {
	_, _ = fmt.Fprint(a.err, printable(a.pasteable(fmt.Sprintf(format, args...))))
}
