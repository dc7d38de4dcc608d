# shellcheck shell=bash
# make bench-restart: how long queries wait during each kind of restart, and how many are lost.
web_servers
dpkg -i rota.deb >/dev/null

configure() { # SERVICES
	cat <<-END
		dns: {listen: "192.0.2.53:53", zones: {lb.example.org: {ns: [ns1.example.org], delegated: false}}}
		node: {data_dir: /var/lib/rota}
		services:
	END
	seq -f '  s%.0f.lb.example.org: {endpoints: [192.0.2.10, 192.0.2.11], check: "tcp://{}:80"}' "$1"
}

settle() {
	eventually '.*\bOK\b.*' rota status --nagios
	sleep 3
}

# measure NAME COMMAND… sends 1,000 queries a second, each once, from before the command until the API answers again.
measure() {
	dnsperf -s 192.0.2.53 -d /tmp/queries -Q 1000 -q 20000 -t 3 -l 900 -b 4096 >/tmp/dnsperf &
	local client=$!
	sleep 1
	"${@:2}" >/dev/null
	settle
	kill -INT $client
	wait $client
	grep -qE 'Response codes: +NOERROR [0-9]+ \(100.00%\)$' /tmp/dnsperf || fail "$1: wrong answers: $(tail -n 20 /tmp/dnsperf)"
	awk -v what="$services services, $1" '/^\[Timeout\]/ { lost++ } /Average Latency/ { longest = $NF + 0 }
		END { printf "RESULT %s: %.2f s, %d lost\n", what, longest, lost }' /tmp/dnsperf
}

replace() {
	local old=$running
	rota run --replace &>/tmp/replace.log &
	running=$!
	[[ -z $old ]] || wait "$old"
}

echo "RESULT $(sysctl net.core.rmem_max 2>&1)"
for services in 5000 100000; do
	configure $services >/etc/rota/rota.yaml
	seq -f $'s%.0f.lb.example.org A\nlb.example.org SOA' $services | shuf >/tmp/queries
	systemctl restart rota
	settle
	measure 'systemctl restart' systemctl restart rota
	echo '  new.lb.example.org: {endpoints: [192.0.2.12]}' >>/etc/rota/rota.yaml
	measure 'the same after an edit' systemctl restart rota
	measure 'dpkg -i' dpkg -i rota.deb
	measure 'kill -9' kill -9 "$(process)"
	systemctl stop rota

	running=
	replace
	settle
	measure 'rota run --replace' replace
	kill "$running"
	wait "$running"
	rm -rf /var/lib/{,private/}rota
done
