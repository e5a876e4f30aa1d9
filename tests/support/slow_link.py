"""A link that takes its time: what is sent to one address comes out at another, half a round trip
later."""
import asyncio
import contextlib
import subprocess
import sys

from tests import support


@contextlib.contextmanager
def running(source, target, round_trip):
    """Runs a link in its own process, and enters once it listens. Addresses are HOST:PORT, and the round trip is in seconds."""
    with subprocess.Popen([sys.executable, "-m", __name__, source, target, str(round_trip)], cwd=support.ROOT,
                          stdout=subprocess.PIPE) as link:
        try:
            assert link.stdout.readline(), f"the link cannot listen on {source}"
            yield
        finally:
            link.kill()


async def carry(reader, writer, delay):
    """Passes on what comes, late, and then its end."""
    loop = asyncio.get_running_loop()
    on_the_way = asyncio.Queue()

    async def take_in():
        octets = b"-"
        while octets:
            try:
                octets = await reader.read(1 << 16)
            except OSError:
                octets = b""
            await on_the_way.put((loop.time() + delay, octets))

    taking_in = asyncio.ensure_future(take_in())
    try:
        while True:
            due, octets = await on_the_way.get()
            await asyncio.sleep(due - loop.time())
            if not octets:
                return
            writer.write(octets)
            await writer.drain()
    except OSError:
        pass
    finally:
        taking_in.cancel()
        writer.close()


async def main(source, target, round_trip):
    host, port = target.rsplit(":", 1)

    async def connect(reader, writer):
        await asyncio.sleep(1.5 * round_trip)  # SYN, SYN-ACK and ACK.
        try:
            far_reader, far_writer = await asyncio.open_connection(host, int(port))
        except OSError:
            writer.close()
            return
        await asyncio.gather(carry(reader, far_writer, round_trip / 2),
                             carry(far_reader, writer, round_trip / 2))

    host_here, port_here = source.rsplit(":", 1)
    async with await asyncio.start_server(connect, host_here, int(port_here)) as server:
        print("listening", flush=True)
        await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], float(sys.argv[3])))
