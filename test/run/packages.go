package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// testPackage is what the test files of a package declare.
type testPackage struct {
	ImportPath, Dir string
	Module          struct{ Path, Dir string }

	tests  []string            // as "package.TestName"
	noRace bool                // a test file has the line "//rota:norace REASON"
	calls  map[string][]string // what each function of the tests and of their helpers calls
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

func (p *testPackage) folder() string { return strings.TrimPrefix(p.ImportPath, p.Module.Path+"/") }

// listPackages returns the packages that have tests, in the order of the patterns. It ignores the build constraints of
// files, so that the report can name the tests that they exclude.
func listPackages(patterns []string) (packages []*testPackage, err error) {
	list := exec.Command("go", append([]string{"list", "-find", "-json=ImportPath,Dir,Module"}, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for decoder := json.NewDecoder(strings.NewReader(string(out))); decoder.More(); {
		p := &testPackage{calls: map[string][]string{}}
		if err := decoder.Decode(p); err != nil {
			return nil, err
		}
		if err := p.read(filepath.Join(p.Dir, "*_test.go"), map[string]bool{}); err != nil {
			return nil, err
		}
		if len(p.tests) > 0 {
			packages = append(packages, p)
		}
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("there are no tests in %s", strings.Join(patterns, " "))
	}
	return packages, nil
}

// read reads the files that match a pattern, and the packages of test helpers that they import.
func (p *testPackage) read(pattern string, isRead map[string]bool) error {
	names, err := filepath.Glob(pattern)
	if err != nil || isRead[pattern] {
		return err
	}
	isRead[pattern] = true
	for _, name := range names {
		isTestFile := strings.HasSuffix(name, "_test.go")
		if isTestFile && filepath.Dir(name) != p.Dir {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		p.add(file, isTestFile)
		for _, imported := range file.Imports {
			folder, isOurs := strings.CutPrefix(strings.Trim(imported.Path.Value, `"`), p.Module.Path)
			isHelper := strings.HasSuffix(folder, "test") || path.Dir(folder) == "/internal/testutil"
			if isOurs && isHelper {
				if err := p.read(filepath.Join(p.Module.Dir, folder, "*.go"), isRead); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (p *testPackage) add(file *ast.File, isTestFile bool) {
	for _, group := range file.Comments {
		p.noRace = p.noRace || strings.HasPrefix(group.List[0].Text, "//rota:norace ")
	}
	own := file.Name.Name + "."
	for _, declaration := range file.Decls {
		f, isFunction := declaration.(*ast.FuncDecl)
		if !isFunction {
			continue
		}
		name := own + f.Name.Name
		if f.Recv != nil {
			name = own + "." + f.Name.Name // the methods of all types that have this name
		} else if isTestFile && testName.MatchString(f.Name.Name) && f.Name.Name != "TestMain" {
			p.tests = append(p.tests, name)
		}
		for node := range ast.Preorder(f) {
			switch node := node.(type) {
			case *ast.SelectorExpr: // such as time.Sleep or timeouts.Short
				p.calls[name] = append(p.calls[name], types.ExprString(node))
			case *ast.CallExpr:
				// An argument may be a function, as in synctest.Test(t, test).
				for _, function := range append(node.Args, node.Fun) {
					switch function := function.(type) {
					case *ast.Ident:
						p.calls[name] = append(p.calls[name], own+function.Name)
					case *ast.SelectorExpr:
						p.calls[name] = append(p.calls[name], own+"."+function.Sel.Name)
					}
				}
			}
		}
	}
}
