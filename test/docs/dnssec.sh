# shellcheck shell=bash
# The network of the DNSSEC labs: rota at 192.0.2.1, another name server at .2, Unbound at .53, and a signed root zone at .100.
for host in 1 2 53 100; do ip address add "192.0.2.$host/32" dev lo; done
zone=lb.example.org serial=0

# await PATTERN COMMAND repeats a command until it prints the pattern.
await() {
	local end=$((SECONDS + 180))
	until "${@:2}" 2>&1 | tee ~/.awaited | grep -E "$1" >/dev/null; do
		((SECONDS < end)) || { cat ~/.awaited; return 1; }
		sleep 0.5
	done
}

# knot HOST writes the start of HOST/conf, and adds its input.
knot() {
	mkdir -p "$1"
	{
		printf 'server:\n listen: 192.0.2.%s\n rundir: %s\n udp-workers: 1\n tcp-workers: 1\n background-workers: 1\n' "$1" "$1"
		printf 'database:\n storage: %s\ntemplate:\n - id: default\n   storage: %s\n   file: zone\n   zonefile-sync: -1\n' "$PWD/$1" "$PWD/$1"
		cat
	} >"$1/conf"
}

# parent HOST [DS] delegates the zone to a host.
parent() {
	printf '%s\n' "\$TTL 2" ". SOA root. h. $((serial += 100)) 60 60 600 2" '. NS root.' 'root. A 192.0.2.100' \
		"$zone. NS ns$1.$zone." "ns$1.$zone. A 192.0.2.$1" "${2:-}" >100/zone
	[ ! -S 100/knot.sock ] || knotc -c 100/conf -b zone-reload . >/dev/null
}

# resolve prints secure, insecure or the error, and the address.
resolve() {
	dig @192.0.2.53 "www.$zone" | awk '/status:/ {s = $6} /flags:.* ad[ ;]/ {ad = 1} /^www/ {a = $5} END {print s != "NOERROR," ? s : ad ? "secure" : "insecure", a}'
}

# validate starts Unbound, and a client that keeps its cache filled.
validate() {
	await 257 dig @192.0.2.100 . DNSKEY +short || return
	dig @192.0.2.100 . DNSKEY +noall +answer >anchor
	printf '. NS root.\nroot. A 192.0.2.100\n' >hints
	printf '%s\n' server: 'interface: 192.0.2.53' 'access-control: 192.0.2.0/24 allow' 'username: ""' 'chroot: ""' 'pidfile: ""' "directory: \"$PWD\"" \
		'use-syslog: no' 'val-log-level: 2' 'root-hints: hints' 'trust-anchor-file: anchor' 'infra-host-ttl: 1' >unbound.conf
	unbound -d -c unbound.conf 2>unbound.log &
	await '^secure' resolve || return
	while sleep 0.5; do resolve; done >client.log &
}

# outlast_caches waits for more answers than fit into the TTLs, and fails if Unbound has ever refused one.
outlast_caches() {
	await . sed -n "$(($(wc -l <client.log) + 12))p" client.log && ! grep -E 'SERVFAIL|validation failure' client.log unbound.log
}

printf 'zone:\n - domain: .\n   dnssec-signing: on\n' | knot 100
parent 2
knotd -c 100/conf >parent.log 2>&1 &
await 257 dig @192.0.2.100 . DNSKEY +short
