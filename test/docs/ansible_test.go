package docs_test

import (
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

var ansibleHosts = []string{"ams", "fra", "sto"}

// What TestAnsible adds to the example's rota.yaml: a name in BIND, which needs a secret.
const serviceInBIND = `  www.example.org:
    endpoints: [192.0.2.10, 192.0.2.11]
    check: http://{}/
    publish: rfc2136://192.0.2.53/example.org?key=file:bind.key
`

// The example of deploy/ansible manages a cluster through its life. Each situation begins where the last one has ended.
func TestAnsible(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	a := newAnsibleLab(t)
	config := read(t, "deploy/ansible/rota.yaml") + serviceInBIND
	edited := strings.Replace(config, "[192.0.2.10, 192.0.2.11]", "[192.0.2.10]", 1)

	t.Log("the installation")
	a.m["ams"].must(t, "the client", "start_client")
	a.write("rota.yaml", config)
	a.succeed()
	a.checkCluster("192.0.2.10", "192.0.2.11")
	a.m["ams"].do(t, step{at: "the secret works", command: "dig +short _rota.example.org TXT", shown: []string{"…owner=…"}})

	t.Log("a second run")
	const process = "systemctl show -p MainPID rota"
	processes := a.onAll(process)
	if out := a.succeed(); regexp.MustCompile(`changed=[1-9]`).MatchString(out) {
		t.Errorf("the second run has changed something:\n%s", out)
	}

	t.Log("a malformed secret, and another data directory")
	const secret = "sha256sum /etc/rota/bind.key*"
	secrets := a.onAll(secret)
	a.write("host_vars/sto.yml", "rota_secrets: {bind.key: nonsense}")
	a.fail("bind.key")
	if now := a.onAll(secret); !slices.Equal(now, secrets) {
		t.Errorf("the secrets were %q, and are now %q", secrets, now)
	}
	a.write("host_vars/sto.yml", "rota_node: {node: {data_dir: /srv/rota}}")
	a.fail("supports neither node.data_dir")

	t.Log("an edit that is invalid on one machine, and then a valid edit")
	a.write("rota.yaml", edited)
	a.write("host_vars/sto.yml", "rota_node: {dns: {lisen: ':53'}}")
	a.fail("lisen")
	a.onAll("grep -c '192.0.2.11' /etc/rota/rota.yaml | grep -x 2 && ! grep -r lisen /etc/rota")
	a.write("host_vars/sto.yml", "{}")
	if out := a.succeed(); len(hostsChangedBy(out, "Put the file in force")) > 0 {
		t.Errorf("an ordinary edit was forced:\n%s", out)
	}
	a.checkCluster("192.0.2.10")
	if now := a.onAll(process); !slices.Equal(now, processes) {
		t.Errorf("rota was restarted without a need: %q, then %q", processes, now)
	}

	t.Log("an edit that needs a restart")
	a.write("rota.yaml", edited+"log: {level: warn}\n")
	if out := a.succeed(); len(hostsChangedBy(out, "Restart rota on")) != len(ansibleHosts) {
		t.Errorf("not all nodes were restarted:\n%s", out)
	}
	a.checkClient()

	t.Log("a replaced leader, whose edit by hand is in force")
	leader := a.leader()
	a.m[leader].must(t, "the edit", `sed -i 's/\[192.0.2.10\]/[192.0.2.11]/' /etc/rota/rota.yaml && rota reload`)
	a.checkAnswers("192.0.2.11")
	a.m[leader].must(t, "the new machine", "empty_machine")
	a.succeed()
	a.checkCluster("192.0.2.10")

	t.Log("an unreachable host, which alone has the cluster's data")
	a.m["ams"].must(t, "the new machine", "empty_machine")
	a.m["fra"].must(t, "the new machine", "empty_machine")
	a.write("unreachable-203.0.113.1", "")
	a.fail("UNREACHABLE")
	a.fail("has not seen sto", "--limit", "ams,fra")
	a.m["ams"].must(t, "no second cluster", "test ! -e /var/lib/rota")
	if err := os.Remove(filepath.Join(a.dir, "unreachable-203.0.113.1")); err != nil {
		t.Fatal(err)
	}

	t.Log("replaced machines that leave no leader")
	a.fail("rota cluster recover")
	a.m["ams"].must(t, "no second cluster", "test ! -e /var/lib/rota/link")

	t.Log("an upgrade of a cluster of the last release")
	a.write("rota.yaml", read(t, "deploy/ansible/rota.yaml"))
	a.installLastRelease()
	leader = a.leader()
	a.m["ams"].must(t, "the client", "start_client")
	out := a.succeed()
	if order := hostsChangedBy(out, "Upgrade the package"); len(order) != len(ansibleHosts) || order[2] != leader {
		t.Errorf("the nodes were upgraded in the order %q, and %s was the leader:\n%s", order, leader, out)
	}
	a.onAll("cmp /usr/bin/rota /mnt/rota && cmp /proc/$(systemctl show -P MainPID rota)/exe /mnt/rota")
	a.checkCluster("192.0.2.10", "192.0.2.11")
	a.checkClient()

	t.Log("an edit that fails at the first restart, because its port is in use")
	leader = a.leader()
	leadersProcess := a.m[leader].output(t, process)
	a.write("rota.yaml", read(t, "deploy/ansible/rota.yaml")+`api: {listen: "127.0.0.1:3648"}`+"\n")
	a.fail("has new problems after the restart")
	if a.m[leader].output(t, process) != leadersProcess {
		t.Error("the role has gone on to restart the leader")
	}
}

// ansibleLab is a copy of deploy/ansible, and the three empty machines of its inventory. They see the copy as /mnt.
type ansibleLab struct {
	t   *testing.T
	dir string
	m   machines
}

// enterMachine stands in for ssh. Its last two arguments are the address and the command.
const enterMachine = `#!/bin/bash
cd "$(dirname "$0")" && address=${*: -2:1}
[[ ! -e unreachable-$address ]] || { echo "ssh: connect to host $address port 22: No route to host" >&2; exit 255; }
exec nsenter --target "$(<"pid-$address")" --pid --mount --net --uts --ipc --cgroup --root --wdns=/root \
	env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 HOME=/root sh -c "${*: -1}"
`

func newAnsibleLab(t *testing.T) *ansibleLab {
	t.Helper()
	peers.Program(t, "ansible-playbook", "ansible-core")
	old := peers.Released(t, rotavalues.ReleaseWithOldestFormat)
	a := &ansibleLab{t: t, dir: t.TempDir()}
	a.m = bootMachinesWith(t, a.dir, "", "fra", "sto")
	runInRoot(t, "cp", "-r", "-t", a.dir, "deploy/ansible/.", "test/docs/ansible.sh")
	a.makePackage("old.deb", "1", old)
	a.makePackage("rota.deb", "2", filepath.Join(a.dir, "rota"))

	key := peers.DefaultKey()
	a.write("bind.key", fmt.Sprintf("key rota { algorithm %s; secret %q; };\n", key.Algorithm, key.Secret))
	a.write("group_vars/rota.yml", `rota_secrets: {bind.key: "{{ lookup('file', 'bind.key') }}"}`)
	a.write("ssh", enterMachine)
	for name, machine := range a.m {
		a.write("pid-"+networkOf[name]+".1", childOf(t, childOf(t, strconv.Itoa(machine.shell.Process.Pid), "nsenter"), "bash"))
	}
	a.onAll(". /mnt/ansible.sh && empty_machine")
	a.m["ams"].must(t, "the key in BIND", "allow_updates")
	return a
}

// makePackage packs a program with the unit, the configuration and the scripts of the real package. It leaves out the
// documents and the compression, which take time.
func (a *ansibleLab) makePackage(file, version, program string) {
	a.t.Helper()
	const script = `install -D "$1" "$0/usr/bin/rota"
		install -D -m 0644 -t "$0/usr/lib/systemd/system" config/rota.service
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

// play runs the playbook with its most talkative output, which must contain neither a secret nor a join token.
func (a *ansibleLab) play(args ...string) (string, error) {
	a.t.Helper()
	cmd := exec.Command("ansible-playbook", append([]string{"-i", "inventory.yml", "playbook.yml", "--diff", "-vvv"}, args...)...)
	cmd.Dir = a.dir
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_HOME="+filepath.Join(a.dir, "home"), "ANSIBLE_NOCOLOR=1",
		"ANSIBLE_SSH_EXECUTABLE="+filepath.Join(a.dir, "ssh"), "ANSIBLE_SSH_TRANSFER_METHOD=piped",
		"ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", "ANSIBLE_INTERNAL_POLL_INTERVAL=0.02")
	output, err := cmd.CombinedOutput()
	out := string(output)
	for _, secret := range []string{peers.DefaultKey().Secret, "rota1."} {
		if strings.Contains(out, secret) {
			a.t.Errorf("the output of Ansible contains %q", secret)
		}
	}
	return strings.Join(ansibleResults.FindAllString(out, -1), "\n"), err
}

// ansibleResults finds the names and results of tasks in the verbose output, and the details of failures.
var ansibleResults = regexp.MustCompile(`(?m)^(?:fatal|failed): (?s:.*?)^\}|^(?:TASK|ERROR|changed:|\w+ +: ok=).*`)

func (a *ansibleLab) succeed() string {
	a.t.Helper()
	out, err := a.play()
	if err != nil {
		a.t.Fatalf("ansible-playbook: %v\n%s", err, out)
	}
	return out
}

func (a *ansibleLab) fail(reason string, args ...string) {
	a.t.Helper()
	if out, err := a.play(args...); err == nil || !strings.Contains(out, reason) {
		a.t.Fatalf("ansible-playbook must fail with %q: %v\n%s", reason, err, out)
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
	for _, name := range ansibleHosts {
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
	for _, name := range ansibleHosts {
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
	a.onAll("empty_machine && dpkg --install /mnt/old.deb")
	a.m["ams"].must(a.t, "the first node", `sed '/^include/d; s/^dns:/&\n  listen: 192.0.2.1:53/' /mnt/rota.yaml >/etc/rota/rota.yaml &&
		rota cluster bootstrap --systemd --advertise 192.0.2.1 --uses 2`)
	for _, name := range ansibleHosts[1:] {
		a.m.copy(a.t, "ams", "rota.join", networkOf[name], "")
		a.m[name].must(a.t, "a further node", "rota cluster join --systemd @rota.join")
	}
}
