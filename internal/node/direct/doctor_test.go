package direct

import (
	"net"
	"os"
	"testing"
)

// A program that has the same port at another address is not in the way.
func TestPortHolder(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.35.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for host, want := range map[string]int{"127.0.35.1": os.Getpid(), "127.0.35.2": 0} {
		if got := portHolder("tcp", host, port); got.PID != want {
			t.Errorf("%s: %+v, want process %d", host, got, want)
		}
	}
}
