"""Instances with versions, and the entries that steer among them."""
from tests.support import secured

VERSIONS = {f"v{version}": {"Filter": f"Service.Meta.version == {version}"} for version in (1, 2)}


def add_instance(agent, service, address, version=1, status="passing", port=80, token=""):
    """On a node of its own. A second call changes it."""
    secured.must(agent, "PUT", "catalog/register", {
        "Node": f"at-{address.replace('.', '-')}", "Address": address,
        "Service": {"Service": service, "Port": port, "Meta": {"version": str(version)}, "Tags": [f"v{version}"]},
        "Check": {"CheckID": "up", "Name": "up", "ServiceID": service, "Status": status}}, token)


def write(agent, kind, name, token="", **fields):
    assert secured.must(agent, "PUT", "config", {"Kind": f"service-{kind}", "Name": name, **fields}, token) is True


def split(agent, name, percent, token=""):
    """Gives `v2` that share, and `v1` the rest."""
    write(agent, "splitter", name, token, Splits=[{"Weight": 100 - percent, "ServiceSubset": "v1"}, {"Weight": percent, "ServiceSubset": "v2"}])
