package internal_test

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

//rota:norace the tests only read source files

// A layer lists folders below internal. Each includes its subfolders, unless they are listed themselves.
// "provider/*" stands for each of the other folders in provider.
type layer struct {
	name     string
	folders  []string
	separate bool // its folders do not import each other
}

// layers is the design, the highest layer first. A package imports from its own layer and from those below.
var layers = []layer{
	{name: "wiring", folders: []string{"node", "scenario", "demo", "provider/all"}},
	{name: "output", folders: []string{"api", "page", "client", "nagios", "notify"}},
	{name: "status", folders: []string{"incident"}},
	{name: "status", folders: []string{"status"}},
	{name: "status", separate: true, folders: []string{"status/problem", "status/eventtext"}},
	{name: "work", separate: true, folders: []string{
		"probe", "discover", "kube", "agent", "cluster", "link", "raftadmin", "nameserver", "publish", "witness",
		"config", "migrate", "firststeps", "register", "geo", "acme", "history",
	}},
	{name: "providers", separate: true, folders: []string{"provider/*"}},
	{name: "providers", folders: []string{"provider/rest", "provider/rfc2136"}},
	{name: "providers", folders: []string{"provider"}},
	{name: "decisions", folders: []string{"rota/explain", "rota/readiness"}},
	{name: "decisions", separate: true, folders: []string{"rota/leader", "rota/reportwire"}},
	{name: "decisions", folders: []string{"rota/state"}},
	{name: "decisions", folders: []string{"rota/selection"}},
	{name: "decisions", separate: true, folders: []string{"rota/dnssec", "rota/clients", "rota/settings", "rota/patience"}},
	{name: "decisions", folders: []string{"rota"}},
	{name: "decisions", folders: []string{"rota/rule", "rota/feature"}},
	{name: "utilities", folders: []string{"util"}},
}

// layerOf returns the index in layers for a directory of the module, and the listed folder that it is in.
// The index is -1 if there is none.
func layerOf(dir string) (index int, folder string) {
	for dir, ok := strings.CutPrefix(dir, "internal/"); ok && dir != "."; dir = path.Dir(dir) {
		for _, listed := range []string{dir, path.Dir(dir) + "/*"} {
			if i := slices.IndexFunc(layers, func(l layer) bool { return slices.Contains(l.folders, listed) }); i >= 0 {
				return i, dir
			}
		}
	}
	return -1, ""
}

// isForTests reports whether only tests may import a directory. Such names end like that of net/http/httptest.
func isForTests(dir string) bool {
	return within(dir, []string{"test", "internal/testutil"}) || strings.HasSuffix(dir, "test")
}

// layerViolation returns the reason why a file must not import a directory of the module, or "".
func layerViolation(f file, dir string) string {
	switch {
	case within(dir, []string{"cmd"}):
		return "nothing imports a command"
	case f.test || isForTests(f.dir):
		return "" // a test may connect any packages
	case isForTests(dir):
		return "it is only for tests"
	case within(f.dir, []string{"cmd"}):
		return ""
	case dir == "internal/node" && within(f.dir, []string{dir}):
		return "a part of a node declares what it needs, and internal/node passes that in"
	}
	mine, myFolder := layerOf(f.dir)
	theirs, theirFolder := layerOf(dir)
	switch {
	case mine < 0 || theirs < 0:
		return "" // TestEveryPackageHasALayer reports it
	case theirs < mine:
		return fmt.Sprintf("%s is above %s: move down what both need, or let internal/node pass it in", theirFolder, myFolder)
	case theirs == mine && layers[mine].separate && myFolder != theirFolder:
		return fmt.Sprintf("%s and %s are in one layer whose packages do not import each other: "+
			"move down what both need, or let internal/node pass it in", myFolder, theirFolder)
	}
	return ""
}

func TestEveryPackageHasALayer(t *testing.T) {
	files, _ := source(t)
	for _, f := range files {
		if f.test || isForTests(f.dir) || !within(f.dir, []string{"internal"}) {
			continue
		}
		// A new part of rota needs a place in the order of its parts.
		if _, folder := layerOf(f.dir); folder == "" || folder == "rota" && f.dir != "internal/rota" {
			t.Errorf("%s: add its folder to the layers in internal/layers_test.go", f.name)
		}
	}
}

// The design page begins with a block that has a line for each layer. A line that starts with a space continues it.
func TestDesignPageShowsTheLayers(t *testing.T) {
	page, err := os.ReadFile("../contributing/design.md")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(page), "```text\n")
	block, _, _ = strings.Cut(block, "```")
	var got, want []string
	var name string
	for line := range strings.Lines(block) {
		name = cmp.Or(strings.TrimSpace(line[:min(len(line), 11)]), name)
		folders, _, _ := strings.Cut(line[min(len(line), 11):], "  ")
		for folder := range strings.FieldsSeq(folders) {
			got = append(got, name+" "+folder)
		}
	}
	for _, l := range layers {
		for _, folder := range l.folders {
			want = append(want, l.name+" "+folder)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the design page shows\n%q, want\n%q", got, want)
	}
}
