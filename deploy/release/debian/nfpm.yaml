# The Debian package. deploy/release runs nfpm in an unpacked release archive and sets the variables.
name: sluice
arch: ${SLUICE_ARCH}
version: ${SLUICE_VERSION}
version_schema: none
maintainer: ${SLUICE_MAINTAINER}
section: database
priority: optional
description: |-
  etcd-compatible key-value store
  Sluice is a replicated, strongly consistent key-value store that works with
  etcd's clients, flags and data directories. The service is not started on
  installation. Removing or purging the package keeps /var/lib/sluice.
depends:
  - systemd | systemd-standalone-sysusers | systemd-sysusers
recommends:
  - ca-certificates # for an archive over HTTPS
suggests:
  - etcd-client
contents:
  - {src: sluice, dst: /usr/bin/sluice}
  # /usr/bin/etcdctl belongs to the package etcd-client.
  - {src: etcdctl, dst: /usr/lib/sluice/etcdctl}
  - {src: debian/sluice.service, dst: /lib/systemd/system/sluice.service}
  - {src: deploy/sluice.sysusers, dst: /usr/lib/sysusers.d/sluice.conf}
  # Only root can read the settings, because they can contain secrets.
  - {src: deploy/sluice.env, dst: /etc/sluice/sluice.env, type: config, file_info: {mode: 0600}}
  - {src: share/man/man1/sluice.1, dst: /usr/share/man/man1/sluice.1}
  - {src: share/bash-completion/completions/sluice, dst: /usr/share/bash-completion/completions/sluice}
  - {src: share/zsh/site-functions/_sluice, dst: /usr/share/zsh/vendor-completions/_sluice}
  - {src: share/fish/vendor_completions.d/sluice.fish, dst: /usr/share/fish/vendor_completions.d/sluice.fish}
  - {src: debian/copyright, dst: /usr/share/doc/sluice/copyright, file_info: {mode: 0644}}
  - {src: debian/changelog.gz, dst: /usr/share/doc/sluice/changelog.gz}
  - {src: README.md, dst: /usr/share/doc/sluice/README.md}
  - {src: CHANGELOG.md, dst: /usr/share/doc/sluice/CHANGELOG.md}
  - {src: THIRD-PARTY-NOTICES, dst: /usr/share/doc/sluice/THIRD-PARTY-NOTICES}
  - {src: docs, dst: /usr/share/doc/sluice/docs, type: tree}
  - {src: deploy, dst: /usr/share/doc/sluice/deploy, type: tree}
scripts:
  postinstall: debian/postinst
  preremove: debian/prerm
  postremove: debian/postrm
