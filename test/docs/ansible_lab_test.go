package docs_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	rotavalues "github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// ansibleLab is a copy of deploy/ansible, and the empty machines of its inventory. They see the copy as /mnt.
type ansibleLab struct {
	t   *testing.T
	dir string
	m   machines

	hosts   []string
	program string // ansible-playbook
}

// enterMachine stands in for ssh. Its last two arguments are the address and the command.
const enterMachine = `#!/bin/bash
cd "$(dirname "$0")" && address=${*: -2:1}
[[ ! -e unreachable-$address ]] || { echo "ssh: connect to host $address port 22: No route to host" >&2; exit 255; }
exec nsenter --target "$(<"pid-$address")" --pid --mount --net --uts --ipc --cgroup --root --wdns=/root \
	env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 HOME=/root sh -c "${*: -1}"
`

// newestAnsible returns a program of scripts/ansible. It is not in the PATH, because the tests need Debian's version too.
func newestAnsible(t *testing.T, program string) string {
	t.Helper()
	testhelp.Uses(t, program)
	folder := os.Getenv("ROTA_NEWEST_ANSIBLE")
	if folder == "" {
		t.Skip("set ROTA_NEWEST_ANSIBLE=$(scripts/ansible)")
	}
	return filepath.Join(folder, program)
}

// newAnsibleLab boots the hosts. The first host must be ams.
func newAnsibleLab(t *testing.T, program string, hosts ...string) *ansibleLab {
	t.Helper()
	a := &ansibleLab{t: t, dir: t.TempDir(), hosts: hosts, program: program}
	a.m = bootMachinesWith(t, a.dir, "", hosts[1:]...)
	runInRoot(t, "cp", "-r", "-t", a.dir, "deploy/ansible/.", "test/docs/ansible.sh")
	a.makePackage("rota.deb", "2", filepath.Join(a.dir, "rota"))

	a.writeKey(peers.DefaultKey().Secret)
	a.write("group_vars/rota.yml", `rota_secrets: {bind.key: "{{ lookup('file', 'bind.key') }}"}`)
	a.write("ssh", enterMachine)
	for name, machine := range a.m {
		a.write("pid-"+networkOf[name]+".1", childOf(t, childOf(t, strconv.Itoa(machine.shell.Process.Pid), "nsenter"), "bash"))
	}
	a.onAll(". /mnt/ansible.sh && empty_machine")
	a.m["ams"].must(t, "the key in BIND", "allow_updates")
	return a
}

// wrongSecret is a well-formed TSIG secret that BIND does not have.
const wrongSecret = "d3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3I="

func (a *ansibleLab) writeKey(secret string) {
	a.t.Helper()
	a.write("bind.key", fmt.Sprintf("key rota { algorithm %s; secret %q; };\n", peers.DefaultKey().Algorithm, secret))
}

// makePackage packs a program with the units, the configuration and the scripts of the real package. It leaves out the
// documents and the compression, which take time.
func (a *ansibleLab) makePackage(file, version, program string) {
	a.t.Helper()
	const script = `install -D "$1" "$0/usr/bin/rota"
		install -D -m 0644 -t "$0/usr/lib/systemd/system" config/rota.service config/rota-drain@.service
		install -D -m 0644 -t "$0/etc/rota" deploy/linux/rota.yaml
		install -D -t "$0/DEBIAN" deploy/linux/deb/p*
		echo /etc/rota/rota.yaml >"$0/DEBIAN/conffiles"
		printf 'Package: rota\nVersion: %s\nArchitecture: all\nMaintainer: test\nDescription: test\n' "$2" >"$0/DEBIAN/control"
		dpkg-deb -Znone --build "$0" "$3"
		rm -r "$0"`
	runInRoot(a.t, "sh", "-ec", script, filepath.Join(a.dir, "tree"), program, version, filepath.Join(a.dir, file))
}

// write saves a file in the copy of deploy/ansible. All files are executable, because one of them is a script.
func (a *ansibleLab) write(name, content string) {
	a.t.Helper()
	path := filepath.Join(a.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		a.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
		a.t.Fatal(err)
	}
}

func (a *ansibleLab) remove(name string) {
	a.t.Helper()
	if err := os.RemoveAll(filepath.Join(a.dir, name)); err != nil {
		a.t.Fatal(err)
	}
}

// play runs the playbook with its most talkative output, which must contain neither a secret nor a join token.
func (a *ansibleLab) play(args ...string) (string, error) {
	a.t.Helper()
	cmd := exec.Command(a.program, append([]string{"-i", "inventory.yml", "playbook.yml", "--diff", "-vvv"}, args...)...)
	cmd.Dir = a.dir
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_HOME="+filepath.Join(a.dir, "home"), "ANSIBLE_NOCOLOR=1",
		"ANSIBLE_SSH_EXECUTABLE="+filepath.Join(a.dir, "ssh"), "ANSIBLE_SSH_TRANSFER_METHOD=piped",
		"ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", "ANSIBLE_INTERNAL_POLL_INTERVAL=0.02")
	output, err := cmd.CombinedOutput()
	out := string(output)
	keyInBase64 := base64.StdEncoding.EncodeToString([]byte("key rota { algorithm "))
	for _, secret := range []string{peers.DefaultKey().Secret, wrongSecret, keyInBase64, "rota1."} {
		if strings.Contains(out, secret) {
			a.t.Errorf("the output of Ansible contains %q", secret)
		}
	}
	if strings.Contains(out, "[DEPRECATION WARNING]") {
		a.t.Errorf("a later version of Ansible will refuse the role: %s", regexp.MustCompile(`.DEPRECATION.*(\n.*){4}`).FindString(out))
	}
	return strings.Join(ansibleResults.FindAllString(out, -1), "\n"), err
}

// ansibleResults finds the names and results of tasks in the verbose output, the details of failures, and what a
// preview says.
var ansibleResults = regexp.MustCompile(`(?m)^(?:fatal|failed): (?s:.*?)^\}|^(?:TASK|\[?ERROR|changed|added|removed|needs|  [-+~] |    "msg": "\w+ would|\w+ +: ok=).*`)

func (a *ansibleLab) succeed(args ...string) string {
	a.t.Helper()
	out, err := a.play(args...)
	if err != nil {
		a.t.Fatalf("ansible-playbook: %v\n%s", err, out)
	}
	return out
}

func (a *ansibleLab) fail(reason string, args ...string) string {
	a.t.Helper()
	out, err := a.play(args...)
	if err == nil || !strings.Contains(out, reason) {
		a.t.Fatalf("ansible-playbook must fail with %q: %v\n%s", reason, err, out)
	}
	return out
}

// preview runs the playbook with --check, which must show these texts, and leave the machines as they are.
func (a *ansibleLab) preview(shown ...string) {
	a.t.Helper()
	before := a.onAll("machine_state")
	out := a.succeed("--check")
	for _, text := range shown {
		if !strings.Contains(out, text) {
			a.t.Errorf("the preview lacks %q:\n%s", text, out)
		}
	}
	if after := a.onAll("machine_state"); !slices.Equal(after, before) {
		a.t.Errorf("the preview has changed the machines from\n%s\nto\n%s", before, after)
	}
}

// hostsChangedBy returns the hosts that were changed by the tasks whose names begin with task, in their order.
func hostsChangedBy(out, task string) (hosts []string) {
	changed := regexp.MustCompile(`(?m)^changed: \[(?:\w+ -> )?(\w+)`)
	for _, results := range strings.Split(out, "TASK [rota : ") {
		if strings.HasPrefix(results, task) {
			for _, match := range changed.FindAllStringSubmatch(results, -1) {
				hosts = append(hosts, match[1])
			}
		}
	}
	return hosts
}

// onAll runs a command that must succeed on each machine, and returns the outputs.
func (a *ansibleLab) onAll(command string) (outputs []string) {
	a.t.Helper()
	for _, name := range a.hosts {
		outputs = append(outputs, a.m[name].output(a.t, command))
	}
	return outputs
}

func (a *ansibleLab) leader() string {
	a.t.Helper()
	return strings.TrimSpace(a.m["ams"].output(a.t, "rota cluster status -o json | jq -er .leader"))
}

// checkCluster checks that the machines are the voters of one cluster, answer with these addresses, and admit nobody.
func (a *ansibleLab) checkCluster(addresses ...string) {
	a.t.Helper()
	voters := []string{"NODE …", "ams voter yes …", "fra voter yes …", "sto voter yes …", "no problems found"}
	a.m["ams"].do(a.t, step{at: "the members", command: "rota cluster verify", shown: voters})
	a.onAll(`rota cluster tokens -o json | jq -e 'all(.items[]; .state != "open")'`)
	a.checkAnswers(addresses...)
}

func (a *ansibleLab) checkAnswers(addresses ...string) {
	a.t.Helper()
	for _, name := range a.hosts {
		ask := fmt.Sprintf("dig +short @%s.1 www.lb.example.org | sort", networkOf[name])
		a.m["ams"].do(a.t, step{at: "the answer of " + name, command: ask, shown: addresses})
	}
}

func (a *ansibleLab) checkClient() {
	a.t.Helper()
	a.m["ams"].do(a.t, step{at: "the client", command: "stop_client", shown: []string{"4 servers have answered"}})
}

// installLastRelease makes a cluster by hand, as the guide to clusters does.
func (a *ansibleLab) installLastRelease() {
	a.t.Helper()
	a.makePackage("old.deb", "1", peers.Released(a.t, rotavalues.ReleaseWithOldestFormat))
	a.onAll("empty_machine && dpkg --install /mnt/old.deb")
	a.m["ams"].must(a.t, "the first node", `sed '/^include/d; s/^dns:/&\n  listen: 192.0.2.1:53/' /mnt/rota.yaml >/etc/rota/rota.yaml &&
		rota cluster bootstrap --systemd --advertise 192.0.2.1 --uses 2`)
	for _, name := range a.hosts[1:] {
		a.m.copy(a.t, "ams", "rota.join", networkOf[name], "")
		a.m[name].must(a.t, "a further node", "rota cluster join --systemd @rota.join")
	}
}
