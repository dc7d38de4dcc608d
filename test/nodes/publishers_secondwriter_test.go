package nodes

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A dynamic DNS client on the main server puts its address back every five minutes, while its application is dead.
func TestSecondWriter(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		r := newRoutineRun(t, dir, routineLayouts[0], false)
		key := rota.Key{Name: rota.MustParseName("www." + nodetest.Zone), Type: rota.TypeA}
		hasStandby := func() bool {
			read, err := r.Servers["bind"].Backend.Read(provider.WithPurpose(t.Context(), provider.PurposeRoutine), rota.MustParseName(nodetest.Zone), []rota.Key{key})
			r.Must(err)
			return len(read.Sets) == 1 && slices.Equal(read.Sets[0].Data, []string{routineStandby})
		}
		r.setWebServers(false, r.main)
		time.Sleep(3 * time.Minute)
		began := time.Now()
		for range 3 {
			r.ChangeRecord("bind", key, routineMain)
			took := waitFor(hasStandby, time.Second, 5*time.Minute)
			if took > 40*time.Second {
				t.Errorf("clients got the dead address for %s", took)
			}
			time.Sleep(5*time.Minute - took)
		}
		told := r.messagesSince(began)
		if len(told) != 1 {
			t.Fatalf("want one message, got %+v", told)
		}
		t.Log(told[0].Text)
		for _, want := range []string{"another program overwrites www." + nodetest.Zone, routineMain, "ddclient", "To end it: rota apply bind/" + nodetest.Zone} {
			if !strings.Contains(told[0].Text, want) {
				t.Errorf("the message lacks %q", want)
			}
		}
	})
}
