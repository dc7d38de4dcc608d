package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestFormatFallsOnlyWithConsent(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		var ofB atomic.Int64
		ofB.Store(rota.NewestFormat)
		m.stop("a")
		a := m.start("a", func(o *Options) {
			o.Network.Clock = func(context.Context, Member) (time.Time, error) { return time.Now(), nil }
			o.Network.Format = func(string) int { return int(ofB.Load()) }
		})
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		if m.settle(); m.leader() != a {
			must(m.leader().Transfer(t.Context(), a.ID()))
		}
		want := func(format, inIdentity int, trouble string) {
			t.Helper()
			time.Sleep(3 * clockInterval)
			id, err := readIdentity(m.dirs["b"])
			must(err)
			if got := fmt.Sprint(a.Status().Trouble); a.State().Format() != format || id.Format != inIdentity || !strings.Contains(got, trouble) {
				t.Fatalf("format %d, in the identity %d, trouble %s", a.State().Format(), id.Format, got)
			}
		}
		newer := func(services int) state.Event {
			s := spec(services, 1)
			for i := range s.Services {
				s.Services[i].Policy.WithoutLeader = rota.WithoutLeaderKeep
			}
			return state.Event{Kind: state.EventSpec, Spec: s}
		}
		want(rota.NewestFormat, identityFormat, "[]")
		mustAppend(t, a, newer(1))
		ofB.Store(7)
		want(rota.NewestFormat, 8, "b is too old for the state")
		if err := a.Transfer(t.Context(), m.nodes["b"].ID()); err == nil {
			t.Fatal("the older node leads")
		}
		ofB.Store(rota.NewestFormat)
		seen := a.FormatLosses(7)
		mustAppend(t, a, newer(2))
		if a.Downgrade(t.Context(), 7, seen, "ann") == nil {
			t.Fatal("more is lost than was seen")
		}
		must(a.Downgrade(t.Context(), 7, a.FormatLosses(7), "ann"))
		want(7, identityFormat, troubleDowngrade.text)
		if _, err := a.Append(t.Context(), newer(1)); !errors.Is(err, ErrOlderNodes) {
			t.Fatalf("a newer event during the downgrade: %v", err)
		}
		must(a.CancelDowngrade(t.Context(), "ann"))
		want(rota.NewestFormat, identityFormat, "[]")

		must(a.Downgrade(t.Context(), 7, nil, "ann"))
		ofB.Store(7)
		want(7, identityFormat, "[]")
		ofB.Store(rota.NewestFormat)
		want(rota.NewestFormat, identityFormat, "[]")

		mustAppend(t, a, newer(1))
		ofB.Store(7)
		want(rota.NewestFormat, 8, "rota cluster downgrade 7")
		m.stop("b")
		want(rota.NewestFormat, 8, "upgrade it, or start the missing nodes")
	}, "a", "b")
}
