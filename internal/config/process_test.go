package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The data directory of a large configuration is found wherever the block stands, also without parsing the rest.
func TestDataDirOfLargeConfiguration(t *testing.T) {
	services := "services:\n" + strings.Repeat("  # a comment of a service\n", manyLines/20)
	for what, text := range map[string]string{
		"first":                              "node: {name: a, data_dir: /d}\n" + services,
		"last":                               services + "\nnode:\n  name: a\n\n# where\n  data_dir: /d",
		"between":                            services + "node:\n  data_dir: /d\ndns: {}\n",
		"with an alias":                      "where: &d /d\nnode: {data_dir: *d}\n" + services,
		"across the part that is read first": "node:\n" + strings.Repeat("#\n", manyLines/2-10) + "  data_dir: /d" + strings.Repeat(" ", 50) + "\n" + services,
		"in braces":                          "node: {\n  data_dir: /d\n}\n" + services,
		"included":                           "include: [node.yaml]\nnode: {name: a}\n" + services,
		"errors in between":                  "node: {data_dir: /d}\nservices: [}\n" + services,
	} {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), "node.yaml"), []byte("node: {data_dir: /d}"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := DataDir(path, Options{}); got != "/d" {
			t.Errorf("%s: got %q", what, got)
		}
	}
}
