# shellcheck shell=bash
# Two PostgreSQL servers for TestPostgreSQLCheck, in its own namespaces. The server N has the address 127.0.0.N.
(($$ == 1)) || { echo 'run TestPostgreSQLCheck: this script needs its own namespaces' >&2; exit 2; }

PATH=$(find /usr/lib/postgresql -mindepth 2 -maxdepth 2 -name bin | sort -V | tail -n 1):$PATH
export PGSERVICEFILE=$PWD/pg_service.conf

# PostgreSQL refuses to run as root.
unprivileged() { unshare --user --map-user=65534 --map-group=65534 "$@"; }

sql() { psql -XAtq "host=127.0.0.$1 user=admin dbname=postgres" -c "$2"; }
start() { unprivileged pg_ctl start --silent --pgdata "db$1" --log "db$1.log" -o "-h 127.0.0.$1"; }
stop() { unprivileged pg_ctl stop --silent --pgdata "db$1"; }
promote() { sql "$1" 'SELECT pg_promote()' | grep -qx t; }

check_prefix=()
check() { "${check_prefix[@]}" "$CHECK" "$1" files/db "127.0.0.$2"; }

await_streaming() {
	until [[ $(sql "$1" 'SELECT status FROM pg_stat_wal_receiver') == streaming ]]; do sleep 0.1; done
}

# rebuild N FROM makes the stopped server N a replica of the server FROM.
rebuild() {
	rm -rf "db$1" &&
		pg_basebackup --host "127.0.0.$2" --username admin --pgdata "db$1" --write-recovery-conf --checkpoint fast --no-sync &&
		start "$1" &&
		await_streaming "$1"
}

restart_as_replica() { stop "$1" && touch "db$1/standby.signal" && start "$1"; }

# follow N FROM gives the replica N a source, without a new copy.
follow() {
	sql "$1" "ALTER SYSTEM SET primary_conninfo = 'host=127.0.0.$2 user=admin'" && sql "$1" 'SELECT pg_reload_conf()'
}

# recover N starts the stopped server N like a restored backup, which becomes a primary on a new timeline by itself.
recover() {
	rm -f "db$1/standby.signal" &&
		touch "db$1/recovery.signal" &&
		echo "restore_command = 'false'" >>"db$1/postgresql.conf" &&
		start "$1" &&
		until [[ $(sql "$1" 'SELECT pg_is_in_recovery()') == f ]]; do sleep 0.1; done
}

await_rows() {
	until [[ $(sql "$1" 'SELECT count(*) FROM rows') == "$2" ]]; do sleep 0.1; done
}

# set_clock_back gives the check a clock that is an hour behind.
set_clock_back() {
	mkdir clock &&
		printf '%s\n' '#!/bin/sh' "exec $(command -v date) --date '1 hour ago' \"\$@\"" >clock/date &&
		chmod +x clock/date &&
		check_prefix=(env "PATH=$PWD/clock:$PATH")
}

reset_clock() { check_prefix=(); }

# use_private_cluster lets the check run Debian's wrapper of psql, beside a local cluster whose files it may not read.
use_private_cluster() {
	local conf
	conf=/etc/postgresql/$(cat db1/PG_VERSION)/main/postgresql.conf
	mount -t tmpfs none /etc/postgresql &&
		mkdir -p "${conf%/*}" &&
		install -m 0 /dev/null "$conf" &&
		check_prefix=(unprivileged env PATH=/usr/bin:/bin)
}

# The check compares times in whole seconds, and rounds them.
later() { sleep 2; }

# use_up_wal N writes rows, and removes the WAL that a stopped replica would need.
use_up_wal() {
	for _ in 1 2 3; do
		sql "$1" 'INSERT INTO rows VALUES (1); SELECT pg_switch_wal()' && sql "$1" CHECKPOINT || return
	done
}

# signal_sender N SIGNAL sends a signal to the process of server N that sends WAL to the replica.
signal_sender() { kill "-$2" "$(sql "$1" 'SELECT pid FROM pg_stat_replication')"; }

fill_disk() { ! cat /dev/zero >files/filler; }

# set_up starts the primary 1 and its replica 2. The files of the check get a small disk of their own.
set_up() {
	ip link set lo up &&
		mkdir files &&
		mount -t tmpfs -o size=1m none files &&
		printf '%s\n' '[rota]' user=rota dbname=postgres >"$PGSERVICEFILE" &&
		unprivileged initdb --username admin --auth trust --no-sync --wal-segsize 1 db1 &&
		printf '%s\n' "unix_socket_directories=''" fsync=off dynamic_shared_memory_type=mmap shared_buffers=16MB >>db1/postgresql.conf &&
		start 1 &&
		sql 1 'CREATE ROLE rota LOGIN; CREATE TABLE rows (n int)' &&
		rebuild 2 1
}
