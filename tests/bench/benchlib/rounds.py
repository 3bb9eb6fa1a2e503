"""Repeats measurements so that noise hits all subjects alike, and takes medians and ratios.

A result is a number, or a dictionary of numbers. For dictionaries, a median or a ratio is a dictionary, too.
"""

import concurrent.futures
import statistics
import sys


def in_turns(rounds, subjects, measure):
    """Calls measure(subject) for each of {name: subject} in each round. Returns {name: [result of each round]}.

    Every other round goes in reverse order.
    """
    results = {name: [] for name in subjects}
    for number in range(rounds):
        if sys.stderr.isatty():
            print(f"round {number + 1} of {rounds}", end="\r", file=sys.stderr)
        for name in reversed(subjects) if number % 2 else subjects:
            results[name].append(measure(subjects[name]))
    if sys.stderr.isatty():
        print("\x1b[K", end="", file=sys.stderr, flush=True)  # erases the line
    return results


def at_once(subjects, measure):
    """Measures all subjects at the same time, for differences that are smaller than the noise between rounds."""
    with concurrent.futures.ThreadPoolExecutor(len(subjects) or 1) as pool:
        return list(pool.map(measure, subjects))


def median(results):
    if isinstance(results[0], dict):
        return {key: median([result[key] for result in results]) for key in results[0]}
    return statistics.median(results)


def ratio(results, baseline):
    """The median of the rounds' ratios. It is None if the baseline is always 0."""
    if isinstance(results[0], dict):
        return {key: ratio([one[key] for one in results], [one[key] for one in baseline]) for key in results[0]}
    ratios = [one / other for one, other in zip(results, baseline) if other]
    return round(statistics.median(ratios), 3) if ratios else None
