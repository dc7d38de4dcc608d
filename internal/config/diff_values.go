package config

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// valueText writes a value for people. It is empty only for nil.
func valueText(n *yaml.Node) string {
	if n == nil {
		return ""
	}
	var parts []string
	switch n.Kind {
	case yaml.SequenceNode:
		for _, item := range n.Content {
			parts = append(parts, valueText(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case yaml.MappingNode:
		for pair := range slices.Chunk(n.Content, 2) {
			parts = append(parts, valueText(pair[0])+": "+valueText(pair[1]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	needsQuotes := n.Value == "" || n.Value != strings.TrimSpace(n.Value) || strings.Contains(n.Value, ", ") ||
		strings.ContainsFunc(n.Value, func(r rune) bool { return !strconv.IsPrint(r) })
	if needsQuotes || n.Style == yaml.DoubleQuotedStyle {
		return strconv.Quote(n.Value)
	}
	return n.Value
}
