package reboot

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const drainUnit = `rota-drain@label:host\x3dweb1.service`

// shownUnit returns a paragraph of `systemctl show` for an active unit. Further lines replace the defaults.
func shownUnit(name string, lines ...string) string {
	defaults := []string{"Id=" + name, "ActiveState=active", "Job=", "Type=simple", "Conflicts=shutdown.target"}
	return strings.Join(append(defaults, lines...), "\n") + "\n\n"
}

func TestStoppingEarly(t *testing.T) {
	shown := shownUnit(drainUnit, `After=multi-user.target graphical.target off.target "a\\x2db.service"`) +
		shownUnit("rota-drain@192.0.2.10.service") +
		shownUnit("multi-user.target", "After=nginx.service lasting.service") +
		shownUnit("graphical.target", "After=multi-user.target container.service") +
		shownUnit("nginx.service", "After=database.service") +
		shownUnit("database.service") +
		shownUnit("container.service") +
		shownUnit(`a\x2db.service`) +
		shownUnit("off.target", "ActiveState=inactive", "After=behind-off.service") +
		shownUnit("behind-off.service") +
		shownUnit("lasting.service", "Conflicts=", "After=behind-lasting.service") +
		shownUnit("behind-lasting.service") +
		shownUnit("webshop.service", "After=multi-user.target") +
		shownUnit("queued.service", "ActiveState=inactive", "Job=17") +
		shownUnit("stopped.service", "ActiveState=inactive") +
		shownUnit("compose.service", "Type=oneshot", "ExecStop={ path=/usr/bin/docker }") +
		shownUnit("apt-daily.service", "Type=oneshot", "ActiveState=activating") +
		shownUnit("udisks2.service", "Type=dbus") +
		shownUnit("polkit.service", "Type=notify-reload") +
		shownUnit("systemd-hostnamed.service", "Type=notify") +
		shownUnit("systemd-nspawn@shop.service", "Type=notify") +
		shownUnit("ssh.service", "Type=notify") +
		shownUnit("sshd@1-192.0.2.10:22.service") +
		shownUnit("sshportal.service") +
		shownUnit("session-1.scope") +
		shownUnit("user@0.service") +
		shownUnit("user@1000.service")
	want := []string{
		"behind-lasting.service", "behind-off.service", "compose.service", "queued.service", "sshportal.service",
		"systemd-nspawn@shop.service", "user@1000.service", "webshop.service",
	}
	got := stoppingEarly(parseUnits(shown), drainUnit, func(uid string) bool { return uid == "1000" })
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The token is wrong at the boot, is repaired, and is revoked later.
func TestUnitFollowsTheToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accepts atomic.Bool
		var returns atomic.Int32
		server, _ := serverWithNode(t, func(w http.ResponseWriter, r *http.Request) {
			if !accepts.Load() {
				w.WriteHeader(http.StatusUnauthorized)
			} else if r.URL.Path == "/api/v1/endpoints" {
				returns.Add(1)
			}
			fmt.Fprint(w, `{}`)
		})
		var log testhelp.Buffer
		var status atomic.Value
		unit := Unit{
			Name: drainUnit, Match: "label:host=web1", HasRemoteNode: true,
			ReadMachine: machineWithoutAddresses,
			Connect:     func() (*client.Client, error) { return server.Client, nil },
			Systemctl: func(context.Context, ...string) (string, error) {
				return shownUnit(drainUnit) + shownUnit("webshop.service"), nil
			},
			Tell:      func(line string) { fmt.Fprintln(&log, line) },
			SetStatus: func(line string) { status.Store(line) },
		}
		go unit.Run(t.Context())

		const refused = "NOT WORKING: the node refuses the token"
		for _, want := range []string{refused, "ready", refused, "ready"} {
			accepts.Store(want != refused)
			time.Sleep(3*testEvery + time.Second)
			got := status.Load().(string)
			if !strings.HasPrefix(got, want) || !strings.HasSuffix(got, "would stop webshop.service too early") {
				t.Errorf("the status is %q, want %q and the warning", got, want)
			}
		}
		if returns.Load() != 1 {
			t.Errorf("the unit has looked for its drains %d times, so it could end the drain of the next reboot", returns.Load())
		}
		if strings.Count(log.String(), refused) != 2 || strings.Count(log.String(), "After=webshop.service\n") != 1 {
			t.Errorf("each change should be logged once:\n%s", log.String())
		}
	})
}

// The node is on the same machine, and the substitutes come and go.
func TestUnitSaysWhatAShutdownWouldSkip(t *testing.T) {
	www := rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr("192.0.2.10")}
	db := rota.EndpointID{Service: "db.example.org.", Address: www.Address}
	drained := []rota.Override{{Endpoint: www, Action: rota.ActionDrain}}
	manual := api.LeftOut{Endpoint: db, Cause: api.LeftOutWaitsForPerson}
	alone := api.LeftOut{Endpoint: www, Cause: api.LeftOutNoOtherEndpoint}
	down := api.LeftOut{Endpoint: db, Cause: api.LeftOutDown}
	waiting := alone
	waiting.Awaits = netip.MustParseAddr("192.0.2.11")

	const ready, notReady = "ready for the next shutdown", "NOT READY: a shutdown would drain nothing: it would leave out "
	const partly = "ONLY PARTLY READY: a shutdown would leave out "
	downText := db.String() + ", because the checks already fail"
	manualText := db.String() + ", because the failover or failback waits for a person"
	aloneText := www.String() + ", because no other endpoint works"

	synctest.Test(t, func(t *testing.T) {
		var preview, status atomic.Value
		preview.Store(api.OverrideReply{Set: drained})
		server, _ := serverWithNode(t, func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(preview.Load())
		})
		unit := Unit{
			Name: drainUnit, Match: "192.0.2.10",
			ReadMachine: machineWithoutAddresses,
			Connect:     func() (*client.Client, error) { return server.Client, nil },
			Systemctl:   func(context.Context, ...string) (string, error) { return shownUnit(drainUnit), nil },
			Tell:        func(string) {},
			SetStatus:   func(line string) { status.Store(line) },
		}
		go unit.Run(t.Context())

		for _, c := range []struct {
			set     []rota.Override
			leftOut []api.LeftOut
			want    string
		}{
			{drained, nil, ready},
			{nil, []api.LeftOut{down}, ready + ", which would leave out " + downText},
			{nil, []api.LeftOut{down, alone}, notReady + downText + ", and " + aloneText},
			{drained, []api.LeftOut{alone}, partly + aloneText},
			{nil, []api.LeftOut{alone}, notReady + aloneText},
			{nil, []api.LeftOut{manual, alone}, notReady + aloneText + ", and " + manualText},
			{nil, []api.LeftOut{manual, waiting}, partly + manualText},
			{nil, []api.LeftOut{waiting}, ready},
			{drained, []api.LeftOut{manual}, partly + manualText},
		} {
			preview.Store(api.OverrideReply{Set: c.set, LeftOut: c.leftOut})
			time.Sleep(testEvery + time.Second)
			if got := status.Load(); got != c.want {
				t.Errorf("the status is %q, want %q", got, c.want)
			}
		}
	})
}
