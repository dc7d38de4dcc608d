// Command generate reads the JSON Schema of rota's configuration, and writes the keys of services and endpoints into a
// Go file and into the pages of the resources.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/format"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// object is a definition of the schema.
type object struct {
	Properties map[string]struct{ Description string }
	Required   []string
}

func run(args []string) error {
	if len(args) != 3 {
		return errors.New("usage: generate SCHEMA OUTPUT FOLDER_OF_PAGES")
	}
	text, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	var schema struct {
		Defs struct{ Service, Endpoint object } `json:"$defs"`
	}
	if err := json.Unmarshal(text, &schema); err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	service, endpoint := schema.Defs.Service, schema.Defs.Endpoint
	const head = "// Code generated from rota.schema.json. DO NOT EDIT.\n\npackage main\n"
	code, err := format.Source([]byte(head + service.variable("serviceKeys") + endpoint.variable("endpointKeys")))
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(args[1], code, 0o644),
		service.updatePage(filepath.Join(args[2], "service.md")),
		endpoint.updatePage(filepath.Join(args[2], "endpoint.md")),
	)
}

func (o object) variable(name string) string {
	out := "\nvar " + name + " = []configKey{\n"
	for _, key := range slices.Sorted(maps.Keys(o.Properties)) {
		out += fmt.Sprintf("{%q, %t, %q},\n", key, slices.Contains(o.Required, key), o.Properties[key].Description)
	}
	return out + "}\n"
}

const marker = "<!-- `make generate` writes the rest of this page. -->\n"

// updatePage replaces the list of keys at the end of a page.
func (o object) updatePage(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	page, _, found := strings.Cut(string(text), marker)
	if !found {
		return fmt.Errorf("%s lacks the line %q", path, marker)
	}
	page += marker + "\n"
	for _, key := range slices.Sorted(maps.Keys(o.Properties)) {
		need := "Optional"
		if slices.Contains(o.Required, key) {
			need = "Required"
		}
		page += fmt.Sprintf("- `%s` (%s) %s\n", key, need, o.Properties[key].Description)
	}
	return os.WriteFile(path, []byte(page), 0o644)
}
