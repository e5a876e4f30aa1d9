"""A limit on how long a condition takes that a stalled process does not exceed."""
import time

PAUSE = 0.1


def within_polls(condition, what, seconds):
    """Fails unless the condition holds in one of the polls that fit into so many seconds. Each poll must wait for an
    answer from the agent, so that a stall of any length uses up only one."""
    for _ in range(int(seconds / PAUSE)):
        if condition():
            return
        time.sleep(PAUSE)
    raise AssertionError(f"not within the polls of {seconds} s: {what}")
