"""The roles at a relay's source, where PUBLIC has no right on the schemas, functions and types that a round uses."""
from database import Session, SqlError
from rounds import TEMPLATE
from scenario import Scenario

INSUFFICIENT_PRIVILEGE = "42501"

# The schema public has the types and functions but no table, so the relay's role never gets a right there.
HARDEN = """
CREATE ROLE app;
CREATE ROLE relay LOGIN REPLICATION;
CREATE ROLE admin IN ROLE app, relay;
ALTER DEFAULT PRIVILEGES FOR ROLE admin, app, CURRENT_USER REVOKE ALL ON FUNCTIONS FROM PUBLIC;
ALTER DEFAULT PRIVILEGES FOR ROLE admin, app, CURRENT_USER REVOKE ALL ON TYPES FROM PUBLIC;
ALTER DEFAULT PRIVILEGES GRANT USAGE ON TYPES TO app;
REVOKE ALL ON SCHEMA public FROM PUBLIC;
GRANT USAGE ON SCHEMA public TO app;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM PUBLIC;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO app"""
LIST_TYPES = "SELECT string_agg(typname, ', ') FROM pg_type WHERE typnamespace = 'public'::regnamespace AND typelem = 0"


def harden_template() -> None:
    session = Session(TEMPLATE)
    types = session.value(LIST_TYPES)
    session.query(f"{HARDEN}; REVOKE ALL ON TYPE {types} FROM PUBLIC; GRANT USAGE ON TYPE {types} TO app")
    session.close()


def as_owner(sql: str) -> str:
    return f"SET ROLE app; {sql}; RESET ROLE"


def create_as_owner(scenario: Scenario, session: Session, sql: str) -> None:
    """A scenario goes on after a refused statement, so a missing right would silently leave it without its table."""
    try:
        session.query(as_owner(scenario.expand(sql)))
    except SqlError as error:
        if error.sqlstate == INSUFFICIENT_PRIVILEGE:
            scenario.failures.append(("refused", str(error)))
        raise


def prepare_source(source: Session, relay: Session) -> None:
    """Only a superuser can create an event trigger here, so the administrator is one while it runs the script."""
    script = relay.value("""SELECT kafka.prepare_source_sql('generated', 'relay',
                            options => '{"allow_publications": "generated", "generated_columns": false}')""")
    source.query(f"ALTER ROLE admin SUPERUSER; SET ROLE admin;\n{script} RESET ROLE; ALTER ROLE admin NOSUPERUSER")
