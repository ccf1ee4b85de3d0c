# shellcheck shell=bash disable=SC2154
# Installs the tools that are missing, and keeps them for later runs. Sourced by .ci/run.
#
# Each function continues after a failure, so that only the tests that need the missing tool fail.
#
# Each stage must work alone on a new machine, but a full run would hide a tool that only an earlier
# stage installs. Therefore a stage installs all tools of its tier, and each tier includes the one before.

tools=${CI_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/snakes-ci}
mkdir -p "$tools/bin" || exit
PATH=$tools/bin:$PATH

install_linters() {
  install_go honnef.co/go/tools/cmd/staticcheck v0.8.2 && install_go mvdan.cc/gofumpt v0.12.0
}

install_e2e_tools() {
  local status=0
  install_debian ip:iproute2 nft:nftables curl:curl strace:strace python3:python3 redis-cli:redis-tools \
    openssl:openssl mkfs.ext4:e2fsprogs chromium:chromium groff:groff-base zsh:zsh fish:fish \
    wget:wget || status=1
  unpack_debian nginx usr/sbin/nginx || status=1
  install_node || status=1
  install_haproxy || status=1
  unpack_debian prometheus usr/bin/prometheus usr/bin/promtool || status=1
  unpack_debian prometheus-redis-exporter usr/bin/prometheus-redis-exporter || status=1
  install_current_curl || status=1
  install_conda tofu opentofu || status=1
  install_conda weed seaweedfs=4.18 || status=1
  install_conda rclone rclone=1.73 || status=1
  install_conda valkey-server valkey-server=9.1 || status=1
  return $status
}

install_system_tools() {
  local status=0
  install_e2e_tools || status=1
  install_debian mkfs.btrfs:btrfs-progs mkfs.xfs:xfsprogs bindfs:bindfs systemd-analyze:systemd || status=1
  install_libraries php-cli php-redis || status=1
  install_conda helm kubernetes-helm=4.2 || status=1
  return $status
}

# install_tools_for_all installs the further tools of the system suites that are marked "all".
install_tools_for_all() {
  local status=0
  install_debian tclsh:tcl lintian:lintian buildah:buildah skopeo:skopeo adduser:adduser dbus-daemon:dbus || status=1
  install_debian qemu-aarch64-static:qemu-user-static || status=1
  install_libraries podman crun netavark aardvark-dns iptables || status=1
  unpack_debian runc usr/sbin/runc || status=1
  install_conda docker-compose docker-compose || status=1
  install_libraries python3-django-redis ruby-activesupport ruby-redis php-predis php-illuminate-redis \
    php-illuminate-cache php-symfony-cache php-symfony-semaphore php-illuminate-queue \
    php-illuminate-events php-illuminate-session php-symfony-messenger ruby-sidekiq || status=1
  install_conda celery celery=5.6 rq=2.4 redis-py=7.4 || status=1
  fetch_valkey_source || status=1
  return $status
}

# install_kubernetes installs the programs of the cluster in test/deploy/kubernetes.
install_kubernetes() {
  local status=0
  install_debian buildah:buildah catatonit:catatonit dbus-daemon:dbus || status=1
  install_libraries containernetworking-plugins || status=1
  unpack_debian containerd usr/bin/{containerd,containerd-shim-runc-v2,ctr} || status=1
  unpack_debian runc usr/sbin/runc || status=1
  install_conda etcd etcd=3.4 || status=1
  install_conda coredns coredns=1.8 || status=1
  install_conda kubelet kubernetes-{server,node,client}=1.34 || status=1
  [ ! -d "$tools/kubelet" ] || ln -s -f "$tools"/kubelet/bin/kube* "$tools/bin/" || status=1
  return $status
}

# install_go PACKAGE VERSION builds a Go program.
install_go() {
  local name=${1##*/}
  [ -x "$tools/$name-$2/$name" ] || GOBIN=$tools/$name-$2 go install "$1@$2" || return
  ln -s -f "$tools/$name-$2/$name" "$tools/bin/"
}

update_package_lists() { [ -e "$work/updated" ] || { apt-get update -qq && touch "$work/updated"; }; }

# install_debian COMMAND:PACKAGE... installs the packages whose commands are missing.
install_debian() {
  local pair packages=()
  for pair; do
    command -v "${pair%:*}" >/dev/null || packages+=("${pair#*:}")
  done
  [ ${#packages[@]} -gt 0 ] || return 0
  echo "installing ${packages[*]}"
  update_package_lists && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y "${packages[@]}" >/dev/null
}

# install_libraries PACKAGE... installs the missing ones of packages that have no command to look for.
install_libraries() {
  local package pairs=()
  for package; do
    dpkg -s "$package" 2>/dev/null | grep -q 'ok installed' || pairs+=(":$package")
  done
  install_debian "${pairs[@]}"
}

# install_haproxy unpacks HAProxy, and installs the libraries that it links to. A cache of the tools
# restores only the program, so the check runs it.
install_haproxy() {
  haproxy -v &>/dev/null && return
  local libraries
  update_package_lists && mapfile -t libraries < <(apt-cache depends haproxy | sed -n 's/^ *Depends: \(lib.*\)/\1/p') &&
    install_libraries "${libraries[@]}" && unpack_debian haproxy usr/sbin/haproxy
}

# unpack_debian PACKAGE PATH... extracts programs from a package whose installation would start a server.
unpack_debian() {
  local package=$1 path
  shift
  command -v "${1##*/}" >/dev/null && return
  update_package_lists && env -C "$work" apt-get download -qq -o APT::Sandbox::User=root "$package" &&
    dpkg-deb -x "$work/$package"_*.deb "$tools/$package" || return
  for path; do ln -s -f "$tools/$package/$path" "$tools/bin/" || return; done
}

# install_conda COMMAND PACKAGE... installs a program that Debian 12 lacks from conda-forge.
install_conda() {
  command -v "$1" >/dev/null && return
  command -v micromamba >/dev/null || { echo "$1 is missing: install it, or install micromamba"; return 1; }
  rm -rf "${tools:?}/$1"
  micromamba create -y -q -p "$tools/$1" --override-channels -c conda-forge "${@:2}" && ln -s -f "$tools/$1/bin/$1" "$tools/bin/"
}

# install_node installs Node.js 26 with npm, unless the machine has it. Debian 12 has only version 18.
install_node() {
  node -e 'process.exitCode = Number(parseInt(process.versions.node) < 26)' 2>/dev/null && command -v npm >/dev/null && return
  install_conda nodejs-26 nodejs=26 && ln -s -f "$tools"/nodejs-26/bin/{node,npm,npx} "$tools/bin/" && hash -r
}

# install_current_curl installs a recent curl as curl-current, beside Debian's.
install_current_curl() {
  command -v curl-current >/dev/null && return
  install_conda curl-current 'curl>=8.12' && ln -s -f "$tools/curl-current/bin/curl" "$tools/bin/curl-current"
}

# fetch_valkey_source provides Valkey's test suite for test/redis. Debian has the source from release 13 on.
fetch_valkey_source() {
  [ -z "${VALKEY_SOURCE:-}" ] || return 0
  export VALKEY_SOURCE=$tools/valkey-source
  [ ! -d "$VALKEY_SOURCE" ] || return 0
  local dir=$work/valkey mirror
  mkdir -p "$dir/source" "$dir/lists/partial" && update_package_lists || return
  # shellcheck disable=SC2016
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Component: main' | grep -v security | sed -n 1p)
  echo "deb-src $mirror trixie main" >"$dir/sources"
  local apt=(env -C "$dir" apt-get -qq -o "Dir::Etc::sourcelist=$dir/sources" -o Dir::Etc::sourceparts=-
    -o "Dir::State::lists=$dir/lists" -o APT::Sandbox::User=root)
  "${apt[@]}" update && "${apt[@]}" source --tar-only --download-only valkey &&
    tar -xf "$dir"/valkey_*.orig.tar.* -C "$dir/source" --strip-components=1 && mv "$dir/source" "$VALKEY_SOURCE"
}

# fetch_history completes a shallow clone, because the compatibility checks build earlier releases.
fetch_history() {
  [ "$(git rev-parse --is-shallow-repository)" = false ] || git fetch --quiet --unshallow --tags
}
