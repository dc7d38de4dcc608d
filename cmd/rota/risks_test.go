package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario/failures"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// judges runs the three commands that judge a file. All endpoints answer as probeByAddress says.
type judges struct {
	t        *testing.T
	path     string
	resolver string
	network  doctorNetwork
}

func (j judges) run(args ...string) (code int, out, errs string) {
	var o, e bytes.Buffer
	a := &app{out: &o, err: &e, getenv: func(string) string { return "" }, now: time.Now, once: probeByAddress, network: j.network}
	code = a.main(j.t.Context(), args)
	return code, o.String(), e.String()
}

func (j judges) write(text string) {
	j.t.Helper()
	if err := os.WriteFile(j.path, []byte(text), 0o600); err != nil {
		j.t.Fatal(err)
	}
}

// decode runs a command that prints findings, and reports whether they have failed it.
func (j judges) decode(into any, args ...string) (fails bool) {
	j.t.Helper()
	code, out, errs := j.run(append(args, "-o", "json", "--config="+j.path)...)
	if err := json.Unmarshal([]byte(out), into); err != nil || code != exitcode.OK && code != exitcode.Found {
		j.t.Fatalf("rota %s: exit %d, %v\n%s%s", args[0], code, err, out, errs)
	}
	return code == exitcode.Found
}

// validate returns how `rota validate --strict` reports a risk. It prints no codes, so that of the row is assumed.
func (j judges) validate(row rota.Risk) rota.RiskReport {
	j.t.Helper()
	code, _, errs := j.run("validate", "--strict", j.path)
	if code == exitcode.OK && errs == "" {
		return rota.RiskReport{}
	}
	if code != exitcode.OK && !strings.Contains(errs, "has 1 warning") {
		j.t.Fatalf("rota validate: exit %d\n%s", code, errs)
	}
	return rota.RiskReport{Code: cmp.Or(row.Validate.Code, errs), Counts: code != exitcode.OK}
}

// test returns how `rota test` reports the risks of a row's condition.
func (j judges) test(row rota.Risk) rota.RiskReport {
	j.t.Helper()
	var report failures.Report
	out := rota.RiskReport{Counts: j.decode(&report, "test", "--pairs=0")}
	for _, f := range report.Findings {
		if rota.RiskInTest(string(f.Kind)).Condition == row.Condition {
			out.Code = cmp.Or(out.Code, string(f.Kind))
		}
	}
	return out
}

// doctor returns how `rota doctor --strict` reports the risks of a row's condition.
func (j judges) doctor(row rota.Risk) rota.RiskReport {
	j.t.Helper()
	var findings []firststeps.Finding
	out := rota.RiskReport{Counts: j.decode(&findings, "doctor", "--strict", "--resolver="+j.resolver)}
	for _, f := range findings {
		if f.Condition == row.Condition {
			out.Code = cmp.Or(out.Code, string(f.Cause), "not_tried")
		}
		if f.Cause != "" && string(f.Cause) == row.Doctor.Code { // a failover that outlasts a long TTL is a risk itself
			out.Code = row.Doctor.Code
		}
	}
	return out
}

func riskWith(t *testing.T, inTest, inDoctor string) rota.Risk {
	t.Helper()
	all := rota.Risks()
	i := slices.IndexFunc(all, func(r rota.Risk) bool {
		return r.Validate.Code == "" && r.Test.Code == inTest && r.Doctor.Code == inDoctor
	})
	if i < 0 {
		t.Fatalf("no risk has the codes %q and %q", inTest, inDoctor)
	}
	return all[i]
}

// Each case is about one risk. The commands report it as its row says, and none counts it once it is accepted.
func TestCommandsFollowTheTableOfRisks(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	resolver, err := net.ListenPacket("udp", "127.0.0.1:0") // it is not asked, because the zone is not delegated
	if err != nil {
		t.Fatal(err)
	}
	defer resolver.Close()
	j := judges{t, filepath.Join(t.TempDir(), "rota.yaml"), resolver.LocalAddr().String(), doctorNetwork{Addresses: doctorsMachine}}
	const (
		two   = "endpoints: [192.0.2.1, 192.0.2.2], "
		check = "check: 'http://{}/', "
		web   = two + check
		out   = "{address: 192.0.2.2, state: maintenance}"
		sited = "endpoints: [{address: 192.0.2.1, site: a}, {address: 192.0.2.2, site: b}], policy: {place: nearest}"
	)
	all := rota.Risks()
	noSpareForIPv6 := all[slices.IndexFunc(all, func(r rota.Risk) bool { return r.Test == rota.RiskReport{Code: "no-spare"} })]
	for _, c := range []struct {
		keys string
		row  rota.Risk
		fail string // the commands that it fails; a release may only shorten this list
	}{
		{web + "ttl: 60s", rota.Risk{Condition: rota.ConditionTTL}, ""},
		{web + "ttl: 300s", rota.RiskOfTTL(300), ""},
		{web + "ttl: 301s", rota.RiskOfTTL(301), "test doctor"},
		{web + "ttl: 600s", rota.RiskOfTTL(600), "test doctor"},
		{web + "ttl: 1h", rota.RiskOfTTL(3600), "test doctor"},
		{web + "ttl: 2h", rota.RiskOfTTL(7200), "validate test doctor"},
		{web + "ttl: 301s, interval: 10m", riskWith(t, "", "long_ttl"), "doctor"},
		{web + "ttl: 301s, interval: 10m", riskWith(t, "", "slow_check"), "doctor"},
		{web + "ttl: 169s", rota.Risk{Condition: rota.ConditionTTL}, ""},
		{web + "ttl: 170s", rota.RiskOfTTL(170), ""},
		{check + "endpoints: [192.0.2.1, 192.0.2.2, '2001:db8::1'], safety: {on_all_down: keep}", noSpareForIPv6, "doctor"},
		{web + "disabled: true", riskWith(t, "disabled", "frozen"), "doctor"},
		{two + "check: 'tcp://{}:443'", riskWith(t, "unnoticed", "not_tried"), "test"},
		{two + "ttl: 30s", rota.RiskInValidate(rota.WarnNoCheck), "validate test doctor"},
		{check + "endpoints: [192.0.2.1, " + out + "]", riskWith(t, "no-spare", "standby_down"), "test doctor"},
		{
			check + "endpoints: [{address: 192.0.2.1, state: maintenance}, " + out + "]",
			rota.RiskInValidate(rota.WarnAllOut), "validate test doctor",
		},
		{check + sited, rota.RiskInValidate(rota.WarnNoSecondSite), "validate test doctor"},
	} {
		file := func(accepted rota.FailoverCondition) string {
			text := "api: {listen: ''}\n" + ownDataDir(t) +
				"dns: {listen: '127.0.0.1:0', ecs: true, zones: {test: {ns: [ns.example], delegated: false}}}\n" +
				fmt.Sprintf("services: {a.test: {%s, accept_risks: [%s]}}\n", c.keys, accepted)
			if c.keys == check+sited {
				text += "sites: {a: {serves: [default]}, b: {serves: [10.0.0.0/8]}}\n"
			}
			return text
		}
		var failed []string
		for _, command := range []struct {
			name string
			run  func(rota.Risk) rota.RiskReport
			want rota.RiskReport
		}{
			{"validate", j.validate, c.row.Validate}, {"test", j.test, c.row.Test}, {"doctor", j.doctor, c.row.Doctor},
		} {
			j.write(file(rota.ConditionWrite)) // accepting another condition changes nothing
			got := command.run(c.row)
			if got != command.want {
				t.Errorf("%s: rota %s reports %+v, but the table has %+v", c.keys, command.name, got, command.want)
			}
			if got.Counts {
				failed = append(failed, command.name)
			}
			j.write(file(c.row.Condition))
			if command.run(c.row).Counts {
				t.Errorf("%s: rota %s counts the accepted risk", c.keys, command.name)
			}
		}
		if got := strings.Join(failed, " "); got != c.fail {
			t.Errorf("%s fails %q, want %q", c.keys, got, c.fail)
		}
	}
}

func TestShippedConfigurationsPass(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	paths, _ := filepath.Glob("../../docs/examples/tests/*/rota.yaml")
	if len(paths) == 0 {
		t.Fatal("no examples were found")
	}
	for _, name := range []string{"min-embedded.yaml", "min-rfc2136.yaml", "full.yaml"} {
		paths = append(paths, "../../config/"+name)
	}
	j := judges{t: t}
	for _, path := range paths {
		for _, args := range [][]string{{"validate", "--strict", "--no-secrets", path}, {"test", "--config", path}} {
			if code, out, errs := j.run(args...); code != exitcode.OK {
				t.Errorf("rota %s: exit %d\n%s%s", strings.Join(args, " "), code, out, errs)
			}
		}
	}
}

// These files have no services, so `rota test` has nothing to simulate.
func TestShippedManifestsAreValid(t *testing.T) {
	t.Parallel()
	manifests, _ := filepath.Glob("../../deploy/kubernetes/*.yaml")
	j := judges{t: t, path: filepath.Join(t.TempDir(), "rota.yaml")}
	checked := 0
	for _, manifest := range manifests {
		for _, text := range configurationsIn(t, manifest) {
			checked++
			j.write(text)
			if code, out, errs := j.run("validate", "--strict", "--no-secrets", j.path); code != exitcode.OK {
				t.Errorf("%s: exit %d\n%s%s", manifest, code, out, errs)
			}
		}
	}
	if checked < 2 {
		t.Errorf("found %d configurations, want at least those of rota.yaml and addresses-only.yaml", checked)
	}
}

// configurationsIn returns each rota.yaml in the ConfigMaps of a Kubernetes manifest.
func configurationsIn(t *testing.T, manifest string) (out []string) {
	t.Helper()
	text, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		var object struct{ Data map[string]string }
		if err := yaml.Unmarshal([]byte(document), &object); err != nil {
			t.Fatalf("%s: %v", manifest, err)
		}
		if configuration, ok := object.Data["rota.yaml"]; ok {
			out = append(out, configuration)
		}
	}
	return out
}

// The file of the Linux packages is empty on purpose, and its only warning tells the operator to add a service.
func TestPackagedConfigurationOnlyLacksAService(t *testing.T) {
	t.Parallel()
	code, _, errs := judges{t: t}.run("validate", "../../deploy/linux/rota.yaml")
	if code != exitcode.OK || strings.Count(errs, "warning:") != 1 || !strings.Contains(errs, "no service is configured") {
		t.Errorf("exit %d\n%s", code, errs)
	}
}

func TestFileOfInitPassesAllCommands(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "both 3600 A 192.0.2.1\nboth 3600 A 192.0.2.2\nmain 3600 A 192.0.2.1\n"},
	}})
	key := peers.KeyFile(t)
	for _, names := range []string{"both.example.org", "main.example.org --standby 192.0.2.2"} {
		j := judges{t, filepath.Join(t.TempDir(), "rota.yaml"), b.Addr(), networkWith(b)}
		passes := func(args ...string) {
			t.Helper()
			if code, out, errs := j.run(args...); code != exitcode.OK {
				t.Fatalf("%s: rota %s: exit %d\n%s%s", names, args[0], code, out, errs)
			}
		}
		flags := []string{"init", "--resolver=" + b.Addr(), "--server=" + b.Addr(), "--key=" + key, "--output=" + j.path}
		passes(append(flags, strings.Fields(names)...)...)
		passes("validate", "--strict", j.path)
		passes("test", "--config="+j.path)

		// `rota doctor` would otherwise try the API's port and the data directory of a rota that runs on this machine.
		text, err := os.ReadFile(j.path)
		if err != nil {
			t.Fatal(err)
		}
		j.write(string(text) + "api: {listen: ''}\n" + ownDataDir(t))
		passes("doctor", "--strict", "--config="+j.path, "--resolver="+b.Addr())
	}
}
