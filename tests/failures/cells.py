"""The cells of the matrix, those that CI runs, and the exceptions that the manual grants each."""
import collections
import itertools
import re

from tests.failures.faults import FAULTS, ROLES
from tests.support import ROOT

TIMES = ["running", "restarted"]
WITH_AUTO_ENCRYPT = "restarted_with_auto_encrypt"  # A narrower time, for the table.
CONFIGURATIONS = ["defaults", "everything"]
# What a cell may lose, and what it then loses too.
LOSSES = {"new_data": [], "stored_registrations": [], "fresh_answers": [], "writes": ["new_data"], "catalog_names": [],
          "api_registrations": [], "all_answers": []}

Cell = collections.namedtuple("Cell", "fault role time configuration")
ALL = {"-".join([fault.name, *rest]): Cell(fault, *rest)
       for fault in FAULTS for rest in itertools.product(fault.roles, TIMES, CONFIGURATIONS)}

EACH_FAULT_ONCE = [
    "full_disk-follower-running-defaults",
    "disk_full_of_own_data-only_server-restarted-defaults",
    "read_only_disk-only_server-restarted-everything",
    "write_errors-leader-running-everything",
    "read_errors-on_demand_agent-running-everything",
    "slow_disk-all_servers-restarted-defaults",
    "hanging_disk-client_agent-running-defaults",
    "low_memory-second_datacenter-running-defaults",
    "low_memory_and_disk_space-only_server-running-defaults",
]
# Add each cell that finds a bug which the cells of CI miss.
HAVE_FAILED = [
    "full_disk-all_servers-restarted-everything",
    "read_only_disk-all_servers-restarted-defaults",
    "write_errors-all_servers-running-defaults",
    "read_errors-only_server-restarted-defaults",
    "read_errors-follower-restarted-defaults",
    "read_errors-client_agent-restarted-everything",
]
IN_CI = EACH_FAULT_ONCE + HAVE_FAILED
assert {ALL[name].fault for name in IN_CI} >= set(FAULTS[1:]), "CI must run each fault"


def _terms(text, known):
    """`Full disk, read-only disk` names full_disk and read_only_disk; `Any` names all."""
    terms = {re.sub("[ -]", "_", term.strip().lower()) for term in text.split(",")}
    assert terms <= {*known, "any", "nothing"}, f"the manual's table has {text!r}; expected some of {list(known)}"
    return set(known) if "any" in terms else terms - {"nothing"}


def losses(cell):
    """What the rows of the table "What happens when" that match the cell say it loses."""
    page = (ROOT / "docs/reference/failures.md").read_text()
    rows = re.search(r"^\| Fault \|.*\n.*\n((?:\|.*\n)+)", page, re.MULTILINE)[1]
    lost, when = set(), {cell.time}
    if (cell.time, cell.configuration) == ("restarted", "everything"):
        when.add(WITH_AUTO_ENCRYPT)
    for row in rows.splitlines():
        columns = zip(row.split("|")[1:], ([fault.name for fault in FAULTS], ROLES, [*TIMES, WITH_AUTO_ENCRYPT], LOSSES))
        faults, roles, times, listed = (_terms(*column) for column in columns)
        if cell.fault.name in faults and cell.role in roles and when & times:
            lost.update(listed, *(LOSSES[each] for each in listed))
    return lost
