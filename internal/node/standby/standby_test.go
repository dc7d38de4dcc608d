package standby

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
)

type directory struct {
	at       netip.AddrPort
	leader   string
	standbys *sync.Map
}

func (d *directory) SetContact(at netip.AddrPort, fingerprint string) {
	d.at, d.leader = at, fingerprint
}

func (d *directory) AddStandby(_ context.Context, fingerprint string) (netip.AddrPort, string, error) {
	d.standbys.Store(fingerprint, true)
	return d.at, d.leader, nil
}

func (d *directory) HasStandby(_ context.Context, fingerprint string) (bool, error) {
	_, ok := d.standbys.Load(fingerprint)
	return ok, nil
}

func TestBothSidesNeedTheDirectory(t *testing.T) {
	shared := &directory{standbys: new(sync.Map)}
	leader, err := New(shared, nil)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := leader.Listen(netip.MustParseAddr("127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	var notifies atomic.Bool
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		done := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "done") })
		if err := leader.Serve(t.Context(), listener, done, notifies.Load, slog.New(slog.DiscardHandler)); err != nil {
			t.Error(err)
		}
	})
	for _, c := range []struct {
		name      string
		directory *directory
		served    bool
	}{
		{"a standby", shared, true},
		{"somebody who can only read the directory", &directory{shared.at, shared.leader, new(sync.Map)}, false},
		{"a standby that finds another program at the port", &directory{shared.at, "other", shared.standbys}, false},
	} {
		link, err := New(c.directory, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, does := range []bool{false, true} {
			notifies.Store(does)
			if got := link.Notifies(t.Context(), c.directory.at, c.directory.leader); got != (does && c.directory.leader == shared.leader) {
				t.Errorf("%s hears %t of a replica for which it is %t that it notifies", c.name, got, does)
			}
		}
		var text []byte
		conn, err := link.Connect(t.Context())
		if err == nil {
			request, _ := http.NewRequest(http.MethodGet, "/", nil)
			var answer *http.Response
			if answer, err = conn.RoundTrip(request); err == nil {
				text, err = io.ReadAll(answer.Body)
				answer.Body.Close()
			}
			conn.Close()
		}
		if served := string(text) == "done"; served != c.served {
			t.Errorf("%s: got %q, %v", c.name, text, err)
		}
		c.directory.standbys.Clear()
		if conn, err = link.Reconnect(t.Context(), c.directory.at, c.directory.leader); err == nil {
			conn.Close()
		}
		if _, wrote := c.directory.standbys.Load(link.fingerprint); wrote == c.served || c.served && err != nil {
			t.Errorf("%s connects again: it uses the directory: %t; error: %v", c.name, wrote, err)
		}
	}
}
