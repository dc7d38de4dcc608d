// Command generate reads the JSON Schema of rota's configuration, and writes the keys of a service as a Go file for the provider.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/format"
	"maps"
	"os"
	"slices"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: generate SCHEMA OUTPUT")
	}
	text, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	var schema struct {
		Defs struct {
			Service struct {
				Properties map[string]struct{ Description string }
				Required   []string
			}
		} `json:"$defs"`
	}
	if err := json.Unmarshal(text, &schema); err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	service := schema.Defs.Service
	out := []byte("// Code generated from rota.schema.json. DO NOT EDIT.\n\npackage main\n\nvar serviceKeys = []serviceKey{\n")
	for _, name := range slices.Sorted(maps.Keys(service.Properties)) {
		out = fmt.Appendf(out, "{%q, %t, %q},\n", name, slices.Contains(service.Required, name), service.Properties[name].Description)
	}
	if out, err = format.Source(append(out, '}')); err != nil {
		return err
	}
	return os.WriteFile(args[1], out, 0o644)
}
