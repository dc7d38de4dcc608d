//go:build cgo

package sandbox

// withCgo: the program may have threads that Go does not know.
const withCgo = true
