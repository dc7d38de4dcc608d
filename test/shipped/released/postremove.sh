#!/bin/sh
# After the removal, of the deb and of the rpm. Only a purge deletes the data; an rpm knows no purge.
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
if [ "$1" = purge ]; then
	rm -rf /var/lib/private/rota /var/lib/rota /var/log/private/rota /var/log/rota
	rmdir /etc/rota 2>/dev/null || true # files of others, such as keys, stay
fi
