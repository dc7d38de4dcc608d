// Package syntax turns YAML, JSON and JSON with comments into a tree of nodes, and reports problems at their places in
// the text. Of the configuration it knows only the keys include and services. Package config says what the tree may
// hold, and what it means.
//
// A [Parser] reads files through an [Input] and returns a [Node]. The parser, and later the code that reads the tree,
// note their problems in the [Report] of that input. So all errors are shown together, each with its line, and without
// secrets.
//
// # Files
//
//   - The tree: node.go, file.go, place.go
//   - Problems: report.go, problem.go, input.go, lookalike.go, mask_commands.go
//   - Parsing: parser.go, include.go, yaml*.go, json.go, variable.go, limits.go
//   - Parsing many services in parts: parts.go, spot.go
//   - The layout of `rota fmt`: format.go, space.go
//   - Edits that keep the layout: edit.go, addentries.go
package syntax
