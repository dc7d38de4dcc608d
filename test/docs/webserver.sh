# shellcheck shell=bash
# webserver.sh NETWORK turns a machine of newmachine.sh into a server of docs/start/two-servers.md. NETWORK.10 becomes its only address,
# systemd runs its nginx, and the name of Cloudflare's API leads to the mock.
[[ -e /run/test-boot ]] || { echo 'run TestTwoServers: this script changes files of the system' >&2; exit 2; }
set -e
address=$1.10

ip route replace default via 192.0.2.1 dev eth0 onlink src "$address"
ip address delete "$1.1/32" dev eth0
echo '192.0.2.53 api.cloudflare.com' >>/etc/hosts

nginx -c /run/web.conf -s stop
while [[ -e /run/web.pid ]]; do sleep 0.1; done
echo "pid /run/nginx.pid; events {} http { server { listen $address:80; return 200; } }" >/etc/nginx/nginx.conf
systemctl start nginx
