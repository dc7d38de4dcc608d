# shellcheck shell=bash
# The life of the Debian package. For dpkg, the same version again is an upgrade.
add() { dpkg --force-confold -i "$1"; }
forbid_services() { printf '#!/bin/sh\nexit 101\n' | install /dev/stdin /usr/sbin/policy-rc.d; }
purge() {
	dpkg -P rota
	local left
	left=$(find /etc/systemd /var/lib/systemd /var/{lib,log}/{,private} -maxdepth 3 -name rota -o -name 'rota.service*' 2>/dev/null || true)
	[[ -z $left ]] || fail "a purge has left $left"
}

step 'policy-rc.d forbids to start, to restart and to stop'
forbid_services
add rota.deb
unit enabled inactive
systemctl start rota
before=$(process)
add rota.deb
dpkg -r rota
[[ $(process) == "$before" ]] || fail 'rota was stopped'
rm /usr/sbin/policy-rc.d
systemctl stop rota
purge

step 'the first installation starts rota, not as root'
add rota.deb
unit enabled active
(($(stat -c %u "/proc/$(process)") != 0)) || fail 'rota runs as root'
curl -fsS -o /dev/null http://127.0.0.1:8080/healthz
check_is_installed

step 'an upgrade restarts it, with its configuration and its state'
tar -xzOf rota.tar.gz --wildcards '*/min-embedded.yaml' >/etc/rota/rota.yaml
systemctl restart rota
rota force up www.lb.example.org/192.0.2.11 --reason 'before the upgrade'
before=$(process)
add rota.deb
unit enabled active
[[ $(process) != "$before" ]] || fail 'the old program still runs'
eventually '.*before the upgrade.*' rota get overrides

step 'a query that waits is answered after a crash, and a restart and an upgrade keep the sockets'
sockets() { ss -Hlnute 'sport = 53' 2>/dev/null | grep -o 'ino:[0-9]*' | sort | xargs; }
listen_on() { sed -i "s/listen: [^,]*/listen: '$1'/" /etc/rota/rota.yaml && systemctl restart rota; }
listen_on 127.0.0.1:53
before=$(sockets)
kill -STOP "$(process)"
dig @127.0.0.1 lb.example.org SOA +short +tries=1 +time=90 >/tmp/answer &
eventually 'UNCONN +[1-9].*' ss -Hlnu 'sport = 53'
kill -KILL "$(process)"
wait $! || fail 'the query is lost'
[[ -s /tmp/answer ]] || fail 'the answer is empty'
systemctl restart rota
add rota.deb
[[ $(sockets) == "$before" ]] || fail "the sockets were $before, and are $(sockets)"

step 'another dns.listen takes effect, and a stop frees the port'
listen_on :53
eventually '.*192.0.2.11.*' addresses www.lb.example.org 127.0.0.2
systemctl stop rota
eventually '' sockets
systemctl start rota

step 'removed and installed again, it is as before'
dpkg -r rota
[[ $(process) == 0 ]] || fail 'rota still runs'
add rota.deb
unit enabled active
eventually '.*before the upgrade.*' rota get overrides

step 'an upgrade does not start a rota that was stopped'
systemctl stop rota
add rota.deb
unit enabled inactive

step 'a disabled rota stays disabled'
systemctl disable rota
add rota.deb
unit disabled inactive
dpkg -r rota
add rota.deb
unit disabled inactive

step 'a purge keeps only the files of the administrator'
echo key >/etc/rota/tsig.key
purge
[[ $(ls -A /etc/rota) == tsig.key ]] || fail "/etc/rota has $(ls -A /etc/rota)"
rm -r /etc/rota

step 'from the released package: enabled'
add released.deb
add rota.deb
unit enabled active
purge

step 'from the released package: disabled'
add released.deb
systemctl disable --now rota
add rota.deb
unit disabled inactive
purge

step 'from the released package: removed, which disabled it'
add released.deb
dpkg -r rota
add rota.deb
unit enabled active
