// Package config turns text into one immutable Config, or into every error of the text at once.
//
// # Files
//
//   - The results, and how to get them: config.go, draft.go, nodeblock.go, positions.go, test*.go
//   - What all builders share, and reloading in parts: input.go, limits.go, reader.go
//   - Grammar and hints: grammar.go, shape.go, scalar.go, bind.go, habits.go, keyhint.go
//   - The order of building, and the node's own sections: build.go, nodekeys.go, apiproxy.go, cluster*.go, receiver*.go, maintenance.go, timezone.go
//   - Services, sites, checks and discovery: service*.go, acceptrisks.go, site*.go, alias.go, monitor.go, records*.go, policy.go, check*.go, sent.go, discover.go, kubernetes.go, targets*.go
//   - Zones, publishers, and the keys that their types declare: zone*.go, dnssec*.go, publisher*.go, backend.go, declaredkeys.go, settingsreader.go
//   - Rules across services, and services from the API: crosscheck.go, answers.go, budget.go, offer.go, unsupported.go, request*.go
//   - Secrets, keys and certificates: secret.go, credential.go, tsig.go, keyfile.go, pem.go, encrypted.go
//   - Output: effective.go, changedkeys.go, outline.go, schema.go, nodefile.go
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
