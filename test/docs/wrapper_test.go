package docs_test

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestWrapperOfNagiosPluginsForgivesOnlyAWarning(t *testing.T) {
	var example struct {
		Checks struct{ SSH struct{ Command []string } }
	}
	if err := yaml.Unmarshal([]byte(blocksOf(t, "docs/guides/checks.md#nagios-plugins-and-scripts-exec")[1].text), &example); err != nil {
		t.Fatal(err)
	}
	command := example.Checks.SSH.Command
	plugin := slices.IndexFunc(command, func(word string) bool { return strings.HasSuffix(word, "check_ssh") })
	for code, want := range []int{0, 0, 2, 3} {
		wrapper := exec.Command(command[0], slices.Concat(command[1:plugin], []string{"sh", "-c", "exit " + strconv.Itoa(code)})...)
		_ = wrapper.Run() // the exit code says more
		if got := wrapper.ProcessState.ExitCode(); got != want {
			t.Errorf("exit code %d becomes %d, want %d", code, got, want)
		}
	}
}
