"""Records the TCP traffic on the links of the test's own network namespace."""

import socket
import struct
import threading
from collections import defaultdict
from typing import Self

ALL_PROTOCOLS = 0x0003
IPV4 = 0x0800
SO_RCVBUFFORCE = 33


class Capture:
    """Payloads of all segments from `__enter__` until `__exit__`, by the lower port, which is the server's."""

    def __init__(self) -> None:
        self.payloads: dict[int, bytearray] = defaultdict(bytearray)
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ALL_PROTOCOLS))
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 128 * 1024 * 1024)
        self.thread = threading.Thread(target=self.record, daemon=True)
        self.end = socket.create_server(("127.0.0.1", 0))

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        # Packets are read in order, so the one of this connection shows that all earlier ones are recorded.
        with self.end, self.socket, socket.create_connection(self.end.getsockname()):
            self.thread.join()

    def record(self) -> None:
        while True:
            packet, (interface, protocol, *_) = self.socket.recvfrom(256 * 1024)
            if protocol != IPV4 or packet[9] != socket.IPPROTO_TCP:
                continue
            if interface == "lo":
                return
            segment = packet[(packet[0] & 0x0F) * 4 :]
            self.payloads[min(struct.unpack_from("!HH", segment))] += segment[(segment[12] >> 4) * 4 :]

    def ports_with(self, text: bytes) -> set[int]:
        return {port for port, payload in self.payloads.items() if text in payload}
