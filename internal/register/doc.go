// Package register writes the records of a host into an authoritative DNS server, without a running rota: its
// addresses, those in its service, and the PTR records. It reads the present records, computes the changes, and writes
// them only if the records have not changed since. Records of others stay. A rota.RegisterTemplate says which names a
// host may have.
//
// # Files
//
//   - Changing the records: register.go
//   - Finding the addresses of this host: localaddress.go
package register
