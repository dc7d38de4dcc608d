package internal_test

import (
	"go/ast"
	"go/constant"
	"go/types"
	"sync"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The compiler accepts `zone.State == "failing"`, and also a typo there. A search for the constant would not find that
// place when somebody adds a state.
func TestEnumsAreWrittenAsConstants(t *testing.T) {
	testhelp.Long(t)
	declared := 0
	for _, p := range typedSource(t) {
		for _, file := range p.Syntax {
			ast.Inspect(file, func(node ast.Node) bool {
				if declaresEnumConstant(p, node) {
					declared++
					return false
				}
				if word, ok := node.(ast.Expr); ok && isBareWord(p.TypesInfo, word) {
					t.Errorf("%s: write a constant of %v instead of %s",
						p.Fset.Position(word.Pos()), p.TypesInfo.TypeOf(word), types.ExprString(word))
				}
				return true
			})
		}
	}
	if declared == 0 {
		t.Error("no constant of an enum was found")
	}
}

var loadTypedSource = sync.OnceValues(func() ([]*packages.Package, error) {
	const needed = packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo
	return packages.Load(&packages.Config{Dir: "..", Mode: needed}, "./cmd/...", "./internal/...")
})

// typedSource returns the packages of the program with their types.
func typedSource(t *testing.T) []*packages.Package {
	t.Helper()
	loaded, err := loadTypedSource()
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("the packages cannot be loaded: %v", err)
	}
	return loaded
}

// enumMethod returns the method that tools/enum has given a type, or nil.
func enumMethod(t types.Type) types.Object {
	method, _, _ := types.LookupFieldOrMethod(t, false, nil, "Enum")
	return method
}

// declaresEnumConstant reports whether a node declares a constant of an enum, in the package of that enum.
func declaresEnumConstant(p *packages.Package, node ast.Node) bool {
	spec, ok := node.(*ast.ValueSpec)
	if !ok {
		return false
	}
	c, ok := p.TypesInfo.Defs[spec.Names[0]].(*types.Const)
	if !ok {
		return false
	}
	method := enumMethod(c.Type())
	return method != nil && method.Pkg() == p.Types
}

// isBareWord reports whether a literal or an untyped constant is used as an enum. The empty string is no word.
func isBareWord(info *types.Info, e ast.Expr) bool {
	used := info.Types[e]
	isWord := used.Value != nil && used.Value.Kind() == constant.String && constant.StringVal(used.Value) != ""
	if !isWord || enumMethod(used.Type) == nil {
		return false
	}
	switch e := e.(type) {
	case *ast.BasicLit:
		return true
	case *ast.Ident:
		return info.Uses[e].Type() != used.Type
	case *ast.SelectorExpr:
		return info.Uses[e.Sel].Type() != used.Type
	}
	return false
}
