package cluster

import (
	"path/filepath"
	"reflect"
	"testing"
	"time"
)

// A node with a missing or damaged identity file keeps its identity.
func TestLostIdentity(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, dir string){
		"gone":  func(t *testing.T, dir string) { rename(t, dir, identityFile, "1") },
		"half":  func(t *testing.T, dir string) { edit(t, filepath.Join(dir, identityFile), truncateHalf) },
		"empty": func(t *testing.T, dir string) { edit(t, filepath.Join(dir, identityFile), emptyFile) },
		"gone with a damaged state": func(t *testing.T, dir string) {
			rename(t, dir, identityFile, "1")
			edit(t, filepath.Join(dir, stateFile), flipBit)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, want := closedDirectory(t)
			was := readID(t, dir)
			damage(t, dir)
			if id, err := ReadIdentity(dir); err != nil || id.Node != was.Node || id.Cluster != was.Cluster {
				t.Errorf("%+v, %v, want %+v", id, err, was)
			}
			n := mustOpen(t, dir)
			waitForLeader(t, n)
			if n.State().Index() < want.Index() {
				t.Errorf("at event %d, was at %d", n.State().Index(), want.Index())
			}
			mustClose(t, n)
			was.CreatedAt = time.Time{} // nothing else says when that was
			if id, err := readIdentityFile(dir); err != nil || !reflect.DeepEqual(id, was) {
				t.Errorf("%+v, %v, want %+v", id, err, was)
			}
		})
	}
}

func TestNewName(t *testing.T) {
	dir, want := closedDirectory(t)
	n, err := Open(Options{Dir: dir, Node: "b"})
	if err != nil {
		t.Fatal(err)
	}
	waitForLeader(t, n)
	if l := n.State().Lead(); l.Node != "b" || l.Term <= want.Lead().Term {
		t.Errorf("lead %+v after %+v", l, want.Lead())
	}
	mustClose(t, n)
}
