// Package retryafter reads the HTTP header Retry-After (RFC 9110 §10.2.3). Providers, receivers of notifications
// and certificate authorities send it. Whether to wait, and for how long at most, is left to the caller.
package retryafter

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// longest only keeps a huge number from overflowing. Each caller has a lower limit of its own.
const longest = 365 * 24 * time.Hour

// Pause returns how long a response asks the client to wait. It returns false if the header is missing or malformed.
// Unlike the RFC, it accepts fractions of a second, because Discord sends them.
func Pause(h http.Header, now time.Time) (time.Duration, bool) {
	text := strings.TrimSpace(h.Get("Retry-After"))
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds >= 0 {
		return time.Duration(min(seconds, longest.Seconds()) * float64(time.Second)), true
	}
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(now), 0), longest), true
	}
	return 0, false
}
