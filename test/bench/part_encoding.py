"""The CPU time of the encoders alone, by encode.c, which needs no server."""
import glob
import json

from results import medians_by_label
from servers import BUILD, output


def measure(settings, results):
    output("cc", "-O2", "-std=gnu23", "-Wall", "-Wextra", "-Wno-unused-parameter", "-Werror", "-o", BUILD + "/encode",
           "test/bench/encode.c", "-Isrc", *sorted(glob.glob("src/records/**/*.c", recursive=True)), "-lm")
    found = medians_by_label([json.loads(output(BUILD + "/encode")) for _ in range(settings.rounds)])
    results.table("encoding", "Nanoseconds to encode a record", found,
                  [(f"{columns} columns", columns, "{:,.0f}") for columns in next(iter(found.values()))])
