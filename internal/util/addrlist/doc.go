// Package addrlist stores lists of IP addresses in little memory, and finds the elements of a list by their address.
// It is pure, so the packages that decide may use it.
package addrlist
