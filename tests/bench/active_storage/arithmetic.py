"""Times the usual ways to write sum, min and max in NumPy, for `cairn-bench active-storage`. Prints JSON."""

import argparse
import json
import timeit

import numpy as np

# `a` is the array.
IDIOMS = {
    "sum": ["a.sum()", "np.einsum('i->', a)"],
    "min": ["a.min()"],
    "max": ["a.max()"],
}

# `m` is the missing value. Masked arrays are left out, because they do the work of `np.where` and more.
IDIOMS_WITH_MISSING = {
    "sum": ["a.sum(where=a != m)", "a[a != m].sum()", "np.where(a != m, a, 0).sum()", "(a * (a != m)).sum()"],
    "min": ["a.min(where=a != m, initial=np.inf)", "a[a != m].min()", "np.where(a != m, a, np.inf).min()"],
    "max": ["a.max(where=a != m, initial=-np.inf)", "a[a != m].max()", "np.where(a != m, a, -np.inf).max()"],
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("array", help="file of little-endian float32 values")
    parser.add_argument("repeats", type=int)
    parser.add_argument("--missing", type=np.float32)
    arguments = parser.parse_args()
    names = {"np": np, "a": np.fromfile(arguments.array, "<f4"), "m": arguments.missing}
    results = [
        {
            "operation": operation,
            "expression": expression,
            "value": float(eval(expression, names)),
            "seconds": min(timeit.repeat(expression, globals=names, number=1, repeat=arguments.repeats)),
        }
        for operation, expressions in (IDIOMS if arguments.missing is None else IDIOMS_WITH_MISSING).items()
        for expression in expressions
    ]
    print(json.dumps(results))


if __name__ == "__main__":
    main()
