"""Thousands of concurrent PUTs to one bucket, from one thread that leaves the processors to the store."""

import asyncio
import itertools
import resource
import time
from collections import Counter, deque
from collections.abc import Sequence

from history import in_parallel
from s3 import TIMEOUT_SECONDS, Gateway, body, number_of

# Keys are written again once there are this many, which bounds the stored bytes.
IDLE_KEYS = 1000
REQUESTS_MAX = 8000
TICK_SECONDS = 0.005

type Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Flood:
    """Client that sends a body only after `100 Continue`, as the SDKs of AWS do, and never retries."""

    def __init__(self, gateways: Sequence[Gateway], size: int) -> None:
        self.gateways, self.size = gateways, size
        self.numbers = itertools.count()
        self.idle_keys: deque[str] = deque()
        # By key, the number of the last acknowledged write, and those of later ones that may have had an effect.
        self.allowed: dict[str, set[int]] = {}
        self.connections: dict[str, list[Connection]] = {}
        # Results of the latest phase, such as "200" or "503 SlowDown".
        self.results: Counter[str] = Counter()
        self.longest_seconds = 0.0
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))

    def with_clients(self, clients: int, seconds: float) -> float:
        """Lets each client send one request after the other. Returns the successes per second."""

        async def client(end: float) -> None:
            while time.monotonic() < end:
                await self.put()

        async def phase() -> float:
            self.begin_phase()
            async with asyncio.TaskGroup() as tasks:
                for _ in range(clients):
                    tasks.create_task(client(time.monotonic() + seconds))
                await asyncio.sleep(seconds)
                successes = self.results["200"]
            self.close_connections()
            return successes / seconds

        return asyncio.run(phase())

    def at_rate(self, rate: float, seconds: float) -> float:
        """Starts `rate` requests per second, while fewer than REQUESTS_MAX run. Returns the successes per second."""

        async def phase() -> float:
            self.begin_phase()
            start, due, sent = time.monotonic(), 0, 0
            async with asyncio.TaskGroup() as tasks:
                while (elapsed := time.monotonic() - start) < seconds:
                    room = REQUESTS_MAX - (sent - self.results.total())
                    for _ in range(min(int(elapsed * rate) - due, room)):
                        tasks.create_task(self.put())
                        sent += 1
                    due = int(elapsed * rate)
                    await asyncio.sleep(TICK_SECONDS)
                successes = self.results["200"]
            self.close_connections()
            return successes / elapsed

        return asyncio.run(phase())

    def begin_phase(self) -> None:
        self.results, self.longest_seconds = Counter(), 0.0

    def close_connections(self) -> None:
        for _, writer in itertools.chain(*self.connections.values()):
            writer.transport.abort()
        self.connections.clear()

    async def put(self) -> None:
        number, start = next(self.numbers), time.monotonic()
        key = self.idle_keys.popleft() if len(self.idle_keys) > IDLE_KEYS else str(number)
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                result = await self.exchange(self.gateways[number % len(self.gateways)], key, number)
        except (OSError, asyncio.IncompleteReadError) as error:
            result = type(error).__name__
        self.results[result] += 1
        self.longest_seconds = max(self.longest_seconds, time.monotonic() - start)
        if result == "200":
            self.allowed[key] = {number}
        if result in ("200", "503 SlowDown"):
            self.idle_keys.append(key)
        elif key in self.allowed:
            # The write may still take effect, so the key gets no further one.
            self.allowed[key].add(number)

    async def exchange(self, gateway: Gateway, key: str, number: int) -> str:
        path = f"/{gateway.bucket}/{key}"
        headers = gateway.signer.headers("PUT", gateway.address, path)
        headers |= {"content-length": str(self.size), "expect": "100-continue"}
        lines = [f"PUT {path} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
        reader, writer = connection = await self.connect(gateway.address)
        is_reusable = False
        try:
            writer.write("\r\n".join(lines).encode())
            result, _ = await read_response(reader)
            if result == "100":
                writer.write(body(key, number, self.size))
                result, is_reusable = await read_response(reader)
            return result
        finally:
            if is_reusable:
                self.connections[gateway.address].append(connection)
            else:
                writer.transport.abort()

    async def connect(self, address: str) -> Connection:
        idle = self.connections.setdefault(address, [])
        while idle:
            reader, writer = idle.pop()
            if not reader.at_eof():
                return reader, writer
            writer.transport.abort()
        host, _, port = address.partition(":")
        return await asyncio.open_connection(host, int(port))

    def verify(self) -> None:
        """Reads back every key with an acknowledged write."""

        def is_wrong(key: str) -> bool:
            return number_of(key, self.gateways[0].request("GET", key).content) not in self.allowed[key]

        wrong = list(itertools.compress(self.allowed, in_parallel(is_wrong, self.allowed)))
        assert not wrong, f"{len(wrong)} objects of the flood are missing or wrong, such as {wrong[:10]}"


async def read_response(reader: asyncio.StreamReader) -> tuple[str, bool]:
    """Returns the status with the code of an error, and whether the connection stays open."""
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().lower().split("\r\n")
    headers = dict(line.split(": ", 1) for line in lines if ": " in line)
    content = await reader.readexactly(int(headers.get("content-length", 0)))
    code = content.partition(b"<Code>")[2].partition(b"<")[0].decode()
    # MinIO has SlowDownRead and SlowDownWrite.
    result = f"{first.split()[1]} {'SlowDown' if code.startswith('SlowDown') else code}".rstrip()
    return result, "content-length" in headers and headers.get("connection") != "close"
