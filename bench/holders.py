"""Programs that hold their registration while things go wrong around them.

usage: bench/holders.py PROGRAMS SECONDS [python|node|go|cpp]...

Starts that many programs, each a service of its own, in Python, Node, Go and C++ (the drivers of
tests/support/libraries.py), and asks DNS for all of them over and over while programs are killed and
started again, and the agent is killed, stopped for a while, and left without a processor. Ends with how
long DNS missed a program that lived, beyond the time that the agent was away, and how long it named one
that was dead. Run it in a network of its own.
"""
import atexit
import os
import random
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable

from tests.support import Agent, libraries

LANGUAGES = libraries.DRIVERS


class Program:
    def __init__(self, number: int, language: str, agent: str) -> None:
        self.language = language
        self.name = f"{self.language}-{number}"
        # A service manager gives the agent a share of the processors that a thousand others do not thin out.
        self.command = ["nice", "-n", "15", *LANGUAGES[self.language]]
        self.environment = libraries.environment(PHAROS_GRPC_ADDR=agent)
        self.missed = self.overdue = 0.0  # The longest times, in seconds.
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL, env=self.environment, bufsize=0)
        assert self.process.stdin
        self.process.stdin.write(f"register {self.name} 8080\n".encode())
        self.alive, self.seen, self.since = True, False, time.monotonic()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        assert self.process.stdin
        self.process.stdin.close()
        self.alive, self.since = False, time.monotonic()


class Observer(threading.Thread):
    """Asks for one program after the other, and knows when the agent was away."""

    def __init__(self, port: int, programs: list[Program]) -> None:
        super().__init__(daemon=True)
        self.port, self.programs = port, programs
        self.lock = threading.Lock()
        self.away_since: float | None = None  # As we made it so.
        self.back = time.monotonic()
        self.away = 0.0

    def named(self, name: str) -> bool | None:
        """Whether DNS names it; None when it does not answer."""
        query = os.urandom(2) + struct.pack("!5H", 0x100, 1, 0, 0, 0) + b"".join(
            bytes([len(x)]) + x.encode() for x in (name, "service", "consul", "")) + struct.pack(
                "!2H", 1, 1)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.settimeout(0.5)
            client.connect(("127.0.0.1", self.port))
            try:
                client.send(query)
                return struct.unpack_from("!H", client.recv(4096), 6)[0] > 0
            except OSError:
                return None

    def run(self) -> None:
        last: dict[str, float] = {}
        while True:
            for program in self.programs:
                answer = self.named(program.name)
                now = time.monotonic()
                with self.lock:
                    if answer is None or self.away_since is not None:
                        continue
                    if answer == program.alive:
                        program.seen |= program.alive
                        last[program.name] = now
                        continue
                    wrong_since = max(last.get(program.name, 0), program.since)
                    if program.alive and program.seen:
                        # What it missed before the agent was back counts as the agent's.
                        missed = now - max(wrong_since, self.back) - (
                            self.away if wrong_since < self.back else 0)
                        program.missed = max(program.missed, missed)
                    if not program.alive and now - self.back > 12:
                        program.overdue = max(program.overdue, now - program.since)


def main(count: int, seconds: float, languages: list[str]) -> None:
    libraries.prepare()
    random.seed(count)
    Agent.ready_seconds = 60
    with Agent({"log_level": "INFO"}, mode="server") as agent:
        programs = [Program(i, languages[i % len(languages)], f"127.0.0.1:{agent.ports['grpc']}")
                    for i in range(count)]
        for program in programs:
            atexit.register(program.kill)
        observer = Observer(agent.dns_port, programs)
        observer.start()
        while not all(program.seen for program in programs):
            time.sleep(0.5)
        print(f"{count} programs are registered", flush=True)

        def away(what: Callable[[], None]) -> None:
            began = time.monotonic()
            with observer.lock:
                observer.away_since = began
            what()
            with observer.lock:
                observer.away_since = None
                observer.back = time.monotonic()
                observer.away = observer.back - began

        def restart(how: signal.Signals) -> None:
            agent.stop(how, seconds=60)
            time.sleep(random.uniform(0, 3))
            agent.__enter__()

        def pause() -> None:
            agent.signal(signal.SIGSTOP)
            time.sleep(random.uniform(1, 8))
            agent.signal(signal.SIGCONT)

        def starve() -> None:
            loops = [subprocess.Popen([sys.executable, "-c", "while True: pass"])
                     for _ in range(8 * (os.cpu_count() or 1))]
            time.sleep(random.uniform(2, 5))
            for loop in loops:
                loop.kill()
                loop.wait()

        troubles = [lambda: away(lambda: restart(signal.SIGKILL)),
                    lambda: away(lambda: restart(signal.SIGINT)), lambda: away(pause), starve]
        end = time.monotonic() + seconds
        turn = 0
        while time.monotonic() < end:
            dead = random.sample(programs, max(1, count // 20))
            for program in dead:
                program.kill()
            time.sleep(4)
            for program in dead:
                program.start()
            troubles[turn % len(troubles)]()
            turn += 1
            time.sleep(14)  # After a start, what was held waits 10 s for its holder.
            print(f"turn {turn}: last away for {observer.away:.1f} s; missed {max(p.missed for p in programs):.2f} s, "
                  f"overdue {max(p.overdue for p in programs):.2f} s so far", flush=True)
        for language in LANGUAGES:
            own = [program for program in programs if program.language == language]
            if own:
                print(f"{language}: {len(own)} programs; missed while alive for at most "
                      f"{max(p.missed for p in own):.2f} s, named while dead for at most "
                      f"{max(p.overdue for p in own):.2f} s")


if __name__ == "__main__":
    if len(sys.argv) < 3 or not set(sys.argv[3:]) <= set(LANGUAGES):
        sys.exit(__doc__)
    main(int(sys.argv[1]), float(sys.argv[2]), sys.argv[3:] or list(LANGUAGES))
