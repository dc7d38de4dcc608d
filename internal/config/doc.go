// Package config turns text into one immutable Config, or into every error of the text at once.
//
// # Files
//
//   - The result, and how a file is loaded and loaded again: config.go, reader.go, limits.go, variables.go
//   - The format, single values, and the hints in errors: grammar*.go
//   - Names in Unicode that people type elsewhere: names.go
//   - The order of building, and how keys are bound to fields: build.go
//   - This node, its log, metrics and API: process.go, api.go, nodefile.go
//   - Nodes, agents and the quorum: cluster.go, vantage.go
//   - Services, their sites and their checks: service*.go, sites*.go, check*.go
//   - Services from hosts that register, Kubernetes, files and the API: discover*.go, stored_definitions.go
//   - Publishers, and the keys that types of publishers and receivers declare: publisher*.go
//   - Which records belong to rota: ownership.go
//   - rota's own name server and its zones: dns.go, zone*.go, stored_zones.go
//   - Planned maintenance and notifications: maintenance.go, notify.go
//   - Secrets, TSIG keys and certificates: secret.go, tsig.go, certificate.go
//   - Writing a configuration, comparing two, and the JSON Schema: effective.go, changedkeys.go, diff*.go, schema.go
//   - Files for `rota test`: testfile.go
//
// # How a file is read
//
// A rota.yaml (YAML 1.2, JSON or JSON with comments) and the files it includes are read within limits, become one tree of
// positioned values, are held against the grammar of the format, and are then read into values that need no further
// checking. A problem names file, line and column, shows the line, and says what to write instead. Nothing here starts,
// connects or listens; secrets are read and never shown.
//
// The packages below this one do not know the grammar: source reads and watches files, syntax makes the tree and reports problems,
// tsigkey reads the key files of name servers, and proximity compares the coordinates of sites.
//
// See DESIGN.md beside this file for the rules and the trade-offs.
package config
