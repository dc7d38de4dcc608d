# shellcheck shell=bash
# Servers that can reboot, for the parts that test rota-drain@.service. Each server boots its own systemd, with the
# Debian package and Debian's nginx.service. It shares /usr with this machine, and keeps its own /etc and data.
# This machine is the rest of the world, at 192.0.2.53: it runs BIND, Unbound, the receiver of messages and the client.
declare -A address_of=([web1]=192.0.2.10 [web2]=192.0.2.11)

step 'the package is installed, and its unit for reboots is not enabled'
dpkg -i rota.deb
systemctl stop rota
[[ $(systemctl is-enabled rota-drain@192.0.2.10 || true) == disabled ]] || fail 'rota-drain@ is enabled, or missing'

ip link add lan type bridge
ip address add 192.0.2.53/24 dev lan
ip link set lan up

mkdir /tmp/world
tsig-keygen rota >/etc/rota/tsig.key
cp /etc/rota/tsig.key /tmp/world/
cat >/tmp/world/named.conf <<'END'
include "/tmp/world/tsig.key";
options { directory "/tmp/world"; pid-file "named.pid"; listen-on { 192.0.2.53; }; listen-on-v6 { none; }; recursion no; dnssec-validation no; };
controls { };
zone "example.org" { type primary; file "example.org"; allow-update { key rota; }; allow-transfer { key rota; }; };
END
printf '%s\n' "\$TTL 30" '@ SOA ns1 hostmaster 1 7200 1800 1209600 5' '@ NS ns1' 'ns1 A 192.0.2.53' >/tmp/world/example.org
named -n 1 -c /tmp/world/named.conf

cat >/tmp/world/unbound.conf <<'END'
server:
  interface: 127.0.0.1
  username: ""
  chroot: ""
  pidfile: ""
  module-config: iterator
stub-zone:
  name: example.org
  stub-addr: 192.0.2.53
END
unbound -c /tmp/world/unbound.conf
echo 'nameserver 127.0.0.1' >/etc/resolv.conf

cat >/tmp/world/receiver.conf <<'END'
pid /tmp/world/receiver.pid; error_log /tmp/world/receiver.log;
events {}
http { server { listen 192.0.2.53:80; access_log /tmp/world/messages; return 200; } }
END
nginx -c /tmp/world/receiver.conf
messages() { wc -l </tmp/world/messages; }

# The first process of a server, in its new namespaces.
install /dev/stdin /usr/local/sbin/boot-server <<'END'
#!/bin/bash -e
for folder in /etc /var/lib/private /var/lib/systemd /var/log; do
	mount --bind "/srv/$1$folder" $folder
done
mount -t proc none /proc
mount --bind -o ro /proc/sys /proc/sys
umount /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mount -t tmpfs -o mode=755 none /run
mount -t tmpfs none /tmp
mount --make-rshared /
install -D /dev/null /run/systemd/journal/flushed # the journal goes to the disk at once
exec env -i container=other SYSTEMD_GENERATOR_PATH=/none /lib/systemd/systemd --unit=multi-user.target --log-target=journal
END

# new_server NAME sets up a server, and boots it.
new_server() {
	mkdir -p "/srv/$1"/var/{lib/systemd,log/{journal,nginx}}
	mkdir -m 0700 "/srv/$1/var/lib/private"
	cp -a /etc "/srv/$1/"
	systemd-id128 new >"/srv/$1/etc/machine-id"
	echo "$1" >"/srv/$1/etc/hostname"
	echo 'nameserver 192.0.2.53' >"/srv/$1/etc/resolv.conf"
	cat >"/srv/$1/etc/nginx/nginx.conf" <<-END
		pid /run/nginx.pid;
		events {}
		http { access_log off; server { listen 80; return 200 '$1\n'; } }
	END
	ln -s /lib/systemd/system/nginx.service "/srv/$1/etc/systemd/system/multi-user.target.wants/"
	ip netns add "$1"
	ip link add "$1" master lan type veth peer eth0 netns "$1"
	ip -n "$1" address add "${address_of[$1]}/24" dev eth0
	ip -n "$1" link set eth0 up
	boot "$1"
}

boot() {
	ip link set "$1" up
	systemd-run --quiet --collect --unit "server-$1" -p Delegate=yes -p "ExecStopPost=ip link set $1 down" \
		nsenter --net="/run/netns/$1" unshare --fork --pid --mount --uts --ipc --cgroup boot-server "$1"
	eventually active on "$1" systemctl is-active multi-user.target
}

# on SERVER COMMAND…
on() {
	local init
	init=$(pgrep -P "$(systemctl show -P MainPID "server-$1")" -x systemd) || return
	nsenter --target "$init" --pid --mount --net --uts --ipc --cgroup --wdns=/root "${@:2}"
}

await_off() { eventually inactive systemctl is-active "server-$1"; }

# shut_down SERVER does the first half of a reboot, and sets `took` to its seconds.
shut_down() {
	local began=$SECONDS
	on "$1" systemctl --no-block --no-wall reboot 2>/dev/null || true # the shutdown may end the command
	await_off "$1"
	# shellcheck disable=SC2034 # for the scripts that read this one
	took=$((SECONDS - began))
}

crash() {
	ip link set "$1" down
	systemctl kill --signal KILL "server-$1"
	await_off "$1"
}

# unit_log SERVER prints what the unit has logged since forget_log. The servers share the boot ID of this machine.
unit_log() { whole_unit_log "$1" | tail -n "+$((${forgotten[$1]:-0} + 1))"; }
forget_log() { forgotten[$1]=$(whole_unit_log "$1" | wc -l); }
whole_unit_log() { journalctl --directory "/srv/$1/var/log/journal" --quiet --output cat --identifier rota-drain; }
declare -A forgotten

# The client looks the name up and opens a new connection five times a second, even if earlier requests still wait.
client() {
	until [[ -e /tmp/enough ]]; do
		{ curl -fs --max-time 10 http://www.example.org/ || echo lost; } &
		sleep 0.2
	done
	wait
}
requests() { grep -cx "$1" /tmp/requests || true; }

# reboot_in_turn TEXT SERVER… reboots each server as soon as the previous one answers, as Ansible does with `serial: 1`.
reboot_in_turn() {
	local server times=''
	rm -f /tmp/enough
	client >/tmp/requests &
	local client=$!
	eventually web1 cat /tmp/requests
	for server in "${@:2}"; do
		forget_log "$server"
		shut_down "$server"
		times+=" $server in $took s"
		sleep 20 # the firmware
		boot "$server"
		eventually "$server" curl -fs "http://${address_of[$server]}/"
	done
	eventually 'ready for the next shutdown' unit_log "$server"
	eventually web1 tail -n 1 /tmp/requests
	sleep 90 # for late messages, and for the end of deciding alone
	touch /tmp/enough
	wait $client
	unit_log "$server"
	echo "RESULT reboots in turn with $1: $(requests lost) of $(requests '.*') requests lost, $(messages) messages, shutdown of$times"
	(($(requests lost) == 0 && $(messages) == 0)) || fail 'somebody has noticed the reboots'
}

show_logs() {
	journalctl --no-pager -q -n 20 -u rota
	for server in /srv/web?; do
		journalctl --directory "$server/var/log/journal" --no-pager -q -n 40
	done
}
trap '(($? == 0)) || show_logs' EXIT
