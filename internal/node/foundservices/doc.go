// Package foundservices runs the sources that the discover blocks name, and looks up the host names of endpoints. On
// the leader, it appends what they find as events. On every node of a cluster, it notes when blocks and files with
// targets were edited, so that a new leader brings back nothing older.
//
// It does not decide which services the targets or the Kubernetes objects make: packages discover and kube do. The
// services of the API are in package apiservices.
//
// # Files
//
//   - Which sources a leader runs or ends: sources.go, plan.go, stored_sources.go
//   - Which node's blocks and files count: edits.go, otheredits.go; what a reload says about them: reload.go
//   - The kinds of sources: targetfiles.go (also SRV records), kubernetes.go, hostnames.go
//   - Names of Kubernetes objects that wait for the judgment of the publishers: newnames.go
//   - Warnings about the services that were found: warnings.go
package foundservices
