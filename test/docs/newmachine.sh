# shellcheck shell=bash
# A further machine for the guides about clusters, inside of scripts/boot: rota as its package leaves it. Its resolver is on the machine of start.sh.
[[ -e /run/test-boot ]] || { echo 'run TestSeveralMachines: this script changes files of the system' >&2; exit 2; }

# People read the status on a terminal, where it has another layout.
rota() (
	[[ $1 == status ]] || exec rota "$@"
	set -o pipefail
	NO_COLOR=1 script -qec "rota ${*@Q}" /dev/null | tr -d '\r'
)

# save FILE writes the standard input to a file. save '>>FILE' adds it.
save() { if [[ $1 == '>>'* ]]; then cat >>"${1#>>}"; else cat >"$1"; fi; }

cd ~ || exit
(
	set -e
	echo 'nameserver 192.0.2.53' >/etc/resolv.conf
	rm -rf /etc/rota /var/lib/{,private/}rota
	install /mnt/rota /usr/bin
	install -m 0644 /mnt/rota.service /usr/lib/systemd/system
	install -D -m 0644 /mnt/rota.yaml /etc/rota/rota.yaml
	systemctl enable --now rota
)
