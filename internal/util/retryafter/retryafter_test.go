package retryafter

import (
	"net/http"
	"testing"
	"time"
)

func TestPause(t *testing.T) {
	const malformed = -1
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"":                              malformed,
		"soon":                          malformed,
		"-5":                            malformed,
		"NaN":                           malformed,
		"0":                             0,
		"1.5":                           1500 * time.Millisecond,
		" 7 ":                           7 * time.Second,
		"99999999999999999999999999":    longest,
		"Thu, 01 Jan 2026 00:00:30 GMT": 30 * time.Second,
		"Thu, 01 Jan 2099 00:00:00 GMT": longest,
		"Thu, 01 Jan 1970 00:00:00 GMT": 0,
	} {
		got, ok := Pause(http.Header{"Retry-After": {text}}, now)
		if ok != (want != malformed) || got != max(want, 0) {
			t.Errorf("%q is %v, %v; want %v", text, got, ok, want)
		}
	}
}
