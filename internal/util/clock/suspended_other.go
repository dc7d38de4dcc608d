//go:build !linux

package clock

import "time"

// suspendedTime works only on Linux.
func suspendedTime() time.Duration { return 0 }
