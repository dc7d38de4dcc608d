// Package unit makes the systemd service of this machine the first node of a cluster, or a further one, and gives it secrets. It runs as root, beside the service. To the
// unit it only adds drop-ins for secrets. The service owns its data directory, so root creates no files there that the service must read: the service bootstraps itself, and a
// node joins in a new directory, which systemd gives to the service at its start.
//
// # Files
//
//   - The commands: bootstrap.go, join.go, secret.go
//   - What goes from the first machine to the others: joinfile.go
//   - Who may read the files: access.go
//   - systemd, and the files of this machine: machine.go
package unit
