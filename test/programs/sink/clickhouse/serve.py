"""Runs ClickHouse with its files in a folder. Each line of the input is a script as a JSON string.

The answer is a line of JSON with "rows", those of the script's last statement, or with "error".
"""

import json
import sys
from pathlib import Path

from chdb import session

# By default a consumer notices a new partition only after minutes.
config = Path(f"{sys.argv[1]}.xml")
config.write_text("<clickhouse><kafka><topic_metadata_refresh_interval_ms>1000</topic_metadata_refresh_interval_ms>"
                  "</kafka></clickhouse>")
clickhouse = session.Session(f"{sys.argv[1]}?config-file={config}")
clickhouse.query("SET output_format_json_quote_decimals = 1, date_time_output_format = 'iso'")
for line in sys.stdin:
    try:
        result = clickhouse.query(json.loads(line), "JSONEachRow").bytes()
        print(json.dumps({"rows": [json.loads(row) for row in result.splitlines()]}), flush=True)
    except RuntimeError as error:
        print(json.dumps({"error": str(error)}), flush=True)
