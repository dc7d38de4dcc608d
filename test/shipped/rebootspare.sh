# shellcheck shell=bash
# One node on a spare machine, with the default timing. Each server has a token that is limited to its name.
. ./servers.sh

step 'each server has a limited token for the node on this machine'
cat >/etc/rota/rota.yaml <<'END'
api:
  listen: "192.0.2.53:8080"
  tls: auto
  tokens:
    - {name: web1, role: operator, names: [www.example.org], token: {file: web1.token}}
    - {name: web2, role: operator, names: [www.example.org], token: {file: web2.token}}
notify: [{type: webhook, url: "http://192.0.2.53/"}]
keys: {rota: {file: tsig.key}}
publish: {bind: {type: rfc2136, servers: 192.0.2.53, zone: example.org, key: rota}}
services:
  www.example.org: {endpoints: [192.0.2.10, {address: 192.0.2.11, priority: 2}], check: {type: http}, publish: bind}
  other.example.org: {endpoints: [192.0.2.10, 192.0.2.11], publish: bind}
END
new_server web1
new_server web2
for server in web1 web2; do
	systemd-id128 new | tee "/srv/$server/etc/rota/drain.token" >/etc/rota/$server.token
	rota secret add $server.token </etc/rota/$server.token
done
systemctl restart rota
eventually 192.0.2.10 addresses www.example.org 192.0.2.53

status() { on "$1" systemctl show -P StatusText "rota-drain@${address_of[$1]}"; }
for server in web1 web2; do
	cp /var/lib/rota/link/ca.crt /srv/$server/etc/rota/
	printf '%s\n' ROTA_ADDR=https://192.0.2.53:8080 ROTA_CA=/etc/rota/ca.crt ROTA_TOKEN_FILE=/etc/rota/drain.token >/srv/$server/etc/rota/drain.env
	on $server systemctl enable --now "rota-drain@${address_of[$server]}"
	eventually 'ready for the next shutdown' status $server
	eventually "a shutdown would drain www.example.org/${address_of[$server]}" unit_log $server
done

step 'the status shows a refused token, until the token is repaired'
echo "ROTA_TOKEN=$(systemd-id128 new)" >>/srv/web1/etc/rota/drain.env
eventually 'NOT WORKING: the node refuses the token.*' status web1
on web1 systemctl status --no-pager --full rota-drain@192.0.2.10
sed -i /^ROTA_TOKEN=/d /srv/web1/etc/rota/drain.env
eventually 'ready for the next shutdown' status web1

step 'one server reboots after the other, and nobody notices'
reboot_in_turn 'a node on a spare machine' web1 web2
reboot_in_turn 'a node on a spare machine' web2 web1

step 'the unit names an application that stops too early, and reports no success'
on web1 systemctl disable --now nginx
printf '%s\n' '[Unit]' After=multi-user.target '[Service]' 'ExecStart=/usr/sbin/nginx -g "daemon off;"' '[Install]' WantedBy=multi-user.target \
	>/srv/web1/etc/systemd/system/webshop.service
on web1 systemctl enable --now webshop
on web1 systemctl restart rota-drain@192.0.2.10
eventually '.*; WARNING: a shutdown would stop webshop.service too early' status web1
eventually 192.0.2.10 addresses www.example.org 192.0.2.53
forget_log web1
shut_down web1
eventually '.* failed its checks.* while clients still used it.*' unit_log web1
[[ $(unit_log web1) != *DRAINED* ]] || fail "$(unit_log web1)"
boot web1
eventually 'ready for the next shutdown; WARNING: a shutdown would stop webshop.service too early' status web1

step 'the line in the warning corrects the order, and a service of graphical.target needs no line'
mkdir /srv/web1/etc/systemd/system/rota-drain@.service.d
{ echo '[Unit]' && unit_log web1 | grep -o 'After=webshop.*'; } >/srv/web1/etc/systemd/system/rota-drain@.service.d/override.conf
printf '%s\n' '[Service]' 'ExecStart=sleep infinity' '[Install]' WantedBy=default.target >/srv/web1/etc/systemd/system/container.service
on web1 systemctl enable container
on web1 systemctl start graphical.target
on web1 systemctl is-active container
on web1 systemctl restart rota-drain@192.0.2.10
eventually 'ready for the next shutdown' status web1
eventually 192.0.2.10 addresses www.example.org 192.0.2.53
forget_log web1
shut_down web1
eventually 'www.example.org/192.0.2.10: DRAINED.*' unit_log web1
