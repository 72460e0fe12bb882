"""Describes the hardware and the versions with which figures were measured."""
import os
import platform
import re
import subprocess
import time

from servers import TOP, output, sql


def jar_version(folder, name):
    pattern = re.compile(re.escape(name) + r"-(\d.*)\.jar")
    return next(match[1] for file in os.listdir(f"{TOP}/build/{folder}") if (match := pattern.fullmatch(file)))


def describe_machine():
    with open("/proc/cpuinfo") as file:
        model = re.search(r"^model name\s*: (.*)", file.read(), re.MULTILINE)
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    java = output("java", "--version").split()[1]
    # A tree from an archive has no commit.
    commit = subprocess.run(["sh", "-c", "git rev-parse --short HEAD"], capture_output=True, text=True).stdout.strip()
    return {"hardware": f"{os.cpu_count()} cores ({model[1] if model else platform.machine()}), {memory_gb:.0f} GB",
            "software": f"PostgreSQL {sql('SHOW server_version').split()[0]}, "
                        f"Kafka {jar_version('kafka', 'kafka-clients')} on Java {java}, "
                        f"librdkafka {output('pkg-config', '--modversion', 'rdkafka')}",
            "commit": commit, "date": time.strftime("%Y-%m-%d", time.gmtime())}
