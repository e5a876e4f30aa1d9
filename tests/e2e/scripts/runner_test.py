"""What scripts/test runs at a time, and the command that it prints after a failure."""
import concurrent.futures
import os
import pathlib
import re
import shlex
import sys
import tempfile
import unittest
import unittest.mock

from tests import support
from tests.runner import arguments, load, scheduler, slow_files, stages
from tests.runner.scheduler import Job


class Repeat(unittest.TestCase):
    def test_it_runs_the_same_job_and_no_other_test_file(self):
        whole = arguments.plan_for(["-r", *stages.STAGES])
        # The last job of each stage stands for the others.
        for job in {job.stage: job for job in whole.jobs() if job.stage in stages.STAGES}.values():
            words = shlex.split(arguments.command_that_repeats(job, whole))
            again = arguments.plan_for(words[words.index("scripts/test") + 1:]).jobs()
            self.assertEqual([(each.command, each.env) for each in again if each.name == job.name], [(job.command, job.env)])
            self.assertEqual([each.name for each in again if each.counts and each.name != job.name], [])

    def test_it_has_the_seed_and_no_token(self):
        plan = arguments.plan_for(["e2e/scripts/runner_test"])
        with unittest.mock.patch.dict(os.environ, {"PHAROS_SEED": "7", "PHAROS_HTTP_TOKEN": "secret"}, clear=True):
            self.assertEqual(arguments.command_that_repeats(plan.jobs()[-1], plan),
                             "PHAROS_SEED=7 scripts/test e2e/scripts/runner_test")

    def test_an_unknown_job_is_refused(self):
        with self.assertRaises(SystemExit):
            arguments.plan_for(["e2e/dns/no_such_test"])


class Stages(unittest.TestCase):
    def test_unit_tests_start_first_and_wait_for_no_later_build(self):
        first, *others = [job for job in arguments.plan_for([]).jobs() if job.counts]
        self.assertEqual(first.name, "unit")
        self.assertTrue(all(set(first.needs) <= set(job.needs) for job in others))

    def test_the_failure_matrix_does_not_wait_for_the_build_of_the_unit_tests(self):
        jobs = {job.name: job for job in arguments.plan_for(["unit", "lint", "failures"]).jobs()}
        self.assertEqual([name for name, job in jobs.items() if "meson-test-prereq" in job.command], ["build/unit-tests"])
        self.assertEqual([name for name, job in jobs.items() if jobs["build/unit-tests"] in job.needs], ["unit", "build/all-targets"])

    def test_check_has_every_stage_and_the_guide_says_when_to_run_it(self):
        in_check = re.search(r"stages=\((.*?)\)", (support.ROOT / "scripts/check").read_text(), re.DOTALL)[1].split()
        self.assertCountEqual(in_check, stages.STAGES)
        guide = (support.ROOT / "CONTRIBUTING.md").read_text().partition("## Which checks to run")[2].partition("\n## ")[0]
        self.assertEqual(set(stages.STAGES).difference(re.findall(r"\w+", guide)), set())

    def test_each_slow_file_exists(self):
        self.assertEqual({job.name.removeprefix("slow/") for job in arguments.plan_for(["slow"]).jobs() if job.counts}, slow_files.NAMES)

    def test_a_folder_includes_its_slow_files(self):
        folder = support.ROOT / "tests/e2e"
        self.assertEqual(sum(job.counts for job in arguments.plan_for([str(folder)]).jobs()), len(list(folder.rglob("*_test.py"))))


class Load(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_the_agents_of_a_job_are_counted(self):
        code = ("import os, sys; from tests.support import Agent, until\n"
                "with Agent(), Agent(), Agent(): until(lambda: os.path.exists(sys.argv[1]), 'they are counted', 120)")
        job = Job("e2e", "three", [sys.executable, "-c", code, str(self.folder / "counted")], slots=1)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            outcomes = pool.submit(list, scheduler.run_all([job], self.folder, 1))
            support.until(lambda: job.agents == 3, "three agents", 120)
            (self.folder / "counted").touch()
        self.assertEqual([outcome.failed for outcome in outcomes.result()], [0])

    def test_a_build_shows_its_last_step(self):
        job = Job("build", "build/programs", [], pid=1)
        scheduler.log_of(job, self.folder).write_text("[1/20] Compiling a\n[2/20] Compiling b\na warning\n")
        self.assertEqual(scheduler.describe_progress(job, self.folder), "build/programs (step 2 of 20)")

    def test_only_setup_gets_the_developers_proxy_and_token(self):
        with unittest.mock.patch.dict(os.environ, {"https_proxy": "proxy", "CONSUL_HTTP_TOKEN": "token"}):
            for is_test, expected in (True, ""), (False, "proxy\ntoken\n"):
                job = Job("e2e", "env", ["printenv", "https_proxy", "CONSUL_HTTP_TOKEN"], counts=is_test)
                self.assertEqual(scheduler.run_job(job, self.folder).log.read_text(), expected)

    def test_a_job_with_many_agents_leaves_fewer_slots(self):
        ready = [Job("e2e", "ready", [], slots=1) for _ in range(5)]
        for agents, started in (0, 3), (2, 3), (6, 1), (20, 0):
            self.assertEqual(scheduler.startable(ready, [Job("e2e", "running", [], slots=1, agents=agents)], 4), ready[:started])

    def test_deadlines_run_alone(self):
        alone = arguments.plan_for(["deadlines"]).jobs()[-1]
        for other in Job("build", "build", []), Job("e2e", "test", [], slots=1):
            self.assertEqual(scheduler.startable([alone, other], [], 8), [other])
            self.assertEqual(scheduler.startable([alone], [other], 8), [])
            self.assertEqual(scheduler.startable([other], [alone], 8), [])
        self.assertEqual(scheduler.startable([alone, alone], [], 8), [alone])

    def processors(self, cgroup, files):
        for name, text in {"proc/self/cgroup": cgroup, **{f"sys/fs/cgroup/{name}": text for name, text in files.items()}}.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text + "\n")
        return load.processors(self.folder)

    def test_the_quota_of_a_parent_cgroup_counts(self):
        self.assertEqual(self.processors("0::/a/b", {"a/cpu.max": "50000 100000", "a/b/cpu.max": "max 100000"}), 0.5)

    def test_a_version_1_container_sees_its_own_cgroup_as_the_root(self):
        for quota, expected in ("25000", 0.25), ("-1", len(os.sched_getaffinity(0))):
            self.assertEqual(self.processors("3:cpu,cpuacct:/docker/1", {
                "cpu,cpuacct/cpu.cfs_quota_us": quota, "cpu,cpuacct/cpu.cfs_period_us": "100000"}), expected)


if __name__ == "__main__":
    support.main()
