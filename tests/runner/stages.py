"""What each stage of scripts/test runs, and what that needs."""
import functools
import os
import pathlib
import subprocess
import sys

from tests.machines.arm64 import emulated
from tests.faults.closed import cells as closed_cells
from tests.faults.failures import cells, events
from tests.machines.released import checkouts
from tests.runner import slow_files
from tests.runner.scheduler import Job
from tests.support import is_real_root

ROOT = pathlib.Path(__file__).resolve().parents[2]
PYTHON = [sys.executable, "-m"]
# Such a process runs only when no test wants a processor.
IDLE = ["chrt", "--idle", "0"]
PACKAGES = ROOT / "build-packages/made"
# What tests run besides the agent.
PROGRAMS = ["agent/pharos", "bench/catalog_agent/catalog_agent", "bench/followers/followers", "client/libpharos-client.a",
            "examples/grpc-service/orders", "examples/grpc-service/shop", "tests/conformance/catalog_server",
            "tests/grpc/library_driver", "tests/grpc/registrant"]
RELEASE = ["agent/pharos", "bench/catalog_agent/catalog_agent", "bench/instructions/instructions", "bench/instructions/startup",
           "tests/sim/sim"]
# Tests start in this order once their builds are done: the unit tests, then those that wait longest for a build.
STAGES = ["unit", "races", "system", "sanitized", "instructions", "everything", "chaos", "failures", "closed", "kubernetes",
          "kubelets", "consul", "slow", "e2e", "conformance", "bpf", "static", "lint", "analyze", "asan", "tsan", "fuzz",
          "arm64", "soak", "image", "released", "deadlines"]
# Those that stretch the agent's fixed timeouts; see base/lifecycle/timeout_factor.h.
STRETCHED_STAGES = ["slow", "e2e", "conformance", "bpf", "sanitized", "released"]
DEFAULT_STAGES = ["unit", "conformance", "e2e"]
# The stages whose files are not directly in tests/.
GROUPS = {"faults": ["chaos", "closed", "deadlines", "everything", "failures", "sanitized", "soak"],
          "machines": ["arm64", "consul", "image", "kubelets", "kubernetes", "released", "system"]}


def folder_of(stage):
    return ROOT.joinpath("tests", *(group for group, members in GROUPS.items() if stage in members), stage)


@functools.cache
def own_network():
    """What a command is put behind to run in a network with nothing but loopback; empty where that is not allowed."""
    # With UID 0, servers such as nginx and dnsmasq would switch to a user that the namespace lacks.
    user = [] if os.geteuid() == 0 else ["--user", "--map-current-user", "--keep-caps"]
    prefix = ["unshare", "--net", *user, "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    try:
        allowed = subprocess.run(["unshare", "--net", *user, "true"], capture_output=True, check=False).returncode == 0
    except OSError:
        allowed = False
    return prefix if allowed else []


class Plan:
    """Each stage is a method that returns its jobs. Each property is a job that stages share."""

    def __init__(self, stages, paths, names, on_release):
        """`paths` limits the test files, and `names` the jobs. With `on_release`, tests run the release where they can."""
        self.stages, self.paths, self.names, self.on_release = stages, paths, names, on_release
        # The failure matrix mostly waits, so the unit tests are built while it runs.
        self.defers_unit_tests = {"unit", "failures"} <= set(stages)

    def jobs(self):
        """In the order of their priority, with those that they need."""
        ordered = {}

        def add(job):
            for needed in job.needs:
                add(needed)
            ordered.setdefault(job)
        for stage in STAGES:
            for job in getattr(self, stage)() if stage in self.stages else []:
                add(job)
        if self.names:
            named = [job for job in ordered if job.name in self.names]
            ordered.clear()
            for job in named:
                add(job)
        # The release takes longest to build, and has the most tests waiting for it.
        return sorted(ordered, key=lambda job: job is not self.release)

    @functools.cached_property
    def tools(self):
        return Job("setup", "setup/packages", ["scripts/setup", "system-packages" if {"system", "image", "released"} & set(self.stages) else "test"])

    @functools.cached_property
    def programs(self):
        command = ["scripts/build", *PROGRAMS, *(["meson-test-prereq"] if "unit" in self.stages and not self.defers_unit_tests else [])]
        first = Job("build", "build/programs", command)
        # Installing the tools may have upgraded a header meanwhile.
        return Job("build", "build/programs-check", command, [first, self.tools])

    @functools.cached_property
    def libraries(self):
        return Job("setup", "setup/client-libraries", [*PYTHON, "tests.support.libraries"], [self.tools], slots=1)

    def build(self, name, *arguments, needs=()):
        after_programs = set(self.stages) - {"static", "asan", "tsan", "fuzz"}
        return Job("build", f"build/{name}", [*IDLE, "scripts/build", *arguments],
                   [self.programs if after_programs else self.tools, *needs])

    @functools.cached_property
    def unit_tests(self):
        return self.build("unit-tests", "meson-test-prereq") if self.defers_unit_tests else self.programs

    @functools.cached_property
    def all_targets(self):
        return self.build("all-targets", needs=[self.unit_tests])

    @functools.cached_property
    def release(self):
        # Most tests may wait for it, so it does not wait for them.
        return Job("build", "build/release", [*([] if self.on_release else IDLE), "scripts/build", "-r", *RELEASE], [self.tools])

    @functools.cached_property
    def asan_agent(self):
        return self.build("asan", "-s", "address,undefined", "agent/pharos")

    @functools.cached_property
    def tsan_agent(self):
        return self.build("tsan", "-s", "thread", "agent/pharos")

    def files(self, stage, needs, folder=None, slots=1, seconds=1200, env=None, suffix=""):
        """A job for each test file. Large files tend to take long, so they come first. The time limit only ends a hang."""
        jobs, env = [], dict(env or {})
        if stage in STRETCHED_STAGES:
            env["PHAROS_TEST_TIMEOUT_FACTOR"] = os.environ.get("PHAROS_TEST_TIMEOUT_FACTOR", "3")
        top = folder_of(folder or stage)
        for path in sorted(top.rglob("*_test.py"), key=lambda path: -path.stat().st_size):
            if not self.paths or any(path.is_relative_to(each) for each in self.paths):
                module = path.relative_to(ROOT).with_suffix("")
                command = [*own_network(), "timeout", os.environ.get("TEST_SECONDS", str(seconds)), *PYTHON, ".".join(module.parts)]
                name = f"{stage}/{path.relative_to(top).with_suffix('')}{suffix}"
                jobs.append(Job(stage, name, command, list(needs), slots, True, dict(env)))
        return jobs

    def on_either_build(self, jobs):
        """For tests that can run either build of the agent. The release starts eight times as fast."""
        for job in jobs if self.on_release else []:
            job.needs.append(self.release)
            job.env.setdefault("PHAROS", str(ROOT / "build-release/agent/pharos"))
        return jobs

    def agent_files(self, stage, needs, **options):
        return self.on_either_build(self.files(stage, [self.programs, *needs], **options))

    def static(self):
        scripts = [str(path) for folder in (".ci", "scripts") for path in sorted((ROOT / folder).iterdir())
                   if path.is_file() and any(mark in path.read_text().partition("\n")[0] for mark in ("bash", "shellcheck shell"))]
        checks = {"format": ["scripts/format", "--check"], "ui": ["ui/lint"],
                  "scripts": ["shellcheck", "-x", "-P", "SCRIPTDIR", *scripts, "debian/service-hook", "cli/image/docker-entrypoint.sh",
                              *map(str, sorted((ROOT / "cli/image/tools").iterdir()))],
                  **{name: [f"scripts/check-{name}"] for name in ("file-access", "includes", "lifetimes", "proto", "python")}}
        # The build installs the packages of ui/ too, which must not happen twice at once.
        needs = [self.tools if self.stages == ["static"] else self.programs]
        jobs = {name: Job("static", f"static/{name}", command, needs, slots=1) for name, command in checks.items()}
        # It uses the linters that ui/lint installs.
        return [*jobs.values(), Job("static", "static/clients", ["scripts/check-clients"], [jobs["ui"], self.libraries], slots=1)]

    def lint(self):
        options = ["-includers"] if os.environ.get("PHAROS_LINT_INCLUDERS") else []
        return [Job("lint", "lint", [*IDLE, "scripts/lint", *options], [self.all_targets])]

    def analyze(self):
        return [Job("analyze", "analyze", [*IDLE, "scripts/lint", "-analyze"], [self.all_targets])]

    def unit(self):
        return [Job("unit", "unit", ["scripts/count-tests", "build"], [self.unit_tests], 4, True)]

    def instructions(self):
        commands = {"agent": ["bench.agent_instructions", "-check", "build-release/agent/pharos"],
                    "growth": ["bench.growth"], "queries": ["bench.instructions"]}
        # The agent's count for uncached names depends on the rate of queries.
        return [Job("instructions", f"instructions/{name}", [*PYTHON, *command], [self.release], 2, True, alone=name == "agent")
                for name, command in commands.items()]

    def conformance(self):
        return self.files("conformance", [self.programs])

    def bpf(self):
        if not is_real_root():
            return [Job("bpf", "bpf", ["printf", r"skipped: conformance over AF_XDP and the kernel cache: needs root\n0 passed, 0 failed\n"],
                        slots=1, counts=True)]
        return [*self.files("bpf", [self.programs], "conformance", env={"PHAROS_TEST_XDP": "1"}, suffix="-xdp"),
                *self.files("bpf", [self.programs], "conformance", env={"PHAROS_TEST_KERNEL_CACHE": "1"}, suffix="-kernel")]

    @functools.cached_property
    def npm_clients(self):
        # The tests themselves have no network.
        return Job("setup", "setup/npm-clients", [*PYTHON, "tests.support.npm_client"], [self.tools], slots=1)

    def e2e_files(self, stage):
        jobs = self.agent_files(stage, [self.npm_clients, self.libraries], folder="e2e")
        return [job for job in jobs if (job.name.partition("/")[2] in slow_files.NAMES) == (stage == "slow")]

    def e2e(self):
        return self.e2e_files("e2e")

    def slow(self):
        return self.e2e_files("slow")

    def deadlines(self):
        jobs = self.agent_files("deadlines", [])
        for job in jobs:
            job.alone = True
        return jobs

    def chaos(self):
        jobs = self.agent_files("chaos", [], slots=2)
        for job in jobs:
            # Hundreds of simulated clusters need an optimized build.
            if job.name == "chaos/simulation_test":
                job.needs, job.env = [self.release], {"PHAROS_BUILD": "build-release"}
        return jobs

    def failures(self):
        chosen = cells.ALL | events.ALL if self.names or os.environ.get("PHAROS_CELLS") == "all" else cells.IN_CI + events.IN_CI
        command = [*own_network(), "timeout", os.environ.get("TEST_SECONDS", "1200"), *PYTHON, "tests.faults.failures"]
        jobs = [Job("failures", f"failures/{name}", [*command, name], [self.programs], 2, True) for name in chosen
                if not self.paths or ROOT / "tests/faults/failures" in self.paths]
        return self.agent_files("failures", []) + self.on_either_build(jobs)

    def closed(self):
        """The cells of a job share one cluster."""
        patterns = {"sample": closed_cells.IN_CI}
        if self.names or os.environ.get("PHAROS_CELLS") == "all":
            patterns |= {role: [f"{role}-*"] for role in closed_cells.ROLES}
        command = [*own_network(), "timeout", os.environ.get("TEST_SECONDS", "3600"), *PYTHON, "tests.faults.closed"]
        return self.on_either_build([Job("closed", f"closed/{name}", [*command, *each], [self.programs], 2, True)
                                     for name, each in patterns.items() if not self.paths or ROOT / "tests/faults/closed" in self.paths])

    def all_features(self, stage, needs, env=None):
        return self.files(stage, needs, "everything", 4, int(os.environ.get("PHAROS_FAULT_DECKS", "2")) * 300 + 900, env)

    def everything(self):
        return self.all_features("everything", [self.programs])

    def races(self):
        return self.all_features("races", [self.tsan_agent], {
            "PHAROS": "build-tsan/agent/pharos", "PHAROS_FAULT_DECKS": os.environ.get("PHAROS_FAULT_DECKS", "1")})

    def sanitized(self):
        return self.files("sanitized", [self.asan_agent], slots=2, env={"PHAROS": "build-asan/agent/pharos"})

    @functools.cached_property
    def machines(self):
        return Job("setup", "setup/machines", ["scripts/setup", "system"], [self.tools], slots=1)

    @functools.cached_property
    def packages(self):
        # Of the release, as users get them.
        return Job("system", "system/packages", ["sh", "-c", 'rm -rf "$0" && scripts/package "$0"', str(PACKAGES)], [self.release], slots=1)

    def system(self):
        browser = Job("setup", "setup/browser", ["npm", "--prefix", "tests/machines/system/ui", "ci", "--silent", "--ignore-scripts"],
                      [self.tools], slots=1)
        grpcurl = Job("setup", "setup/grpcurl", ["scripts/setup", "grpcurl"], [self.tools], slots=1)
        return self.agent_files("system", [self.machines, browser, grpcurl, self.packages, self.real_consul, self.libraries], slots=2,
                                env={"PACKAGES": str(PACKAGES)})

    def image(self):
        # Unlike the tests, the build has the machine's network.
        return self.files("image", [Job("build", "build/image", [*IDLE, *PYTHON, "tests.machines.image.engine"], [self.tools])], slots=2)

    def released(self):
        prepared = Job("setup", "setup/released", [*PYTHON, "tests.machines.released.checkouts"], [self.libraries], slots=1)
        needs = {"e2e": [], "consul": [self.real_consul], "kubernetes": [self.control_plane],
                 "system": [self.machines, self.packages, self.real_consul]}
        program = Job("build", "build/released", [*PYTHON, "tests.support.releases"], [self.programs])
        jobs = self.files("released", [self.programs, program], slots=4)
        for checkout, path in [] if self.paths else checkouts.test_files():
            module = path.removesuffix(".py").split("/")
            command = [*own_network(), "env", "-C", str(checkouts.FOLDER / checkout), "timeout", os.environ.get("TEST_SECONDS", "1200"),
                       *PYTHON, ".".join(module)]
            jobs.append(Job("released", "/".join(["released", checkout, *module[1:]]), command, [self.programs, prepared, *needs[module[1]]],
                            1 if module[1] == "e2e" else 2, True, {"PACKAGES": str(PACKAGES)}))
        return self.on_either_build(jobs)

    @functools.cached_property
    def control_plane(self):
        return Job("setup", "setup/kubernetes", ["scripts/setup", "kubernetes"], [self.tools], slots=1)

    def kubernetes(self):
        return self.agent_files("kubernetes", [self.control_plane], slots=2)

    def kubelets(self):
        runtime = Job("setup", "setup/kubelets", ["scripts/setup", "kubelets"], [self.control_plane], slots=1)
        # The sync of any other build connects only to loopback.
        return self.files("kubelets", [runtime, self.release], slots=4, seconds=5400,
                          env={"PHAROS": str(ROOT / "build-release/agent/pharos")})

    @functools.cached_property
    def real_consul(self):
        return Job("setup", "setup/consul", ["scripts/setup", "consul"], [self.tools], slots=1)

    def consul(self):
        return self.agent_files("consul", [self.real_consul])

    def arm64(self):
        if os.uname().machine == "aarch64":
            return [Job("arm64", "arm64", ["printf", r"skipped: a cluster of both architectures: needs x86-64\n0 passed, 0 failed\n"],
                        slots=1, counts=True)]
        built = self.build("arm64", "-r", "-a", "arm64", "meson-test-prereq", *emulated.PROGRAMS, needs=[self.release])
        scripts = Job("setup", "setup/emulated", [*PYTHON, "tests.machines.arm64.emulated"], [built], slots=1)
        return [Job("arm64", "arm64/unit", [*own_network(), "scripts/count-tests", emulated.BUILD.name], [built], 3, True),
                *self.files("arm64", [scripts], "conformance", slots=2, env={"PHAROS_BUILD": str(emulated.FOLDER)}),
                *self.files("arm64", [scripts], slots=4, env={"PHAROS": str(ROOT / "build-release/agent/pharos")})]

    def soak(self):
        return self.files("soak", [self.release], seconds=60 * int(os.environ.get("PHAROS_SOAK_MINUTES", "35")) + 1200,
                          env={"PHAROS": str(ROOT / "build-release/agent/pharos")})

    def sanitized_unit_tests(self, stage, sanitizers, agent):
        built = self.build(f"{stage}-tests", "-s", sanitizers, "meson-test-prereq", needs=[agent])
        # The simulations keep their default length. With the seeds of scripts/check, they would exceed their time limits here.
        default_seeds = ["env", *(f"--unset={name}" for name in os.environ if name.endswith("_SEEDS"))]
        return [Job(stage, stage, [*default_seeds, "scripts/count-tests", f"build-{stage}"], [built], 3, True)]

    def asan(self):
        return self.sanitized_unit_tests("asan", "address,undefined", self.asan_agent)

    def tsan(self):
        return self.sanitized_unit_tests("tsan", "thread", self.tsan_agent)

    def fuzz(self):
        jobs = []
        for path in sorted((ROOT / "tests/fuzz").glob("*_fuzz.cc")):
            name = path.stem.removesuffix("_fuzz")
            # One at a time, as each builds in the same folder.
            jobs.append(Job("fuzz", f"fuzz/{name}", ["scripts/fuzz", name, os.environ.get("FUZZ_SECONDS", "10")],
                            jobs[-1:] or [self.tools]))
        return jobs
