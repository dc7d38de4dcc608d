package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func viewOfAPI(x *statustest.Cluster) status.ServiceView {
	v := x.Sources.View()
	return v.Service(v.State.Service(statustest.API + "."))
}

func TestFailedOver(t *testing.T) {
	for _, failback := range []rota.Failback{rota.FailbackAutomatic, rota.FailbackManual} {
		x := statustest.WithPolicy(t, rota.Policy{Failback: failback})
		want := func(when string, failedOver bool) {
			t.Helper()
			if s := viewOfAPI(x); s.FailedOver != failedOver {
				t.Errorf("failback %q, %s: want %v in %+v", failback, when, failedOver, s)
			}
		}
		x.InStep("cf")
		x.FailAll(time.Minute, "192.0.2.20")
		want("one main server is left", false)
		x.FailAll(time.Minute, "192.0.2.21")
		want("the standby serves", true)

		publishers := x.Sources.Publishers
		x.Sources.Publishers = nil
		want("the DNS was not read", false)
		x.Sources.Publishers = publishers

		x.Recover(time.Hour, "192.0.2.20")
		want("a main server is up again", false)
	}
}

// withFailingTrial returns a cluster in which a new check is on trial, and a function that lets this check fail.
func withFailingTrial(t *testing.T) (x *statustest.Cluster, fail func()) {
	x = statustest.Newest(t)
	check := statustest.Check()
	check.Name, check.Port = "new", 8443
	use := rota.Use{Check: &check}
	x.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Checks = []rota.Use{use} })
	return x, func() {
		verdict := statustest.Verdict("192.0.2.20", rota.Down, statustest.Refused)
		verdict.Target = x.State().Service(statustest.API + ".").Endpoints[0].Target(use).ID
		x.Must(t, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
	}
}

func TestFailsOnTrial(t *testing.T) {
	x, fail := withFailingTrial(t)
	if s := viewOfAPI(x); s.FailsOnTrial {
		t.Errorf("before a verdict: %+v", s)
	}
	fail()
	if s := viewOfAPI(x); !s.FailsOnTrial {
		t.Errorf("after the verdict: %+v", s)
	}
	x.FailAll(2*time.Minute, "192.0.2.21")
	if s := viewOfAPI(x); s.FailsOnTrial {
		t.Errorf("while another endpoint is down: %+v", s)
	}
}

// Released commands do not know fails_on_trial, and search for these words.
func TestWordsForOlderCommands(t *testing.T) {
	x, fail := withFailingTrial(t)
	fail()
	statustest.Mentions(t, viewOfAPI(x).Failing, "(on trial)")
}
