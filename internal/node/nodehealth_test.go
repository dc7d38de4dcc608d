package node

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Every node reports the trouble of all others: certificate files that the next start would refuse, and a node that
// does not answer.
func TestAnyNodeReportsAllTrouble(t *testing.T) {
	inVirtualAndRealTime(t, func(t *testing.T, f *fleet) {
		f.begin(3, func(int) string { return oneService })
		f.leader()
		last := f.members[2]
		say := func(what, text string, yes bool) {
			t.Helper()
			f.await(what, func() bool {
				for _, m := range f.members[:2] {
					if strings.Contains(strings.Join(m.clusterStatus().Others, "\n"), text) != yes {
						return false
					}
				}
				return true
			})
			v, err := f.members[0].own.Load().members.Verify(t.Context())
			if err != nil || strings.Contains(strings.Join(v.Problems, "\n"), text) != yes {
				t.Errorf("%s: verify says %q, %v", what, v.Problems, err)
			}
		}
		good, err := os.ReadFile(last.own.Load().net.Files.Cert)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range []struct {
			cert []byte
			said bool
		}{{[]byte("no certificate"), true}, {good, false}} {
			if err := os.WriteFile(last.own.Load().net.Files.Cert, x.cert, 0o600); err != nil {
				t.Fatal(err)
			}
			say(fmt.Sprintf("the others know that its certificate is bad: %v", x.said), "n2: the newest certificate files cannot be used", x.said)
		}
		last.end()
		say("the others miss it", "n2 does not answer", true)
	})
}
