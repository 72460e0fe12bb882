"""The course of a random scenario. It yields after each turn, and the round does something to the pipeline then."""
import migrations
import outbox
import statements
import tables


def tell(scenario):
    author = tables.Author(scenario)
    round_ = scenario.round
    author.is_outbox = author.maybe("outbox", 0.06)
    author.deletes_events = author.maybe("outbox_deletes", 0.5 * author.is_outbox)
    migrates = not author.is_outbox or author.maybe("outbox_migrations", 0.8)
    way = author.pick({"at the start": 6, "late_join": 2 * (not round_.takes_new_tables), "late_table": 2})
    joins = 0 if way == "at the start" else author.random.randint(1, 2)
    for turn in range(round_.turns + 1):
        if turn == 0 and way != "late_table":
            create_with_rows(author)
        if turn == joins:
            join(author, way)
        if turn > 0 and scenario.columns:
            for _ in range(author.random.randint(0, 3)):
                act(author, turn >= joins, (turn > joins or joins == 0) and migrates)
        yield


def create(author):
    (outbox.create if author.is_outbox else tables.create_table)(author)


def choose_options(author):
    return outbox.ROUTE if author.is_outbox else tables.choose_options(author)


def insert(author, count):
    author.run(outbox.insert(author) if author.is_outbox else statements.insert(author, count))


def write(author, other=False):
    author.run((outbox if author.is_outbox else statements).choose_statement(author), other)


def migrate(author):
    (outbox if author.is_outbox else migrations).migrate(author)


def create_with_rows(author):
    create(author)
    if author.maybe("many_rows", 0.04):
        author.toasted = False
        insert(author, 300)
    for _ in range(author.random.randint(0, 3)):
        insert(author, author.random.randint(1, 4))


def join(author, way):
    if way == "at the start":
        tables.join_at_start(author, choose_options(author))
        return
    while author.scenario.has_open_transaction():
        use_second_session(author)
    # A table is sent as soon as a publication has it, so its options can't come later.
    together = author.round.membership != "tables" or author.random.random() < 0.5
    if way == "late_table" and not author.round.takes_new_tables and author.random.random() < 0.5:
        create_with_rows(author)
    if together:
        author.run("BEGIN")
    if not author.scenario.columns:
        create(author)
    tables.join(author, choose_options(author))
    if together:
        if author.round.membership != "publication" or author.maybe("write_while_publishing", 1):
            insert(author, 2)
        author.run("COMMIT")


def act(author, has_joined, may_migrate):
    scenario = author.scenario
    quiet = may_migrate and not scenario.has_open_transaction()
    action = author.pick({"statement": 5, "transaction": 3, "migration": 2.5 * quiet, "transactional_ddl": quiet,
                          "second_session": 4 if scenario.has_open_transaction() else 0.8 * has_joined})
    if action == "statement":
        write(author)
    elif action == "migration":
        migrate(author)
    elif action == "second_session":
        use_second_session(author)
    else:
        run_transaction(author, action == "transactional_ddl")


def run_transaction(author, with_ddl):
    session, savepoints = author.round.main, 0
    author.run("BEGIN")
    for _ in range(author.random.randint(2, 5)):
        if author.maybe("savepoints", 0.25):
            author.run("SAVEPOINT s")
            savepoints += 1
        (migrate if with_ddl and author.random.random() < 0.4 else write)(author)
        if savepoints and (session.has_failed() or author.random.random() < 0.3):
            author.run("ROLLBACK TO s")
        elif session.has_failed():
            break
        elif savepoints and author.random.random() < 0.3:
            author.run("RELEASE s")
            savepoints -= 1
    author.run("ROLLBACK" if session.has_failed() or author.maybe("rollback", 0.15) else "COMMIT")


def use_second_session(author):
    """Its transaction stays open while the main session works, also beyond the turn."""
    scenario = author.scenario
    if scenario.prepared:
        author.run(f"{'ROLLBACK' if author.maybe('rollback', 0.2) else 'COMMIT'} PREPARED '$schema'", other=True)
    elif scenario.other is None:
        author.run("BEGIN", other=True)
        write(author, other=True)
    elif scenario.other.has_failed() or author.maybe("rollback", 0.1):
        author.run("ROLLBACK", other=True)
    elif author.random.random() < 0.3:
        write(author, other=True)
    else:
        author.run("PREPARE TRANSACTION '$schema'" if author.maybe("two_phase", 0.3) else "COMMIT", other=True)
