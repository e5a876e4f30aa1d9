"""The cells of the matrix, those that CI runs, and the exceptions that losses.md grants each."""
import collections
import itertools
import re

from tests.faults.failures import check_faults, credential_faults, faults, recursor_faults, server_faults, stranger_faults
from tests.faults.failures.base import ANY_AGENTS, CONFIGURATIONS, TIMES, NoFault
from tests.support import ROOT

FAULTS = [NoFault, *faults.FAULTS, *server_faults.FAULTS, *stranger_faults.FAULTS, *recursor_faults.FAULTS, *credential_faults.FAULTS,
          *check_faults.FAULTS]
WITH_AUTO_ENCRYPT = "restarted_with_auto_encrypt"  # A narrower time, for the table.
# What a cell may lose, and what it then loses too.
LOSSES = {"new_data": [], "stored_registrations": [], "fresh_answers": [], "writes": ["new_data"], "catalog_names": [],
          "api_registrations": [], "all_answers": []}
LOSSES |= {"own_services": [], "own_services_briefly": [], "local_state": ["own_services_briefly"], "uncached_names": [],
           "other_datacenters": [], "recent_data": [], "all_data": ["recent_data"], "signatures": [],
           "uncached_external_names": [], "external_names": ["uncached_external_names"]}
AT_START = {"catalog_names_briefly", "other_datacenters_briefly"}
LOSSES |= dict.fromkeys(AT_START, [])

Cell = collections.namedtuple("Cell", "fault role time configuration")
ALL = {"-".join([fault.name, *rest]): Cell(fault, *rest)
       for fault in FAULTS for rest in itertools.product(ANY_AGENTS, TIMES, CONFIGURATIONS) if fault.hits(*rest)}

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
    "down-only_server-running-defaults",
    "stalled-only_server-restarted-everything",
    "empty_data_directory-client_agent-restarted-defaults",
    "new_servers-only_server-restarted-defaults",
    "rolling_replacement-all_servers-running-defaults",
    "older_data_directory-client_agent-restarted-everything",
    "older_snapshot-only_server-running-everything",
    "clone-only_server-running-defaults",
    "recovered_copy-only_server-running-defaults",
    "other_cluster-client_agent-running-defaults",
    "other_primary-second_datacenter-running-defaults",
    "silent_udp_recursor-client_agent-running-defaults",
    "silent_tcp_recursor-client_agent-running-defaults",
    "silent_tls_recursor-only_server-restarted-defaults",
    "refusing_udp_recursor-client_agent-running-defaults",
    "refusing_tcp_recursor-client_agent-running-defaults",
    "refusing_tls_recursor-on_demand_agent-running-defaults",
    "slow_udp_recursor-client_agent-running-defaults",
    "slow_tcp_recursor-client_agent-running-defaults",
    "slow_tls_recursor-only_server-restarted-defaults",
    "clock_ahead-client_agent-restarted-everything",
    "clock_behind-only_server-running-everything",
    "deleted_agent_token-client_agent-running-everything",
    "deleted_dns_token-only_server-running-everything",
    "missing_signing_keys-client_agent-restarted-everything",
    "expired_certificate-on_demand_agent-restarted-everything",
    "old_gossip_key-client_agent-restarted-everything",
    "hanging_script-on_demand_agent-running-defaults",
    "hanging_system_cas-client_agent-running-defaults",
    "hanging_key_file-only_server-running-everything",
]
# Add each cell that finds a bug which the cells of CI miss.
HAVE_FAILED = [
    "full_disk-all_servers-restarted-everything",
    "read_only_disk-all_servers-restarted-defaults",
    "write_errors-all_servers-running-defaults",
    "read_errors-only_server-restarted-defaults",
    "read_errors-follower-restarted-defaults",
    "read_errors-client_agent-restarted-everything",
    "down-follower-restarted-defaults",
    "empty_data_directory-primary_datacenter-restarted-everything",
    "older_data_directory-majority-restarted-defaults",
    "old_gossip_key-only_server-restarted-everything",
    "clone-second_datacenter-running-defaults",
    "stalled-leader-restarted-defaults",
    "down-majority-restarted-defaults",
    "stalled-follower-running-defaults",
    "read_errors-only_server-running-defaults",
]
IN_CI = EACH_FAULT_ONCE + HAVE_FAILED
assert {ALL[name].fault for name in IN_CI} >= set(FAULTS[1:]), "CI must run each fault"


def _terms(text, known):
    """`Full disk, read-only disk` names full_disk and read_only_disk; `Any` names all."""
    terms = {re.sub("[ -]", "_", term.strip().lower()) for term in text.split(",")}
    assert terms <= {*known, "any", "nothing"}, f"losses.md has {text!r}; expected some of {list(known)}"
    return set(known) if "any" in terms else terms - {"nothing"}


def losses(cell):
    """What the rows of losses.md that match the cell say it loses."""
    page = (ROOT / "tests/faults/failures/losses.md").read_text()
    rows = re.search(r"^\| Fault \|.*\n.*\n((?:\|.*\n)+)", page, re.MULTILINE)[1]
    fault_names = {name for fault in FAULTS for name in (fault.name, fault.group) if name}
    lost, when = set(), {cell.time}
    if (cell.time, cell.configuration) == ("restarted", "everything"):
        when.add(WITH_AUTO_ENCRYPT)
    for row in rows.splitlines():
        columns = zip(row.split("|")[1:], (fault_names, ANY_AGENTS, [*TIMES, WITH_AUTO_ENCRYPT], LOSSES))
        names, roles, times, listed = (_terms(*column) for column in columns)
        if names & {cell.fault.name, cell.fault.group} and cell.role in roles and when & times:
            lost.update(listed, *(LOSSES[each] for each in listed))
    return lost
