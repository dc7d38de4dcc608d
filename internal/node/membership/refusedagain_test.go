package membership

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/link"
)

// The command that moves a data directory away works each time a node has to join again.
func TestMoveAwayTwice(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "data")
	for _, name := range []string{"data.old", "data.old2", "data.old3"} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("sh", "-c", strings.Trim(moveAway(dir), "`")).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if left, err := os.ReadDir(filepath.Join(parent, name)); err != nil || len(left) > 0 {
			t.Errorf("%s: %v, %v", name, left, err)
		}
	}
}

// A node that was removed while it was offline gets the complete steps when it joins to get its files back.
func TestJoinAfterRemoval(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	no := &link.JoinError{Reason: link.JoinNotAdmitted, Text: "node sto was removed from the cluster: let it join again with an empty data directory"}
	want := "`rota cluster token` on another node; here stop it, `mv " + dir + " " + dir + ".old`, `rota cluster join TOKEN`, and start it"
	if err := addRejoinAdvice(no, dir); !errors.Is(err, no) || !strings.Contains(err.Error(), want) {
		t.Errorf("%v", err)
	}
	if other := errors.New("no way there"); addRejoinAdvice(other, dir) != other {
		t.Error("another failure is told the same")
	}
}
