package config

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config/source"
)

// diffOfFolders compares two checkouts, each with a rota.yaml.
func diffOfFolders(old, next tree) (*Diff, error) {
	files := tree{}
	for folder, checkout := range map[string]tree{"/old/": old, "/new/": next} {
		for name, text := range checkout {
			files[folder+name] = text
		}
	}
	r := VersionReader{Options: options(files)}
	was, err := r.Parse("/old/rota.yaml", []byte(old["rota.yaml"]))
	if err != nil {
		return nil, err
	}
	now, err := r.Parse("/new/rota.yaml", []byte(next["rota.yaml"]))
	if err != nil {
		return nil, err
	}
	if was, err = r.Align(was); err != nil {
		return nil, err
	}
	d := was.Diff(now.Config)
	return d, d.CompareFiles(was, now)
}

func TestDiffComparesFiles(t *testing.T) {
	const text = `
node: {data_dir: data}
dns: {zones: {example.org: {ns: [ns.example.net], records: {file: zone}}}}
sites: {ams: {serves: [default, {file: nets}]}}
discover: [{type: file, path: targets/*.json, service: "{job}.example.org"}]
services:
  www.example.org: {endpoints: [192.0.2.1], check: {type: https, ca: ca.crt, auth: {bearer: {file: token}}}}
  www.example.net: {endpoints: [192.0.2.1], publish: "rfc2136://192.0.2.53/example.net?key=file:tsig.key"}
`
	const absent, noInclude = "absent", `/new/rota.yaml: include "a.yaml": no such file`
	checkout := tree{
		"rota.yaml": text, "zone": "mail A 192.0.2.25", "nets": "10.0.0.0/8", "ca.crt": "first", "token": "first", "tsig.key": "first",
		"targets/a.json": "[]", "targets/b.json": "[]",
	}
	edited := func(edit tree) tree {
		out := maps.Clone(checkout)
		maps.Copy(out, edit)
		maps.DeleteFunc(out, func(_, text string) bool { return text == absent })
		return out
	}
	noTargets := tree{"targets/a.json": absent, "targets/b.json": absent}
	ofCluster := tree{"rota.yaml": text + "cluster: {join: [\"192.0.2.9:3648\"]}\ninclude: node.yaml"}
	withNodeFile := edited(ofCluster)
	withNodeFile[NodeFile] = "cluster: {election: raft}\nnode: {name: fra1}"
	withElection := tree{"rota.yaml": text + "cluster: {election: raft}\ninclude: node.yaml"}
	withInclude := tree{"rota.yaml": text + "include: a.yaml"}
	tooLarge := strings.Repeat(" ", source.MaxSize+1)
	const equalWithout = "The effective configuration does not change.\nnot compared: "
	const why = ` \(missing, or the same file for both versions\)\n$`

	for name, c := range map[string]struct {
		old, next tree
		want      string // at the beginning of the text, or within an error
		isEqual   bool
	}{
		"no edit":             {nil, nil, "The effective configuration does not change.\n$", true},
		"comment in a zone":   {nil, tree{"zone": "mail A 192.0.2.25 ; MX"}, "The effective configuration does not change.\n$", true},
		"record of a zone":    {nil, tree{"zone": "mail A 192.0.2.26"}, "changed settings\n  - dns.zones.example.org.records", false},
		"networks of a site":  {nil, tree{"nets": "10.0.0.0/9"}, "changed settings\n  ~ sites.ams.serves", false},
		"CA":                  {nil, tree{"ca.crt": "second"}, "changed file ca.crt\n$", false},
		"secret":              {nil, tree{"token": "second"}, "changed file token\n$", false},
		"secret outside git":  {tree{"token": absent}, nil, equalWithout + "token" + why, true},
		"server against git":  {nil, tree{"token": absent}, equalWithout + "token" + why, true},
		"key in a URL":        {nil, tree{"tsig.key": "second"}, "changed file tsig.key\n$", false},
		"targets":             {nil, tree{"targets/a.json": "[{}]"}, "changed file targets/a.json\n$", false},
		"renamed targets":     {nil, tree{"targets/a.json": absent, "targets/c.json": "[]"}, "removed file targets/a.json\n.*\nadded file targets/c.json\n$", false},
		"targets outside git": {noTargets, noTargets, equalWithout + `targets/\*.json` + why, true},
		"file of a cluster":   {ofCluster, ofCluster, equalWithout + "node.yaml" + why, true},
		"shared election":     {withElection, withElection, equalWithout + "node.yaml" + why, true},
		"deleted include":     {tree{"rota.yaml": text + "include: a.yaml", "a.yaml": "{}"}, tree{"rota.yaml": text + "include: a.yaml"}, noInclude, false},
		"typo in an include":  {nil, tree{"rota.yaml": text + "include: a.yaml"}, noInclude, false},
		"node against git":    {withNodeFile, ofCluster, equalWithout + "node.yaml" + why, true},
		"git against node":    {ofCluster, withNodeFile, equalWithout + "node.yaml" + why, true},
		"include outside git": {withInclude, withInclude, equalWithout + "a.yaml" + why, true},
		"dropped include":     {withInclude, nil, "not compared: a.yaml .*\n.* count as a difference.*: a.yaml\n$", false},
		"dropped node file":   {withElection, tree{"rota.yaml": text + "cluster: {election: raft}"}, "not compared: node.yaml ", false},
		"unreadable targets":  {nil, tree{"targets/a.json": tooLarge}, "not compared: targets/a.json ", false},
		"edit in a cluster":   {ofCluster, tree{"rota.yaml": ofCluster["rota.yaml"], "token": "second"}, "changed file token\nnot compared", false},
		"typo in a cluster":   {ofCluster, tree{"rota.yaml": ofCluster["rota.yaml"] + "\nlogg: {}"}, `/new/rota.yaml:\d+:1: unknown key "logg"`, false},
	} {
		d, err := diffOfFolders(edited(c.old), edited(c.next))
		got := fmt.Sprint(err)
		if err == nil {
			got = d.Text()
		}
		if !regexp.MustCompile("^"+c.want).MatchString(got) || err == nil && d.IsEqual() != c.isEqual {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
	}
}
