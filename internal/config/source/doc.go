// Package source reads the files that a configuration is made of, finds them by patterns, and notices when they change.
// It does not look at what they mean.
//
// # Files
//
//   - Reading and finding files: disk.go, glob.go
//   - Remembering what they held, and watching them: recorder.go, watch.go
package source
