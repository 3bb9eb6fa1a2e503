"""Draws the results of tests/bench/compare."""

import matplotlib
from matplotlib.figure import Figure
from matplotlib.ticker import EngFormatter, NullLocator

COLOURS = {"Jetway": "#0b62d6", "floor": "#777777", "NATS": "#1a9b62", "ZeroMQ": "#d1432f", "HAProxy": "#c98a00"}
matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "jetway", "font.family": "sans-serif",
                            "axes.spines.top": False, "axes.spines.right": False, "axes.grid": True, "grid.alpha": 0.3})


def line(axes, name, xs, ys):
    axes.plot(xs, ys, "o--" if name == "floor" else "o-", label=name, color=COLOURS.get(name), markersize=4,
              linewidth=2.5 if name == "Jetway" else 1.3)


def names_in(results):
    return [name for name in COLOURS if name in next(iter(results.values()))]


def ticks(axes, values, labels):
    axes.set_xscale("log")
    axes.set_xticks(values, labels)
    axes.xaxis.set_minor_locator(NullLocator())


def rate(figure, results):
    absolute, relative = figure.subplots(1, 2)
    for name in names_in(results):
        line(absolute, name, list(results), [row[name]["rate"] for row in results.values()])
        line(relative, name, list(results), [row[name]["rate"] / row["floor"]["rate"] for row in results.values()])
    absolute.set(yscale="log", title="Messages a second")
    absolute.yaxis.set_major_formatter(EngFormatter())
    absolute.legend()
    relative.set(title="Divided by the floor's", ylim=(0, None))
    for axes in (absolute, relative):
        ticks(axes, list(results), [f"{size // 1024} KiB" if size >= 1024 else f"{size} B" for size in results])
        axes.set_xlabel("payload")


def latency(figure, results):
    both = figure.subplots(1, 2, sharey=True)
    for axes, percentile, title in zip(both, ("p50", "p99"), ("Median", "99th percentile"), strict=True):
        for name in names_in(results):
            line(axes, name, *([row[name][key] for row in results.values()] for key in ("rate", percentile)))
        axes.set(xscale="log", yscale="log", title=title,
                 xlabel=f"round trips a second, with {', '.join(map(str, results))} outstanding")
        axes.xaxis.set_major_formatter(EngFormatter())
        axes.yaxis.set_major_formatter("{x:.0f}")
        axes.yaxis.set_minor_formatter(lambda value, _: f"{value:.0f}" if f"{value:.0f}"[0] in "25" else "")
    both[0].set_ylabel("round trip, µs")
    both[0].legend()


def growth(figure, results):
    for axes, what in zip(figure.subplots(1, 2, sharey=True), ("services", "connections"), strict=True):
        for load in ("message", "round trip"):
            costs = {count: row["cpu"] for count, row in results[what, load].items()}
            line(axes, f"a {load}", list(costs), [cost / costs[min(costs)] for cost in costs.values()])
        ticks(axes, list(costs), [f"{count:,}" for count in costs])
        axes.axhspan(0.8, 1.2, color="#777777", alpha=0.1, label="± 20 %")
        axes.set(xlabel=what, ylim=(0, 1.6), title=f"Router CPU time, divided by that with {min(costs)}")
        axes.legend(loc="lower left")


def draw(part, results, folder):
    figure = Figure(figsize=(10, 3.8), layout="constrained")
    {"rate": rate, "latency": latency, "growth": growth}[part](figure, results)
    folder.mkdir(parents=True, exist_ok=True)
    figure.savefig(folder / f"{part}.svg", metadata={"Date": None, "Creator": None})
