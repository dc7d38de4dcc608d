# shellcheck shell=bash
# The image, run as a container engine runs it: its own files, read-only but for the data directory, with its user, variables and arguments and no
# capabilities. Like Docker and containerd, it lets every user listen on low ports.
mkdir /tmp/layout /tmp/root
tar -xf rota-image.tar -C /tmp/layout
blob() { echo "/tmp/layout/blobs/${1/://}"; }
index=$(blob "$(jq -r '.manifests[0].digest' /tmp/layout/index.json)")
manifest=$(blob "$(jq -r --arg arch "$(dpkg --print-architecture)" '.manifests[] | select(.platform.architecture == $arch).digest' "$index")")
for layer in $(jq -r '.layers[].digest' "$manifest"); do
	tar -xzpf "$(blob "$layer")" --numeric-owner -C /tmp/root
done
settings() { jq -r ".config | $1" "$(blob "$(jq -r .config.digest "$manifest")")"; }
user=$(settings .User)
mapfile -t variables < <(settings '.Env[]')
mapfile -t entrypoint < <(settings '.Entrypoint[]')
mapfile -t arguments < <(settings '.Cmd[]')
container=(env -i "${variables[@]}" "$(command -v setpriv)" --no-new-privs "$(command -v chroot)" "--userspec=$user" --groups= /tmp/root "${entrypoint[@]}")

tar -xzOf rota.tar.gz --wildcards '*/min-embedded.yaml' >/tmp/root/etc/rota/rota.yaml
mkdir /tmp/root/{proc,dev}
mount --bind -o ro /tmp/root /tmp/root
mount --bind /tmp/root/var/lib/rota /tmp/root/var/lib/rota
mount -o remount,bind,rw /tmp/root/var/lib/rota
mount -t proc none /tmp/root/proc
mount --bind /dev /tmp/root/dev
echo 0 >/tmp/root/proc/sys/net/ipv4/ip_unprivileged_port_start # of this network namespace
web_servers

step 'it checks and answers, as process 1'
unshare --pid --fork "${container[@]}" "${arguments[@]}" &
engine=$!
eventually '192.0.2.10 192.0.2.11' addresses www.lb.example.org 127.0.0.1
eventually '.*192\.0\.2\.11 .* up .*' "${container[@]}" get endpoints
stop_web_server 11
eventually 192.0.2.10 addresses www.lb.example.org 127.0.0.1

step 'SIGTERM ends it without an error'
kill "$(pgrep -P $engine)"
wait $engine
