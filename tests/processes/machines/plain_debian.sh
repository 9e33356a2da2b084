# Usage: plain_debian.sh FOLDER [STEP...]: runs `make up` and `make test` on the current commit in a new Debian root file system,
# as a user without root, micromamba or Go. It has only git, make and Rust, and gets the packages that those commands ask for.
set -euo pipefail
root=$1/root
shift
[ $# -gt 0 ] || set -- up test
. .ci/packages
quorate_packages debootstrap

if [ ! -d "$root/home/user/quorate" ]; then
  debootstrap --variant=minbase --include=ca-certificates,git,make bookworm "$root" >/dev/null
  # Registries are reached as on this machine.
  cp /etc/hosts /etc/resolv.conf "$root/etc"
  cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs"
  cp -r /usr/local/share/ca-certificates "$root/usr/local/share"
  chroot "$root" useradd --create-home --uid 1000 user
  chroot "$root" apt-get update -qq
  cp -rL "$(rustc --print sysroot)" "$root/opt/rust"
  git clone --quiet --no-hardlinks . "$root/home/user/quorate"
  chown -R 1000:1000 "$root/home/user"
fi

# pivot_root, because a process under chroot may not create user namespaces, as some tests do.
inside() { # user ID, command
  unshare --mount --pid --fork --kill-child bash -ec '
    mount --bind "$0" "$0" && cd "$0"
    mount -t proc none proc && mount --rbind /dev dev && mount --rbind /sys sys
    pivot_root . mnt && umount --lazy /mnt && cd /home/user/quorate
    setpriv --reuid "$1" --regid "$1" --clear-groups env -i --default-signal HOME=/home/user LANG=C.UTF-8 \
      PATH=/opt/rust/bin:/usr/bin:/bin:/usr/sbin DEBIAN_FRONTEND=noninteractive bash -c "$2"
    exit' "$root" "$@"
}

with_named_packages() { # command
  local packages
  until inside 1000 "$1" 2>&1 | tee "$root/log"; do
    packages=$(sed -n 's/.*please install, as root: apt-get install //p' "$root/log" | tail -n 1)
    [ -n "$packages" ] && [ "$packages" != "${installed-}" ] || return 1
    inside 0 "apt-get install --no-remove -y -qq --no-install-recommends $packages >/dev/null"
    installed=$packages
  done
}

for step; do
  case $step in
  up) with_named_packages 'make up </dev/null >up.log 2>&1 &
    until grep -q "every kind is built" target/debug/quorate.progress 2>/dev/null && grep -q " is ready after " up.log; do
      kill -0 $! 2>/dev/null || { cat up.log; exit 1; }
      sleep 1
    done
    target/debug/quorate kv --of raftcluster/demo put greeting hello &&
      test "$(target/debug/quorate kv --of raftcluster/demo get greeting)" = hello && mv up.log /tmp' ;;
  test) with_named_packages 'make test' ;;
  esac
done
