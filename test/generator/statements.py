"""Random INSERT, UPDATE, DELETE and COPY. Each UPDATE adds one to v."""
from database import literal
from tables import list_names


def choose_value(author, column, key_number, low=None):
    scenario, dice = author.scenario, author.random
    if column.name == "p":
        lows = [low] if low is not None else list(scenario["parts"].values()) or [0]
        return str(dice.choice(lows) + dice.randrange(3))
    if column.name in scenario["key"]:
        return literal(column.type.key(key_number))
    if not column.not_null and dice.random() < 0.2:
        return "NULL"
    if author.toasted and column.type.large and dice.random() < 0.5:
        return column.type.large.format(dice.randrange(1000))
    return column.type.sample(dice, author.specials)


def choose_key_number(author):
    """A key that was used before can be taken again only where an index refuses a second row with it."""
    if author.keys and author.scenario["unique"] and author.maybe("key_reuse", 0.25):
        return author.random.randint(1, author.keys)
    return author.new_key()


def choose_table(author):
    scenario = author.scenario
    children = list(scenario["parts"]) if scenario["layout"].startswith("inheritance") else []
    return author.random.choice([scenario.table, *children])


def choose_rows(author):
    dice = author.random
    return dice.choice([f" WHERE v / 1000 % 2 = {dice.randrange(2)}", f" WHERE v / 1000 % 5 = {dice.randrange(5)}",
                        choose_row(author), ""])


def choose_row(author):
    return f" WHERE v / 1000 = {author.random.randint(1, author.rows or 1)}"


def list_writable(author):
    return [column for column in author.scenario.columns if not column.generated]


def list_ordinary(author):
    return [column for column in list_writable(author) if column.name not in [*author.scenario["key"], "v", "p"]]


def list_key(author):
    return [column for column in author.scenario.columns if column.name in author.scenario["key"]]


def insert(author, count=None, table=None, low=None, ending=None):
    """Rows for a partition that isn't attached yet get new keys, because no index would refuse others."""
    columns, rows = list_writable(author), []
    for _ in range(count or author.random.randint(1, 3)):
        number = author.new_key() if count else choose_key_number(author)
        values = [str(author.new_row()) if column.name == "v" else choose_value(author, column, number, low)
                  for column in columns]
        rows.append(f"({', '.join(values)})")
    if ending is None:
        ending = "" if count or author.scenario["identity"] == "deferrable_key" else " ON CONFLICT DO NOTHING"
    return (f"INSERT INTO {table or choose_table(author)} AS t ({', '.join(column.sql for column in columns)}) "
            f"VALUES {', '.join(rows)}{ending}")


def upsert(author):
    return insert(author, ending=f" ON CONFLICT ({list_names(author.scenario['index'])}) DO UPDATE SET v = t.v + 1")


def copy(author):
    """COPY logs several rows in one record."""
    def write_value(column, number):
        if column.name == "v":
            return str(author.new_row())
        if column.name == "p":
            return choose_value(author, column, number)
        text = column.type.key(number) if column.name in author.scenario["key"] else column.type.samples[0]
        return text.replace("\\", "\\\\")

    columns = list_writable(author)
    numbers = [author.new_key() for _ in range(author.random.randint(2, 4))]
    lines = "".join("\t".join(write_value(column, number) for column in columns) + "\n" for number in numbers)
    return f"COPY {choose_table(author)} ({', '.join(column.sql for column in columns)}) FROM STDIN;\n{lines}\\."


def assign(author, columns, rows, key_number=None):
    changes = "".join(f", {column.sql} = {choose_value(author, column, key_number)}" for column in columns)
    return f"UPDATE {author.scenario.table} SET v = v + 1{changes}{rows}"


def update(author):
    return assign(author, [column for column in list_ordinary(author) if author.random.random() < 0.3],
                  choose_rows(author))


def key_change(author):
    return assign(author, list_key(author), choose_row(author), choose_key_number(author))


def key_exchange(author):
    """Two rows exchange their keys in one statement, which only a deferrable key allows."""
    table, (one, another) = author.scenario.table, author.random.sample(range(1, author.rows + 1), 2)
    changes = "".join(f", {name} = o.{name}" for name in (list_names([each]) for each in author.scenario["index"]))
    return (f"UPDATE {table} t SET v = t.v + 1{changes} FROM {table} o "
            f"WHERE t.v / 1000 IN ({one}, {another}) AND o.v / 1000 = {one + another} - t.v / 1000")


def move(author):
    return assign(author, [column for column in author.scenario.columns if column.name == "p"], choose_row(author))


def delete(author):
    return f"DELETE FROM {author.scenario.table}{choose_rows(author) or choose_row(author)}"


def choose_statement(author):
    scenario = author.scenario
    changes, deferrable = scenario["identity"] != "insert_only", scenario["identity"] == "deferrable_key"
    name = author.pick({
        "insert": 5, "copy": 0.7, "update": 6 * changes, "delete": 2 * changes, "key_change": 2 * changes,
        "upsert": scenario["unique"] and not deferrable, "key_exchange": 4 * (deferrable and author.rows > 1),
        "move": 3 * (changes and scenario["layout"] == "partitions")})
    return STATEMENTS[name](author)


STATEMENTS = {function.__name__: function
              for function in (insert, copy, update, delete, key_change, upsert, key_exchange, move)}
