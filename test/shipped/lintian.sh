# shellcheck shell=bash
# The Debian package keeps Debian's policy. The one exception is on purpose: the program is static, so that it runs on every Linux.
umount /var/lib/dpkg
lintian --fail-on none --display-level =error rota.deb >/tmp/tags
grep -q '^E: rota: statically-linked-binary ' /tmp/tags || fail "lintian has not looked at the program: $(cat /tmp/tags)"
! grep '^E:' /tmp/tags | grep -v ' statically-linked-binary ' || fail 'lintian has found errors'
