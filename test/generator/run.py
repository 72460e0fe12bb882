"""Runs random scenarios and compares their topics with their tables: see README.

The arguments are the ports of the servers, each of which plays one round at a time. With TK_RELAY each argument is
"port,the relay's port,the relay's log". The output is TAP without numbers.
"""
import collections
import functools
import multiprocessing
import os
import re
import sys
import traceback
from dataclasses import dataclass, field

import features
import planted
import planted_changes
import planted_leaks
import planted_reads
import rule_rounds
import rule_story
import story
from reduce import reduce_scenario
from relay import LaneWithRelay
from rounds import SEEDS_IN_ROUND, Lane, PipelineStopped, Round
from scenario import Scenario

# The tiers play only a part of each round, because their time is better spent on different pipelines. The rounds of
# the short tier have JSON, Avro and Protocol Buffers, each kind of fault, and kafka.verify().
SHORT_ROUNDS, SHORT_SEEDS = (0, 4, 9), 10
# "make check-all" adds fresh rounds to fixed ones, on which the figures of check_sample() can rely.
LONG_ROUNDS, LONG_SEEDS, FRESH_ROUNDS = range(12), 20, 10
# Fewer rounds are played again with auto_repair, because they need new topics.
SHORT_REPAIRED_ROUNDS, FRESH_REPAIRED_ROUNDS = (0, 4), 4
# With a relay a round costs twice as much, and is played in both modes, so the tiers have fewer.
SHORT_RELAYED_ROUND, SHORT_RELAYED_SEEDS, FRESH_RELAYED_ROUNDS = 1, 5, 4
# After the fixed rounds each fourth has column_rules. The short tier has a deny list with a restore, and with
# a relay an allow list.
RULES_EVERY, SHORT_RULED_ROUND, SHORT_RULED_SEEDS = 4, 33 if features.HAS_RELAY else 17, 4
SHOWN_RECORDS = 200
TARGET = "relayed-scenarios" if features.HAS_RELAY else "scenarios"

lane = None


@dataclass
class Result:
    name: str
    automatic: bool
    has_rules: bool
    stores: bool
    failures: list = field(default_factory=list)  # texts
    failed_seeds: list = field(default_factory=list)
    counts: collections.Counter = field(default_factory=collections.Counter)
    features: set = field(default_factory=set)
    damages: dict = field(default_factory=dict)


def open_lane(ports):
    global lane
    os.environ["PGPORT"], *relay = ports.get().split(",", 2)
    lane = (LaneWithRelay if relay else Lane)("generated" + os.environ["PGPORT"], os.environ["BROKER"], *relay)


def has_rules(number):
    if "TK_RULES" in os.environ:
        return os.environ["TK_RULES"] == "on"
    return number not in LONG_ROUNDS and number % RULES_EVERY == 1


def play(number, automatic, stories):
    """A scenario that stops the pipeline has failed, and the round is played again without it."""
    stopped = {}
    while True:
        round_ = (rule_rounds.make_round(number, lane, automatic) if has_rules(number)
                  else lane.make_round(number, automatic))
        try:
            round_.play([(seed, None if slot in stopped else tell) for slot, (seed, tell) in enumerate(stories)])
            return [stopped.get(slot, scenario) for slot, scenario in enumerate(round_.scenarios)]
        except PipelineStopped as error:
            named = re.search(r"\bs(\d+)(\b|_)", str(error))
            if named is None or int(named[1]) in stopped:
                raise
            stopped[int(named[1])] = round_.scenarios[int(named[1])]
            stopped[int(named[1])].failures.append(("stop", str(error)))


def replay(number, automatic, seed, lists):
    return play(number, automatic, [(seed, functools.partial(Scenario.replay, steps=steps)) for steps in lists])


def describe_failure(scenario):
    settings = "".join(f"{name}={os.environ[name]} " for name in ("TK_WITHOUT", "TK_VERIFY_EVERY", "TK_RULES")
                       if name in os.environ) + f"TK_AUTO_REPAIR={'on' if scenario.round.auto_repair else 'off'} "
    settings += f"TK_STORE={'on' if lane.stores else 'off'} " * features.HAS_RELAY
    first = {kind: text for kind, text in reversed(scenario.failures)}
    return "\n".join([
        f"seed {scenario.seed}: " + "; ".join(f"{kind}: {text}" for kind, text in first.items()),
        f"repeat it alone: {settings}TK_SEED={scenario.seed} make {TARGET}",
        f"its round began at {scenario.round.began} in the server's log",
        "features: " + " ".join(sorted(scenario.features | scenario.round.features)),
        f"warnings: {scenario.warnings}", f"at the end: {[kind for kind, _ in scenario.remaining_warnings]}",
        scenario.script(), *describe_records(scenario), *describe_relayed(scenario.relayed)])


def describe_relayed(scenario):
    if scenario:
        yield f"-- The relay{' has copied a table again, and' * scenario.is_copied_again} has {scenario.warnings}"
        yield from describe_records(scenario)
        yield from scenario.round.describe_log(scenario)


def describe_records(scenario):
    for event in scenario.events[-SHOWN_RECORDS:]:
        version = (event.after or event.before or {}).get("v")
        yield f"-- {event.op} v={version} {event.key} {event.position} {event.before!s:.150} {event.after!s:.200}"


def play_with_rules(result, number, seeds):
    """The last scenario of each such round has the planted leaks."""
    *scenarios, leaky = play(number, result.automatic,
                             [(seed, rule_story.tell) for seed in seeds] + [(seeds[0], planted_leaks.tell)])
    if wrong := set(dict(leaky.failures)) ^ planted_leaks.EXPECTED:
        result.failures.append(f"the planted leaks differ in {sorted(wrong)}: {describe_failure(leaky)}")
    for writer in leaky.round.writers[:-1]:
        result.counts.update(writer.counts)
    for scenario in scenarios:
        result.counts.update(scenarios=1, statements=len(scenario.steps), restored="restore" in scenario.round.features)
        if scenario.failures:
            result.failures.append(describe_failure(scenario))
            result.failed_seeds.append(scenario.seed)
    return result


def run_round(job):
    seeds, automatic, lane.stores = job
    number = seeds[0] // SEEDS_IN_ROUND
    result = Result(f"round {number}, seeds {seeds[0]} to {seeds[-1]}" + ", with auto_repair" * automatic
                    + ", with column_rules" * has_rules(number) + ", not stored" * (not lane.stores),
                    automatic, has_rules(number), lane.stores)
    try:
        if result.has_rules:
            return play_with_rules(result, number, seeds)
        scenarios = play(number, automatic, [(seed, story.tell) for seed in seeds])
        result.damages = (planted_changes if features.HAS_RELAY else planted).damage_records(scenarios)
        result.damages |= {} if lane.stores else planted_reads.damage_records(scenarios)
    except Exception:  # whatever it is, the other rounds must still be played
        result.failures.append(f"round {number}: {traceback.format_exc()}repeat it: TK_ROUND={number} make {TARGET}")
        result.failed_seeds += seeds
        return result
    for scenario in scenarios:
        result.features |= scenario.features | scenario.round.features
        result.counts.update(
            scenarios=1, statements=len(scenario.steps), records=len(scenario.events), rows=len(scenario.rows),
            errors=sum(step.outcome.startswith("ERROR") for step in scenario.steps), warned=bool(scenario.warnings),
            settled=bool(scenario.warnings and not scenario.remaining_warnings))
        result.counts.update(scenario.comparison.counts if scenario.comparison else {})
        result.counts.update(scenario.repairs)
        if scenario.verification:
            result.counts[f"verified as {scenario.verification}"] += 1
        if scenario.failures and "TK_REDUCE" in os.environ:
            scenario = reduce_scenario(scenario, functools.partial(replay, number, automatic, scenario.seed))
        if scenario.failures:
            result.failures.append(describe_failure(scenario))
            result.failed_seeds.append(scenario.seed)
    return result


def play_stories(round_, stories):
    """Returns the name of each story, the kinds of failures that it must have, and those that it has."""
    round_.play([(0, functools.partial(Scenario.replay, steps=steps)) for _, _, steps in stories])
    return [(name, expected, set(dict(scenario.failures)))
            for (name, expected, _), scenario in zip(stories, round_.scenarios, strict=True)]


def run_planted(automatic):
    if features.HAS_RELAY:
        lane.stores = True
        return play_stories(lane.make_round(None, automatic), planted_changes.STORIES)
    if automatic:
        return play_stories(Round(None, lane, automatic), planted.REPAIRED_STORIES)
    in_avro = Round(None, lane, automatic)
    in_avro.format = in_avro.options["format"] = "avro"
    return play_stories(Round(None, lane, automatic), planted.STORIES) + play_stories(in_avro, planted.AVRO_STORIES)


def list_seeds(number, count):
    return range(number * SEEDS_IN_ROUND, number * SEEDS_IN_ROUND + count)


def choose_fresh_rounds(count: int) -> range:
    first = len(LONG_ROUNDS) + int(os.environ.get("TK_RUN_SEED", 1)) % 1_000_000 * FRESH_ROUNDS
    return range(first, first + count)


def choose_relayed_seeds(automatic: bool) -> list[range]:
    if os.environ.get("TK_ALL"):
        return [list_seeds(number, LONG_SEEDS) for number in choose_fresh_rounds(FRESH_RELAYED_ROUNDS)]
    return [] if automatic else [list_seeds(SHORT_RELAYED_ROUND, SHORT_RELAYED_SEEDS)]


def choose_tier_seeds(automatic: bool) -> list[range]:
    if features.HAS_RELAY:
        return choose_relayed_seeds(automatic)
    if not os.environ.get("TK_ALL"):
        return [list_seeds(number, SHORT_SEEDS) for number in (SHORT_REPAIRED_ROUNDS if automatic else SHORT_ROUNDS)]
    fresh = choose_fresh_rounds(FRESH_REPAIRED_ROUNDS if automatic else FRESH_ROUNDS)
    return [list_seeds(number, LONG_SEEDS) for number in (*LONG_ROUNDS, *fresh)]


def choose_seeds(automatic):
    """Returns the seeds of each round that is played with auto_repair, or without it."""
    if os.environ.get("TK_AUTO_REPAIR") == ("off" if automatic else "on"):
        return []
    if "TK_SEED" in os.environ:
        return [[int(seed)] for seed in os.environ["TK_SEED"].split(",")]
    if "TK_ROUND" in os.environ:
        return [list_seeds(int(number), SEEDS_IN_ROUND) for number in os.environ["TK_ROUND"].split(",")]
    if "TK_SEEDS" not in os.environ:
        is_short = not automatic and not os.environ.get("TK_ALL")
        return choose_tier_seeds(automatic) + [list_seeds(SHORT_RULED_ROUND, SHORT_RULED_SEEDS)] * is_short
    first, count = int(os.environ.get("TK_FIRST_SEED", 0)), int(os.environ["TK_SEEDS"])
    rounds = collections.defaultdict(list)
    for seed in range(first, first + count):
        rounds[seed // SEEDS_IN_ROUND].append(seed)
    return list(rounds.values())


def list_jobs() -> list[tuple[list[int], bool, bool]]:
    """Returns the seeds of each round, whether it has auto_repair, and whether its relay stores rows."""
    modes = {"on": [True], "off": [False], "": [True, False]}[os.environ.get("TK_STORE", "")]
    if not features.HAS_RELAY:
        modes = [True]
    is_short = not (os.environ.keys() & {"TK_SEED", "TK_ROUND", "TK_SEEDS"} or os.environ.get("TK_ALL"))
    return [(seeds, automatic, stores) for stores in modes for automatic in (False, True)
            for seeds in choose_seeds(automatic) if stores or not (is_short and has_rules(seeds[0] // SEEDS_IN_ROUND))]


def report(passed, name, details=""):
    print(f"{'ok' if passed else 'not ok'} - {name}", *("# " + line for line in details.splitlines()), sep="\n",
          flush=True)


def check_activity(results: list[Result], counts: collections.Counter[str]) -> None:
    """A generator that does nothing, or a comparison that finds nothing, would pass too."""
    report(counts["errors"] < counts["statements"] / 20, "most statements succeed")
    report(counts["records"] > counts["rows"] > counts["scenarios"] * 5, "tables have rows, and topics records")
    found = [is_found for result in results for is_found in result.damages.values()]
    report(found and all(found), f"{len(found)} planted damages are found")
    if results[0].automatic:
        report(counts["taken up"] > 0, "auto_repair has taken up tables")


def check_sample(results, counts):
    """So would warnings that excuse everything. These figures need many scenarios."""
    unused = features.ENABLED - features.CHECKS - set().union(*(result.features for result in results))
    report(counts["warned"] < counts["scenarios"] * 0.4, "most scenarios end without a warning",
           ", ".join(f"{name}: {count}" for name, count in counts.items()))
    if results[0].automatic:
        report(counts["sent rows"] > 0 and counts["deleted keys"] > 0, "auto_repair has sent rows and deleted keys")
        report(counts["taken up"] / 2 > counts["left"] > 0, "auto_repair leaves few tables")
    else:
        report(counts["settled"] > counts["warned"] / 8, "resync settles warnings")
    report(counts["verified as equal"] > counts["verified as different"] > 0, "verify() has found both results")
    report(len(unused) < len(features.ENABLED) / 8, "nearly all features were used", " ".join(sorted(unused)))
    for damage, kind in planted.DAMAGES.items():
        found = [result.damages[damage.__name__] for result in results if damage.__name__ in result.damages]
        report(found and all(found), f"planted in {len(found)} rounds, {damage.__name__} is found as \"{kind}\"")


def check_relayed(results, counts, is_sample):
    report(counts["compared"] > counts["scenarios"] * 5, "the relay's changes were compared with the source's",
           ", ".join(f"{name}: {count}" for name, count in counts.items()) * (counts["scenarios"] > SHORT_SEEDS))
    found = [(name, is_found) for result in results for name, is_found in result.damages.items()]
    report(found and all(is_found for _, is_found in found), f"{len(found)} planted damages are found",
           " ".join(name for name, is_found in found if not is_found))
    if is_sample:
        report(all(damage.__name__ in dict(found) for damage in planted_changes.DAMAGES), "each damage was planted")
        report(counts["excused"] < counts["compared"] / 50, "few changes are excused")
        of_copies = ["copied again", "moves during comparisons"] * results[0].stores
        for name in (*of_copies, "moved", "of outboxes", "TOASTed values"):
            report(counts[name] > 0, f"the comparison has had {name}: {counts[name]}")


def check_hiding(counts):
    """A model that releases each value, or a pipeline that sends nothing, would pass too."""
    report(counts["secret values"] > counts["marked values"] / 2, "most marked values must stay secret",
           ", ".join(f"{name}: {count}" for name, count in counts.items()) * (counts["scenarios"] > SHORT_SEEDS))
    kinds = ["clear values", "masked values", "kept masks"]
    for name in kinds + ["dead letters", "released values in topics"] * (counts["scenarios"] >= SEEDS_IN_ROUND):
        report(counts[name] > 0, f"the scenarios with column_rules have had {name}: {counts[name]}")


def check_stories(pool, automatic):
    for name, expected, kinds in pool.apply(run_planted, [automatic]):
        report(kinds == expected, f"{name}: {', '.join(expected) or 'no failure'}", " ".join(kinds - expected))


def check_results(results, pool):
    """The results are those of all rounds with auto_repair, or of all without it; likewise for rules and "store"."""
    automatic, ruled = results[0].automatic, results[0].has_rules
    rounds = [seeds for seeds in choose_seeds(automatic) if has_rules(seeds[0] // SEEDS_IN_ROUND) == ruled]
    is_sample = sum(map(len, rounds)) >= len(LONG_ROUNDS) * LONG_SEEDS and "TK_ROUND" not in os.environ
    if failed := sorted(seed for result in results for seed in result.failed_seeds):
        print(f"# {len(failed)} of {sum(map(len, rounds))} seeds have failed{' with auto_repair' * automatic}"
              + ", not stored" * (not results[0].stores) + ": " + ",".join(map(str, failed)))
    counts = sum((result.counts for result in results), collections.Counter())
    is_tier = not os.environ.keys() & {"TK_SEED", "TK_ROUND", "TK_SEEDS"}
    if ruled:
        if "TK_SEED" not in os.environ:
            check_hiding(counts)
        return
    if features.HAS_RELAY:
        if "TK_SEED" not in os.environ:
            check_relayed(results, counts, is_sample)
        if not automatic and results[0].stores and (is_sample or "TK_ALL" in os.environ):
            check_stories(pool, automatic)
        return
    if is_sample or is_tier:
        check_activity(results, counts)
    if is_sample:
        check_sample(results, counts)
    # Whether a random scenario needs its rows sent depends on timing, so the short tier plays the planted repairs.
    if is_sample or is_tier and automatic:
        check_stories(pool, automatic)


def main():
    ports, results = multiprocessing.Queue(), collections.defaultdict(list)
    for port in sys.argv[1:]:
        ports.put(port)
    with multiprocessing.Pool(len(sys.argv) - 1, open_lane, [ports]) as pool:
        for result in pool.imap_unordered(run_round, list_jobs()):
            report(not result.failures, result.name, "\n".join(result.failures))
            results[result.automatic, result.has_rules, result.stores].append(result)
        for each in results.values():
            check_results(each, pool)


if __name__ == "__main__":
    main()
