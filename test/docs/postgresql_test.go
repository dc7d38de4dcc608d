package docs_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const (
	postgreSQLGuide = "docs/guides/postgresql.md"
	fraDatabase     = "198.51.100.10"
	stoDatabase     = "203.0.113.10"

	// The sections of the guide between which a reader chooses.
	withBIND          = "with-bind"
	withOwnNameServer = "with-rotas-own-name-server"
)

var nodesAgree = step{at: "the nodes agree", command: "rota cluster verify", shown: []string{"…", "no problems found"}}

// The whole name of the file must reach the operator.
var oldPrimaryIsStale = step{
	at:      "the old primary is stale",
	command: "rota explain db.example.org",
	shown:   []string{"…", "…a stale primary: …/var/lib/rota/postgresql-seen-" + stoDatabase + "…", "…"},
}

// A client that writes through a resolver never returns to the old primary, if the operator follows the guide.
// The machine ams routes between the sites, and runs BIND, Unbound and the client.
func TestPostgreSQLAtTwoSites(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	for _, dns := range []string{withBIND, withOwnNameServer} {
		t.Run(dns, func(t *testing.T) {
			testhelp.Parallel(t)
			m := bootDatabases(t)
			ams, fra, sto := m["ams"], m["fra"], m["sto"]
			follow := func(section string) { m.follow(t, postgreSQLGuide+"#"+section) }

			follow("check-which-server-is-the-primary")
			follow(dns)
			follow("start-both-nodes")
			for _, node := range []*session{fra, sto} {
				node.do(t, step{
					at:      "the unit lets the check write its files",
					command: "head -qn 1 /var/lib/rota/postgresql-seen-*",
					shown:   []string{"… primary 1 …", "… replica 1 …"},
				})
			}
			ams.must(t, "the client", "touch /run/acknowledged; write_rows >/run/client.log 2>&1 & disown")
			ams.must(t, "rows at the primary", "await_rows 10 "+fraDatabase)

			ams.must(t, "the line of the main site", "ip rule add priority 1 from 198.51.100.0/24 blackhole")
			fra.must(t, "the power cut", "lose_power")
			sto.do(t, step{at: "the leader is lost", command: "rota status", shown: []string{"…", "…decides alone…", "…"}})
			alarm := "rota status -o json | grep -om1 'waits for its promotion'"
			sto.do(t, step{at: "the alarm", command: alarm, shown: []string{"waits for its promotion"}})
			follow("when-the-main-site-is-lost")
			ams.must(t, "one TTL", "sleep 5")
			ams.must(t, "rows at the new primary", "await_rows 10 "+stoDatabase)
			beforeReturn := len(acknowledged(t, ams))

			// The hardest return: the client reaches the old primary and its node, but the sites do not reach each other.
			ams.must(t, "no link", "ip rule add priority 2 from 198.51.100.0/24 to 203.0.113.0/24 blackhole")
			ams.must(t, "the line returns", "ip rule del priority 1")
			fra.must(t, "the power returns", "boot")
			isPrimary := `"$psql" -XAtc '' 'host=` + fraDatabase + ` user=postgres target_session_attrs=primary'`
			ams.must(t, "the client could write to the old primary", isPrimary)
			ams.must(t, "rows while the sites are apart", "await_rows 100 "+stoDatabase)

			ams.must(t, "the link returns", "ip rule del priority 2")
			fra.do(t, nodesAgree)
			sto.do(t, oldPrimaryIsStale)
			ams.must(t, "rows until no node decides alone", "await_rows 250 "+stoDatabase)
			sto.must(t, "a restart of the new primary", `systemctl stop "$database" && sleep 15 && systemctl start "$database"`)
			ams.must(t, "rows after that restart", "await_rows 30 "+stoDatabase)

			if dns == withOwnNameServer {
				startAlone(t, m)
			} else {
				moveBackTooEarly(t, m)
			}

			sinceReturn := acknowledged(t, ams)[beforeReturn:]
			for _, r := range sinceReturn {
				if r.server != stoDatabase {
					t.Fatalf("the row %s was written to the old primary after its return", r.number)
				}
			}

			follow("when-the-main-site-returns")
			if out := rebuild(t, sto); !strings.Contains(out, "WRONG SERVER") {
				t.Errorf("on the primary, the commands for a replica have printed %q", out)
			}
			ams.must(t, "rows after that mistake", "await_rows 10 "+stoDatabase)
			follow("move-back-to-the-main-site")
			ams.must(t, "rows at the main site", "await_rows 10 "+fraDatabase)
			rebuild(t, sto)
			sto.do(t, step{at: "the new replica", command: "sql 'SELECT status FROM pg_stat_wal_receiver'", shown: []string{"streaming"}})

			sinceReturn = acknowledged(t, ams)[beforeReturn:]
			stored := strings.Fields(fra.output(t, "sql 'SELECT n FROM rows'"))
			for _, r := range sinceReturn {
				if !slices.Contains(stored, r.number) {
					t.Errorf("%s has confirmed the row %s, which the last primary lacks", r.server, r.number)
				}
			}
		})
	}
}

// rebuild pastes the commands that make a server a replica, and returns their output.
func rebuild(t *testing.T, server *session) string {
	t.Helper()
	var commands []string
	for line := range strings.SplitSeq(blocksOf(t, postgreSQLGuide+"#when-the-main-site-returns")[1].text, "\n") {
		if prompt := machinePrompt.FindStringSubmatch(line); prompt != nil {
			commands = append(commands, prompt[2])
		}
	}
	return server.output(t, strings.Join(commands, "; "))
}

// moveBackTooEarly pastes the way back although fra was never rebuilt, and then repairs that as the guide says.
func moveBackTooEarly(t *testing.T, m machines) {
	t.Helper()
	ams, fra, sto := m["ams"], m["fra"], m["sto"]
	var printed string
	for line := range strings.SplitSeq(blocksOf(t, postgreSQLGuide+"#move-back-to-the-main-site")[0].text, "\n") {
		if prompt := machinePrompt.FindStringSubmatch(line); prompt != nil {
			out, _ := m[prompt[1]].run(t, prompt[2])
			printed += out + "\n"
		}
	}
	if !strings.Contains(printed, "recovery is not in progress") || !strings.HasSuffix(strings.TrimSpace(printed), stoDatabase) {
		t.Fatalf("the promotion must fail, and the name must stay on sto, but the commands have printed:\n%s", printed)
	}
	if out, status := fra.run(t, "rota failback db.example.org"); status == "0" {
		t.Fatalf("rota accepts a failback to the stale primary: %s", out)
	}

	fra.must(t, "the stale primary stops", `systemctl stop "$database"`)
	sto.must(t, "the standby starts", `systemctl start "$database"`)
	sto.do(t, step{at: "it starts as a replica", command: "sql 'SELECT pg_is_in_recovery()'", shown: []string{"t"}})
	m.follow(t, postgreSQLGuide+"#when-the-main-site-is-lost")
	ams.must(t, "rows after the repair", "await_rows 10 "+stoDatabase)
}

// startAlone restarts the node of the new primary while the main site is down again, and then brings that site back.
func startAlone(t *testing.T, m machines) {
	t.Helper()
	ams, fra, sto := m["ams"], m["fra"], m["sto"]
	commands := blocksOf(t, postgreSQLGuide+"#if-a-node-starts-alone")
	fra.must(t, "a second power cut", "lose_power")
	sto.must(t, "a start alone", "systemctl restart rota")
	sto.do(t, step{at: "no guess", command: "dig @" + stoDatabase + " db.example.org | grep -o SERVFAIL", shown: []string{"SERVFAIL"}})
	m.do(t, commands[0])
	fra.must(t, "the power returns again", "boot")
	fra.do(t, nodesAgree)
	m.do(t, commands[1])
	ams.must(t, "rows after the end of the drain", "await_rows 50 "+stoDatabase)
}

// bootDatabases returns the machines as the guide expects them: with a primary on fra, and its replica on sto.
func bootDatabases(t *testing.T) machines {
	t.Helper()
	peers.Program(t, "pg_createcluster", "postgresql")
	peers.Program(t, "unbound", "unbound")
	dir := t.TempDir()
	runInRoot(t, "cp", "-t", dir, "test/docs/postgresql.sh", postgreSQLCheck)
	m := bootMachinesWith(t, dir, "", "fra", "sto")
	for _, machine := range m {
		machine.must(t, "the functions", ". /mnt/postgresql.sh && use_resolver && install_check")
	}
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := m["fra"].run(t, "rota explain db.example.org; journalctl --unit rota --lines 40")
			t.Logf("the node on fra says:\n%s", out)
		}
	})
	m["ams"].must(t, "the resolver", "systemctl stop rota && start_resolver")
	m["fra"].must(t, "the primary", "install_database "+fraDatabase+" && start_primary")
	m["sto"].must(t, "the replica", "install_database "+stoDatabase+" && start_replica "+fraDatabase)
	return m
}

// confirmedRow is a row that a server has confirmed to the client.
type confirmedRow struct{ number, server string }

// acknowledged returns the rows that the client has written so far, in their order.
func acknowledged(t *testing.T, client *session) (rows []confirmedRow) {
	t.Helper()
	for line := range strings.Lines(client.output(t, "cat /run/acknowledged")) {
		number, server, _ := strings.Cut(strings.TrimSpace(line), " ")
		rows = append(rows, confirmedRow{number, server})
	}
	return rows
}
