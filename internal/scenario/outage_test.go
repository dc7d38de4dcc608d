package scenario

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const www rota.Name = "www.example.org."

// threeSites has a node at each site: n1 at ams, n2 at fra and n3 at sto.
const threeSites = `
cluster: {election: raft}
dns: {zones: {example.org: {ns: [ns.example.net]}}}
publish: {bind: {type: rfc2136, servers: [192.0.2.53], zone: example.org, key: k}}
keys: {k: {algorithm: hmac-sha256, secret: {file: tsig.key}}}
services:
  www.example.org:
    endpoints:
      - {address: 192.0.2.1, site: ams}
      - {address: 192.0.2.2, site: fra}
      - {address: 192.0.2.3, site: sto, priority: 2}
    publish: [dns, bind]
    check: http://{}/
`

func installationOf(t *testing.T, text string, f Facts) Installation {
	t.Helper()
	c, err := config.Parse("rota.yaml", []byte(text), config.Options{Checks: probe.Kinds(), Publishers: all.Kinds(), NoSecrets: true, HostName: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	return FromConfig(c, f)
}

func begin(t *testing.T, text string, f Facts, p Phase) *Outage {
	t.Helper()
	o, err := Begin(installationOf(t, text, f), p)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// play does steps and pauses, as in "down site:ams; 20s".
func play(o *Outage, story string) error {
	for text := range strings.SplitSeq(story, "; ") {
		if d, err := time.ParseDuration(text); err == nil {
			o.Advance(d)
			continue
		}
		s, err := ParseStep(text)
		if err == nil {
			err = o.Do(s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// answers has for each client the last digits of the addresses, with ! after dead ones; - stands for no name server.
func answers(o *Outage) string {
	var all []string
	for _, c := range o.Clients(www) {
		a, text := o.Answer(www, c), ""
		if c.Node != "" {
			text = c.Node + ":"
		}
		if a.NoServer {
			text += "-"
		}
		for _, r := range a.Records {
			if text += strings.TrimPrefix(r.Data, "192.0.2."); r.Dead {
				text += "!"
			}
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}

func TestSteps(t *testing.T) {
	const (
		check  = "check: http://{}/"
		none   = "\n    safety: {on_all_down: none}"
		uplink = "\nvantage: {uplink: {checks: ['icmp://198.51.100.1']}}"
		window = "\nmaintenance: [{match: {site: ams}, from: 2026-01-01T00:01:00Z, for: 5m, state: drain, reason: work}]"
	)
	alone := Facts{Nodes: []Node{{Name: "n1"}}}
	twoAtAms := Facts{Nodes: []Node{{Name: "n1", Site: "ams"}, {Name: "n2", Site: "ams"}, {Name: "n3", Site: "fra"}}}
	for _, tt := range []struct {
		check       string // in place of the one in threeSites
		facts       Facts
		story, want string
		why         string
	}{
		{story: "down 192.0.2.1; 1s", want: "1!2 1!2", why: "clients fail there"},
		{story: "down 192.0.2.1; 19s", want: "2 2", why: "timeout"},
		{facts: Facts{Nodes: []Node{{Name: "n1", Site: "New York"}}}, story: `down "site:New York" publisher:bind`, want: "- -"},
		{story: "down site:ams; 19s", want: "2 2"},
		{story: "down site:ams; 1m; up site:ams; 1m", want: "12 12"},
		{story: "down site:ams site:fra; 5m", want: "3 1!2!", why: "no node leads"},
		{story: "down 192.0.2.1 from node:n1; 1m", want: "12 12"},
		{story: "down 192.0.2.1 from node:n1, site:fra; 1m", want: "2 2"},
		{story: "down node:n1 node:n2 node:n3", want: "12 12"},
		{story: "down node:n1 node:n2 node:n3 publisher:bind", want: "- -"},
		{story: "partition node:n1; refuse 192.0.2.1; 30s", want: "2 n1:2 2"},
		{story: "partition node:n1; refuse 192.0.2.1; 30s; up node:n1; 1m", want: "2 2"},
		{story: "partition node:n1; partition node:n2; down 192.0.2.1; 1m; up 192.0.2.1 node:n1 node:n2; 5s; down node:n1 node:n2 node:n3", want: "12 12"}, // old votes change no DNS
		{story: "isolate site:ams; 30s", want: "2 2"},
		{story: "isolate site:ams; 30s; up site:ams; 1m", want: "12 12"},
		{facts: twoAtAms, story: "isolate site:ams; 1m", want: "2 1!2", why: "the leader does not reach"},
		{story: "down publisher:bind; down 192.0.2.1; 1m", want: "2 2"},
		{story: "down publisher:bind from node:n1 node:n2; down 192.0.2.1; 35s", want: "2 2"},
		{story: "refuse publisher:bind from node:n1; down 192.0.2.1; 5m", want: "2 1!2", why: "writes of the leader"},
		{story: "refuse publisher:bind; down 192.0.2.1; 5m", want: "2 1!2", why: "refuses writes"},
		{story: "refuse publisher:bind; down 192.0.2.1; 5m; up publisher:bind; 67s", want: "2 2"},
		{story: "down publisher:bind; down 192.0.2.1; 5m; up publisher:bind; 46s", want: "2 2"},
		{story: "fail-check *; 1m", want: "12 12"},
		{story: "drain site:ams for 1m; 59s", want: "2 2"},
		{story: "drain site:ams for 1m; 62s", want: "12 12"},
		{story: "drain site:ams; 5s; ready 192.0.2.1; 2s", want: "12 12"},
		{story: "freeze; down 192.0.2.1; 1m", want: "1!2 1!2"},
		{story: "freeze; down 192.0.2.1; 1m; thaw; 2s", want: "2 2"},
		{story: "error 192.0.2.1; 1m", want: "2 2"},
		{check: "check: tcp://{}:80", story: "error 192.0.2.1; 1m", want: "1!2 1!2"},
		{check: "check: {type: icmp}", story: "refuse 192.0.2.1; 1m", want: "1!2 1!2"},
		{check: "check: {type: agent}", story: "error 192.0.2.1; 1s", want: "2 2"},
		{check: "check: {type: agent}", story: "down 192.0.2.1; 44s", want: "1!2 1!2"},
		{check: "check: {type: agent}", story: "down 192.0.2.1; 47s", want: "2 2"},
		{check: "check: {type: agent}", story: "down 192.0.2.1; 30s; up 192.0.2.1; 5s; down 192.0.2.1; 30s", want: "1!2 1!2"},
		{check: "check: {type: agent}\n    policy: {failback: manual}", story: "down 192.0.2.1; 5m", want: "1!2 1!2"},
		{check: "check: agent-check://{}:1", story: "down 192.0.2.1; 1m", want: "2 2"},
		{check: "check: {type: agent-check, port: 1, on_error: unknown}", story: "down 192.0.2.1; 5m", want: "1!2 1!2"},
		{check: check + "\n    policy: {expect_up: 1}", story: "down site:fra; 1m; up site:fra; down 192.0.2.1; 2m", want: "1! 1!"},
		{check: check + "\n    policy: {expect_up: 1}", story: "down 192.0.2.1; up 192.0.2.2; 2m", want: "2 2"},
		{check: check + "\n    policy: {expect_up: 1}", story: "down 192.0.2.1; up site:fra www.example.org/192.0.2.2; 2m", want: "2 2"},
		{check: check + "\n    policy: {failback: manual}", story: "down 192.0.2.1 192.0.2.2; 1m; up *; 5m", want: "3 3"},
		{check: check + "\n    policy: {failback: manual}", story: "down 192.0.2.1 192.0.2.2; 1m; up *; 5m; failback *; 2s", want: "12 12"},
		{check: check + "\n    safety: {max_sites: 1}", story: "down 192.0.2.1; 1m; down 192.0.2.2; 1m", want: "3 2!3", why: "max_sites"},
		{check: check + "\n    safety: {max_sites: 1}", story: "down 192.0.2.1; 1m; down 192.0.2.2; 1m; apply --force; 1s", want: "3 3"},
		{check: check + none, facts: alone, story: "isolate node:n1; 1m; up node:n1", want: " 12"},
		{check: check + none + uplink, facts: alone, story: "isolate node:n1; 1m; up node:n1", want: "12 12"},
		{check: check + none + uplink, facts: alone, story: "isolate node:n1; 1m; up node:n1; 1m; down 192.0.2.1; 19s", want: "2 2"},
		{check: check + window, facts: Facts{Start: Start}, story: "61s", want: "2 2"},
		{check: check + window, facts: Facts{Start: Start}, story: "7m", want: "12 12"},
		{check: check + window, story: "61s", want: "12 12"},
		{check: check + "\nvantage: {quorum: all}", story: "down site:ams; 5m", want: "1!2 1!2", why: "needs 3 votes, and the leader gets 2"},
	} {
		for _, phase := range []Phase{Spread, Latest, Earliest} {
			text := threeSites
			if tt.check != "" {
				text = strings.Replace(text, check, tt.check, 1)
			}
			o := begin(t, text, tt.facts, phase)
			err := play(o, tt.story)
			why := strings.Join(o.Why(www, Client{Publisher: "bind"}), "\n")
			if got := answers(o); err != nil || got != tt.want || !strings.Contains(why, tt.why) {
				t.Errorf("%s, %s, phase %d: %q, %v, want %q and the reason %q\n%s", tt.check, tt.story, phase, got, err, tt.want, tt.why, why)
			}
		}
	}
}

func TestNodeOnAnEndpoint(t *testing.T) {
	text := strings.Replace(threeSites, "dns: {", "dns: {listen: '192.0.2.1:53', ", 1)
	for story, runs := range map[string]bool{
		"down 192.0.2.1":                             false,
		"down 192.0.2.1; up 192.0.2.1":               true,
		"down 192.0.2.1; up *":                       true,
		"down *":                                     true,
		"down 192.0.2.1; down *":                     false,
		"down node:n1; down 192.0.2.1; up 192.0.2.1": false,
		"down 192.0.2.1; down node:n1; up 192.0.2.1": false,
	} {
		o := begin(t, text, Facts{Nodes: []Node{{Name: "n1"}}}, Latest)
		if err := play(o, story+"; 1m"); err != nil || (o.Leader() != "") != runs {
			t.Errorf("%s: the leader is %q, %v", story, o.Leader(), err)
		}
	}
}

func TestWrongSteps(t *testing.T) {
	for story, want := range map[string]string{
		"kill site:ams":                "want one of down,",
		"down":                         "as in `down site:ams`",
		"down ams":                     "write site:ams",
		"down site:ams;freeze":         "one action",
		"maint * --for 1h":             "refused: held",
		"down site:amz":                "site:ams",
		"down 192.0.2.1 192.0.2.9":     "names no endpoint",
		"down node:n4":                 "node:n1",
		"down publisher:knot":          "publisher:bind",
		"down * from n1":               "is no vantage",
		"down * from node:n4":          "names no node",
		"down 192.0.2.1 for 1m":        "end it with a later step",
		"partition 192.0.2.1":          "such as node:n1",
		"drain site:ams for 10":        "needs a duration",
		"drain *":                      "refused: held",
		"down node:n1; drain site:ams": "refused: the nodes have no leader",
	} {
		o := begin(t, threeSites, Facts{}, Latest)
		err := play(o, story)
		if _, refused := errors.AsType[*RefusedError](err); refused {
			err = fmt.Errorf("refused: %w", err)
		}
		if err == nil || !strings.Contains(err.Error(), want) || answers(o) != "12 12" {
			t.Errorf("%s: %v and the answers %s, want %q and no change", story, err, answers(o), want)
		}
	}
}

func TestDefaultDurationOfSteps(t *testing.T) {
	const day = 24 * time.Hour
	for story, want := range map[string]time.Duration{
		"drain 192.0.2.1":        365 * day,
		"maint 192.0.2.1":        365 * day,
		"force-down 192.0.2.1":   365 * day,
		"force-up 192.0.2.1":     day,
		"drain 192.0.2.1 for 1h": time.Hour,
	} {
		o := begin(t, threeSites, Facts{}, Latest)
		if err := play(o, story); err != nil {
			t.Fatal(err)
		}
		if set := o.state.Overrides()[0]; set.Expires.Sub(set.Set) != want {
			t.Errorf("%s: lasts %v, want %v", story, set.Expires.Sub(set.Set), want)
		}
	}
}

func FuzzParseStep(f *testing.F) {
	for _, text := range []string{"down site:ams, 192.0.2.1 from node:a", "force down * for 1d --force", "reload my file.yaml", "apply --force", `down "site:a, b"`} {
		f.Add(text)
	}
	f.Add("shift www.example.org --to site:fra --to 192.0.2.1 5% --over 10m --for 1h")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ParseStep(text)
		if err != nil {
			return
		}
		again, err := ParseStep(s.String())
		sameOrder := again.Verb == s.Verb && slices.Equal(shiftWords(again.Shift), shiftWords(s.Shift))
		if err != nil || !sameOrder || !slices.Equal(again.Targets, s.Targets) || !slices.Equal(again.From, s.From) {
			t.Errorf("%q is written as %q, which is read as %q, %v", text, s, again, err)
		}
	})
}

func TestSkippedProbesChangeNoAnswer(t *testing.T) {
	testhelp.Long(t)
	steps := []string{
		"down 192.0.2.%d", "refuse 192.0.2.%d", "error 192.0.2.%d", "up 192.0.2.%d", "up 192.0.2.%d", "down * from node:n%d", "up * from node:n%d",
		"restart node:n%d", "partition node:n%d", "isolate node:n%d", "up node:n%d", "up node:n%d",
	}
	base := begin(t, threeSites, Facts{}, Spread)
	// A skipped probe is never in flight when a fault ends, so a node may end its local copy earlier. That counts only if the copy has another answer.
	distinct := func(o *Outage) []string {
		all := strings.Fields(answers(o))
		return slices.DeleteFunc(all, func(a string) bool { return strings.HasSuffix(a, ":"+all[0]) })
	}
	for seed := range uint64(60) {
		base.o.Seed = seed
		skipping, all := base.Fork(), base.Fork()
		all.o.skipRepeats = false
		for _, v := range all.vantages {
			for _, target := range all.state.Targets() {
				if v.checks(target) {
					v.planRegularProbe(v.beginProbing(target, rota.Streak{Status: rota.Up}))
				}
			}
		}
		random, story := rand.New(rand.NewPCG(seed, 0)), ""
		for range 500 {
			step := "1s"
			if random.IntN(20) == 0 {
				step = fmt.Sprintf(steps[random.IntN(len(steps))], 1+random.IntN(3))
				story += fmt.Sprintf("%v: %s\n", all.elapsed, step)
			}
			if err := errors.Join(play(skipping, step), play(all, step)); err != nil || !slices.Equal(distinct(skipping), distinct(all)) {
				t.Fatalf("seed %d at %v: %s, and with all probes %s; %v\n%s", seed, all.elapsed, answers(skipping), answers(all), err, story)
			}
		}
	}
}

func TestEffectsOfForks(t *testing.T) {
	base := begin(t, threeSites, Facts{}, Latest)
	var forks sync.WaitGroup
	for dead, left := range map[string]string{"192.0.2.1": "192.0.2.2", "192.0.2.2": "192.0.2.1"} {
		forks.Go(func() {
			o := base.Fork()
			effects, err := o.Effects(t.Context(), time.Hour, func() error { return play(o, "down "+dead) })
			if err != nil || len(effects) != 2 || o.elapsed > 5*time.Minute {
				t.Errorf("%s: %d effects after %v, %v", dead, len(effects), o.elapsed, err)
			}
			for _, e := range effects {
				if e.Lost != 0.5 || e.Recovered.Truncate(time.Second) != 16*time.Second || e.Changed != e.Recovered || !slices.Equal(e.After.Data(), []string{left}) {
					t.Errorf("%s: %+v", dead, e)
				}
			}
		})
	}
	forks.Wait()
	if base.Advance(time.Minute); answers(base) != "12 12" {
		t.Errorf("the forks have changed their origin: %s", answers(base))
	}
}

func TestResumeKeepsWhatIsDown(t *testing.T) {
	running := begin(t, threeSites, Facts{}, Spread)
	if err := play(running, "down 192.0.2.1; 2m"); err != nil {
		t.Fatal(err)
	}
	for story, want := range map[string]string{"5m": "2 2", "restart node:n1 node:n2; 5m": "2 2", "down site:fra; 20s": "3 3", "up site:ams; 1m": "12 12"} {
		o := Resume(installationOf(t, threeSites, Facts{}), Live{State: running.state, Now: running.Now()}, Latest)
		if err := play(o, story); err != nil || answers(o) != want {
			t.Errorf("%s: %s, %v, want %s", story, answers(o), err, want)
		}
	}
}

func TestFaultsOutlastReload(t *testing.T) {
	o := begin(t, threeSites, Facts{}, Latest)
	edited := strings.NewReplacer("192.0.2.2", "192.0.2.4", "http://{}/", "http://{}/health").Replace(threeSites)
	if err := errors.Join(play(o, "down 192.0.2.1; 1m"), o.Reload(installationOf(t, edited, Facts{})), play(o, "2m")); err != nil || answers(o) != "4 4" {
		t.Errorf("%s, %v, want only the new address", answers(o), err)
	}
}

func TestResumeProbesWhatIsNew(t *testing.T) {
	running := begin(t, threeSites, Facts{}, Latest)
	report := &rota.Report{Vantage: "n1"}
	for _, target := range running.state.Targets() {
		report.Opinions = append(report.Opinions, &rota.Opinion{Target: target.ID})
	}
	o := Resume(installationOf(t, threeSites, Facts{}), Live{State: running.state, Now: running.Now(), Reports: []*rota.Report{report}}, Latest)
	o.Advance(time.Minute)
	for _, opinion := range o.vantage("n1").opinions {
		if opinion.Status != rota.Up {
			t.Errorf("%+v, want up", opinion)
		}
	}
}

func TestNewEndpointFailsWithItsSite(t *testing.T) {
	o := begin(t, threeSites, Facts{}, Latest)
	edited := installationOf(t, strings.Replace(threeSites, "192.0.2.2", "192.0.2.4", 1), Facts{})
	if err := errors.Join(play(o, "down site:fra; 1m"), o.Reload(edited), play(o, "2m")); err != nil || answers(o) != "1 1" {
		t.Errorf("%s, %v, want only the other site", answers(o), err)
	}
}

func TestReloadRemovesUplink(t *testing.T) {
	o := begin(t, threeSites+"vantage: {uplink: {checks: ['icmp://198.51.100.1']}}", Facts{}, Latest)
	if err := errors.Join(play(o, "restart node:n3"), o.Reload(installationOf(t, threeSites, Facts{})), play(o, "1m")); err != nil {
		t.Error(err)
	}
}

func TestSkippedTimeChangesNoEvent(t *testing.T) {
	run := func(wait func(*Outage, time.Duration)) (events []string, actions uint64) {
		o := begin(t, threeSites, Facts{}, Spread)
		o.Observe(func(e state.Event, _ *state.State) {
			events = append(events, fmt.Sprintln(o.elapsed, e.Kind, answers(o)))
		})
		for _, step := range []string{"drain site:fra for 20m", "partition node:n3", "down site:ams", "up node:n3", "up site:ams", "down *", "up *"} {
			if err := play(o, step); err != nil {
				t.Fatal(err)
			}
			wait(o, time.Hour+3*time.Second)
		}
		return events, o.pending.planned
	}
	want, all := run((*Outage).Advance)
	got, few := run(func(o *Outage, d time.Duration) {
		for end, more := o.elapsed+d, true; more; {
			_, more = o.Next(end)
		}
	})
	if !slices.Equal(got, want) || few > all/5 {
		t.Errorf("%d of %d actions give\n%swant\n%s", few, all, got, want)
	}
}
