package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
)

// withEndpoints is the configuration of beginThree with another number of endpoints.
func withEndpoints(count int) string {
	var list []string
	for i := range count {
		list = append(list, fmt.Sprintf("192.0.2.%d", i+1))
	}
	return twoAgents + fmt.Sprintf("services: {www.example.test: {endpoints: [%s]}}\n", strings.Join(list, ", "))
}

func (m *member) writeAndReload(text string) {
	m.fleet.t.Helper()
	m.write(text)
	if err := m.reload(m.fleet.t.Context(), "a test"); err != nil {
		m.fleet.t.Fatal(err)
	}
}

// expectEndpoints checks what is in force on all nodes, after each had the time to put its own file in force.
func (f *fleet) expectEndpoints(want int) {
	f.t.Helper()
	time.Sleep(settleTime)
	for _, m := range f.members {
		if got := endpointsOf(m.Node); got != want {
			f.t.Fatalf("%s has %d endpoints, want %d", m.name, got, want)
		}
	}
}

func (m *member) saysFileDiffers() bool {
	return slices.ContainsFunc(m.Troubles(), func(t rota.Trouble) bool { return t.Kind == "config_differs" })
}

// Neither a reload, nor a restart, nor an election brings an older file back.
func TestOnlyEditedFileIsApplied(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginThree()
		edited, other := f.members[1], f.members[2]
		edited.writeAndReload(withEndpoints(3))
		f.expectEndpoints(3)
		for _, m := range f.members {
			if err := m.reload(t.Context(), "a test"); err != nil {
				t.Fatal(err)
			}
			if got := m.saysFileDiffers(); got != (m != edited) {
				t.Errorf("%s says that its file differs: %v", m.name, got)
			}
		}
		f.expectEndpoints(3)
		other.end()
		other.start()
		f.expectEndpoints(3)
		f.transferTo(other)
		f.expectEndpoints(3)
	})
}

func TestFileEditedWhileNodeWasStopped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginThree()
		f.expectEndpoints(2)
		m := f.follower()
		m.end()
		m.write(withEndpoints(4))
		m.start()
		f.expectEndpoints(4)
		f.leader().writeAndReload(withEndpoints(3))
		m.end()
		m.start() // its edit counts only once
		f.expectEndpoints(3)
	})
}

func TestDamagedMarkOfFileIsNoEdit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginThree()
		m := f.follower()
		m.end()
		m.write(withEndpoints(1))
		if err := os.WriteFile(filepath.Join(m.dir, membership.ConfigMarkFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		m.start()
		f.expectEndpoints(2)
		m.end()
		m.write(withEndpoints(3))
		m.start() // the mark was repaired
		f.expectEndpoints(3)
	})
}

func TestFileOfNewNodeIsNotApplied(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginThree()
		m := f.add()
		m.write(withEndpoints(1))
		f.admit(m)
		f.expectEndpoints(2)
		if !m.saysFileDiffers() {
			t.Error("it does not say that its file is another one")
		}
	})
}
