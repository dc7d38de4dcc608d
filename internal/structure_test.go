package internal_test

import (
	"go/ast"
	"go/doc/comment"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// smallPackage is the number of source files up to which the package comment need not list them.
const smallPackage = 15

// withUnsafe lists the source files that may import unsafe. They pass memory to the kernel, or read packets from it.
var withUnsafe = []string{
	"internal/nameserver/udp_linux.go",
	"internal/probe/check_icmp_linux.go",
	"internal/probe/syscall_linux.go",
	"internal/util/mmsg/mmsg_linux.go",
}

func TestUnsafeIsOnlyForSystemCalls(t *testing.T) {
	files, _ := source(t)
	var found []string
	for _, f := range files {
		if !f.test && slices.Contains(f.imports(), "unsafe") {
			found = append(found, f.name)
		}
	}
	if !slices.Equal(found, withUnsafe) {
		t.Errorf("unsafe is only for system calls and packets, but it is imported by\n%v, want\n%v", found, withUnsafe)
	}
}

// Goroutines share records without a lock, and dns.PackRR writes the length into the record. The race detector seldom sees that.
func TestPackingDoesNotChangeRecords(t *testing.T) {
	files, fset := source(t)
	for _, f := range files {
		if f.test {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Name == "PackRR" {
				t.Errorf("%v: dns.PackRR changes the record; pack a dns.Msg", fset.Position(s.Pos()))
			}
			return true
		})
	}
}

// A property test with a new seed in each run can fail for a change that is correct.
func TestPropertiesHaveFixedSeeds(t *testing.T) {
	files, fset := source(t)
	for _, f := range files {
		if f.dir == "internal/testutil/property" {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if name := types.ExprString(call.Fun); name == "rapid.Check" || name == "rapid.MakeCheck" {
				t.Errorf("%v: %s draws a new seed in each run; call property.Check", fset.Position(call.Pos()), name)
			}
			return true
		})
	}
}

var filePattern = regexp.MustCompile(`[\w*]+\.go\b`)

// A large folder does not show which of its files belong together, so the package comment does.
func TestPackagesHaveMaps(t *testing.T) {
	files, _ := source(t)
	names, docs := map[string][]string{}, map[string]string{}
	for _, f := range files {
		if !f.test && within(f.dir, []string{"cmd", "internal"}) {
			names[f.dir] = append(names[f.dir], path.Base(f.name))
			docs[f.dir] += f.ast.Doc.Text()
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(names)) {
		missing := slices.DeleteFunc(slices.Clone(names[dir]), func(name string) bool { return name == "doc.go" || strings.HasSuffix(name, "_templ.go") })
		items := mapItems(docs[dir])
		if len(items) == 0 && len(missing) <= smallPackage {
			continue
		}
		if len(items) == 0 {
			t.Errorf("%s has %d files: list them in the package comment under \"# Files\", like \"- Topic: a.go, prefix*.go\"", dir, len(missing))
			continue
		}
		for _, pattern := range filePattern.FindAllString(strings.Join(items, " "), -1) {
			matches := func(name string) bool {
				ok, _ := path.Match(pattern, name) // filePattern finds only valid patterns
				return ok
			}
			if !slices.ContainsFunc(names[dir], matches) {
				t.Errorf("%s: the package comment lists %s, but there is no such source file", dir, pattern)
			}
			missing = slices.DeleteFunc(missing, matches)
		}
		if len(missing) > 0 {
			t.Errorf("%s: add %s to the list of files in the package comment", dir, strings.Join(missing, ", "))
		}
	}
}

// mapItems returns the items of the first list under the heading "Files".
func mapItems(doc string) []string {
	_, section, _ := strings.Cut(doc, "\n# Files\n")
	var items []string
	for _, block := range new(comment.Parser).Parse("Files:\n" + section).Content { // a list must be indented more than some text
		if list, ok := block.(*comment.List); ok {
			for _, item := range list.Items {
				items = append(items, string(new(comment.Printer).Comment(&comment.Doc{Content: item.Content})))
			}
			break
		}
	}
	return items
}
