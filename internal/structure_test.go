package internal_test

import (
	"go/ast"
	"go/doc/comment"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	maxMapItems = 10
	maxMethods  = 60
)

// withUnsafe lists the source files that may import unsafe. They pass memory to the kernel, or read packets from it.
var withUnsafe = []string{
	"internal/nameserver/udp_linux.go",
	"internal/probe/icmp_linux.go",
	"internal/probe/loopconn_linux.go",
	"internal/probe/syscall_linux.go",
	"internal/probe/uring/uring_linux.go",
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

var filePattern = regexp.MustCompile(`[\w*]+\.go\b`)

// A folder does not show which of its files belong together, so the package comment does.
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
		if len(items) == 0 && len(missing) <= 1 {
			continue
		}
		if len(items) == 0 || len(items) > maxMapItems {
			t.Errorf("%s: the package comment has %d items under \"# Files\", want 1 to %d like \"- Topic: a.go, prefix*.go\"", dir, len(items), maxMapItems)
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

// Each method can reach all fields, so a type with many methods cannot be understood in parts. Methods of embedded types of this module count too.
func TestTypesHaveFewMethods(t *testing.T) {
	files, _ := source(t)
	types := typeIndex{methods: map[string][]string{}, embedded: map[string][]string{}}
	for _, f := range files {
		if !f.test {
			types.add(f)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(types.embedded)) {
		methods := types.methodsOf(name, nil)
		slices.Sort(methods)
		if n := len(slices.Compact(methods)); n > maxMethods {
			t.Errorf("%s has %d methods, want at most %d: move a part into a struct that owns its fields", name, n, maxMethods)
		}
	}
}

// typeIndex has the types of the module, by names like internal/rota.State.
type typeIndex struct {
	methods  map[string][]string
	embedded map[string][]string // has an entry for each type
}

func (x typeIndex) add(f file) {
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil {
				name := f.typeName(n.Recv.List[0].Type)
				x.methods[name] = append(x.methods[name], n.Name.Name)
			}
			return false
		case *ast.TypeSpec:
			name := f.typeName(n.Name)
			embedded := x.embedded[name]
			if s, ok := n.Type.(*ast.StructType); ok {
				for _, field := range s.Fields.List {
					if field.Names == nil {
						embedded = append(embedded, f.typeName(field.Type))
					}
				}
			} else if n.Assign.IsValid() { // an alias
				embedded = append(embedded, f.typeName(n.Type))
			}
			x.embedded[name] = embedded
		}
		return true
	})
}

// methodsOf returns the own and the promoted methods of a type that is embedded in the outer ones.
func (x typeIndex) methodsOf(name string, outer []string) []string {
	if slices.Contains(outer, name) {
		return nil
	}
	methods := slices.Clone(x.methods[name])
	for _, inner := range x.embedded[name] {
		methods = append(methods, x.methodsOf(inner, append(outer, name))...)
	}
	return methods
}

// typeName returns the name that a type in this file has in a typeIndex.
func (f file) typeName(expr ast.Expr) string {
	switch e := expr.(type) {
	case *ast.StarExpr:
		return f.typeName(e.X)
	case *ast.IndexExpr:
		return f.typeName(e.X)
	case *ast.IndexListExpr:
		return f.typeName(e.X)
	case *ast.Ident:
		return f.dir + "." + e.Name
	case *ast.SelectorExpr:
		for i, imported := range f.imports() {
			local := path.Base(imported)
			if renamed := f.ast.Imports[i].Name; renamed != nil {
				local = renamed.Name
			}
			if local == e.X.(*ast.Ident).Name {
				return strings.TrimPrefix(imported, module+"/") + "." + e.Sel.Name
			}
		}
	}
	return ""
}
