package docs_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// What TestAnsible adds to the example's rota.yaml: a name in BIND, which needs a secret.
const serviceInBIND = `  www.example.org:
    endpoints: [192.0.2.10, 192.0.2.11]
    check: http://{}/
    publish: bind
publish:
  bind: {type: rfc2136, servers: [192.0.2.53], key: rota}
keys: {rota: {file: bind.key}}
`

const mainProcess = "systemctl show -p MainPID rota"

// ansibleCases share their machines, because an installation takes longer than most cases.
var ansibleCases = []struct {
	name string
	run  func(*ansibleLab)
}{
	{"preview", (*ansibleLab).tryPreview},
	{"invalid", (*ansibleLab).tryInvalidFiles},
	{"edits", (*ansibleLab).tryEdits},
	{"includes", (*ansibleLab).tryIncludes},
	{"wrong_key", (*ansibleLab).tryWrongKey},
	{"refusing_zone", (*ansibleLab).tryRefusingZone},
	{"replaced_leader", (*ansibleLab).tryReplacedLeader},
	{"lost_majority", (*ansibleLab).tryLostMajority},
	{"upgrade", (*ansibleLab).tryUpgrade},
	{"failed_restart", (*ansibleLab).tryFailedRestart},
}

// The example of deploy/ansible manages a cluster through its life. Each case also runs alone:
//
//	go test -run TestAnsible/debian/wrong_key ./test/docs
func TestAnsible(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	withEachAnsible(t, func(t *testing.T, program string) {
		a := newAnsibleLab(t, program, "ams", "fra", "sto")
		for _, c := range ansibleCases {
			passed := t.Run(c.name, func(t *testing.T) {
				a.t = t
				c.run(a)
			})
			if !passed {
				return
			}
		}
	})
}

func withEachAnsible(t *testing.T, test func(t *testing.T, program string)) {
	t.Run("debian", func(t *testing.T) { test(t, peers.Program(t, "ansible-playbook", "ansible-core")) })
	t.Run("newest", func(t *testing.T) { test(t, newestAnsible(t, "ansible-playbook")) })
}

// exampleConfig returns the example's rota.yaml with serviceInBIND.
func (a *ansibleLab) exampleConfig() string {
	return read(a.t, "deploy/ansible/rota.yaml") + serviceInBIND
}

// editedConfig lacks one address of www.lb.example.org.
func (a *ansibleLab) editedConfig() string {
	return strings.Replace(a.exampleConfig(), "[192.0.2.10, 192.0.2.11]", "[192.0.2.10]", 1)
}

// useExample installs the cluster, unless an earlier case has left it running. It resets rota.yaml for the next run.
func (a *ansibleLab) useExample() {
	a.t.Helper()
	a.write("rota.yaml", a.exampleConfig())
	if _, status := a.m["ams"].run(a.t, "rota cluster verify"); status == "0" {
		return
	}
	a.succeed()
	a.checkCluster("192.0.2.10", "192.0.2.11")
	a.m["ams"].do(a.t, step{at: "the secret works", command: "dig +short _rota.example.org TXT", shown: []string{"…owner=…"}})
}

func (a *ansibleLab) tryPreview() {
	a.write("rota.yaml", a.exampleConfig())
	a.preview("ams would be installed", "sto would be installed. Its files were not validated")
	a.useExample()
	if out := a.succeed(); regexp.MustCompile(`changed=[1-9]`).MatchString(out) {
		a.t.Errorf("the second run has changed something:\n%s", out)
	}

	a.write("rota.yaml", a.editedConfig())
	a.write("host_vars/sto.yml", fmt.Sprintf(`rota_secrets: {bind.key: 'key rota { algorithm hmac-sha256; secret %q; };'}`, wrongSecret))
	a.preview("changed service www.lb.example.org", "changed file bind.key", "ams would not be restarted", "sto would be restarted")
	a.remove("host_vars")

	a.write("rota.yaml", a.exampleConfig()+"log: {level: warn}\n")
	a.preview("needs a restart: log.level", "ams would be restarted")
}

func (a *ansibleLab) tryInvalidFiles() {
	a.useExample()
	const files = "grep -r '' /etc/rota | sha256sum"
	before := a.onAll(files)
	a.write("rota.yaml", a.editedConfig())
	for reason, variables := range map[string]string{
		"bind.key has no TSIG key":       "rota_secrets: {bind.key: nonsense}",
		"supports neither node.data_dir": "rota_node: {node: {data_dir: /srv/rota}}",
		"lisen":                          "rota_node: {dns: {lisen: ':53'}}",
	} {
		a.write("host_vars/sto.yml", variables)
		a.fail(reason)
	}
	a.remove("host_vars")
	if !slices.Equal(a.onAll(files), before) {
		a.t.Error("files were installed although they are invalid on one machine")
	}
}

func (a *ansibleLab) tryEdits() {
	a.useExample()
	a.m["ams"].must(a.t, "the client", "start_client")
	processes := a.onAll(mainProcess)
	a.write("rota.yaml", a.editedConfig())
	if out := a.succeed(); len(hostsChangedBy(out, "Put the file in force")) > 0 {
		a.t.Errorf("an ordinary edit was forced:\n%s", out)
	}
	a.checkCluster("192.0.2.10")
	if now := a.onAll(mainProcess); !slices.Equal(now, processes) {
		a.t.Errorf("rota was restarted without a need: %q, then %q", processes, now)
	}

	a.t.Log("an edit that needs a restart, together with a changed secret")
	a.write("rota.yaml", a.exampleConfig()+"log: {level: warn}\n")
	a.write("group_vars/rota.yml", `rota_secrets: {bind.key: "{{ lookup('file', 'bind.key', rstrip=false) }}"}`)
	if out := a.succeed(); len(hostsChangedBy(out, "Restart rota on")) != len(a.hosts) {
		a.t.Errorf("not all nodes were restarted:\n%s", out)
	}
	a.onAll("cmp /mnt/bind.key /etc/rota/bind.key && test ! -e /run/rota-ansible")
	a.checkClient()
	a.write("rota.yaml", a.exampleConfig())
	a.succeed()
}

func (a *ansibleLab) tryIncludes() {
	a.useExample()
	config := strings.Replace(a.exampleConfig(), "include: node.yaml", "include: [node.yaml, customers/*.yaml]", 1)
	a.write("rota.yaml", config)
	a.write("customers/shop.yaml", "include: shop/more.yaml")
	a.write("customers/shop/more.yaml", "services: {shop.lb.example.org: {endpoints: [192.0.2.11], check: 'http://{}/'}}")

	a.t.Log("sto has its own version of a file, and the folder on fra is a link")
	a.m["sto"].must(a.t, "the file", "mkdir /etc/rota/customers && echo '{}' >/etc/rota/customers/shop.yaml")
	a.m["fra"].must(a.t, "the link", "mkdir /etc/customers && ln -s /etc/customers /etc/rota/customers")
	a.fail("has not installed /etc/rota/customers/shop.yaml")
	a.m["fra"].must(a.t, "the validation has left nothing", `test -z "$(find /etc/customers /run/rota-trial-* -type f 2>/dev/null)"`)
	a.m["sto"].must(a.t, "the file is unchanged", "grep -qx '{}' /etc/rota/customers/shop.yaml && rm /etc/rota/customers/shop.yaml")

	a.succeed()
	const ask = "dig +short @203.0.113.1 shop.lb.example.org"
	a.m["ams"].do(a.t, step{at: "the included service", command: ask, shown: []string{"192.0.2.11"}})

	a.t.Log("git removes the folder together with its last file")
	a.onAll("echo '{}' >/etc/rota/customers/by-hand.yaml")
	a.remove("customers")
	a.succeed()
	a.onAll("test $(find /etc/rota/customers/ -type f) = /etc/rota/customers/by-hand.yaml")
	a.m["ams"].do(a.t, step{at: "the removed service", command: "dig @203.0.113.1 shop.lb.example.org | grep -o NXDOMAIN", shown: []string{"NXDOMAIN"}})
}

func (a *ansibleLab) tryWrongKey() {
	a.useExample()
	const key = "sha256sum /etc/rota/bind.key"
	keys := a.onAll(key)
	a.writeKey(wrongSecret)
	for _, stateOfSto := range []string{"stop", "start"} {
		a.m["sto"].must(a.t, "a stopped member must also keep its key", "systemctl "+stateOfSto+" rota")
		out := a.fail("has the previous bind.key again")
		if restarted := hostsChangedBy(out, "Restart rota on"); len(restarted) != 1 {
			a.t.Errorf("the wrong key has reached %q:\n%s", restarted, out)
		}
		if !slices.Equal(a.onAll(key), keys) {
			a.t.Error("a machine has kept the wrong key for its next boot")
		}
		a.checkCluster("192.0.2.10", "192.0.2.11") // this includes that all nodes can write
	}
	a.writeKey(peers.DefaultKey().Secret)
}

func (a *ansibleLab) tryRefusingZone() {
	a.useExample()
	a.m["ams"].must(a.t, "the zone", "add_zone_without_updates")
	const service = "services:\n  www.example.net: {endpoints: [192.0.2.10], check: 'http://{}/', publish: bind}\n"
	config := strings.Replace(a.exampleConfig(), "services:\n", service, 1)
	a.write("rota.yaml", config)
	namesZone := regexp.MustCompile(`The cluster has new problems.*example\.net`)
	if out := a.fail("The cluster has new problems"); !namesZone.MatchString(out) {
		a.t.Errorf("the failure does not name the zone:\n%s", out)
	}

	a.t.Log("the old problem stops no restart, even if it appears on a node that was down")
	follower := a.hosts[slices.IndexFunc(a.hosts, func(name string) bool { return name != a.leader() })]
	a.m[follower].must(a.t, "the stopped node", "systemctl stop rota")
	a.write("rota.yaml", config+"log: {level: warn}\n")
	if out := a.succeed(); len(hostsChangedBy(out, "Restart rota on")) != len(a.hosts)-1 {
		a.t.Errorf("not all running nodes were restarted:\n%s", out)
	}

	a.t.Log("the old problem does not hide a wrong key")
	a.writeKey(wrongSecret)
	if out := a.fail("has the previous bind.key again"); len(hostsChangedBy(out, "Restart rota on")) != 1 {
		a.t.Errorf("the wrong key has passed the first node:\n%s", out)
	}
	a.writeKey(peers.DefaultKey().Secret)
	a.write("rota.yaml", a.exampleConfig())
	a.succeed()
	a.checkCluster("192.0.2.10", "192.0.2.11")
}

// The replaced leader has an edit by hand that is in force.
func (a *ansibleLab) tryReplacedLeader() {
	a.useExample()
	leader := a.leader()
	a.m[leader].must(a.t, "the edit", `sed -i '0,/192.0.2.10, /s///' /etc/rota/rota.yaml && rota reload`)
	a.checkAnswers("192.0.2.11")
	a.m[leader].must(a.t, "the new machine", "empty_machine")
	a.succeed()
	a.checkCluster("192.0.2.10", "192.0.2.11")
}

func (a *ansibleLab) tryLostMajority() {
	a.useExample()
	a.m["ams"].must(a.t, "the new machine", "empty_machine")
	a.m["fra"].must(a.t, "the new machine", "empty_machine")

	a.t.Log("the only host with the cluster's data is unreachable")
	a.write("unreachable-203.0.113.1", "")
	a.fail("UNREACHABLE")
	a.fail("has not seen sto", "--limit", "ams,fra")
	a.m["ams"].must(a.t, "no second cluster", "test ! -e /var/lib/rota")
	a.remove("unreachable-203.0.113.1")

	a.fail("rota cluster recover")
	a.m["ams"].must(a.t, "no second cluster", "test ! -e /var/lib/rota/link")
	a.onAll("empty_machine")
}

// The cluster of the last release was made by hand.
func (a *ansibleLab) tryUpgrade() {
	a.write("rota.yaml", read(a.t, "deploy/ansible/rota.yaml"))
	a.installLastRelease()
	a.preview("ams would be upgraded")
	leader := a.leader()
	a.m["ams"].must(a.t, "the client", "start_client")
	out := a.succeed()
	if order := hostsChangedBy(out, "Upgrade the package"); len(order) != len(a.hosts) || order[2] != leader {
		a.t.Errorf("the nodes were upgraded in the order %q, and %s was the leader:\n%s", order, leader, out)
	}
	a.onAll("cmp /usr/bin/rota /mnt/rota && cmp /proc/$(systemctl show -P MainPID rota)/exe /mnt/rota")
	a.checkCluster("192.0.2.10", "192.0.2.11")
	a.checkClient()
}

// The edit fails at the first restart, because its port is in use. It also gives the key a new file name.
func (a *ansibleLab) tryFailedRestart() {
	a.useExample()
	leader := a.leader()
	leadersProcess := a.m[leader].output(a.t, mainProcess)
	config := strings.Replace(a.exampleConfig(), "bind.key", "new.key", 1)
	a.write("rota.yaml", config+`api: {listen: "127.0.0.1:3648"}`+"\n")
	a.write("group_vars/rota.yml", `rota_secrets: {new.key: "{{ lookup('file', 'bind.key') }}"}`)
	a.fail("has new problems after the restart")
	a.onAll("test -s /etc/rota/bind.key && grep -q bind.key /etc/rota/.ansible.json")
	if a.m[leader].output(a.t, mainProcess) != leadersProcess {
		a.t.Error("the role has gone on to restart the leader")
	}
}

// inventoryOfAms returns the example's inventory without its other hosts.
func inventoryOfAms(t *testing.T) string {
	return regexp.MustCompile(`(?m)^    (fra|sto):.*\n`).ReplaceAllString(read(t, "deploy/ansible/inventory.yml"), "")
}

// One machine is enough for the forms of addresses and secrets, and for the units of rota-drain@.
func TestAnsibleOnOneMachine(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	withEachAnsible(t, func(t *testing.T, program string) {
		a := newAnsibleLab(t, program, "ams")
		ams := a.m["ams"]
		inventory := inventoryOfAms(t)
		useAddress := func(address string) {
			a.write("inventory.yml", strings.Replace(inventory, "192.0.2.1", fmt.Sprintf("%q", address), 1))
			a.write("ssh", strings.Replace(enterMachine, "pid-$address", "pid-192.0.2.1", 1))
		}

		ams.must(t, "a free port 53", `sed -i 's/^options {/& listen-on-v6 { none; };/' /etc/bind/named.conf.options && rndc reconfig`)
		ams.must(t, "the address", "ip address add 2001:db8::1/128 dev lo nodad")
		useAddress("2001:db8::1")

		t.Log("a single node, whose services the role must not replace")
		ams.must(t, "the single node", `dpkg --install /mnt/rota.deb && sed /^include/d /mnt/rota.yaml >/etc/rota/rota.yaml`)
		a.fail("rota cluster bootstrap --systemd")
		a.onAll("empty_machine")

		t.Log("an IPv6 address")
		a.write("rota.yaml", read(t, "deploy/ansible/rota.yaml"))
		a.write("google.json", `{"type": "service_account", "private_key": "a\nb"}`)
		a.write("odd.token", " {a} 'ä' {{ b }}\r\n\n")
		a.write("group_vars/rota.yml", `
rota_drain: [192.0.2.10, "label:host=web1"]
rota_secrets:
  google.json: "{{ lookup('file', 'google.json') }}"
  odd.token: "{{ lookup('file', 'odd.token', rstrip=false) }}"`)
		a.succeed()
		const drains = `systemctl list-units --plain --no-legend 'rota-drain@*' | cut -d ' ' -f 1`
		ams.do(t, step{at: "the answer", command: "dig +short @2001:db8::1 www.lb.example.org | sort", shown: []string{"192.0.2.10", "192.0.2.11"}})
		ams.do(t, step{at: "the units", command: drains, shown: []string{"rota-drain@192.0.2.10.service", `rota-drain@label:host\x3dweb1.service`}})
		ams.must(t, "the secrets", "cmp /mnt/odd.token /etc/rota/odd.token && cmp <(jq -S . /mnt/google.json) <(jq -S . /etc/rota/google.json)")

		t.Log("a host name that /etc/hosts maps to a loopback address, and fewer secrets and units")
		ams.must(t, "the name", `zone <<<'ams AAAA 2001:db8::1
ams A 192.0.2.1' && echo 127.0.1.1 ams.example.org >>/etc/hosts`)
		useAddress("ams.example.org")
		ams.must(t, "a join by hand", `printf '[Service]\nLoadCredential=odd.token:/etc/rota/odd.token\n' \
			>/etc/systemd/system/rota.service.d/join.conf && systemctl daemon-reload`)
		a.write("group_vars/rota.yml", "rota_drain: [192.0.2.10]")
		a.succeed()
		a.checkAnswers("192.0.2.10", "192.0.2.11")
		ams.must(t, "the removal", `! { ls /etc/rota /etc/systemd/system/*.wants; cat /etc/rota/.ansible.json; } |
			grep -e google -e odd -e web1`)
		ams.must(t, "the next start", "systemctl restart rota")
		ams.must(t, "the remaining unit", "systemctl is-enabled rota-drain@192.0.2.10")

		t.Log("an endpoint on this machine without a unit")
		ams.must(t, "the address", "ip address add 192.0.2.11/32 dev lo && systemctl restart rota-drain@192.0.2.10")
		ams.must(t, "the warning", `timeout 120 sh -c 'until systemctl show -P StatusText rota-drain@192.0.2.10 |
			grep "WARNING: no enabled instance of this unit drains www.lb.example.org/192.0.2.11 on"; do sleep 0.2; done'`)
	})
}

// A preview on one machine runs the survey, the lookup of the files and their validation.
func TestAnsibleShortPreview(t *testing.T) {
	testhelp.Long(t)
	testhelp.Parallel(t)
	a := newAnsibleLab(t, peers.Program(t, "ansible-playbook", "ansible-core"), "ams")
	a.write("inventory.yml", inventoryOfAms(t))
	a.write("rota.yaml", a.exampleConfig())
	a.onAll("dpkg --install /mnt/rota.deb")
	a.preview("added service www.example.org", "ams would be installed")
}

func TestAnsibleLint(t *testing.T) {
	testhelp.Full(t)
	program := newestAnsible(t, "ansible-lint")
	dir := t.TempDir() // ansible-lint writes into the project
	runInRoot(t, "cp", "-r", "deploy/ansible/.", dir)
	lint := exec.Command(program, "--offline", "--strict", "--nocolor")
	lint.Dir = dir
	lint.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"))
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("ansible-lint: %v\n%s", err, out)
	}
}
