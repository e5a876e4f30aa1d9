"""Drives the Python library with the commands that tests/support/libraries.py lists."""
import sys

from pharos_client import Agents, Error, Health, InstanceSpec, Registration, Watcher


def status(error: Error | None) -> str:
    return f"{error.code.value[0]} {error.message}" if error else "OK"


class Driver:
    registration: Registration
    watcher: Watcher

    def __init__(self) -> None:
        self.agents = Agents()
        self.opened: list[Registration | Watcher] = []

    def run(self, words: list[str]) -> str:
        match words:
            case ["token", secret]:
                self.agents = Agents(token=secret)
            case ["register", service, *ports]:
                self.registration = Registration(*(InstanceSpec(service, int(port)) for port in ports), agents=self.agents)
                self.opened.append(self.registration)
            case ["set", service, port, *keys]:
                self.registration.set(InstanceSpec(service, int(port), meta=dict.fromkeys(keys, "x")))
            case ["remove", id]:
                self.registration.remove(id)
            case ["health", id, health, *output]:
                self.registration.set_health(id, Health[health.upper()], " ".join(output))
            case ["wait", ms]:
                self.registration.wait(int(ms) / 1000)
            case ["held"]:
                return str(self.registration.held).lower()
            case ["error"]:
                return status(self.registration.error)
            case ["close"]:
                while self.opened:
                    self.opened.pop().close()
            case ["watch", service, *expression]:
                self.watcher = Watcher(service, filter=" ".join(expression), agents=self.agents)
                self.opened.append(self.watcher)
            case ["instances"]:
                return " ".join(sorted(f"{each.address}:{each.port}" for each in self.watcher.instances))
            case ["stale"]:
                return str(self.watcher.stale).lower()
            case ["watch-error"]:
                return status(self.watcher.error)
            case ["xds"]:
                return self.agents.xds_bootstrap()
            case _:
                sys.exit(f"unknown command: {words}")
        return "OK"


driver = Driver()
for line in sys.stdin:
    try:
        answer = driver.run(line.split())
    except Error as error:
        answer = status(error)
    print(answer.replace("\n", " "), flush=True)
