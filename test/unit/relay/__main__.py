"""Runs the unit tests of docker/kafka_relay. The last line is "N passed, N failed"."""
import sys
import unittest
from pathlib import Path

folder = Path(__file__).resolve().parent
sys.path.insert(0, str(folder.parents[2] / "docker"))
result = unittest.TextTestRunner(stream=sys.stdout).run(unittest.defaultTestLoader.discover(str(folder)))

# A test with several failed subtests counts once.
failed = len({getattr(test, "test_case", test).id() for test, _ in result.failures + result.errors})
print(f"{result.testsRun - failed} passed, {failed} failed")
sys.exit(failed > 0 or result.testsRun == 0)
