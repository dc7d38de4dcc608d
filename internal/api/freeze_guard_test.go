package api

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The service has three endpoints, each with its own priority. All orders take out the first.
func TestGuardDuringFreeze(t *testing.T) {
	const name, first, second, third = "api.example.org", "192.0.2.20", "192.0.2.21", "192.0.2.22"
	const drain = `{"match":"` + first + `","reason":"x","action":"drain"`
	const failover = `{"match":"` + name + `","reason":"x"}`
	for title, c := range map[string]struct {
		downBefore, downNow []string
		isForcedUp          bool // the second endpoint
		drains, failsOver   bool
	}{
		"nothing fails":                   {drains: true, failsOver: true},
		"an unused standby fails":         {downNow: []string{third}, drains: true, failsOver: true},
		"the main server fails":           {downNow: []string{first}, drains: true, failsOver: true},
		"all checks mislead":              {downNow: []string{first, second, third}, drains: true},
		"both standbys fail":              {downNow: []string{second, third}},
		"the frozen choice fails":         {downNow: []string{second}},
		"a person overrules that check":   {downNow: []string{second}, isForcedUp: true, drains: true, failsOver: true},
		"only the main server is back up": {downBefore: []string{first}, downNow: []string{second, third}},
	} {
		frozen := func(t *testing.T) (*statustest.Cluster, *Server) {
			x := statustest.WithPolicy(t, rota.Policy{})
			svc := statustest.Service(name, first, second, third)
			for i := range svc.Endpoints {
				svc.Endpoints[i].Priority = uint16(1 + i)
			}
			spec := &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{svc}}
			x.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
			x.FailAll(time.Minute, c.downBefore...)
			x.Must(t, state.Event{At: statustest.Start.Add(5 * time.Minute), Kind: state.EventFreeze, Actor: "tom"})
			for _, address := range c.downBefore {
				x.Recover(6*time.Minute, address)
			}
			x.FailAll(7*time.Minute, c.downNow...)
			if c.isForcedUp {
				x.Override(8*time.Minute, "ann", "a wrong check", rota.ActionForceUp, name, second)
			}
			return x, serverOf(x)
		}
		// order reports whether an order is accepted. A refusal must name the way out, and change nothing.
		order := func(t *testing.T, path, body, way string) bool {
			x, s := frozen(t)
			before := x.State()
			w := post(s, "/api/v1/"+path, body)
			isRefused := w.Code == http.StatusConflict && strings.Contains(w.Body.String(), way) && x.State() == before
			if w.Code != http.StatusOK && !isRefused {
				t.Errorf("%s: %d %s", body, w.Code, w.Body)
			}
			return w.Code == http.StatusOK
		}
		t.Run(title, func(t *testing.T) {
			for _, body := range []string{
				drain + `}`, drain + `,"dry_run":true}`, drain + `,"here":true}`,
				strings.Replace(drain, "drain", "maintenance", 1) + `}`, strings.Replace(drain, "drain", "force-down", 1) + `}`,
			} {
				if got := order(t, "overrides", body, "--force"); got != c.drains {
					t.Errorf("%s: accepted: %v", body, got)
				}
			}
			if got := order(t, "failover", failover, "rota drain --force"); got != c.failsOver {
				t.Errorf("the failover is accepted: %v", got)
			}
			_, s := frozen(t)
			reply := decode[OverrideReply](t, post(s, "/api/v1/overrides", rebootOf(first)))
			if drained := len(reply.Set) > 0; drained != c.failsOver { // both need a standby that is known to work
				t.Errorf("the reboot drains: %v", drained)
			}

			// The way that the refusals name works.
			x, s := frozen(t)
			reply = decode[OverrideReply](t, post(s, "/api/v1/overrides", drain+`,"force":true}`))
			if got := strings.Join(reply.Answers[0].Answer, " "); got != second || x.State().Frozen() == nil {
				t.Errorf("after the drain with force: %s, %v", got, x.State().Frozen())
			}
		})
	}
}

// A node without a leader judges by its own verdicts, or by the committed ones if the service does not fail over there.
func TestGuardDuringFreezeWithoutLeader(t *testing.T) {
	const name, first, second = "api.example.org", "192.0.2.20", "192.0.2.21"
	at := statustest.Start.Add(statustest.ProblemsAt)
	for title, c := range map[string]struct {
		keeps, downHere bool
		downCommitted   []string
		want            int
	}{
		"all is up":                      {want: http.StatusOK},
		"this node finds it down":        {downHere: true, want: http.StatusConflict},
		"the last leader found it down":  {keeps: true, downCommitted: []string{second}, want: http.StatusConflict},
		"the last leader found all down": {keeps: true, downCommitted: []string{first, second}, want: http.StatusOK},
	} {
		t.Run(title, func(t *testing.T) {
			x := twoServers(t, name)
			svc := statustest.Service(name, first, second)
			if c.keeps {
				svc.Policy.WithoutLeader = rota.WithoutLeaderKeep
			}
			spec := &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{svc}}
			x.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
			x.Must(t, state.Event{At: statustest.Start, Kind: state.EventFreeze, Actor: "tom"})
			x.FailAll(time.Minute, c.downCommitted...)
			var own []rota.Verdict
			if c.downHere {
				own = append(own, statustest.Verdict(second, rota.Down, statustest.Refused))
			}
			local := x.State().LocalCopy(at, nil, own, func(*state.State) []rota.Verdict { return nil }, nil)
			o := optionsOf(x)
			o.Source = fixedSource{x.Log, local}
			body := `{"match":"` + first + `","action":"drain","here":true,"dry_run":true}`
			if w := post(server(t, o), "/api/v1/overrides", body); w.Code != c.want {
				t.Errorf("%d %s", w.Code, w.Body)
			}
		})
	}
}

// fixedSource has another state than its log.
type fixedSource struct {
	*statustest.Log
	state *state.State
}

func (s fixedSource) State() *state.State { return s.state }
