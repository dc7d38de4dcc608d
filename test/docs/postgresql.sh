# shellcheck shell=bash
# The databases, the resolver and the client of docs/guides/postgresql.md, as functions for the machines of TestPostgreSQLAtTwoSites.
[[ -e /run/test-boot ]] || { echo 'run TestPostgreSQLAtTwoSites: this script changes files of the system' >&2; exit 2; }

version=$(find /usr/lib/postgresql -mindepth 1 -maxdepth 1 -printf '%f\n' | sort -V | tail -n 1)
data=/var/lib/postgresql/$version/main
database=postgresql@$version-main
psql=/usr/lib/postgresql/$version/bin/psql # Debian's wrapper would cost more than the query

sql() { "$psql" -XAtq "host=127.0.0.1 user=postgres" -c "$1"; }

# install_database ADDRESS creates a database in which rota and the replica need a password.
install_database() {
	ip route replace default via 192.0.2.1 dev eth0 onlink src "$1" &&
		rm -rf /etc/postgresql/* /var/lib/postgresql/* &&
		pg_createcluster "$version" main -o listen_addresses='*' -o ssl=off -o shared_buffers=16MB -- --no-sync &&
		printf '%s\n' 'local all all peer' 'host postgres rota all scram-sha-256' 'host all postgres all trust' \
			'host replication replicator all scram-sha-256' >"/etc/postgresql/$version/main/pg_hba.conf" &&
		su - postgres -c "umask 077; echo '*:*:*:replicator:secret' >.pgpass"
}

# install_check puts the check where the packages install it.
install_check() { install -D -m 0755 -t /usr/share/rota/checks /mnt/postgresql; }

start_primary() {
	systemctl start "$database" &&
		sql "CREATE TABLE rows (n int PRIMARY KEY); CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'secret'"
}

# start_replica ADDRESS replaces the data with a copy of that server, and waits until it streams.
start_replica() {
	rm -rf "$data" &&
		su - postgres -c "pg_basebackup --host $1 --username replicator --pgdata $data --write-recovery-conf --checkpoint fast --no-sync" &&
		systemctl start "$database" &&
		until [[ $(sql 'SELECT status FROM pg_stat_wal_receiver') == streaming ]]; do sleep 0.2; done
}

# lose_power ends rota and the database at once. The router has cut the line before, so nobody hears of it.
lose_power() {
	systemctl kill --signal KILL rota "$database"
	systemctl stop rota "$database"
}

boot() { systemctl start "$database" rota; }

# start_resolver starts Unbound, which caches as usual. It soon forgets that a name server was dead: otherwise it would
# not ask a node that has returned.
start_resolver() {
	ip address add 192.0.2.54/32 dev lo
	cat >/run/unbound.conf <<-'END'
		server:
			interface: 192.0.2.54
			outgoing-interface: 192.0.2.54
			access-control: 0.0.0.0/0 allow
			module-config: iterator
			do-ip6: no
			infra-host-ttl: 2
			chroot: ""
			username: ""
		stub-zone:
			name: example.org
			stub-addr: 192.0.2.53
	END
	unbound -c /run/unbound.conf
}

use_resolver() { echo 'nameserver 192.0.2.54' >/etc/resolv.conf; }

# write_rows inserts numbered rows, each over a new connection. /run/acknowledged gets the number of each confirmed row,
# and the address of the server.
write_rows() {
	local n=0 row
	while sleep 0.2; do
		n=$((n + 1))
		row=$(timeout 5 "$psql" -XAtq -F ' ' 'host=db.example.org user=postgres connect_timeout=2' \
			-c "INSERT INTO rows VALUES ($n) RETURNING n, inet_server_addr()") && echo "$row" >>/run/acknowledged
	done
}

# await_rows COUNT ADDRESS waits until that server has confirmed so many further rows.
await_rows() {
	local wanted=$(($(grep -c " $2$" /run/acknowledged) + $1)) end=$((SECONDS + 240))
	until (($(grep -c " $2$" /run/acknowledged) >= wanted)); do
		((SECONDS < end)) || { tail /run/acknowledged /run/client.log; return 1; }
		sleep 0.2
	done
}
