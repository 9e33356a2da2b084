//! The system calls of the watchdog and the supervisors that have no safe wrapper.
#![expect(
    unsafe_code,
    reason = "std cannot fork, or join a cgroup without forking"
)]

use std::convert::Infallible;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::fs::File;
use std::io;
use std::marker::PhantomData;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::ptr;
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, setpgid, waitpid};

/// The stack of a child until it executes its program, apart from a copy of the argument list.
const STACK_BYTES: usize = 64 << 10;

unsafe extern "C" {
    static mut environ: *const *const c_char;
}

/// A program to execute, with `execvp`'s search of its own `PATH`.
pub(super) struct Exec<'a> {
    pub arguments: &'a [CString],
    pub env: &'a [&'a CStr],
    pub dir: &'a CStr,
    pub stdio: [BorrowedFd<'a>; 3],
    pub cgroup_entries: &'a [File],
}

/// The step at which a program failed to start.
pub(super) enum SpawnError {
    Setup(io::Error),
    Chdir(io::Error),
    Exec(io::Error),
}

impl<E: Into<io::Error>> From<E> for SpawnError {
    fn from(error: E) -> Self {
        Self::Setup(error.into())
    }
}

/// Starts and awaits the children of a process that has one thread, and must never start another.
pub(super) struct Parent {
    /// A signalfd for SIGCHLD. After a fork, each process reads its own signals from it.
    signals: OwnedFd,
    not_send: PhantomData<*const ()>,
}

impl Parent {
    pub fn new() -> io::Result<Self> {
        let mask = set_signal_mask(Some(libc::SIGCHLD));
        let flags = libc::SFD_CLOEXEC | libc::SFD_NONBLOCK;
        // SAFETY: the mask is initialised, and the new descriptor has no other owner.
        let signals = unsafe { OwnedFd::from_raw_fd(check(libc::signalfd(-1, &mask, flags))?) };
        Ok(Self {
            signals,
            not_send: PhantomData,
        })
    }

    /// Waits for a child's exit, a message or the timeout. Returns whether the socket is readable.
    pub fn wait(&self, socket: Option<&UnixStream>, timeout: Option<Duration>) -> bool {
        let mut files = [
            self.signals.as_raw_fd(),
            socket.map_or(-1, AsRawFd::as_raw_fd),
        ]
        .map(|fd| libc::pollfd {
            fd,
            events: libc::POLLIN,
            revents: 0,
        });
        let millis = timeout.map_or(-1, |it| it.as_millis().try_into().unwrap_or(c_int::MAX));
        // SAFETY: the array has two entries.
        unsafe { libc::poll(files.as_mut_ptr(), 2, millis) };
        if files[0].revents != 0 {
            _ = rustix::io::read(&self.signals, &mut [0; size_of::<libc::signalfd_siginfo>()]);
        }
        files[1].revents != 0
    }

    /// Returns `None` in the child.
    pub fn fork(&self) -> io::Result<Option<Pid>> {
        // SAFETY: there is no other thread that could hold a lock.
        check(unsafe { libc::fork() }).map(Pid::from_raw)
    }

    /// Starts a program in a new process group. Like `posix_spawn`, it copies no page tables.
    pub fn spawn(&self, exec: &Exec<'_>) -> Result<Pid, SpawnError> {
        assert!(!exec.arguments.is_empty());
        let arguments = null_terminated(exec.arguments);
        let env = null_terminated(exec.env);
        let mut child = Child {
            exec,
            arguments: &arguments,
            error: None,
        };
        let mut stack =
            Vec::<u128>::with_capacity(STACK_BYTES / size_of::<u128>() + arguments.len());
        let top = stack.spare_capacity_mut().as_mut_ptr_range().end;
        let flags = libc::CLONE_VM | libc::CLONE_VFORK | libc::SIGCHLD;
        // SAFETY: CLONE_VFORK suspends our only thread until the child has executed its program or
        // exited. Until then the child has sole use of `child`, `stack` and `environ`.
        let pid = check(unsafe {
            let own = environ;
            environ = env.as_ptr();
            let pid = libc::clone(child_main, top.cast(), flags, (&raw mut child).cast());
            environ = own;
            pid
        })?;
        let pid = Pid::from_raw(pid).expect("clone returns only in the parent");
        match child.error {
            None => Ok(pid),
            Some(error) => {
                waitpid(Some(pid), WaitOptions::empty())?;
                Err(error)
            }
        }
    }
}

struct Child<'a> {
    exec: &'a Exec<'a>,
    arguments: &'a [*const c_char],
    error: Option<SpawnError>,
}

impl Child<'_> {
    /// Runs in the parent's memory, so it must not allocate or panic.
    fn execute(&self) -> Result<Infallible, SpawnError> {
        setpgid(None, None)?;
        for entry in self.exec.cgroup_entries {
            rustix::io::write(entry, b"0")?;
        }
        for (number, file) in (0..).zip(self.exec.stdio) {
            // SAFETY: the child has its own descriptor table.
            check(unsafe { libc::dup2(file.as_raw_fd(), number) })?;
        }
        rustix::process::chdir(self.exec.dir).map_err(|error| SpawnError::Chdir(error.into()))?;
        set_signal_mask(None);
        // SAFETY: the child has its own signal dispositions. The list has a program and ends in null.
        unsafe {
            // Rust programs ignore SIGPIPE, which the job would inherit.
            libc::signal(libc::SIGPIPE, libc::SIG_DFL);
            libc::execvp(self.arguments[0], self.arguments.as_ptr());
        }
        Err(SpawnError::Exec(io::Error::last_os_error()))
    }
}

extern "C" fn child_main(child: *mut c_void) -> c_int {
    // SAFETY: `spawn` passes a `Child`, and is suspended.
    let child = unsafe { &mut *child.cast::<Child<'_>>() };
    child.error = child.execute().err();
    127
}

fn null_terminated(strings: &[impl AsRef<CStr>]) -> Vec<*const c_char> {
    let pointers = strings.iter().map(|string| string.as_ref().as_ptr());
    pointers.chain([ptr::null()]).collect()
}

fn set_signal_mask(blocked: Option<c_int>) -> libc::sigset_t {
    // SAFETY: a zeroed `sigset_t` is the empty set, and the pointers are valid.
    unsafe {
        let mut mask = std::mem::zeroed();
        if let Some(signal) = blocked {
            libc::sigaddset(&mut mask, signal);
        }
        libc::sigprocmask(libc::SIG_SETMASK, &mask, ptr::null_mut());
        mask
    }
}

fn check(result: c_int) -> io::Result<c_int> {
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(result)
    }
}
