"""The table of all rows, and its summary."""
import dataclasses
import statistics
from collections.abc import Sequence

from bench.breadth.rows import Kind
from bench.breadth.timing import CONSUL, CONTROL, LARGE, SMALL, Turns

GROWTH_MAX, WORST_SHOWN = 3, 5
HEADER = f"{'Operation':76}" + "".join(f"{title:>9}" for title in ("Small", "Large", "Growth", "Consul", "Ratio", "Control"))


def duration(seconds: float | None) -> str:
    if seconds is None:
        return ""
    value, unit = (seconds * 1e6, "µs") if seconds < 1e-3 else (seconds * 1e3, "ms") if seconds < 1 else (seconds, "s")
    return f"{value:.{1 if value < 10 else 0}f} {unit}"


def factor(value: float | None) -> str:
    return "" if value is None else f"{value:.{2 if value < 10 else 0}f}"


@dataclasses.dataclass
class Result:
    name: str
    kind: Kind
    turns: Turns
    figure: str = "cpu"  # A field of Turn.

    def values(self, side: str) -> list[float]:
        return [getattr(turn, self.figure) for turn in self.turns.get(side, [])]

    def median(self, side: str) -> float | None:
        return statistics.median(self.values(side)) if side in self.turns else None

    def quotient(self, above: str, below: str) -> float | None:
        """The median of the rounds' quotients."""
        quotients = [a / b for a, b in zip(self.values(above), self.values(below))]
        return statistics.median(quotients) if quotients else None

    def line(self) -> str:
        cells = (duration(self.median(SMALL)), duration(self.median(LARGE)), factor(self.quotient(LARGE, SMALL)),
                 duration(self.median(CONSUL)), factor(self.quotient(CONSUL, LARGE)), factor(self.quotient(CONTROL, LARGE)))
        return f"{self.name + ('' if self.figure == 'cpu' else ' [wall]'):76}" + "".join(f"{cell:>9}" for cell in cells)


def summarize(results: Sequence[Result]) -> str:
    """`results` are of CPU time."""
    compared = sorted(((ratio, each) for each in results if (ratio := each.quotient(CONSUL, LARGE))), key=lambda pair: pair[0])
    judged = [(ratio, each) for ratio, each in compared if each.kind != Kind.LOADS]
    growing = [each for each in results if each.kind == Kind.SAME_RESULT and (each.quotient(LARGE, SMALL) or 0) > GROWTH_MAX]
    lines = []
    if judged:
        twice = sum(ratio >= 2 for ratio, _ in compared)
        lines += [f"Slower than Consul, apart from loading and first lookups: {sum(ratio < 1 for ratio, _ in judged)} of {len(judged)}",
                  f"At least twice as fast: {twice} of {len(compared)} ({twice / len(compared):.0%})"]
    if large := [ratio for ratio, each in compared if each.kind == Kind.LARGE_JSON]:
        lines.append(f"Large JSON responses: {factor(large[0])} to {factor(large[-1])}, median {factor(statistics.median(large))}")
    if controls := sorted(control for each in results if (control := each.quotient(CONTROL, LARGE))):
        lines.append(f"Nine in ten controls: {factor(controls[len(controls) // 20])} to {factor(controls[-1 - len(controls) // 20])}")
    lines += [f"The same result costs over {GROWTH_MAX} times as much with the large catalog: {len(growing)}", *map(Result.line, growing),
              "The worst rows", *(each.line() for _, each in judged[:WORST_SHOWN])]
    return "\n".join(lines)
