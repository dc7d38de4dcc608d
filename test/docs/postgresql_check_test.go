package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const (
	postgreSQLCheck = "deploy/checks/postgresql"
	fileOf2         = "files/db/postgresql-seen-127.0.0.2"
	upgradeCheck    = "CHECK=$REPOSITORY/" + postgreSQLCheck
)

// The shipped check judges real servers. Each case begins with the primary 1 and its replica 2.
func TestPostgreSQLCheck(t *testing.T) {
	testhelp.Long(t)
	testhelp.Parallel(t)

	t.Run("a stale standby starts while the primary is down", func(t *testing.T) {
		testhelp.Parallel(t)
		db := startPair(t)
		db.failOver(t)
		db.must(t, "the main server as a replica", "rebuild 1 2")
		db.passes(t, "watch 1", "a replica on timeline 2")
		db.must(t, "the failback", "stop 2 && promote 1")
		db.passes(t, "write 1", "a primary on timeline 3")

		db.must(t, "only the standby runs", "stop 1 && later && start 2")
		db.fails(t, "write 1", "…Connection refused", "…")
		const file = "files/db/postgresql-seen-127.0.0.1"
		const stale = "a stale primary: timeline 2, but 127.0.0.1 has 3. To give up that data, delete " + file
		db.fails(t, "write 2", stale)
		db.fails(t, "watch 2", stale)

		db.must(t, "the newer data is given up", "rm "+file)
		db.passes(t, "write 2", "a primary on timeline 2")
	})

	t.Run("a promotion by mistake", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.promoteByMistake(t)

		// The primary has taken rows since the mistake, so a restart must not make it stale.
		db.must(t, "a restart", "stop 1 && later && start 1")
		db.passes(t, "write 1", "a primary on timeline 1")

		db.must(t, "the repair", "stop 2 && rebuild 2 1")
		db.passes(t, "watch 2", "a replica on timeline 1")
		db.passes(t, "write 1", "a primary on timeline 1")

		db.must(t, "a real failover to the same timeline", "stop 1 && promote 2")
		db.passes(t, "write 2", "a primary on timeline 2")
		db.must(t, "the old primary returns", "later && start 1")
		db.fails(t, "write 1", "a stale primary: …")
	})

	t.Run("a full disk", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.failOver(t)
		db.must(t, "no space", "fill_disk")
		db.passes(t, "write 2", "a primary on timeline 2")
		db.fails(t, "watch 2", "cannot write files/db/postgresql-seen-127.0.0.2: …")

		db.must(t, "the old primary returns", "later && start 1")
		db.fails(t, "write 1", "a stale primary: …")

		db.must(t, "space", "rm files/filler")
		db.passes(t, "watch 2", "a primary on timeline 2")
	})

	t.Run("a replica without a primary", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.must(t, "the primary stops", "stop 1")
		db.passes(t, "watch 2", "a replica on timeline 1")

		db.must(t, "the replica misses rows", "stop 2 && start 1 && use_up_wal 1")
		db.passes(t, "write 1", "a primary on timeline 1")
		db.must(t, "only the replica runs", "stop 1 && start 2")
		db.fails(t, "watch 2", "a replica that receives nothing, and lacks … bytes of 127.0.0.1")
	})

	t.Run("a replica whose sender hangs", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		const insert = "sql 1 'INSERT INTO rows VALUES (1)' && check write 1"
		db.must(t, "the hang", "signal_sender 1 STOP && "+insert)
		db.passes(t, "watch 2", "a replica on timeline 1") // The row might still be on its way.
		db.fails(t, "watch 2", "a replica that receives nothing, and lacks … bytes of 127.0.0.1")

		// A replica that moves on passes, even if it never catches up.
		for _, rows := range []string{"1", "2"} {
			db.must(t, "a row arrives", "signal_sender 1 CONT && await_rows 2 "+rows)
			db.must(t, "the next row is late", "signal_sender 1 STOP && "+insert)
			db.passes(t, "watch 2", "a replica on timeline 1")
		}
		db.must(t, "the end of the hang", "signal_sender 1 CONT")
	})

	t.Run("a switchover without a new copy", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.must(t, "the switchover", "touch db1/standby.signal && stop 1 && promote 2")
		db.passes(t, "write 2", "a primary on timeline 2")
		db.must(t, "a start without a source", "start 1")
		db.fails(t, "watch 1", "a replica that does not follow 127.0.0.2. If that server is gone for good, delete …")

		db.must(t, "the source", "follow 1 2 && await_streaming 1")
		// The primary's recorded position is outdated, so only the movement shows that the replica follows.
		db.must(t, "a row arrives", "sql 2 'INSERT INTO rows VALUES (1)' && await_rows 1 1")
		db.passes(t, "watch 1", "a replica on timeline 1")
		db.must(t, "the sender hangs", "signal_sender 2 STOP && sql 2 'INSERT INTO rows VALUES (1)' && check write 2")
		db.must(t, "a probe that may still see movement", "check watch 1 || true")
		db.fails(t, "watch 1", "a replica that does not follow 127.0.0.2. …")

		// While no rows arrive, the replica is exactly at the primary's position. PostgreSQL's own WAL can delay that.
		db.must(t, "the end of the hang", "signal_sender 2 CONT && await_rows 1 2")
		db.must(t, "an idle replica", "for _ in {1..100}; do check write 2 && check watch 1 && check watch 1 && break; done")
		db.passes(t, "watch 1", "a replica on timeline 1")
		db.must(t, "the old timeline", "grep -q ' replica 1 ' files/db/postgresql-seen-127.0.0.1")

		db.must(t, "a checkpoint", "sql 2 CHECKPOINT")
		db.must(t, "a restartpoint", "until check watch 1 | grep 'timeline 2'; do sql 1 CHECKPOINT; sleep 0.1; done")
		db.passes(t, "watch 1", "a replica on timeline 2")
	})

	t.Run("a replica that is ahead on the old timeline", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.must(t, "the replica misses rows", "stop 2 && sql 1 'INSERT INTO rows SELECT generate_series(1, 50000)'")
		db.must(t, "the failover", "stop 1 && start 2 && promote 2")
		db.passes(t, "write 2", "a primary on timeline 2")
		db.must(t, "the old primary as a replica", "touch db1/standby.signal && start 1 && follow 1 2")
		for range 3 {
			db.fails(t, "watch 1", "a replica that does not follow 127.0.0.2. …")
		}
	})

	for name, before := range map[string]string{
		"the test of a backup":                            "true",
		"the test of a backup on a new machine":           "rm " + fileOf2,
		"the test of a backup after another database ran": "printf '%s\\n' '1 primary 2 0 1' 1 >" + fileOf2,
	} {
		t.Run(name, func(t *testing.T) {
			testhelp.Full(t)
			testhelp.Parallel(t)
			db := startPair(t)
			db.must(t, "the replica stops", "stop 2 && "+before)
			db.must(t, "the primary restarts", "stop 1 && later && start 1")
			db.must(t, "the recovery", "later && recover 2")
			db.passes(t, "write 2", "a primary on timeline 2")
			db.passes(t, "write 1", "a primary on timeline 1")
		})
	}

	t.Run("the new primary restarts after the old primary", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.failOver(t)
		db.must(t, "both servers start", "stop 2 && later && start 1 && later && start 2")
		db.passes(t, "write 2", "a primary on timeline 2")
		db.fails(t, "write 1", "a stale primary: …")
	})

	t.Run("the node learns of a failover late", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.must(t, "the unseen failover", "stop 1 && promote 2 && later && start 1")
		db.passes(t, "write 1", "a primary on timeline 1")
		db.must(t, "the other site answers", "later")
		db.passes(t, "write 2", "a primary on timeline 2")
		db.fails(t, "write 1", "a stale primary: …")
	})

	t.Run("the new primary becomes a replica", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.failOver(t)
		db.must(t, "both servers start", "later && start 1 && later && restart_as_replica 2")
		db.fails(t, "write 2", "a replica…")
		db.fails(t, "write 1", "a stale primary: timeline 1, but 127.0.0.2 has 2. …")
	})

	t.Run("a server that was promoted by mistake becomes a replica", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.promoteByMistake(t)
		db.must(t, "no new copy", "restart_as_replica 2")
		db.fails(t, "write 2", "a replica…")
		db.passes(t, "write 1", "a primary on timeline 1")
	})

	t.Run("a stale primary gains no excuse until it has passed", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.failOver(t)
		db.must(t, "the old primary returns", "later && start 1")
		db.fails(t, "write 1", "a stale primary: …")

		db.must(t, "a step of the clock", "set_clock_back")
		db.fails(t, "write 1", "a stale primary: …")

		db.must(t, "a further timeline", "reset_clock && stop 2 && later && recover 2")
		db.passes(t, "write 2", "a primary on timeline 3")
		db.fails(t, "write 1", "a stale primary: timeline 1, but 127.0.0.2 has 3. …")

		db.must(t, "the newer data is given up", "stop 2 && rm "+fileOf2)
		db.passes(t, "write 1", "a primary on timeline 1")
		db.must(t, "a new replica", "rebuild 2 1")
		db.promoteByMistake(t)
	})

	t.Run("a local cluster with private files", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPair(t)
		db.must(t, "Debian's psql", "use_private_cluster")
		db.passes(t, "write 1", "a primary on timeline 1")

		db.must(t, "a host in the connection service", `echo host=127.0.0.1 >>"$PGSERVICEFILE"`)
		db.fails(t, "write 2", "a replica")
	})

	t.Run("a stale primary at the upgrade", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPairWith(t, earlierCheck(t))
		db.failOver(t)
		db.must(t, "the old primary returns", "later && start 1")
		db.fails(t, "write 1", "a stale primary: …")
		db.must(t, "the new primary restarts", "stop 2 && later && start 2 && cp -a files/db files/saved")

		for _, first := range []string{"true", "check write 2"} {
			db.must(t, "the earlier files", "rm -r files/db && cp -a files/saved files/db")
			db.must(t, "the upgrade", upgradeCheck+" && "+first)
			db.fails(t, "write 1", "a stale primary: …")
		}
	})

	t.Run("a newer replica at the upgrade", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPairWith(t, earlierCheck(t))
		db.failOver(t)
		db.must(t, "both servers start", "later && start 1 && later && restart_as_replica 2")
		db.fails(t, "write 2", "a replica…")
		db.must(t, "the upgrade", upgradeCheck)
		db.fails(t, "write 1", "a stale primary: …")
	})

	t.Run("a server that was promoted by mistake is a replica at the upgrade", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		db := startPairWith(t, earlierCheck(t))
		db.promoteByMistake(t)
		db.must(t, "no new copy", "restart_as_replica 2")
		db.fails(t, "write 2", "a replica…")
		db.must(t, "the upgrade", upgradeCheck)
		db.passes(t, "write 1", "a primary on timeline 1")
		db.fails(t, "write 2", "a replica…")
		db.passes(t, "write 1", "a primary on timeline 1")
	})

	t.Run("a promotion by mistake before an upgrade and a downgrade", func(t *testing.T) {
		testhelp.Full(t)
		testhelp.Parallel(t)
		earlier := earlierCheck(t)
		db := startPairWith(t, earlier)
		db.promoteByMistake(t)
		db.must(t, "a restart", "stop 1 && later && start 1")
		for _, change := range []string{upgradeCheck, "CHECK=" + earlier} {
			db.must(t, "the other release", change)
			db.passes(t, "write 1", "a primary on timeline 1")
			db.passes(t, "write 2", "a primary on timeline 2")
			db.passes(t, "write 1", "a primary on timeline 1")
		}
	})
}

// earlierCheck returns the check of the last release whose files had only one line.
func earlierCheck(t *testing.T) string {
	t.Helper()
	return peers.ReleasedScript(t, "14602532", postgreSQLCheck)
}

// serverPair is a shell with the functions of postgresql_check.sh.
type serverPair struct{ *session }

// startPair starts a primary and its replica, and lets the check see both.
func startPair(t *testing.T) serverPair {
	t.Helper()
	check, err := filepath.Abs(filepath.Join(root, postgreSQLCheck))
	if err != nil {
		t.Fatal(err)
	}
	return startPairWith(t, check)
}

// startPairWith is startPair with the check at an absolute path.
func startPairWith(t *testing.T, check string) serverPair {
	t.Helper()
	peers.Program(t, "pg_createcluster", "postgresql")
	testhelp.Root(t, "mounting a small disk needs root")
	repository, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	shell := exec.Command("unshare", "--net", "--pid", "--ipc", "--mount-proc", "--fork", "--kill-child", "bash", "--noprofile", "--norc")
	shell.Dir = t.TempDir()
	shell.Env = []string{
		"PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin", "LC_ALL=C.UTF-8", "HOME=" + shell.Dir,
		"REPOSITORY=" + repository, "CHECK=" + check,
	}
	db := serverPair{startShell(t, shell)}
	db.must(t, "the servers", `. "$REPOSITORY/test/docs/postgresql_check.sh" && set_up`)
	db.passes(t, "write 1", "a primary on timeline 1")
	db.passes(t, "watch 2", "a replica on timeline 1")
	db.fails(t, "write 2", "a replica")
	return db
}

// failOver stops the primary 1, and lets the check see the promotion of its replica.
func (db serverPair) failOver(t *testing.T) {
	t.Helper()
	db.must(t, "the failover", "stop 1 && promote 2")
	db.passes(t, "write 2", "a primary on timeline 2")
}

// promoteByMistake promotes the replica 2 beside its primary, which must keep passing.
func (db serverPair) promoteByMistake(t *testing.T) {
	t.Helper()
	db.must(t, "the primary has run for a while", "later")
	db.passes(t, "watch 2", "a replica on timeline 1")
	db.must(t, "the mistake", "promote 2")
	db.passes(t, "write 2", "a primary on timeline 2")
	db.passes(t, "watch 2", "a primary on timeline 2")
	db.passes(t, "write 1", "a primary on timeline 1")
}

func (db serverPair) passes(t *testing.T, arguments string, shown ...string) {
	t.Helper()
	db.do(t, step{at: "the check passes", command: "check " + arguments, shown: shown})
}

// fails expects the exit code 2, because only that code means "down" with every setting of on_error.
func (db serverPair) fails(t *testing.T, arguments string, shown ...string) {
	t.Helper()
	db.do(t, step{at: "the check fails", command: "check " + arguments + "; test $? = 2", shown: shown})
}
