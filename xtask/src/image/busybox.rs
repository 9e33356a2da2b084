//! Adds Debian's static BusyBox to the image, as the shell and tools of JobQueue workers.

use std::path::Path;

use anyhow::{Context, Result};
use quorate_cluster::archive::{File, Image};

use crate::tool;

const PACKAGE: &str = "busybox-static";
const PROGRAM: &str = "/bin/busybox";
const NOTICE: &str = "/usr/share/doc/busybox-static/NOTICE";
/// Those of BusyBox, and of the glibc that is linked into it.
const LICENCES: [&str; 4] = [
    "/usr/share/doc/busybox-static/copyright",
    "/usr/share/doc/libc6/copyright",
    "/usr/share/common-licenses/GPL-2",
    "/usr/share/common-licenses/LGPL-2.1",
];

/// Adds the program, a link for each applet and the licences to the first layer.
pub fn add_to(image: &mut Image) -> Result<()> {
    for (path, mode) in LICENCES
        .map(|path| (path, 0o644))
        .into_iter()
        .chain([(PROGRAM, 0o755)])
    {
        let content = std::fs::read(path).with_context(|| {
            format!("cannot read {path}: apt-get install {PACKAGE}, or pass --no-shell")
        })?;
        image.layers[0].push(File {
            path: path.into(),
            mode,
            content,
        });
    }
    image.layers[0].push(File {
        path: NOTICE.into(),
        mode: 0o644,
        content: notice()?.into(),
    });
    // Scripts name applets by their usual paths, such as /bin/sh and /usr/bin/env.
    for applet in tool::run(PROGRAM, &["--list-full"])?.lines() {
        let path = Path::new("/").join(applet);
        if applet.contains('/') && path != Path::new(PROGRAM) {
            image.links.insert(path, PROGRAM.into());
        }
    }
    Ok(())
}

fn notice() -> Result<String> {
    let format = "--showformat=${source:Package} (= ${source:Version}), ${Built-Using}";
    let sources = tool::run("dpkg-query", &["--show", format, PACKAGE])?;
    Ok(format!(
        "{PROGRAM} is the unmodified program of the package {PACKAGE}. It is separate from Quorate.\n\
         BusyBox is licensed under GPL-2.0-only, and the glibc in it under LGPL-2.1-or-later.\n\
         The licence texts are in /usr/share/common-licenses.\n\
         Source packages: {sources}\n\
         Get them with `apt-get source NAME=VERSION`, or from https://snapshot.debian.org.\n"
    ))
}
