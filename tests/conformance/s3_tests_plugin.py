"""Pytest plugin that reports the suite's tests and results as JSON lines to the file named by S3_TESTS_REPORT.

It writes one line per collected test with its marks, or one line per phase of each executed test.
"""

import json
import os


def write(record):
    with open(os.environ["S3_TESTS_REPORT"], "a", encoding="utf-8") as report:
        report.write(json.dumps(record) + "\n")


def function_of(nodeid):
    """Returns the function name without module and parameters, which differ between versions of the suite."""
    return nodeid.rpartition("::")[2].partition("[")[0]


def pytest_addoption(parser):
    # For each id among its own arguments, pytest would collect the whole file again.
    parser.addoption("--case", action="append", default=[], help="id of a case to run")


def pytest_collection_modifyitems(config, items):
    if config.option.collectonly:
        for item in items:
            marks = sorted({mark.name for mark in item.iter_markers()})
            write({"test": function_of(item.nodeid), "id": item.nodeid, "marks": marks})
    else:
        by_id = {item.nodeid: item for item in items}
        items[:] = [by_id[case] for case in config.option.case]


def pytest_runtest_logreport(report):
    reason = ""
    if report.outcome != "passed":
        text = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longreprtext
        errors = [line[1:].strip() for line in text.splitlines() if line.startswith("E ")]
        reason = errors[0] if errors else text.strip().rpartition("\n")[2]
    write(
        {
            "test": function_of(report.nodeid),
            "phase": report.when,
            "outcome": report.outcome,
            "reason": reason,
            "seconds": round(report.duration, 1),
        }
    )
