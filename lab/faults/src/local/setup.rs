//! Prepares a state folder for faults, before its members start.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};

use anyhow::{Context, Result};
use quorate_lab_plan::FaultAction;
use quorate_local::StateDir;
use tokio::net::UnixListener;
use tokio::task::JoinSet;

use super::hooks::{Hooks, relay};
use super::memory::ensure_available;
use crate::crash_fs::CrashFs;
use crate::proxy::{Proxy, accept_all, listen};
use crate::watchdog::Watchdog;

/// What a plan's faults need. The proxy and FUSE add latency, so a run has them only if it must.
#[derive(Debug, Default)]
pub struct LocalSetup {
    needs_proxy: bool,
    needs_fuse: bool,
}

/// The hooks, proxy and file system of a state folder. Drop it after the members have exited.
pub struct Instrumentation {
    pub(super) handles: Handles,
    _servers: JoinSet<()>,
    _mount: Option<(Arc<CrashFs>, Watchdog)>,
}

/// An injector's access to an [`Instrumentation`]. The default has none of its parts.
#[derive(Clone, Default)]
pub(super) struct Handles {
    pub hooks: Option<Hooks>,
    pub proxy: Option<Proxy>,
    pub disk: Weak<CrashFs>,
}

impl LocalSetup {
    /// The setup for these faults.
    ///
    /// # Errors
    /// This machine cannot inject one of them.
    pub fn for_faults<'a>(actions: impl IntoIterator<Item = &'a FaultAction>) -> Result<Self> {
        let mut setup = Self::default();
        for action in actions {
            match action {
                FaultAction::DiskSlow { .. }
                | FaultAction::DiskError { .. }
                | FaultAction::DiskFull
                | FaultAction::PowerLoss { .. } => {
                    let device = File::options().read(true).write(true).open("/dev/fuse");
                    device.with_context(|| {
                        format!(
                            "{} needs FUSE, but /dev/fuse cannot be opened",
                            action.name()
                        )
                    })?;
                    setup.needs_fuse = true;
                }
                FaultAction::MemoryPressure { bytes } => ensure_available(*bytes, 1)?,
                _ => setup.needs_proxy |= Proxy::handles(action),
            }
        }
        Ok(setup)
    }

    /// Instruments a new folder. Its servers run on the current tokio runtime.
    ///
    /// # Errors
    /// A socket cannot be opened, or the file system cannot be mounted.
    pub fn prepare(&self, dir: &StateDir) -> Result<Instrumentation> {
        let (mut handles, mut servers) = (Handles::default(), JoinSet::new());
        let mut proxy_address = None;
        if self.needs_proxy {
            let listener =
                listen((Ipv4Addr::LOCALHOST, 0).into()).context("cannot start the proxy")?;
            proxy_address = Some(listener.local_addr()?);
            let proxy = handles.proxy.insert(Proxy::default()).clone();
            servers.spawn(accept_all(listener, move |member| {
                relay(proxy.clone(), member)
            }));
        }
        let path = dir.hooks_socket();
        let listener = UnixListener::bind(&path)
            .with_context(|| format!("cannot listen on {}", path.display()))?;
        let hooks = handles.hooks.insert(Hooks::default()).clone();
        servers.spawn(hooks.serve(listener, proxy_address));
        let mut mount = None;
        if self.needs_fuse {
            let volumes = dir.volumes();
            fs::create_dir_all(&volumes)?;
            let space = rustix::fs::statvfs(&volumes)?;
            let watchdog =
                Watchdog::spawn(r#"fusermount3 -uz "$1" || umount -l "$1""#, [&volumes])?;
            let disk = Arc::new(CrashFs::mount(&volumes, space.f_bavail * space.f_frsize)?);
            handles.disk = Arc::downgrade(&disk);
            mount = Some((disk, watchdog));
        }
        Ok(Instrumentation {
            handles,
            _servers: servers,
            _mount: mount,
        })
    }
}
