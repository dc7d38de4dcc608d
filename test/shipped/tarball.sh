# shellcheck shell=bash
# Installs the tarball, for the parts that run configurations under its unit.
step 'the commands of the manual install the tarball'
mkdir /tmp/unpacked
tar -xzf rota.tar.gz -C /tmp/unpacked --strip-components=1
(cd /tmp/unpacked && grep -E '^(install|cp) .* /usr/' share/doc/rota/docs/start/install.md | bash -e)
check_is_installed
systemctl daemon-reload
# shellcheck disable=SC2034 # for the scripts that read this one
examples=/tmp/unpacked/share/rota/examples
web_servers

begin() {
	step "$@"
	systemctl stop rota
	rm -rf /etc/rota /var/lib/{,private/}rota /etc/systemd/system/rota.service.d
	mkdir /etc/rota
	cd /etc/rota || exit
}
drop_in() { install -D -m 0644 /dev/stdin /etc/systemd/system/rota.service.d/override.conf; }
start() {
	systemctl daemon-reload
	timeout 900 systemctl start rota || fail 'rota does not start'
}

# migrate PROGRAM [EXIT-CODE] converts a sample, and runs the commands for secrets at the top of the new file.
migrate() {
	begin "rota migrate $1"
	cp -r /mnt/testdata/{"$1".old,gdnsd.d,zones} .
	local code=0
	rota migrate "$1" "$1.old" >rota.yaml || code=$?
	((code == ${2:-0})) || fail "rota migrate $1 ends with $code, want ${2:-0}"
	sed -n 's/^# \((umask .*\)/\1/p' rota.yaml | bash -e
}

# name_server KEY ALGORITHM starts BIND at 192.0.2.53, with new zones that this key may update.
name_server() {
	stop_name_server
	mkdir /tmp/bind
	printf 'key "%s" { algorithm %s; secret "%s"; };\n' "$1" "$2" $secret >/tmp/bind/key
	cat >/tmp/bind/named.conf <<-END
		include "/tmp/bind/key";
		options { directory "/tmp/bind"; pid-file "pid"; listen-on { 192.0.2.53; }; listen-on-v6 { none; }; recursion no; dnssec-validation no; };
		controls { };
		zone "example.org" { type primary; file "example.org"; allow-update { key $1; }; };
		zone "example.net" { type primary; file "example.net"; allow-update { key $1; }; };
		zone "lab.example.org" { type primary; file "lab"; allow-update { any; }; };
		zone "2.0.192.in-addr.arpa" { type primary; file "reverse"; allow-update { any; }; };
	END
	printf '%s\n' "\$TTL 30" '@ SOA ns1.example.org. hostmaster.example.org. 1 7200 1800 1209600 5' '@ NS ns1.example.org.' | tee /tmp/bind/{example.org,example.net,lab,reverse} >/dev/null
	printf '%s\n' 'ns1 A 192.0.2.53' 'www A 192.0.2.10' 'www A 192.0.2.11' >>/tmp/bind/example.org
	echo 'ns A 192.0.2.53' >>/tmp/bind/lab
	named -n 1 -c /tmp/bind/named.conf
	eventually '192.0.2.10 192.0.2.11' addresses www.example.org 192.0.2.53
}
stop_name_server() {
	[[ -d /tmp/bind ]] || return 0
	kill -KILL "$(cat /tmp/bind/pid)"
	eventually 0 sh -c 'ss -Hlntu "sport = 53" | wc -l'
	rm -r /tmp/bind
}
echo 'nameserver 192.0.2.53' >/etc/resolv.conf
secret=c2VjcmV0IG9mIHRoZSBleGFtcGxl # of the samples
