# shellcheck shell=bash
# What the pages of TestWalkthroughs assume, beside the machine of start.sh.
[[ -e /run/test-boot ]] || { echo 'run TestWalkthroughs: this script changes files of the system' >&2; exit 2; }

# serve_json ADDRESS JSON lets the web server at an address answer every request with a document.
serve_json() {
	echo "pid /run/$1.pid; events {} http { server { listen $1:80; return 200 '$2'; } }" >"/run/$1.conf"
	if [[ -e /run/$1.pid ]]; then
		nginx -c "/run/$1.conf" -s reload && until [[ $(curl -s "http://$1/") == "$2" ]]; do sleep 0.1; done
	else
		ip route add local "$1" dev lo && nginx -c "/run/$1.conf"
	fi
}

third_server() { serve_json 192.0.2.12 '{}'; }

health_pages() { serve_json 192.0.2.10 '{"status": "ok"}' && serve_json 192.0.2.11 '{"status": "starting"}'; }

uneven_load() { serve_json 192.0.2.10 '{"load": 80}' && serve_json 192.0.2.11 '{"load": 20}'; }

location_database() { install -m 0644 /mnt/country.mmdb /etc/rota; }

home_network() {
	serve_json 192.168.1.11 '{}' && serve_json 192.168.1.12 '{}' && ip address add 192.168.1.5/32 dev lo && ip address add 192.168.1.1/32 dev lo || return
	printf '%s\n' 'server:' '  interface: 192.168.1.1' '  access-control: 192.168.1.0/24 allow' >/etc/unbound/unbound.conf.d/home.conf
}

one_node_cluster() {
	echo 'cluster: {election: raft, advertise: "192.0.2.1:3648"}' >>/etc/rota/rota.yaml
	mkdir /etc/systemd/system/rota.service.d
	printf '%s\n' '[Service]' 'ExecStart=' 'ExecStart=/usr/bin/rota run --bootstrap --config /etc/rota/rota.yaml' >/etc/systemd/system/rota.service.d/bootstrap.conf
	systemctl daemon-reload && systemctl restart rota
}

# replace_records gives example.org the records from the standard input, and a higher serial.
replace_records() {
	local file=/var/lib/bind/db.example.org kept
	kept=$(awk 'NR == 2 { $5++ } NR <= 4' $file)
	{ echo "$kept" && cat; } >$file && rndc reload example.org
}

# cloudflare [ADDRESS…] starts a mock in which www has these addresses. The mock has the name of Cloudflare's API on this machine, which has no other network.
cloudflare() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mock -addext subjectAltName=DNS:api.cloudflare.com -keyout api.key -out api.crt || return
	cat api.crt >>/etc/ssl/certs/ca-certificates.crt
	echo '192.0.2.53 api.cloudflare.com' >>/etc/hosts
	# The mock is a test program, which would otherwise leave this machine's network for an empty one.
	systemd-run --same-dir -E ROTA_TESTS_OFFLINE=inherited -E "WWW=${*:-192.0.2.10 192.0.2.11}" /mnt/cloudflare -test.run=TestServe -test.v
	timeout 900 sh -c 'until curl -s https://api.cloudflare.com/; do sleep 0.1; done' || return
}

# start.sh gives rota a terminal. That would end an agent in the background, and mix messages into a token or a converted file.
if declare -F rota >/dev/null; then
	eval "in_terminal() $(declare -f rota | tail -n +2)"
	rota() {
		case "$*" in
		'secret add provider.token') command rota "$@" <<<hush-this-is-the-cf-token ;; # the reader pastes it
		agent* | migrate* | 'cluster token' | 'cluster token '*) command rota "$@" ;;
		*) in_terminal "$@" ;;
		esac
	}
fi
