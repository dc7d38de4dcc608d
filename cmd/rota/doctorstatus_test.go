package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// The status of a real probe reaches `rota doctor` and `rota init`. A 404 means that the check is wrong, whereas a 502
// may end when the application is started.
func TestHTTPStatusReachesTheCommands(t *testing.T) {
	t.Parallel()
	for httpStatus, want := range map[int]int{http.StatusNotFound: exitcode.Found, http.StatusBadGateway: exitcode.OK} {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(httpStatus) }))
		t.Cleanup(web.Close)
		at := netip.MustParseAddrPort(web.Listener.Addr().String())
		check := fmt.Sprintf("http://{}:%d/", at.Port())
		once := func(ctx context.Context, cfg *config.Config, target rota.Target) status.Probe {
			if target.Check.Port != at.Port() { // the comparison also asks ports 80 and 443, which are not this test's
				return status.Probe{Observation: rota.Observation{Status: rota.Down, Class: rota.ClassRefused, Reason: "connect: refused"}}
			}
			target.Address = at.Addr() // one server stands for all endpoints
			return direct.ProbeOnce(ctx, cfg, target)
		}

		j := judges{t: t, path: filepath.Join(t.TempDir(), "rota.yaml")}
		j.write("api: {listen: ''}\n" + ownDataDir(t) +
			"dns: {listen: '127.0.0.1:0', zones: {test: {ns: [ns.example], delegated: false}}}\n" +
			"services: {a.test: {endpoints: [192.0.2.1, 192.0.2.2], check: '" + check + "'}}\n")
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: once}
		a.network = doctorNetwork{Addresses: doctorsMachine}
		args := []string{"doctor", "--config=" + j.path, "--resolver=" + at.String()} // the resolver is not asked
		if code := a.main(t.Context(), args); code != want {
			t.Errorf("status %d: exit %d, want %d\n%s", httpStatus, code, want, &out)
		}

		service := firststeps.Service{Name: "a.test.", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
		trial, err := direct.TryCheck(t.Context(), service, check, t.TempDir(), once)
		if err != nil || trial.Answers[0].HTTPStatus != httpStatus {
			t.Errorf("status %d: the trial of rota init is %+v, %v", httpStatus, trial, err)
		}
	}
}
