# shellcheck shell=bash
# Functions for the machines of TestAnsible, inside of scripts/boot.
[[ -e /run/test-boot ]] || { echo 'run TestAnsible: this script changes files of the system' >&2; exit 2; }

unset -f rota # the test reads what a script would get

# empty_machine leaves no trace of rota. Without its lists of packages, apt starts much faster.
empty_machine() {
	systemctl disable --now rota
	dpkg --purge rota
	rm -rf /etc/rota /var/lib/{,private/}rota* /var/cache/rota.deb /usr/bin/rota /usr/lib/systemd/system/rota.service \
		/etc/systemd/system/rota.service.d /var/lib/apt/lists/* && systemctl daemon-reload
}

# allow_updates lets the key in /mnt/bind.key change example.org.
allow_updates() {
	cat /mnt/bind.key - >/etc/bind/named.conf.local <<<'zone "example.org" { type primary; file "/var/lib/bind/db.example.org"; allow-update { key rota; }; };'
	rndc reconfig
}

# add_zone_without_updates lets BIND answer for example.net, which no key may change.
add_zone_without_updates() {
	printf '%s\n' '@ 60 SOA ns1.example.org. hostmaster 1 7200 1800 1209600 5' '@ 60 NS ns1.example.org.' >/var/lib/bind/db.example.net
	echo 'zone "example.net" { type primary; file "/var/lib/bind/db.example.net"; };' >>/etc/bind/named.conf.local
	rndc reconfig
}

# machine_state prints what the role may change.
machine_state() {
	find /etc/rota /etc/systemd/system /usr/bin/rota /var/cache/rota* /run/rota-* -printf '%p %T@\n' 2>/dev/null
	systemctl show -p MainPID rota
}

# start_client asks BIND and the three nodes ten times a second. A server must keep answering after its first answer.
start_client() {
	python3 - >/run/client.log 2>&1 <<-'END' &
		import signal, socket, sys, time
		names = {"192.0.2.53": "www.example.org"} | dict.fromkeys(["192.0.2.1", "198.51.100.1", "203.0.113.1"], "www.lb.example.org")
		answering = set()

		def has_address(server):
		    question = b"".join(bytes([len(label)]) + label.encode() for label in names[server].split("."))
		    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
		        s.settimeout(30)
		        try:
		            s.connect((server, 53))
		            s.send(b"\0\1\0\0\0\1\0\0\0\0\0\0" + question + b"\0\0\1\0\1")
		            return socket.inet_aton("192.0.2.10") in s.recv(512)
		        except OSError:
		            return False

		stopped = []
		signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
		while not stopped:
		    for server in names:
		        if has_address(server):
		            answering.add(server)
		        elif server in answering:
		            print(time.strftime("%T"), "no address from", server)
		    time.sleep(0.1)
		print(len(answering), "servers have answered")
	END
	client=$!
}

stop_client() { kill "$client" && wait "$client" && cat /run/client.log; }
