package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const postgreSQLCheck = "deploy/checks/postgresql"

// The shipped check judges real servers. Each case begins with the primary 1 and its replica 2.
func TestPostgreSQLCheck(t *testing.T) {
	testhelp.Long(t)
	testhelp.Parallel(t)

	t.Run("a stale standby starts while the primary is down", func(t *testing.T) {
		testhelp.Parallel(t)
		db := startPair(t)
		db.must(t, "the failover", "stop 1 && promote 2")
		db.passes(t, "write 2", "a primary on timeline 2")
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
		db.must(t, "the primary has run for a while", "later")
		db.passes(t, "watch 2", "a replica on timeline 1")
		db.must(t, "the mistake", "promote 2")
		db.passes(t, "write 2", "a primary on timeline 2")
		db.passes(t, "watch 2", "a primary on timeline 2")
		db.passes(t, "write 1", "a primary on timeline 1")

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
		db.must(t, "the failover", "stop 1 && promote 2")
		db.passes(t, "write 2", "a primary on timeline 2")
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
			db.must(t, "a row arrives", "signal_sender 1 CONT && until [[ $(sql 2 'SELECT count(*) FROM rows') == "+rows+" ]]; do sleep 0.1; done")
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

		db.must(t, "the source", `sql 1 "ALTER SYSTEM SET primary_conninfo = 'host=127.0.0.2 user=admin'"`)
		db.must(t, "streaming", "sql 1 'SELECT pg_reload_conf()' && await_streaming 1")
		db.must(t, "a checkpoint", "sql 2 CHECKPOINT")
		db.must(t, "a restartpoint", "until check watch 1; do sql 1 CHECKPOINT; sleep 0.1; done")
		db.passes(t, "watch 1", "a replica on timeline 2")
	})
}

// serverPair is a shell with the functions of postgresql_check.sh.
type serverPair struct{ *session }

// startPair starts a primary and its replica, and lets the check see both.
func startPair(t *testing.T) serverPair {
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
		"REPOSITORY=" + repository, "CHECK=" + filepath.Join(repository, postgreSQLCheck),
	}
	db := serverPair{startShell(t, shell)}
	db.must(t, "the servers", `. "$REPOSITORY/test/docs/postgresql_check.sh" && set_up`)
	db.passes(t, "write 1", "a primary on timeline 1")
	db.passes(t, "watch 2", "a replica on timeline 1")
	db.fails(t, "write 2", "a replica")
	return db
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
