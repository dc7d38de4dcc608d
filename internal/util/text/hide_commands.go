package text

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file hides the arguments of commands. Plugins take passwords as arguments, and nothing tells a password from
// another argument, so only the program is shown.

// HideCommand returns the program, followed by one Hidden if the command has any arguments.
func HideCommand(argv []string) []string {
	if len(argv) <= 1 {
		return argv
	}
	return []string{argv[0], Hidden}
}

// MinSecret is the length from which a secret is searched for in other text. Shorter secrets occur in any text.
const MinSecret = 6

// systemPath matches the path of a file in the system's directories. Such a path is no password, and is the cause in
// a message such as "cannot open /etc/bind/rndc.key". Other absolute paths may be the secret part of a URL.
var systemPath = regexp.MustCompile(`^/(?:bin|etc|home|lib|opt|run|sbin|srv|usr|var)/[\w./-]+$`)

// SecretsInCommand returns the texts to search for in the output of a command: its arguments, and the values of
// arguments such as --password=VALUE and -pVALUE. An argument is split at {}, because the program gets an address there.
func SecretsInCommand(argv []string) (secrets []string) {
	program := programPosition(argv)
	for i, argument := range argv {
		if i == 0 || i == program {
			continue
		}
		var parts []string
		for part := range strings.SplitSeq(argument, "{}") {
			parts = append(parts, part)
			if _, value, isNamed := strings.Cut(part, "="); isNamed {
				parts = append(parts, value)
			}
			if len(part) > 2 && part[0] == '-' && part[1] != '-' {
				parts = append(parts, part[2:])
			}
		}
		if !strings.Contains(argument, "{}") { // After an address, a path belongs to a URL.
			parts = slices.DeleteFunc(parts, systemPath.MatchString)
		}
		secrets = append(secrets, parts...)
	}
	return secrets
}

// programPosition returns which word of a command names the program. After env and its assignments, that is the next
// word. Otherwise it is the first word, also if env has an option, because an option may take the next word as its value.
func programPosition(argv []string) int {
	if len(argv) == 0 || path.Base(argv[0]) != "env" {
		return 0
	}
	for i := 1; i < len(argv); i++ {
		isOption := strings.HasPrefix(argv[i], "-")
		switch {
		case isOption:
			return 0
		case strings.Contains(argv[i], "="):
			continue
		case strings.ContainsAny(argv[i], " \t\n"): // a whole command by mistake, with its arguments
			return 0
		}
		return i
	}
	return 0
}

// HideArgumentsIn returns the output of a command without the arguments that it repeats.
func HideArgumentsIn(output string, argv []string) string {
	secrets := slices.DeleteFunc(SecretsInCommand(argv), func(s string) bool { return len(s) < MinSecret })
	// One argument may be a part of another, so the longest arguments come first.
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range secrets {
		output = strings.ReplaceAll(output, secret, Hidden)
	}
	return output
}

// commandName begins the name of an unnamed exec check, which is "exec PROGRAM ARGUMENT…". A configured name has no
// blank.
const commandName = "exec "

// HideCheckName returns the name of a check without its secrets.
func HideCheckName(name string) string {
	command, isCommand := strings.CutPrefix(name, commandName)
	if !isCommand {
		return Hide(name)
	}
	return commandName + strings.Join(HideCommand(strings.Split(command, " ")), " ")
}

var (
	// programInText is the start of such a name. After punctuation, as in "(exec true: exit 0)", no argument follows.
	programInText = regexp.MustCompile(`\bexec \S*[^\s:,;)".] `)

	// beforeName and afterName are the words around the name of a check in stored sentences.
	beforeName = regexp.MustCompile(`(?:\(|; |(?:failed the|from|:) check |passed it yet: .*)$`)
	afterName  = regexp.MustCompile(`(?: at \S+)?(?:(?:: | \()(?:exit \d|command: )| says down| is on trial)` +
		`| at \S+\)$|, which only observes`)
)

// hideStoredNames hides the arguments in sentences that name an unnamed exec check. New sentences use HideCheckName.
// But events and incidents of earlier releases have the whole name, and so has the reason of a stopped shift, which is
// part of the state.
//
// Nothing marks the last argument, so the words that follow the name end it. For example, "(exec db -p x: exit 2)"
// becomes "(exec db ***: exit 2)". Without such words, the rest of the line is hidden. Other uses of the word, as in
// "docker exec rota rota login", have neither those words after them nor the usual words before them.
func hideStoredNames(text string) string {
	if !strings.Contains(text, commandName) {
		return text
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		shown := 0 // the line is written up to here
		for _, match := range programInText.FindAllStringIndex(line, -1) {
			start, programEnd := match[0], match[1]-len(" ")
			if start < shown {
				continue
			}
			if size := argumentsSize(line[:start], line[programEnd:]); size > 0 {
				out.WriteString(line[shown:programEnd] + " " + Hidden)
				shown = programEnd + size
			}
		}
		out.WriteString(line[shown:])
	}
	return out.String()
}

// argumentsSize returns how many bytes of the text after a program are its arguments. before is the text before "exec".
func argumentsSize(before, after string) int {
	if strings.HasPrefix(after, " "+Hidden) {
		return 0
	}
	if end := afterName.FindStringIndex(after); end != nil {
		return end[0]
	}
	if beforeName.MatchString(before) {
		return len(strings.TrimRight(after, ").\n"))
	}
	return 0
}
