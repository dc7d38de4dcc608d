package internal_test

import (
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// waysToTheCopy are the methods that can return the copy of the leader's facts.
var waysToTheCopy = []string{
	"(*api.Reader).View", "(*api.Reader).CopiedFacts", "(*api.Reader).viewWithLeader",
	"(*status.Sources).View", "(*status.Sources).CopiedFacts",
}

// readersOfTheCopy are the files and folders that only show something to whoever has asked.
var readersOfTheCopy = []string{
	"api/reader.go", "api/reader_lists.go", "api/history.go", "api/propagation.go", "api/whatif.go",
	"api/api.go", // gives the Writer a view for its replies
	"node/whatif.go", "page/", "status/view.go", "status/statustest/",
}

// The copy exists only while somebody asks, so whatever decides, records or notifies would depend on who looks at a page.
// The type status.OwnView protects the wiring of such code. This test also finds a call that goes around that type.
func TestOnlyRepliesUseTheLeadersFacts(t *testing.T) {
	testhelp.Long(t)
	const root = "github.com/rota-dns/rota/internal/"
	isUsed := map[string]bool{}
	for _, p := range typedSource(t) {
		for use, object := range p.TypesInfo.Uses {
			method, isFunction := object.(*types.Func)
			if !isFunction || !slices.Contains(waysToTheCopy, strings.Replace(method.FullName(), root, "", 1)) {
				continue
			}
			isUsed[method.FullName()] = true
			at := p.Fset.Position(use.Pos())
			mayRead := func(reader string) bool { return strings.Contains(at.Filename, "/internal/"+reader) }
			if !slices.ContainsFunc(readersOfTheCopy, mayRead) {
				t.Errorf("%s: %s can return the leader's facts; use OwnView", at, method.Name())
			}
		}
	}
	if len(isUsed) != len(waysToTheCopy) {
		t.Errorf("a method of waysToTheCopy was renamed; only these were found: %v", isUsed)
	}
}
