"""A large service in dc1, whose records are updated incrementally, and a prepared query that filters it."""

SIZE = 150
# Only these ever have the tag, so that an answer fits in a datagram.
TAGGED_MAX = 40
NAMES = "rare.crowd.service.dc1.consul", "rare-crowd.query.dc1.consul"


def register(agent, number, rare):
    body = {"Node": f"crowd-{number % 3}", "Address": "192.0.2.3", "Service": {
        "ID": f"crowd-{number}", "Service": "crowd", "Address": f"10.200.0.{number + 1}", "Tags": ["rare" if rare else "usual"]}}
    return agent.call("PUT", "catalog/register?dc=dc1", body)[0] == 200


def create(server):
    if not server.get("query?consistent"):
        query = {"Name": "rare-crowd", "Service": {"Service": "crowd", "Tags": ["!usual"]}}
        assert server.call("POST", "query", query)[0] == 200
    for number in range(len(server.get("catalog/service/crowd?consistent")), SIZE):
        assert register(server, number, number < TAGGED_MAX // 2)


def change(agent, chance):
    """Instance 0 keeps the tag."""
    return register(agent, chance.randrange(1, TAGGED_MAX), chance.random() < 0.5)


def agrees(fleet):
    instances = fleet.agents[0].get("catalog/service/crowd?consistent")
    assert len(instances) == SIZE
    expected = {each["ServiceAddress"] for each in instances if "rare" in each["ServiceTags"]}
    for agent in fleet.agents:
        for name in NAMES:
            assert agent.addresses(name) == expected, f"{name} at {agent.name} is not {expected}"
        read = agent.get("health/service/crowd?tag=rare&stale&dc=dc1")
        assert {each["Service"]["Address"] for each in read} == expected, f"the read at {agent.name} is not {expected}"
    assert fleet.secondary.addresses(NAMES[0]) == expected, f"the secondary does not have {expected}"
