"""The median ratio of paired samples, with its 95 % confidence interval."""
import math, statistics

ROUNDS_MIN = 6 # fewer samples have no interval


def ratio_text(own: list[float], first: list[float]) -> str:
    """The interval is that of the sign test, which assumes no particular distribution."""
    ratios = sorted(y / x for x, y in zip(first, own))
    count, dropped = len(ratios), 0
    while 40 * sum(math.comb(count, k) for k in range(dropped + 2)) <= 2 ** count:
        dropped += 1
    return "%.2f [%.2f, %.2f]" % (statistics.median(ratios), ratios[dropped], ratios[-1 - dropped])
