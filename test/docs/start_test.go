package docs_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// part is a page, or one of its sections as PAGE#ANCHOR, with the commands of start.sh that are run before it. They do what the page cannot show as a command.
type part struct{ before, page string }

// nextSteps has, for each page of first steps, the guides that are followed afterwards on its machine.
var nextSteps = map[string][]part{
	"docs/start/your-name-server.md": {
		{"", "docs/guides/monitoring.md"},
		{"", "docs/guides/outages.md"},
		{"", "docs/reference/api.md#a-first-token"},
		{"", "docs/reference/api.md#a-first-service-in-your-name-server"},
		{"first_steps", "docs/guides/notify.md"},
		{"first_steps", "docs/guides/recipes.md"},
		{"first_steps", "docs/repair/backup.md#save-a-backup"},
		{"", "docs/repair/backup.md#undo-a-mistake"},
		{"await_both_addresses && new_machine", "docs/repair/backup.md#3-restore-the-configuration-and-the-state"},
		{"", "docs/repair/backup.md#4-take-over-the-records-in-your-name-server"},
	},
	"docs/start/own-name-server.md": {
		{"", "docs/guides/restarts.md"},
		{"first_steps", "docs/reference/api.md#a-first-token"},
		{"", "docs/reference/api.md#a-first-service"},
		{"", "docs/reference/api.md#drain-fail-over-apply"},
		{"", "docs/repair/security.md#a-token"},
		{"first_steps", "docs/guides/secondaries.md"},
		{"first_steps; certificate_authority", "docs/guides/certificates.md"},
		{"first_steps", "docs/guides/dnssec.md#sign-a-zone"},
		{"rota dnssec ds lb.example.org | save '>>example.org'", "docs/guides/dnssec.md#see-that-it-works"},
		{"", "docs/repair/backup.md#save-a-backup"},
		{"", "docs/repair/backup.md#save-the-dnssec-keys"},
		{"new_machine", "docs/repair/backup.md#2-restore-the-dnssec-keys"},
		{"", "docs/repair/backup.md#3-restore-the-configuration-and-the-state"},
		{"", "docs/repair/backup.md#5-check-the-dnssec-keys"},
		{"", "docs/guides/dnssec-keys.md"},
	},
}

// The first steps and the guides after them work as they are written: on Debian, with systemd, the shipped unit, Debian's BIND and default settings.
func TestStart(t *testing.T) {
	testhelp.Parallel(t)
	peers.Program(t, "systemctl", "systemd")
	peers.Program(t, "named", "bind9")
	peers.Program(t, "pebble", "pebble")
	peers.Program(t, "lego", "lego")
	testhelp.Root(t, "booting systemd needs root")
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range files(t, startPages) {
		t.Run(filepath.Base(page), func(t *testing.T) {
			testhelp.Parallel(t)
			dir := t.TempDir()
			shipped := exec.Command("cp", "-t", dir, path, "config/rota.service", "deploy/linux/rota.yaml", "test/docs/start.sh")
			shipped.Dir = root
			if out, err := shipped.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			s := startShell(t, exec.Command(root+"/scripts/boot", dir, "bash", "--noprofile", "--norc"))
			s.must(t, "the machine", ". ./start.sh")
			s.follow(t, page)
			if len(nextSteps[page]) > 0 && !testhelp.Continues(t, "the guides") {
				return
			}
			s.must(t, "the end of the first steps", "keep_first_steps")
			for _, next := range nextSteps[page] {
				s.must(t, "before "+next.page, next.before)
				s.follow(t, next.page)
			}
		})
	}
}
