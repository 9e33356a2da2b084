# Usage: arm64.sh FOLDER [COMMAND...]: cross-compiles the workspace for arm64 in a folder. Then it runs the command, which can
# execute arm64 programs and finds the binaries at ARM64_BINARIES.
set -euo pipefail
folder=$1 target=aarch64-unknown-linux-gnu
shift
. .ci/prepare
quorate_packages g++-aarch64-linux-gnu qemu-user-static

(
  options=()
  if [ ! -d "$(rustc --print target-libdir --target $target)" ]; then
    # Without `rustup target add`. conda-forge's compiler is older than ours.
    [ -x "$folder/rust/bin/cargo" ] || micromamba create --quiet --yes --override-channels --channel conda-forge \
      --prefix "$folder/rust" rust=1.94.0 rust-std-$target=1.94.0
    export RUSTC="$folder/rust/bin/rustc" RUSTC_WRAPPER="$folder/wrapper"
    # These features were still unstable in that release.
    printf '%s\n' '#!/usr/bin/env bash' 'RUSTC_BOOTSTRAP=1 exec "$@" -Zcrate-attr="feature(atomic_try_update,cfg_select,if_let_guard,ptr_as_ref_unchecked)"' >"$folder/wrapper"
    chmod +x "$folder/wrapper"
    options=(--ignore-rust-version)
  fi
  CXX=aarch64-linux-gnu-g++ .ci/rocksdb source "$folder/rocksdb"
  export ROCKSDB_LIB_DIR="$folder/rocksdb" CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
  export CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER=cc CARGO_INCREMENTAL=0
  cargo build --locked --workspace --bins --target $target --target-dir "$folder" "${options[@]}"
)
[ $# -gt 0 ] || exit 0

# A JobQueue's worker is a subreaper, which Debian 12's emulator does not implement.
export EMULATOR="$folder/qemu/bin/qemu-execve-aarch64"
[ -x "$EMULATOR" ] || micromamba create --quiet --yes --override-channels --channel conda-forge \
  --prefix "$folder/qemu" qemu-execve-aarch64=10.2.2

# A Cache counts its resident memory against its limit. The emulator's would fill the fixtures' 64Mi, so it is hidden.
export ARM64_BINARIES="$folder/$target/debug" ARM64_MEMBERS="$folder/members"
mkdir -p "$ARM64_MEMBERS"
ln -sf "$ARM64_BINARIES"/quorate-* "$ARM64_MEMBERS"
rm "$ARM64_MEMBERS/quorate-cache"
cat >"$ARM64_MEMBERS/quorate-cache" <<SCRIPT
#!/bin/sh
exec unshare --mount sh -ec 'mount --bind /dev/null /proc/\$\$/statm; exec "\$@"' sh "$ARM64_BINARIES/quorate-cache" "\$@"
SCRIPT
chmod +x "$ARM64_MEMBERS/quorate-cache"

# In a user namespace the emulator is registered only for this command (Linux 6.7 or later).
exec unshare --user --map-root-user --mount bash -ec '
  mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
  sed "s|:/usr/[^:]*:|:$EMULATOR:|" /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
  # Some tests clear the environment, so QEMU_LD_PREFIX would not reach their programs.
  mount -t overlay -o lowerdir=/usr/lib:/usr/aarch64-linux-gnu/lib none /usr/lib
  exec "$@"' bash "$@"
