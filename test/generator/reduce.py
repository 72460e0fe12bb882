"""Leaves out statements of a failed scenario for as long as it fails in the same way.

One round tries many lists of statements at the same time. A failure that depends on timing is reduced less.
"""
from rounds import SEEDS_IN_ROUND


def is_needed(step):
    """Without these the table would have no key or not be sent, and would differ for that reason."""
    return "options" in step.facts or any(word in step.sql for word in ("PRIMARY KEY", "UNIQUE", "PUBLICATION"))


def reduce_scenario(scenario, play):
    """play() runs a list of lists of steps, and returns the scenarios. Returns the shortest that has failed."""
    kinds = set(dict(scenario.failures))

    def try_without(choices):
        results = play([[step for step in scenario.steps if not any(step is each for each in choice)]
                        for choice in choices])
        return [(choice, result) for choice, result in zip(choices, results, strict=True)
                if result.failures and set(dict(result.failures)) <= kinds]

    while True:
        steps = [step for step in scenario.steps if not is_needed(step)][-SEEDS_IN_ROUND:]
        spare = [step for (step,), _ in try_without([[step] for step in reversed(steps)])]
        if not spare:
            return scenario
        shorter = try_without([spare[:count + 1] for count in range(len(spare))])
        if not shorter:
            return scenario
        scenario = shorter[-1][1]
