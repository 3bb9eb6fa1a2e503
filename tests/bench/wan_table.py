"""Prints the results of tests/bench/wan as a table."""

import math

from benchlib import report

MISSING, ERROR = "missing", "error"  # in place of a result


def megabits(result):
    return result["bytes"] * 8 / result["seconds"] / 1e6


def p95(times):
    """In milliseconds. A failed request counts as infinitely slow."""
    ordered = sorted(math.inf if time is None else time * 1000 for time in times)
    return ordered[math.ceil(0.95 * len(ordered)) - 1]


def number(value):
    return f"{value:,.0f}" if value >= 100 or value == 0 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def with_ratio(text, value, baseline):
    return f"{text} ({value / baseline:.2f})" if baseline and math.isfinite(baseline) else text


def rate_cell(result, baseline):
    return with_ratio(number(megabits(result)), megabits(result), baseline and megabits(baseline))


def latency_cell(kind):
    def cell(result, baseline):
        times = result[kind]
        if math.isinf(p95(times)):
            return f"{100 * times.count(None) / len(times):.0f} % fail"
        return with_ratio(f"{p95(times):,.0f}", p95(times), baseline and p95(baseline[kind]))
    return cell


def idle_cell(result, _baseline):
    return number(result["link_bytes"] / result["seconds"] * 86400 / 1e6)


def failures_cell(results):
    for result in results:
        if result in (MISSING, ERROR):
            return result
    times = [time for result in results for time in result["requests"]]
    return f"{times.count(None)} of {len(times)}" if times else ""


ROWS = [
    ("one stream, Mbit/s", "stream", rate_cell),
    ("keystroke beside it, p95 ms", "stream", latency_cell("keystrokes")),
    ("16 KiB messages, Mbit/s", "messages", rate_cell),
    ("request beside 8 MiB messages, p95 ms", "large", latency_cell("requests")),
    ("idle traffic, MB a day", "idle", idle_cell),
]
LOADED = ("stream", "messages", "large")


def profile_rows(results, profile, tools, reference):
    for title, measurement, cell in ROWS:
        baseline = results.get((profile, measurement, reference))
        cells = []
        for tool in tools:
            result = results.get((profile, measurement, tool), "")
            compares = tool != reference and isinstance(baseline, dict)
            cells.append(result if isinstance(result, str) else cell(result, baseline if compares else None))
        yield title, cells
    yield "failed requests", [failures_cell([results[profile, load, tool] for load in LOADED
                                             if (profile, load, tool) in results]) for tool in tools]


def print_results(results, profiles, tools, reference):
    """`results` is {(profile, measurement, tool): result}. Ratios are to the tool `reference`."""
    rows = []
    for profile in profiles:
        filled = [(title, cells) for title, cells in profile_rows(results, profile, tools, reference) if any(cells)]
        rows += [["" if index else profile, title, *cells] for index, (title, cells) in enumerate(filled)]
    report.print_table({"link": "", "": "", **dict.fromkeys(tools, "s")}, rows)
