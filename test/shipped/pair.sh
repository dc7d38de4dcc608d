# shellcheck shell=bash
# Sets up two servers with a node and rota-drain@ each, as in docs/start/two-servers.md.
. ./servers.sh

step 'two servers form a cluster'
new_server web1
new_server web2
cat >/srv/web1/etc/rota/rota.yaml <<'END'
notify: [{type: webhook, url: "http://192.0.2.53/"}]
services:
  www.example.org:
    endpoints: [192.0.2.10, {address: 192.0.2.11, priority: 2}]
    check: {type: http}
    interval: 2s
    ttl: 5
    publish: rfc2136://192.0.2.53/example.org?key=file:tsig.key
END
on web1 systemctl restart rota
on web1 rota cluster bootstrap --systemd --advertise 192.0.2.10
on web2 rota cluster join --systemd @rota.join --advertise 192.0.2.11
eventually 'no problems found' on web2 rota cluster verify
eventually 192.0.2.10 addresses www.example.org 192.0.2.53
for server in web1 web2; do
	on $server systemctl enable --now "rota-drain@${address_of[$server]}"
	eventually 'a shutdown would drain .*' unit_log $server
done
