"""The steps of one cell."""
import contextlib
import time

from tests.faults.failures import cells
from tests.faults.failures.deployment import Deployment
from tests.faults.failures.promises import Promises
from tests.support import use_real_timeouts


def restart(faults):
    for fault in faults:
        fault.stop_victim()
    for fault in faults:
        fault.start_victim()


def run(cell):
    use_real_timeouts()
    with contextlib.ExitStack() as stack:
        deployment = Deployment(stack, cell)
        faults = [stack.enter_context(cell.fault(victim)) for victim in deployment.victims]
        promises = Promises(deployment, faults, cells.losses(cell))
        deployment.start()
        promises.before()
        if cell.fault.needs_history:
            for fault in faults:
                fault.remember()
            promises.make_history()
        promises.prepare_for_losses()
        deployment.assign_role()
        with promises.always_answered():
            print("The fault begins.")
            for fault in faults:
                fault.begin()
            if cell.time == "restarted":
                time.sleep(cell.fault.lasts)
                restart(faults)
            time.sleep(cell.fault.lasts)
            promises.during()
            print("The fault ends.")
            for fault in faults:
                fault.end()
            promises.after()
            print("A restart shows what was stored.")
            for victim in deployment.victims:
                victim.stop()
                victim.start()
            promises.everything_holds()
