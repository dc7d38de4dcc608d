# shellcheck shell=bash
# What the parts of scripts/installed share. They run inside of scripts/boot, in a folder with the packages.
[[ -e /run/test-boot ]] || { echo 'run scripts/installed: this script deletes files of the system' >&2; exit 2; }

# Nothing is installed here, and so no trigger of another package runs.
rm -rf /etc/rota /var/{lib,log}/{,private/}rota /usr/bin/rota /usr/share/{,doc/}rota /var/lib/systemd/deb-systemd-helper-*
mount -t tmpfs -o mode=755 none /var/lib/dpkg
touch /var/lib/dpkg/status

step() { printf '\n-- %s\n' "$*"; }

fail() {
	echo "$*" >&2
	exit 1
}
trap '(($? == 0)) || journalctl --no-pager -q -n 20 -u rota' EXIT

# eventually TEXT COMMAND… waits until the output of a command has a line that the regular expression TEXT matches as a whole.
eventually() {
	local want=$1 got end=$((SECONDS + 900))
	shift
	until got=$("$@" 2>&1 || true) && grep -qxE -- "$want" <<<"$got"; do
		((SECONDS < end)) || fail "$*: got \"$got\", want \"$want\""
		sleep 0.2
	done
}

# unit enabled|disabled|masked active|inactive
unit() {
	local got
	got="$(systemctl is-enabled rota || true) $(systemctl is-active rota || true)"
	[[ $got == "$*" ]] || fail "rota.service is $got, want $*"
}

process() { systemctl show -P MainPID rota; }

# addresses NAME SERVER prints the IPv4 addresses of a name in one line.
addresses() { dig "@$2" "$1" +short +time=1 +tries=1 | sort | xargs; }

# web_servers gives this machine the addresses of the examples, and starts their endpoints 192.0.2.10 and 192.0.2.11.
web_servers() {
	for address in 192.0.2.{7,10,11,12,53}/32 2001:db8::{10,12,53}/128; do
		ip address add "$address" dev lo
	done
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=www.example.org -addext subjectAltName=DNS:www.example.org \
		-keyout /tmp/web.key -out /tmp/web.crt 2>/dev/null
	cat /tmp/web.crt >>/etc/ssl/certs/ca-certificates.crt
	for host in 10 11; do
		cat >/tmp/web$host.conf <<-END
			pid /tmp/web$host.pid; error_log /tmp/web.log;
			events {}
			http {
				access_log off; ssl_certificate /tmp/web.crt; ssl_certificate_key /tmp/web.key;
				server { listen 192.0.2.$host:443 ssl; listen 192.0.2.$host:80; return 200; }
			}
		END
		nginx -c /tmp/web$host.conf
	done
}

stop_web_server() { kill "$(cat "/tmp/web$1.pid")"; }

# The service runs as a dynamic user, so everybody must be allowed to run the check.
check_is_installed() {
	[[ $(stat -c %a /usr/share/rota/checks/postgresql) == 755 ]] || fail 'the check for PostgreSQL is missing, or has the wrong mode'
}
