package status

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// Prometheus gets each kind of problem alone, at each level that can alert. A shipped rule of that severity must fire.
func TestEveryKindOfProblemHasAnAlertRule(t *testing.T) {
	promtool := peers.Program(t, "promtool", "prometheus")
	rules, err := filepath.Abs("../../config/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	severities := map[problem.Level]string{problem.LevelOutage: "critical", problem.LevelWarning: "warning", problem.LevelNote: "info"}
	var classes []ProblemClass
	for k := range problem.AllTraits() {
		for level := range severities {
			classes = append(classes, ProblemClass{Kind: k.Kind, Level: level})
		}
	}
	for kind, row := range troubleRows {
		repeatsLeader := kind == rota.TroubleOverwritten || kind == rota.TroubleTiedVotes
		if !repeatsLeader {
			classes = append(classes, ProblemClass{problem.KindNode, row.level, kind})
		}
	}
	var series, want strings.Builder
	for i, c := range classes {
		labels := fmt.Sprintf(`job="%d",kind="%s",trouble="%s"`, i, c.Kind, c.Trouble)
		fmt.Fprintf(&series, "  - {series: 'rota_problems{%s,level=\"%s\"}', values: 1x20}\n", labels, c.Level)
		fmt.Fprintf(&want, "    - {labels: '{job=\"%d\",kind=\"%s\",severity=\"%s\"}', value: 1}\n", i, c.Kind, severities[c.Level])
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	text := fmt.Sprintf(`rule_files: [%q]
tests:
- interval: 1m
  input_series:
  - {series: rota_build_info, values: 1x20}
%s  promql_expr_test:
  - expr: group by (job, kind, severity) (ALERTS{alertstate="firing"})
    eval_time: 16m
    exp_samples:
%s`, rules, &series, &want)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The alert for defects leaves out the same causes as the list of problems.
func TestAlertLeavesOutWhatIsShownElsewhere(t *testing.T) {
	rules, err := os.ReadFile("../../config/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var causes []string
	for _, c := range slices.Sorted(maps.Keys(shownElsewhere)) {
		causes = append(causes, string(c))
	}
	if want := `cause!~"` + strings.Join(causes, "|") + `"`; !strings.Contains(string(rules), want) {
		t.Errorf("RotaFailoverNotReady in config/alerts.yaml should have %s", want)
	}
}
