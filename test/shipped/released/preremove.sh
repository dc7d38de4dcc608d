#!/bin/sh
# Before the removal, of the deb and of the rpm. An upgrade does not stop rota before the new version is there.
set -e
case "$1" in
remove | 0) ;;
*) exit 0 ;;
esac
command -v systemctl >/dev/null || exit 0
[ ! -d /run/systemd/system ] || systemctl stop rota.service || true
systemctl disable rota.service || true
