// Package immutable has a map and a sorted list that never change. A changed copy shares most memory with the original,
// so a change and a comparison cost what has changed. It is pure, so the packages that decide may use it.
package immutable
