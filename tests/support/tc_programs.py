"""Programs with a fixed verdict at an interface's `ingress` or `egress`, for use in `with`. Needs root."""
import contextlib
import ctypes
import os
import socket
import struct

from tests.support import veth

NEXT, PASS, DROP = -1, 0, 2
_LIBC = ctypes.CDLL(None, use_errno=True)
_PROG_LOAD, _LINK_CREATE, _SCHED_CLS, _TCX_INGRESS, _BEFORE = 5, 28, 3, 46, 8


def _bpf(command, attributes):
    result = _LIBC.syscall({"x86_64": 321, "aarch64": 280}[os.uname().machine], command, attributes.ljust(128, b"\0"), 128)
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


@contextlib.contextmanager
def tcx(link, hook, verdict, first=False):
    """Needs Linux 6.6."""
    code = ctypes.create_string_buffer(struct.pack("=BBhi", 0xb7, 0, 0, verdict) + struct.pack("=BBhi", 0x95, 0, 0, 0))
    name = ctypes.create_string_buffer(b"Apache-2.0")
    with contextlib.ExitStack() as stack:
        program = _bpf(_PROG_LOAD, struct.pack("IIQQ", _SCHED_CLS, 2, ctypes.addressof(code), ctypes.addressof(name)))
        stack.callback(os.close, program)
        stack.callback(os.close, _bpf(_LINK_CREATE, struct.pack(
            "4I", program, socket.if_nametoindex(link), _TCX_INGRESS + (hook == "egress"), _BEFORE * first)))
        yield


@contextlib.contextmanager
def tc_filter(link, hook, verdict, priority=1):
    veth.sh(f"tc qdisc replace dev {link} clsact\n"
            f"tc filter add dev {link} {hook} prio {priority} bpf da bytecode '1,6 0 0 {verdict % 2 ** 32}'")
    try:
        yield
    finally:
        veth.sh(f"tc filter del dev {link} {hook} prio {priority}")
