package syntax

import (
	"regexp"
	"strings"

	"github.com/rota-dns/rota/internal/util/text"
)

// This file hides the arguments of commands in the lines that a problem shows. It reads only the text, because a file
// with an error in its syntax has no tree.

const (
	commandKey  = `\b(?:command|reload)["']?\s*:\s*(?:&\S+\s+)?`
	programWord = `(?:"[^\s"]*"|'[^\s']*'|["']?[^\s,"'\[\]]+)`
	listContent = `(?:"(?:[^"\\]|\\.)*"|'[^']*'|\[[^\]]*\]|[^\]])*`
)

var (
	// argumentsInList matches "command: [PROGRAM, ARGUMENT", up to the bracket that ends the list.
	argumentsInList = regexp.MustCompile(`(` + commandKey + `\[\s*` + programWord + `(?:\s*,\s*|\s+))[^\s\]]`)
	restOfList      = regexp.MustCompile(`^` + listContent)

	// argumentsInText matches a command that is written as for a shell, by mistake.
	argumentsInText = regexp.MustCompile(`(` + commandKey + `["']?[^\s,"'\[\]{}&#]+\s+)[^\s#,}].*`)

	// commandValue matches a key of a command, and the bracket that begins its list, or the end of the line.
	commandValue = regexp.MustCompile(commandKey + `(?:\[|(?:[|>][+-]?\s*)?(?:#.*)?$)`)

	itemOfBlock = regexp.MustCompile(`^(\s*(?:-\s+)?)\S.*`)
)

// maskOf returns the function that hides the secrets in line n, or in the beginning of that line.
func (f *File) maskOf(n int) func(string) string {
	if f.continuesCommand(n) {
		return func(line string) string { return itemOfBlock.ReplaceAllString(line, "${1}"+text.Hidden) }
	}
	return func(line string) string { return Mask(maskArguments(line)) }
}

// maskArguments hides the arguments of the commands that begin in a line.
func maskArguments(line string) string {
	if !mayHaveCommand(line) {
		return line
	}
	shown := ""
	for {
		match := argumentsInList.FindStringSubmatchIndex(line)
		if match == nil {
			return argumentsInText.ReplaceAllString(shown+line, "${1}"+text.Hidden)
		}
		arguments := line[match[3]:]
		shown += line[:match[3]] + text.Hidden
		line = arguments[len(restOfList.FindString(arguments)):]
	}
}

// mayHaveCommand is much faster than the regular expressions, which matters if each service has a warning.
func mayHaveCommand(line string) bool {
	return strings.Contains(line, "command") || strings.Contains(line, "reload")
}

// maxCommandLines limits the search for the key of a command. A command has at most 64 words, and may have comments.
const maxCommandLines = 200

// continuesCommand reports whether line n belongs to a command that begins in an earlier line. It follows the
// indentation upwards. The items of a list may be indented as far as their key.
func (f *File) continuesCommand(n int) bool {
	depth := depthOf(f.Line(n))
	for above := n - 1; above >= max(1, n-maxCommandLines); above-- {
		line := f.Line(above)
		content := strings.TrimSpace(line)
		if content == "" || content[0] == '#' || depthOf(line) >= depth {
			continue
		}
		if leavesCommandOpen(line) {
			return true
		}
		depth = depthOf(line)
	}
	return false
}

// depthOf returns the column at which the content of a line begins, after the dash of an item.
func depthOf(line string) int {
	content := strings.TrimLeft(line, " \t")
	return len(line) - len(strings.TrimPrefix(content, "- "))
}

// leavesCommandOpen reports whether the last command of a line goes on in the next line.
func leavesCommandOpen(line string) bool {
	if !mayHaveCommand(line) {
		return false
	}
	matches := commandValue.FindAllStringIndex(line, -1)
	if matches == nil {
		return false
	}
	rest := line[matches[len(matches)-1][1]:]
	return restOfList.FindString(rest) == rest
}
