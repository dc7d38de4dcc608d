package config

import (
	"cmp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// withSecrets compares two trees whose secrets are hidden, and adds the keys that differ only in the plain trees.
func withSecrets(shown, plain [2]keyTree) []KeyDifference {
	keys := keyDifferences("", shown[0], shown[1])
	listed := map[string]bool{}
	for _, k := range keys {
		listed[k.Key] = true
	}
	for _, k := range keyDifferences("", plain[0], plain[1]) {
		if !listed[k.Key] {
			keys = append(keys, KeyDifference{k.Key, hidden, hidden})
		}
	}
	return keys
}

// keyDifferences is changedKeys with values. It also descends into new and removed maps, and into lists of maps.
func keyDifferences(path string, was, now any) (keys []KeyDifference) {
	eachChangedKey(path, was, now, func(path string, was, now any) {
		a, wasMap := entriesOf(was)
		b, isMap := entriesOf(now)
		before, _ := was.(*yaml.Node)
		after, _ := now.(*yaml.Node)
		switch {
		case wasMap && isMap:
			keys = append(keys, keyDifferences(path, a, b)...)
		case wasMap && was != nil: // a map, such as that of proof, is replaced by a word
			keys = append(keys, keyDifferences(path, a, nil)...)
			keys = append(keys, keyDifferences(path, nil, now)...)
		case isMap && now != nil:
			keys = append(keys, keyDifferences(path, was, nil)...)
			keys = append(keys, keyDifferences(path, nil, b)...)
		case strings.HasPrefix(path, "dns.zones.") && strings.HasSuffix(path, ".records"):
			for _, line := range linesOnlyIn(before, after) {
				keys = append(keys, KeyDifference{Key: path, Old: line})
			}
			for _, line := range linesOnlyIn(after, before) {
				keys = append(keys, KeyDifference{Key: path, New: line})
			}
		default:
			keys = append(keys, KeyDifference{path, valueText(before), valueText(after)})
		}
	})
	return keys
}

// entriesOf returns a map, nothing or a list of maps as a map. The key of an item is its name, or else its position from 1.
func entriesOf(value any) (keyTree, bool) {
	list, isLeaf := value.(*yaml.Node)
	if !isLeaf {
		tree, _ := value.(keyTree)
		if tree == nil {
			tree = keyTree{}
		}
		return tree, true
	}
	if list.Kind != yaml.SequenceNode || len(list.Content) == 0 {
		return nil, false
	}
	entries := keyTree{}
	for i, n := range list.Content {
		item, isMap := keyTreeOf(n).(keyTree)
		if !isMap {
			return nil, false
		}
		key := strconv.Itoa(i + 1)
		if name, ok := item["name"].(*yaml.Node); ok {
			key = cmp.Or(name.Value, key)
		}
		for entries[key] != nil {
			key += "'"
		}
		entries[key] = item
	}
	return entries, true
}

// linesOnlyIn returns the lines of a text that another text lacks. Both may be nil.
func linesOnlyIn(text, other *yaml.Node) (lines []string) {
	linesOf := func(n *yaml.Node) []string { return strings.Split(cmp.Or(n, &yaml.Node{}).Value, "\n") }
	known := map[string]bool{"": true}
	for _, line := range linesOf(other) {
		known[line] = true
	}
	for _, line := range linesOf(text) {
		if !known[line] {
			lines = append(lines, strings.ReplaceAll(line, "\t", " "))
		}
	}
	return lines
}
