# shellcheck shell=bash
# The machine of the pages in docs/start, inside of scripts/boot: rota as its package leaves it, Debian's BIND with example.org, and two web servers.
[[ -e /run/test-boot ]] || { echo 'run TestStart: this script changes files of the system' >&2; exit 2; }

# zone loads example.org, with the records from the standard input.
zone() {
	{
		printf '%s\n' "\$TTL 1h" "@ SOA ns1 hostmaster $SECONDS 7200 1800 1209600 5" '@ NS ns1' 'ns1 A 192.0.2.53'
		cat
	} >/var/lib/bind/db.example.org && systemctl restart named && timeout 900 sh -c 'until dig +short ns1.example.org | grep -qx 192.0.2.53; do sleep 0.1; done'
}

save() { if [[ $1 == example.org ]]; then zone; else cat >"$1"; fi; }

# ssh HOST systemctl start|stop nginx
ssh() { if [[ $3 == start ]]; then nginx -c "/run/$1.conf"; else kill "$(cat "/run/$1.pid")"; fi; }

# People use a terminal, where some commands print less.
rota() (
	set -o pipefail
	NO_COLOR=1 script -qec "rota ${*@Q}" /dev/null | tr -d '\r'
)

cd ~ || exit
(
	set -e
	for host in 1 10 11 53; do
		ip address add "192.0.2.$host/32" dev lo
	done
	for host in 192.0.2.{10,11}; do
		echo "pid /run/$host.pid; events {} http { server { listen $host:80; return 200; } }" >"/run/$host.conf"
		ssh "$host" systemctl start nginx
	done

	echo 'nameserver 192.0.2.53' >/etc/resolv.conf
	echo 'options { directory "/var/cache/bind"; listen-on { 192.0.2.53; }; dnssec-validation no; };' >/etc/bind/named.conf.options
	echo 'zone "example.org" { type primary; file "/var/lib/bind/db.example.org"; };' >/etc/bind/named.conf.local
	install -d -o bind /run/named
	printf 'www A %s\n' 192.0.2.{10,11} | zone

	rm -rf /etc/rota /var/lib/{,private/}rota
	install /mnt/rota /usr/bin
	install -m 0644 /mnt/rota.service /usr/lib/systemd/system
	install -D -m 0644 /mnt/rota.yaml /etc/rota/rota.yaml
	systemctl enable --now rota
)
