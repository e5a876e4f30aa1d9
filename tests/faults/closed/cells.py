"""The cells of the matrix. They are derived from the files that an agent really has, so a new setting gets its cells by itself."""
import collections
import copy
import json
import re
import uuid

ROLES = ["leader", "follower", "secondary_server", "client_agent", "on_demand_agent", "secondary_client"]
# Each role once. Add each cell that finds a bug which these miss.
IN_CI = [
    "leader-secure-acl-omitted",
    "follower-secure-tls.internal_rpc.verify_incoming-omitted",
    "secondary_server-secure-primary_datacenter-omitted",
    "client_agent-secure-file-dangling",
    "on_demand_agent-grpc-tls.grpc.verify_incoming-omitted",
    "secondary_client-metrics-tls.https.verify_incoming-omitted",
]
OTHER_GOSSIP_KEY = "YW5vdGhlciBzaXh0ZWVuIQ=="

# `settings` replace those of `file`. A cell without a file changes nothing.
Cell = collections.namedtuple("Cell", "role file settings")
ABSENT, DANGLING = "absent", "dangling"  # In place of settings.


def read_settings(path):
    """Reads JSON, or HCL that has only blocks and single values."""
    if path.suffix == ".json":
        return json.loads(path.read_text())
    text = re.sub(r"(?m)^#.*", "", path.read_text())
    text = re.sub(r'(\w+) += ("[^"]*"|\w+)', r'"\1": \2,', text)
    text = re.sub(r"(\w+) \{", r'"\1": {', text).replace("}", "},")
    return json.loads(re.sub(r",\s*\}", "}", f"{{{text}}}"))


def _keys(settings, above=()):
    """The path and value of each block and each leaf."""
    for key, value in settings.items():
        yield (*above, key), value
        if isinstance(value, dict):
            yield from _keys(value, (*above, key))


def _damages(path, value, foreign):
    """Yields a name, and the keys to set in the block of `path`. None removes a key."""
    key = path[-1]
    yield "omitted", {key: None}
    if isinstance(value, dict):
        return
    if key in foreign:
        yield "missing", {key: f"{value}.missing"}
        yield "foreign", {each: foreign[each] for each in ([key, "key_file"] if key == "cert_file" else [key])}
    elif "tokens" in path:
        yield "wrong", {key: str(uuid.uuid4())}
    else:
        yield "mistyped", {key: f"{value}x"}
        if key == "encrypt":
            yield "wrong", {key: OTHER_GOSSIP_KEY}


def _changed(settings, path, changes):
    block = changed = copy.deepcopy(settings)
    for key in path[:-1]:
        block = block[key]
    block.update(changes)
    if block[path[-1]] is None:
        del block[path[-1]]
    return changed


def of_role(role, files, foreign):
    """The cells by name: ROLE-FILE-KEY-DAMAGE. `foreign` has the ca_file, cert_file and key_file of another CA."""
    cells = {f"{role}-intact": Cell(role, None, None)}
    for file in files:
        cells[f"{role}-{file.stem}-file-omitted"] = Cell(role, file, ABSENT)
        cells[f"{role}-{file.stem}-file-dangling"] = Cell(role, file, DANGLING)
        settings = read_settings(file)
        for path, value in _keys(settings):
            for damage, changes in _damages(path, value, foreign):
                cells[f"{role}-{file.stem}-{'.'.join(path)}-{damage}"] = Cell(role, file, _changed(settings, path, changes))
    return cells
