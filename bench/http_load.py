"""HTTP load from wrk."""
import re
import subprocess
import tempfile

DONE = """
done = function(summary, latency, requests)
  io.write(string.format("RESULT %d %d %d %d %d\\n", summary.requests, summary.duration,
    latency:percentile(50), latency:percentile(99), summary.errors.status + summary.errors.read +
    summary.errors.write + summary.errors.timeout))
end
"""


def wrk(url: str, script: str, clients: int, seconds: float) -> tuple[float, int, int]:
    """Requests a second, and the microseconds of half and of 99 % of them."""
    seconds = max(1, round(seconds))  # wrk takes whole ones.
    with tempfile.NamedTemporaryFile("w", suffix=".lua") as file:
        file.write("math.randomseed(os.time())\n" + script + DONE)
        file.flush()
        out = subprocess.run(["wrk", "-t1", f"-c{clients}", f"-d{seconds}s", "-s", file.name, url],
                             stdout=subprocess.PIPE, text=True, check=True).stdout
    found = re.search(r"RESULT (\d+) (\d+) (\d+) (\d+) (\d+)", out)
    assert found, out
    count, duration_us, p50, p99, errors = map(int, found.groups())
    if errors:
        print(f"  {errors} errors at {url}")
    return count * 1e6 / duration_us, p50, p99
