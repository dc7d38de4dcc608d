package peers

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestMain has called Offline. The test only looks at the network, so it sends nothing if Offline is broken.
func TestOffline(t *testing.T) {
	NewNamespace(t) // skips the test if it lacks the right
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range interfaces {
		isUp, isLoopback := i.Flags&net.FlagUp != 0, i.Flags&net.FlagLoopback != 0
		if isUp != isLoopback {
			t.Errorf("only the loopback interface must be up, but %s has the flags %v", i.Name, i.Flags)
		}
	}

	networkOf := func(out []byte, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(out))
	}
	own, err := os.Readlink(thisNetwork)
	if err != nil {
		t.Fatal(err)
	}
	if got := networkOf(Online(exec.Command("readlink", thisNetwork).Output)); got == own {
		t.Error("a command that may download runs in the network of the tests")
	}
	if got := networkOf(exec.Command("readlink", thisNetwork).Output()); got != own {
		t.Errorf("an ordinary command runs in the network %s, want %s", got, own)
	}
}
