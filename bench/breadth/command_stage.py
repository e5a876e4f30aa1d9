"""The command line."""
import base64
import json

from bench.breadth.rows import Kind, Row, Stage, Step, command
from bench.breadth.site import Site


def import_keys(site: Site) -> Step:
    def step() -> None:
        value = base64.b64encode(b"%0200d" % next(site.serial)).decode()
        (site.folder / "keys.json").write_text(json.dumps([{"key": f"imported/{n}", "flags": 0, "value": value} for n in range(400)]))
        site.run("kv", "import", "@keys.json")
    return step


def restore(site: Site) -> Step:
    site.run("snapshot", "save", "saved")
    site.row.callback(site.wait_writable)
    return command("snapshot", "restore", "saved")(site)


COMMANDS = Stage("command", [
    *(Row(words, command(*words.split())) for words in ("version", "members", "kv get config/1/1")),
    *(Row(words, command(*words.split()), Kind.GROWS) for words in (
        "catalog services -tags", "catalog nodes -detailed", "kv get -recurse config/", "kv export config/", "snapshot save saved")),
    *(Row(words, command(*words.split(), statuses=(0, 1, 2)), consul=False) for words in ("explain web-0.service.consul", "status", "doctor")),
    *(Row(words, command(*words.split()), consul=False) for words in ("services show web-0", "changes", "maint -all")),
    Row("services list", command("services", "list"), Kind.GROWS, consul=False),
    Row("lock, around `true`", command("lock", "locks/job", "true"), shows_wall=True),
    Row("kv import of 400 keys", import_keys),
    Row("snapshot restore", restore, Kind.ONCE),
])
