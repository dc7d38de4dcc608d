// Package geo reads a location database in MaxMind's format into a clients.Locations, notices when its file is replaced, and keeps the last good one, also
// on disk. Which site serves a location is decided by clients.Map. DESIGN.md has the reasons.
//
// # Files
//
//   - The format: read.go
//   - The database of a running node: file.go, stored.go
package geo
