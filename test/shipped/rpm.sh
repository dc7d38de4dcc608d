# shellcheck shell=bash
# The life of the RPM package. rpm keeps nothing of a package that was removed, so each installation after a removal is a first one.
rpm() { command rpm --dbpath /tmp/rpm --nodeps "$@"; } # it does not know Debian's /bin/sh

step 'the first installation starts rota, also where units are disabled by default, as on Fedora'
echo 'disable *' >/usr/lib/systemd/system-preset/99-default-disable.preset
rpm -i rota.rpm
unit enabled active
curl -fsS -o /dev/null http://127.0.0.1:8080/healthz
check_is_installed

step 'removed and installed again'
[[ $(systemctl is-enabled rota-drain@192.0.2.10 || true) == disabled ]] || fail 'rota-drain@ is enabled, or missing'
systemctl enable --now rota-drain@192.0.2.10
rpm -e rota
[[ -z $(find /etc/systemd -name 'rota-drain*') ]] || fail 'rota-drain@ is still enabled'
[[ $(process) == 0 && ! -L /etc/systemd/system/multi-user.target.wants/rota.service ]] || fail 'rota still runs, or is enabled'
rpm -i rota.rpm
unit enabled active
rpm -e rota

step 'an upgrade from the released package restarts it, with its configuration'
rpm -i released.rpm
echo '# mine' >>/etc/rota/rota.yaml
before=$(process)
rpm -U rota.rpm
unit enabled active
[[ $(process) != "$before" ]] || fail 'the old program still runs'
grep -q '# mine' /etc/rota/rota.yaml

step 'a disabled rota stays disabled'
systemctl disable --now rota
rpm -U --oldpackage released.rpm # runs the scripts with which the present package leaves in an upgrade
rpm -U rota.rpm
unit disabled inactive
systemctl enable rota
rpm -U --oldpackage released.rpm
unit enabled inactive
rpm -e rota

step "the administrator's preset keeps it from starting"
mkdir /etc/systemd/system-preset
echo 'disable rota.service' >/etc/systemd/system-preset/10-mine.preset
rpm -i rota.rpm
unit disabled inactive
