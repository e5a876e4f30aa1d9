"""Facts about where the program runs, from which the agent derives default addresses and IDs."""
import contextlib
import pathlib
import re
import socket

ADDRESSES_MAX = 256
_SOCKADDR_SIZES = (16, 28)  # IPv4 and IPv6.


def container_id() -> str:
    """Container engines mount /etc/hostname from a folder that is named for the container. Empty elsewhere."""
    with contextlib.suppress(OSError):
        mounts = pathlib.Path("/proc/self/mountinfo").read_text(errors="replace")
        return str(["", *re.findall(r"(?m)^.*([0-9a-f]{64}).* /etc/hostname ", mounts)][-1])
    return ""


def machine_addresses() -> list[str]:
    """The standard library cannot list them. Empty where getifaddrs(3) is missing or forbidden."""
    with contextlib.suppress(ImportError, AttributeError, OSError, TypeError):
        return _read()[:ADDRESSES_MAX]
    return []


def _read() -> list[str]:
    import ctypes  # Some builds of Python lack it.

    class Interface(ctypes.Structure):
        _fields_ = (("next", ctypes.c_void_p), ("name", ctypes.c_char_p), ("flags", ctypes.c_uint), ("address", ctypes.c_void_p))

    libc, first, text = ctypes.CDLL(None), ctypes.c_void_p(), ctypes.create_string_buffer(128)
    if libc.getifaddrs(ctypes.byref(first)) != 0:
        return []
    found, pointer = [], first.value
    while pointer:
        interface = Interface.from_address(pointer)
        address, pointer = ctypes.c_void_p(interface.address), interface.next
        if interface.name == b"kube-ipvs0":  # With IPVS, every Kubernetes node has the addresses of Services there.
            continue
        if address and any(libc.getnameinfo(address, size, text, len(text), None, 0, socket.NI_NUMERICHOST) == 0 for size in _SOCKADDR_SIZES):
            found.append(text.value.partition(b"%")[0].decode())
    libc.freeifaddrs(first)
    return found
