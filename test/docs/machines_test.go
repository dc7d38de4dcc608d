package docs_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// machines are booted systems by their host names. ams is the machine of the first steps, and routes between the others.
type machines map[string]*session

var networkOf = map[string]string{
	"ams": "192.0.2", "fra": "198.51.100", "sto": "203.0.113",
	"web1": "198.51.100", "web2": "203.0.113", // in place of fra and sto
}

// bootMachines boots ams, follows a page of first steps there, and connects further machines on which rota is only installed.
func bootMachines(t *testing.T, firstSteps string, others ...string) machines {
	t.Helper()
	return bootMachinesWith(t, t.TempDir(), firstSteps, others...)
}

// bootMachinesWith is bootMachines with a folder that all machines see as /mnt. If firstSteps is empty, no page is followed.
func bootMachinesWith(t *testing.T, dir, firstSteps string, others ...string) machines {
	t.Helper()
	peers.Program(t, "systemctl", "systemd")
	peers.Program(t, "named", "bind9")
	testhelp.Root(t, "booting systemd needs root")
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	shipped := exec.Command("cp", "-t", dir, path, "config/rota.service", "deploy/linux/rota.yaml", "test/docs/start.sh", "test/docs/newmachine.sh")
	shipped.Dir = root
	if out, err := shipped.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	m := machines{}
	boot := func(name, script string) (pid string) {
		s := startShell(t, exec.Command(root+"/scripts/boot", dir, "bash", "--noprofile", "--norc"))
		m[name] = s
		s.must(t, name, "hostname "+name+" && . ./"+script)
		return childOf(t, strconv.Itoa(s.shell.Process.Pid), "nsenter") // it is in the network of the machine
	}
	router := boot("ams", "start.sh")
	m["ams"].must(t, "the name of the node", "systemctl stop rota && hostname ams && install_rota") // start.sh sets another one
	if firstSteps != "" {
		m["ams"].follow(t, firstSteps)
	}
	// The kernel's settings are read-only inside.
	if out, err := exec.Command("nsenter", "--net", "--target", router, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, name := range others {
		pid, network := boot(name, "newmachine.sh"), networkOf[name]
		if out, err := exec.Command("nsenter", "--net", "--target", router, "ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", pid).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		m["ams"].must(t, "the line", fmt.Sprintf("ip link set %s up && ip route add %s.0/24 dev %[1]s src 192.0.2.1", name, network))
		m[name].must(t, "the line", fmt.Sprintf(`ip link set eth0 up && ip address add %s.1/32 dev eth0 && ip address add %[1]s.10/32 dev eth0 &&
			ip route add default via 192.0.2.1 dev eth0 onlink src %[1]s.1 &&
			echo "pid /run/web.pid; events {} http { server { listen %[1]s.10:80; return 200; } }" >/run/web.conf && nginx -c /run/web.conf`, network))
	}
	m["ams"].must(t, "a resolver for all", `sed -i 's/^options {/& allow-recursion { any; };/' /etc/bind/named.conf.options && rndc reconfig`)
	return m
}

// childOf returns the id of a process's child that runs a program.
func childOf(t *testing.T, pid, program string) string {
	t.Helper()
	out, err := exec.Command("pgrep", "-P", pid, "-x", program).Output()
	if err != nil {
		t.Fatalf("the process %s has not started %s: %v", pid, program, err)
	}
	return strings.TrimSpace(string(out))
}

var (
	machinePrompt = regexp.MustCompile(`^(ams|fra|sto|web1|web2)# (.*)`)
	fileOnMachine = regexp.MustCompile(`^# (added to )?(/\S+) on (ams|fra|sto)\n`)
	copyCommand   = regexp.MustCompile(`^scp (\S+) ([0-9.]+)\.10?:(\S*)$`)
)

// follow runs the blocks of a page or section whose prompts name a machine, and writes those whose first line names a file on one.
func (m machines) follow(t *testing.T, page string) {
	t.Helper()
	for _, b := range blocksOf(t, page) {
		machine, file := "ams", b.file
		if on := fileOnMachine.FindStringSubmatch(b.text); on != nil {
			file, machine = on[2], on[3]
			if on[1] != "" {
				file = ">>" + file
			}
		}
		switch {
		case file != "":
			m[machine].must(t, b.at(), fmt.Sprintf("save '%s' <<'END OF FILE'\n%sEND OF FILE", file, b.text))
		case machinePrompt.MatchString(b.text):
			m.do(t, b)
		}
	}
}

// do is session.do for each command of a block, on its machine.
func (m machines) do(t *testing.T, b block) {
	t.Helper()
	var on []string
	lines := strings.Split(strings.TrimSpace(b.text), "\n")
	for i, line := range lines {
		if p := machinePrompt.FindStringSubmatch(line); p != nil {
			on, lines[i] = append(on, p[1]), "$ "+p[2]
		}
	}
	b.text = strings.Join(lines, "\n")
	for i, st := range steps(b) {
		if c := copyCommand.FindStringSubmatch(st.command); c != nil {
			m.copy(t, on[i], c[1], c[2], c[3])
			continue
		}
		m[on[i]].do(t, st)
	}
}

// copy acts like scp: a new file gets the mode of the source, and an existing one keeps its own.
func (m machines) copy(t *testing.T, from, file, network, dir string) {
	t.Helper()
	out, status := m[from].run(t, fmt.Sprintf("stat -c %%a %s && base64 -w 0 %[1]s", file))
	mode, content, _ := strings.Cut(out, "\n")
	for name := range m {
		if networkOf[name] == network && status == "0" {
			m[name].must(t, "scp", fmt.Sprintf("(umask $(printf %%o $((0777 & ~0%s))); base64 -d <<<%s >%s)", mode, content, filepath.Join(dir, filepath.Base(file))))
			return
		}
	}
	t.Fatalf("cannot copy %s to the network %s: %s", file, network, out)
}

// The guides about clusters work as they are written, from the state that the first steps leave. A mistake on the way damages nothing.
func TestSeveralMachines(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	t.Run("two-sites.md", func(t *testing.T) {
		testhelp.Parallel(t)
		m := bootMachines(t, "docs/start/own-name-server.md", "fra")
		m.follow(t, "docs/guides/two-sites.md")
	})
	t.Run("cluster.md", func(t *testing.T) {
		testhelp.Parallel(t)
		m := bootMachines(t, "docs/start/your-name-server.md", "fra", "sto")
		m.follow(t, "docs/guides/cluster.md")
	})
	t.Run("mistakes", func(t *testing.T) {
		testhelp.Parallel(t)
		m := bootMachines(t, "docs/start/own-name-server.md", "fra")
		m.follow(t, "test/docs/machines/mistakes.md")
	})
	t.Run("secrets", func(t *testing.T) {
		testhelp.Parallel(t)
		m := bootMachines(t, "docs/start/own-name-server.md", "fra")
		m.follow(t, "test/docs/machines/secrets.md")
	})
}
