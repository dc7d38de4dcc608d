// Package clients finds the place of a client by its address: from the networks of sites, and from the ranges of a
// location database. It reads no database itself.
package clients
