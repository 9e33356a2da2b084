#!/usr/bin/env bash
# Builds the file tree of the test image `python`, `nginx` or `clients` once, and prints its folder.
set -euo pipefail
requirements="$(dirname "$0")/../../../examples/shop/requirements.txt"
key=$(cat "$0" "$requirements" | sha256sum | cut -c -8)
folder="${XDG_CACHE_HOME:-$HOME/.cache}/quorate/tools/rootfs-$1-$key"

# An image has no ld.so.cache, so only libraries in the loader's own folders count.
add_libraries() { # programs...
  LD_LIBRARY_PATH="/usr/lib/$(uname -m)-linux-gnu" ldd "$@" | grep -oP '\s\K/\S+' | grep -v "^$root" | sort -u | xargs cp -L --parents -t "$root"
}

# Debian's interpreter, with the shop's packages.
build_python() {
  local library packages="$root/packages"
  library=$(/usr/bin/python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')
  cp -rL --parents /usr/bin/python3 "$library" "$root"
  /usr/bin/python3 -m pip install --quiet --no-compile --target "$packages" -r "$requirements"
  rm -rf "$root$library"/{config-*,test}
  find "$packages/botocore/data" -mindepth 1 -maxdepth 1 -type d ! -name dynamodb -exec rm -r {} +
  # An image has no timestamps, so ordinary bytecode would be stale.
  /usr/bin/python3 -m compileall -qf --invalidation-mode unchecked-hash "$packages" "$root$library"
  add_libraries /usr/bin/python3 "$library"/lib-dynload/*.so "$packages"/{confluent_kafka,google/_upb}/*.so
}

# Debian's packages, with the files that their installation creates.
build_nginx() {
  local package
  cd "$root"
  apt-get download -qq nginx nginx-common
  for package in *.deb; do dpkg-deb -x "$package" . && rm "$package"; done
  find . -type l -delete
  mkdir -p run var/{www/html,lib/nginx,log/nginx} etc/nginx/sites-enabled
  cp etc/nginx/sites-available/default etc/nginx/sites-enabled
  cp usr/share/nginx/html/index.html var/www/html
  grep -E '^(root|www-data):' /etc/passwd >etc/passwd
  grep -E '^(root|www-data):' /etc/group >etc/group
  # An image has only the folders of its files.
  touch {run,var/lib/nginx,var/log/nginx}/.keep
  add_libraries usr/sbin/nginx
}

# Network clients, and rclone as an S3 server.
build_clients() {
  cd "$root"
  mkdir -p usr/local/bin tmp packages
  (cd packages && apt-get download -qq netcat-openbsd && dpkg-deb -x ./*.deb .)
  micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$root/packages/conda" rclone=1.73
  cp "$(find packages -name nc.openbsd)" usr/local/bin/nc
  cp packages/conda/bin/rclone /usr/bin/{curl,kcat,redis-cli} /bin/busybox usr/local/bin
  rm -r packages
  # Debian's BusyBox shell would prefer its own nc to the one on the PATH.
  install -D /bin/dash bin/sh
  touch tmp/.keep
  add_libraries usr/local/bin/{curl,kcat,nc,redis-cli}
}

if [ ! -d "$folder" ]; then
  mkdir -p "${folder%/*}"
  root=$(mktemp -d "$folder.XXXXXX")
  trap 'rm -rf "$root"' EXIT
  "build_$1" >&2
  mv -T "$root" "$folder" || [ -d "$folder" ]
fi
printf %s "$folder"
