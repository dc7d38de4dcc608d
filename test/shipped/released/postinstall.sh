#!/bin/sh
# After the installation and after an upgrade, of the deb and of the rpm.
set -e

# dpkg: configure [OLD-VERSION]; rpm: the number of versions that are installed.
first=no
case "$1" in
configure) [ -n "$2" ] || first=yes ;;
1) first=yes ;;
esac

command -v systemctl >/dev/null || exit 0
running=no # without a running systemd, as in a container, only the links are made
[ ! -d /run/systemd/system ] || running=yes
[ $running = no ] || systemctl daemon-reload
if [ $first = yes ]; then
	systemctl enable rota.service || true
	[ $running = no ] || systemctl start rota.service || true
elif [ $running = yes ]; then
	systemctl try-restart rota.service || true
fi
