package api

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestOpenAPI(t *testing.T) {
	b, err := OpenAPI("v1", nil)
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		OpenAPI    string
		Paths      map[string]map[string]any
		Components struct{ Schemas map[string]any }
	}
	if err := json.Unmarshal(b, &doc); err != nil {
		t.Fatal(err)
	}
	if doc.OpenAPI != "3.1.0" || doc.Paths["/api/v1/overrides"]["post"] == nil || doc.Paths["/api/v1/events"]["get"] == nil {
		t.Errorf("version %s, paths %v", doc.OpenAPI, doc.Paths)
	}
	for _, m := range regexp.MustCompile(`"\$ref": "#/components/schemas/([^"]+)"`).FindAllStringSubmatch(string(b), -1) {
		if doc.Components.Schemas[m[1]] == nil {
			t.Errorf("schema %s is named and not there", m[1])
		}
	}
	if again, _ := OpenAPI("v1", nil); string(again) != string(b) {
		t.Error("two runs give two documents")
	}
}

// A generated client sends its token only to the operations that declare it.
func TestEveryOperationDeclaresTheToken(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	var document struct {
		Paths map[string]map[string]struct{ Security []map[string][]string }
	}
	text, err := s.openapi()
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &document); err != nil || len(document.Paths) == 0 {
		t.Fatal(len(document.Paths), err)
	}
	for path, operations := range document.Paths {
		for method, op := range operations {
			want := []map[string][]string{{"token": {}}}
			if access := s.access[strings.ToUpper(method)+" "+path]; access == auth.AccessPublic || access == auth.AccessRead {
				want = append(want, map[string][]string{})
			}
			if !reflect.DeepEqual(op.Security, want) {
				t.Errorf("%s %s has security %v, want %v", method, path, op.Security, want)
			}
		}
	}
}
