"""Calls a function in several processes at once. Unlike a pool, it lets the processes clean up after a signal."""

import itertools
import multiprocessing
import signal
import sys
from collections.abc import Callable, Generator, Iterable
from multiprocessing.connection import Connection, wait


def leave(*_: object) -> None:
    # A second signal must not interrupt the clean-up.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sys.exit(1)


def send_result[Result](function: Callable[[int], Result], argument: int, sender: Connection) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, leave)
    sender.send(function(argument))


def in_parallel[Result](function: Callable[[int], Result], arguments: Iterable[int], jobs: int) -> Generator[Result]:
    """Yields the results as they come, each from a new process. Closing the generator ends the other processes."""
    context = multiprocessing.get_context("fork")
    remaining = iter(arguments)
    running = {}
    try:
        while True:
            for argument in itertools.islice(remaining, jobs - len(running)):
                receiver, sender = context.Pipe(duplex=False)
                process = context.Process(target=send_result, args=(function, argument, sender))
                process.start()
                sender.close()
                running[receiver] = process
            if not running:
                return
            for receiver in wait(running):
                result = receiver.recv()
                running.pop(receiver).join()
                yield result
    finally:
        for process in running.values():
            process.terminate()
        for process in running.values():
            process.join()
