"""The command that scripts/test prints after a failure."""
import os
import shlex
import unittest
import unittest.mock

from tests import support
from tests.runner import arguments, stages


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


if __name__ == "__main__":
    support.main()
