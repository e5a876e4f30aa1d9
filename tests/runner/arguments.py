"""From the arguments of scripts/test to a plan, and from a job back to the command that runs it."""
import os
import pathlib
import re
import shlex
import sys

from tests.runner import slow_files, stages

# The variables that choose what a test does. Credentials for the command line are not among them.
SETTING = re.compile(r"PHAROS(?!_HTTP_|_GRPC_)\w*|NO_SKIPS|FUZZ_SECONDS")


def _refuse(argument):
    print(f"test: {argument}: expected a stage, a job, or a test file or folder of a stage; see -h", file=sys.stderr)
    sys.exit(2)


def plan_for(arguments):
    chosen, paths, names = [], [], []
    for argument in arguments:
        path = pathlib.Path(argument).resolve()
        folders = [name for name in stages.STAGES if path.is_relative_to(stages.folder_of(name))]
        stage, slash, rest = argument.partition("/")
        if stage == "e2e" and rest in slow_files.NAMES:
            stage, argument = "slow", f"slow/{rest}"
        if folders and path.exists():
            chosen += folders + (["slow"] if folders == ["e2e"] else [])
            paths.append(path)
        elif stage in stages.STAGES:
            chosen.append(stage)
            names += [argument] if slash else []
        elif argument != "-r":
            _refuse(argument)
    plan = stages.Plan(list(dict.fromkeys(chosen)) or stages.DEFAULT_STAGES, paths, names, "-r" in arguments)
    for name in set(names).difference(job.name for job in plan.jobs()):
        _refuse(name)
    return plan


def command_that_repeats(job, plan):
    if job.stage in ("setup", "build"):
        return shlex.join(job.command)
    settings = [f"{name}={shlex.quote(value)}" for name, value in sorted(os.environ.items()) if SETTING.fullmatch(name)]
    return " ".join([*settings, "scripts/test", *(["-r"] if plan.on_release else []), job.name])
