package nameserver

import "testing"

func TestSerial(t *testing.T) {
	for _, tt := range []struct{ floor, state, want uint32 }{
		{0, 0, 1},
		{0, 7, 7},
		{7, 0, 7},
		{7, 8, 8},
		{8, 7, 8},
		{4294967295, 0, 4294967295},
		{4294967295, 1, 1}, // RFC 1982: 1 comes after
		{1, 4294967295, 1},
		{0, 4294967295, 4294967295},
	} {
		if got := serial(tt.floor, tt.state); got != tt.want {
			t.Errorf("serial(%d, %d) = %d, want %d", tt.floor, tt.state, got, tt.want)
		}
	}
}
