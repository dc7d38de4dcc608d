package main

import "strings"

// Older nodes of rota send no codes. This file searches for the words of those releases.

// olderCode returns the code for the text of an error or a warning, or "".
func olderCode(text string) string {
	switch {
	case strings.Contains(text, "not added by the API"):
		return codeNotAdded
	case strings.Contains(text, "no such path"):
		return codeNoSuchPath
	case strings.Contains(text, "this request removes"):
		return codeEndpointsRemoved
	}
	return ""
}

// olderWarnings returns the warnings of a node that sends only their texts.
func olderWarnings(texts []string) (out []warning) {
	for _, text := range texts {
		out = append(out, warning{Text: text})
	}
	return out
}
