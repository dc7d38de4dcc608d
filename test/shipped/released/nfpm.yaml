# A package with the scripts of commit 1118d54d, which users have installed. Do not change them.
name: rota
arch: ARCH
version: "0~0"
version_schema: none
maintainer: The rota authors <rota-dns@users.noreply.github.com>
description: DNS load balancing and failover
deb: {compression: none}
rpm: {compression: "gzip:1"}
contents:
  - {src: "TREE/bin/rota", dst: /usr/bin/rota}
  - {src: "TREE/lib/systemd/system/rota.service", dst: /usr/lib/systemd/system/rota.service}
  - {src: deploy/linux/rota.yaml, dst: /etc/rota/rota.yaml, type: config|noreplace}
scripts:
  postinstall: test/shipped/released/postinstall.sh
  preremove: test/shipped/released/preremove.sh
  postremove: test/shipped/released/postremove.sh
