// Package text makes text safe to store and to show: it replaces control characters, hides secrets, limits lengths and
// quotes for shells. It is pure, so the packages that decide may use it.
package text
