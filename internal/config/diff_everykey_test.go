package config

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// leaf is a value of a configuration, with the keys that lead to it.
type leaf struct {
	path, key string
	node      *yaml.Node
}

func leavesOf(path, key string, n *yaml.Node) (out []leaf) {
	for i, child := range n.Content {
		switch {
		case n.Kind != yaml.MappingNode:
			out = append(out, leavesOf(path, key, child)...)
		case i%2 == 1:
			out = append(out, leavesOf(path+"."+n.Content[i-1].Value, n.Content[i-1].Value, child)...)
		}
	}
	if n.Kind == yaml.ScalarNode {
		out = append(out, leaf{path, key, n})
	}
	return out
}

var (
	lastNumber     = regexp.MustCompile(`^(.*\D|)(\d+)(\D*)$`)
	wordsOfAnError = regexp.MustCompile(`want ([\w, -]+)`)

	// These values need a certain edit to stay valid, or to have an effect.
	certainEdits = map[string]string{
		"true": "false", "false": "true", "^ffffffff": "^ffffff00", "<= cores": "< 4",
		"2099-12-01T01:00:00Z": "2099-12-02T01:00:00Z", "cpu": "load1", "fra.nets": "other.nets",
	}
)

// editsOf returns other values, of which the format may refuse some.
func editsOf(r *rand.Rand, value string) []string {
	if edit, isCertain := certainEdits[value]; isCertain {
		return []string{edit}
	}
	letter := string(rune('a' + r.IntN(26)))
	edits := []string{value + letter, letter + value, strings.Replace(value, "example", "sample", 1)}
	if m := lastNumber.FindStringSubmatch(value); m != nil {
		n, _ := strconv.Atoi(m[2])
		edits = slices.Insert(edits, 0, fmt.Sprint(m[1], n+1, m[3]), fmt.Sprint(m[1], n-1, m[3]))
	}
	return edits
}

// eachValidEdit edits each value of a text in turn, and returns the values that have no valid edit.
func eachValidEdit(t *testing.T, text string, isWanted func(leaf) bool, judge func(l leaf, diff string)) (unedited []string) {
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(text), &root); err != nil {
		t.Fatal(err)
	}
	o := options(tree{"/fra.nets": "192.0.2.0/24", "/other.nets": "192.0.2.0/25"})
	o.NoSecrets = true
	read := func() (*Config, error) {
		text, _ := yaml.Marshal(&root)
		return newBuilder(o, nil).load("/rota.yaml", func(*input) (string, error) { return string(text), nil })
	}
	old, err := read()
	if err != nil {
		t.Fatal(err)
	}
	r, leaves := rand.New(rand.NewPCG(1, 2)), leavesOf("", "", &root)
	for _, l := range slices.DeleteFunc(slices.Clone(leaves), func(l leaf) bool { return !isWanted(l) }) {
		original := *l.node
		edits := editsOf(r, original.Value)
		for _, other := range leaves {
			if other.key == l.key {
				edits = append(edits, other.node.Value)
			}
		}
		var next *Config
		for tried := map[string]bool{original.Value: true}; len(edits) > 0 && next == nil; {
			edit := edits[0]
			if edits = edits[1:]; tried[edit] {
				continue
			}
			tried[edit], l.node.Value, l.node.Tag = true, edit, ""
			next, err = read()
			if m := wordsOfAnError.FindStringSubmatch(fmt.Sprint(err)); m != nil {
				edits = append(strings.Fields(strings.ReplaceAll(m[1], ",", "")), edits...)
			}
		}
		if next == nil {
			unedited = append(unedited, l.path)
		} else {
			judge(l, old.Diff(next).Text())
		}
		*l.node = original
	}
	return unedited
}

func TestDiffNamesEveryKeyOfTheFullExample(t *testing.T) {
	testhelp.Long(t)
	shownAs := map[string]string{"address": "endpoints", "endpoints": "check", "checks": "check", "file": "serves", "name": "endpoints"}
	// Another type needs other keys. Coordinates have an effect only if two sites have them: see TestDiff.
	isWanted := func(l leaf) bool { return !slices.Contains([]string{"include", "type", "at"}, l.key) }
	unedited := eachValidEdit(t, example(t, "full.yaml"), isWanted, func(l leaf, diff string) {
		other, hasOther := shownAs[l.key]
		isNamed := strings.Contains(diff, l.key) || hasOther && strings.Contains(diff, other)
		if !isNamed || strings.Contains(diff, "does not change") {
			t.Errorf("%s: %s: %s", l.path, l.node.Value, diff)
		}
	})
	if len(unedited) > 15 { // such as the version, and names to which other keys refer
		t.Errorf("these keys were not tried: %q", unedited)
	}
}

func TestDiffSeesEverySecret(t *testing.T) {
	const text = `
api: {tokens: [{name: ci, role: operator, token: SECRET0123456789abcdef}]}
keys: {k: {algorithm: hmac-sha256, secret: SECRET0123456789abcdef0123456789abcdef012340}}
publish:
  cf: {type: cloudflare, token: SECRET0, proxy: "http://me:SECRET0@proxy.example.org:3128"}
  hook: {type: webhook, url: "https://hooks.example.org/", secret: SECRET0123456789abcdef0123456789abcdef012340}
  script: {type: exec, command: [/bin/update, SECRET0]}
  file: {type: zonefile, path: zone, reload: [reload, SECRET0]}
notify:
  - {type: webhook, url: "https://hooks.example.org/SECRET0", header: {X-Key: SECRET0}}
  - {type: telegram, token: "1:SECRET0", chat: 1}
  - {type: command, command: [/bin/page, SECRET0]}
checks:
  idle: {type: exec, command: [/bin/check, SECRET0]}
vantage: {uplink: {checks: ["https://192.0.2.9/?token=SECRET0"]}}
discover:
  - {type: file, path: t.json, service: d.example.org, publish: cf, check: {type: exec, command: [/bin/check, SECRET0]}}
  - {type: register, host_name: "{id}-{service}", service_name: "{service}.example.org", publish: cf, check: "http://{}/?token=SECRET0"}
services:
  a.example.org: {endpoints: [192.0.2.1], publish: cf, check: {type: exec, command: [/bin/check, -p, SECRET0, "S0"]}}
  b.example.org: {endpoints: [192.0.2.1], publish: cf, check: "http://{}/?token=SECRET0"}
  c.example.org: {endpoints: ["http://192.0.2.1/?token=SECRET0"], publish: cf}
  d.example.net: {endpoints: [192.0.2.1], publish: cf, check: {type: http, method: POST, data: password=SECRET0, header: {X-Key: SECRET0}}}
`
	isSecret := func(l leaf) bool { return strings.Contains(l.node.Value, "SECRET") || l.node.Value == "S0" }
	unedited := eachValidEdit(t, text, isSecret, func(l leaf, diff string) {
		if !strings.HasPrefix(diff, "changed ") || strings.Contains(diff, "SECRET") {
			t.Errorf("%s: %s: %s", l.path, l.node.Value, diff)
		}
	})
	if len(unedited) > 0 {
		t.Errorf("these secrets were not tried: %q", unedited)
	}
}
