# shellcheck shell=bash
# The examples, and what `rota init` and `rota migrate` write, under the unit. Secrets belong to root alone.
. ./tarball.sh

# publishes NAME: an endpoint that is drained leaves the answer of the name server.
publishes() {
	eventually '.*192\.0\.2\.10 .* up .*' rota get endpoints
	rota drain "$1/192.0.2.11" --reason test
	eventually 192.0.2.10 addresses "$1" 192.0.2.53
}

begin min-embedded.yaml
cp $examples/min-embedded.yaml rota.yaml
start
eventually '192.0.2.10 192.0.2.11' addresses www.lb.example.org 192.0.2.53
publishes www.lb.example.org
systemctl reload rota

step 'commands are for the service also while it is stopped'
systemctl stop rota
eventually '.*systemctl start rota.*' rota status
rota freeze --reason test
start
eventually '.*FROZEN.*' rota status
rota thaw

migrate gdnsd 3
start
eventually 192.0.2.25 addresses mail.lb.example.org 192.0.2.53

begin min-rfc2136.yaml
name_server lb-key hmac-sha256
cp $examples/min-rfc2136.yaml rota.yaml
install -m 0600 /tmp/bind/key tsig.key
start
publishes www.example.org

begin 'rota init --systemd, as in the README, by a root whose files nobody else may read'
name_server lb-key hmac-sha256
install -m 0600 /tmp/bind/key tsig.key
(umask 077 && rota init www.example.org --key /etc/rota/tsig.key --systemd --force --output /etc/rota/rota.yaml)
rota validate
start
publishes www.example.org

begin 'rota init'
name_server lb-key hmac-sha256
install -m 0600 /tmp/bind/key tsig.key
rota init www.example.org --key /etc/rota/tsig.key
start
publishes www.example.org

begin 'rota init --delegate'
name_server lb-key hmac-sha256
rota init www.example.org --delegate
stop_name_server
start
publishes www.example.org

migrate dynlbd
name_server lb-key hmac-sha512
start
eventually 192.0.2.12 addresses static.example.org 192.0.2.53 # after a ping, which needs a capability

migrate rrdnsd
name_server lb-key hmac-sha256
grep -B 2 '^ExecStart=.* --bootstrap ' /usr/share/doc/rota/docs/guides/cluster.md | drop_in
start
publishes www.example.org

migrate hiveary 3
hostname i1-web-prod
rota register --direct --config rota.yaml
eventually '192\.0\.2\.[0-9]+' addresses web.lab.example.org 192.0.2.53
start

migrate nectgmbh
stop_web_server 10 # for its port
stop_web_server 11
install -m 0600 /tmp/web.key healthd.key
cp /tmp/web.crt healthd.crt
cp /tmp/web.crt ca.crt
printf '[Service]\nEnvironment=AUTODNS_USERNAME=robot\n' | drop_in
start
eventually 'www\.example\.org .*' rota get services
eventually 'subject=CN ?= ?www.example.org' openssl s_client -connect 127.0.0.1:443
