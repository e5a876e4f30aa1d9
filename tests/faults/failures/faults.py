"""Faults of the disk and of memory."""
import os
import subprocess

from tests.faults.failures.base import CLIENTS, SECONDS, NoFault
from tests.support import disks, secured, until

SERVERS = ["only_server", "leader", "follower", "all_servers", "second_datacenter"]


class DiskFault(NoFault):
    roles = [*SERVERS, *CLIENTS]
    disk_megabytes = 400
    stops_voting = True

    def symptom(self, restarted):
        return self.victim.settings["data_dir"]


class FullDisk(DiskFault):
    name = "full_disk"

    def begin(self):
        self.enter_context(self.victim.disk.kept_full())


class ReadOnlyDisk(DiskFault):
    name = "read_only_disk"
    ends_with_a_restart = True  # ext4 cannot undo an abort while it is mounted.

    def begin(self):
        self.victim.disk.remount("abort")

    def start_victim(self):
        self.victim.disk.mount_again()
        self.victim.disk.remount("ro")
        self.ends_with_a_restart = False
        self.victim.start()

    def end(self):
        if self.ends_with_a_restart:
            self.victim.stop()
            self.victim.disk.mount_again()
            self.victim.start()
        else:
            self.victim.disk.remount("rw")


class HangingDisk(DiskFault):
    name = "hanging_disk"

    def begin(self):
        self.enter_context(self.victim.disk.frozen())

    def stop_victim(self):
        self.close()
        self.victim.stop()

    def start_victim(self):
        self.begin()
        self.victim.start()


class WriteErrors(DiskFault):
    name = "write_errors"
    calls, effect = "pwrite64,pwritev,fallocate,ftruncate,fsync,fdatasync", "error=EIO"

    def files(self):
        return []

    def begin(self):
        self.enter_context(disks.tampered(self.victim.process, self.calls, self.effect, self.files()))

    def start_victim(self):
        victim, prefix = self.victim, self.victim.prefix
        # It waits for the tracer.
        victim.prefix, victim.stdin = ["sh", "-c", 'read -r line; exec "$@"', "sh", *prefix], subprocess.PIPE
        victim.start()
        victim.prefix = prefix
        self.begin()
        victim.process.stdin.close()


class SlowDisk(WriteErrors):
    name = "slow_disk"
    calls, effect = "fsync,fdatasync", "delay_enter=500ms"
    is_a_warning = True
    stops_voting = False

    def __init__(self, victim):
        super().__init__(victim)
        if self.deployment.time == "restarted":  # The fsyncs of a server's stop take nearly all of its 9 seconds.
            victim.env = {"PHAROS_TEST_TIMEOUT_FACTOR": "3"}

    def start_victim(self):
        self.victim.env = None
        super().start_victim()


class ReadErrors(WriteErrors):
    """A running agent need not read, so a server is made to compact its log."""

    name = "read_errors"
    calls = "read,readv,pread64,preadv"

    def __init__(self, victim):
        super().__init__(victim)
        self.stops_voting = victim.is_server and self.deployment.time == "running"
        if self.stops_voting:
            victim.configure(raft_snapshot_threshold=50, raft_trailing_logs=20)

    def files(self):
        return [path for path in self.victim.disk.path.rglob("*") if path.is_file()]

    def symptom(self, restarted):
        return super().symptom(restarted) if restarted or self.stops_voting else None

    def observers(self):
        """Without a quorum there are no more writes, so one of three servers may never have to read."""
        return [self.victim] if not self.stops_voting or self._has_noticed(self.victim) else []

    @staticmethod
    def _has_noticed(server):
        return "Input/output error" in server.log()

    def begin(self):
        super().begin()
        victims = self.deployment.victims

        def a_majority_has_noticed():
            self.victim.put("kv/rewritten", os.urandom(100_000))
            return sum(map(self._has_noticed, victims)) > len(victims) // 2
        if self.stops_voting and self.victim is victims[-1]:
            until(a_majority_has_noticed, "the servers read their logs", SECONDS)

    def start_victim(self):
        self.ends_with_a_restart = True
        super().start_victim()

    def end(self):
        self.close()
        if self.ends_with_a_restart:
            said = self.victim.cli("status", "-token", self.victim.token_without_servers, one_line=True)[1]
            assert "Restart the agent" in said, f"status does not name the step: {said}"
            self.victim.stop()
            self.victim.start()


class DiskFullOfOwnData(NoFault):
    """A program leaks keys until they are refused, and a backup is tried. The operator deletes the keys."""

    name = "disk_full_of_own_data"
    roles = SERVERS
    disk_megabytes = 120
    is_a_warning = True

    def symptom(self, restarted):
        return "limits.state_max_bytes"

    def begin(self):
        for number in range(2000):
            # Another error may be an election. The check of new data sees whether it lasts.
            if self.victim.put(f"kv/leak/{number}", os.urandom(400_000)).status == 429:
                break
            self.victim.expect_running()
        self.victim.ask("GET", "snapshot?stale", token=secured.MANAGER, seconds=300)  # It may be refused.

    def end(self):
        self.victim.must_eventually("DELETE", "kv/leak/?recurse")


class LowMemory(DiskFullOfOwnData):
    name = "low_memory"
    roles = [role for role in SERVERS if role != "all_servers"]
    disk_megabytes = None

    def __init__(self, victim):
        super().__init__(victim)
        victim.prefix = ["prlimit", f"--data={(500 + 50 * os.cpu_count()) << 20}"]  # The stacks of its threads count too.


class LowMemoryAndDiskSpace(LowMemory):
    name = "low_memory_and_disk_space"
    disk_megabytes = 400


FAULTS = [FullDisk, DiskFullOfOwnData, ReadOnlyDisk, WriteErrors, ReadErrors, SlowDisk, HangingDisk, LowMemory, LowMemoryAndDiskSpace]
