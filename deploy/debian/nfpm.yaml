# deploy/debian/main.go sets FILES (the directory of generated files), VERSION and PROCESSOR (the architecture).
name: snakes
arch: ${PROCESSOR}
platform: linux
version: ${VERSION}
version_schema: semver
release: "1"
section: database
priority: optional
maintainer: The snakes authors <snakes@protocol7.com>
homepage: https://github.com/protocol7/snakes
license: Apache-2.0
description: |
  leaderless replicated key-value store
  snakes serves HTTP and the Redis protocol on one port. Every node stores
  every key, accepts reads and writes, and discovers the other nodes from one
  seed address. Each HTTP request can choose its consistency level.
depends: [adduser, "init-system-helpers (>= 1.52)", procps] # the unit reloads with /bin/kill from procps
recommends: [curl]
contents:
  - {src: "${FILES}/snakes", dst: /usr/bin/snakes, expand: true, file_info: {mode: 0755}}
  - {src: deploy/systemd/snakes.service, dst: /usr/lib/systemd/system/snakes.service, file_info: {mode: 0644}}
  - {src: deploy/debian/default, dst: /usr/share/snakes/default, file_info: {mode: 0644}} # postinst copies it to /etc/default/snakes
  - {dst: /etc/snakes, type: dir, file_info: {mode: 0755}}
  - {src: "${FILES}/man/", dst: /usr/share/man/man1, expand: true, type: tree}
  - {src: "${FILES}/snakes.bash", dst: /usr/share/bash-completion/completions/snakes, expand: true, file_info: {mode: 0644}}
  - {src: "${FILES}/_snakes", dst: /usr/share/zsh/vendor-completions/_snakes, expand: true, file_info: {mode: 0644}}
  - {src: "${FILES}/snakes.fish", dst: /usr/share/fish/vendor_completions.d/snakes.fish, expand: true, file_info: {mode: 0644}}
  - {src: deploy/debian/copyright, dst: /usr/share/doc/snakes/copyright, file_info: {mode: 0644}}
  - {src: "${FILES}/LICENSES.txt", dst: /usr/share/doc/snakes/LICENSES.txt, expand: true, file_info: {mode: 0644}} # of all linked code
  - {src: "${FILES}/changelog.gz", dst: /usr/share/doc/snakes/changelog.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${FILES}/changelog.Debian.gz", dst: /usr/share/doc/snakes/changelog.Debian.gz, expand: true, file_info: {mode: 0644}}
  - {src: deploy/debian/lintian-overrides, dst: /usr/share/lintian/overrides/snakes, file_info: {mode: 0644}}
scripts:
  postinstall: deploy/debian/postinst
  preremove: deploy/debian/prerm
  postremove: deploy/debian/postrm
