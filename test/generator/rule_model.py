"""How each column of a scenario must be sent under column_rules, by the manual. It asks the extension nothing."""
import contextlib
import math
import re
from dataclasses import dataclass, field

from database import identifier

CLEAR = "none"
MASKS = ["omit", "hash", {"truncate": 2}, {"truncate": 5}, {"replace": "***"}]
STRICTEST_FIRST = ["omit", {"replace": "***"}, "hash", {"truncate": 2}, {"truncate": 5}]
PERSONAL = ["email", "phone", "iban", "pin", "Home Address"]
STRUCTURAL = ("v", "p", "bulk")  # no rule hides these
BY_NAMES = r".*\.(name|z\w+)"  # no rule of a deny list matches these columns
UNSENT = "unsent"  # The option exclude has the tables whose names begin so.


def choose_rules(random, is_allow_list):
    """Returns the pairs of pattern and mask that hold for all scenarios of a round. A scenario begins with sN.t."""
    masks = random.sample(MASKS, len(MASKS))
    rules = [(rf"s\d+\.t\.{name.upper()}", mask) for name, mask in zip(PERSONAL, masks, strict=True)]
    rules += [(pattern, random.choice(MASKS)) for pattern in (r".*\.ssn", r"s\d+\..*\.card", r".*\.part\d+\.city")]
    rules += [(r".*\.initials\d+", {"truncate": 5}), (r"s\d+\.t\.code", "hash"),
              (r"s\d+\.t\.login", random.choice([mask for mask in MASKS if mask != "hash"]))]
    if is_allow_list:
        rules += [(r".*\.(id|v|p|bulk|state)|s\d+\.t\.(note|city)", CLEAR), (r".*[._]open\d+(\..*)?", CLEAR),
                  (r".*\.code", "hash"), (".*", "omit")]
    return rules


def name_mask(mask):
    return "clear" if mask == CLEAR else mask if isinstance(mask, str) else next(iter(mask))


def count_shown(mask):
    return math.inf if mask == CLEAR else mask["truncate"] if name_mask(mask) == "truncate" else 0


def choose_stricter(*masks):
    return min(masks, key=[*STRICTEST_FIRST, CLEAR].index)


@dataclass(eq=False)
class Table:
    schema: str
    name: str
    columns: dict  # name -> type
    key: str
    is_partitioned: bool = False
    parent: "Table | None" = None
    p: int = 0  # the value of this column in its rows
    masks: dict = field(default_factory=dict)  # its option
    named: dict = field(default_factory=dict)  # the masks that hidden names give it; see rule_derived.py
    is_fixed: bool = False  # no migration chooses it
    former_masks: dict = field(default_factory=dict)  # v -> the masks of all columns, before each migration
    is_member: bool = True
    is_listed: bool = False  # by add_table() or create_pipeline()

    @property
    def sql(self):
        return f"{self.schema}.{identifier(self.name)}"

    def name_column(self, column):
        return self.schema, self.name, column


class Model:
    def __init__(self, rules, sends_leaves):
        self.common_rules = rules
        self.own_rules = []  # these come first
        self.sends_leaves = sends_leaves
        self.tables = []
        self.released = set()  # the marked values that have stood in an allowed column
        self.kept_masks = {}  # by the names of schema, table and column
        self.kept = 0

    def list_children(self, table):
        return [each for each in self.tables if each.parent is table]

    def list_family(self, table):
        parents = [table.parent] if table.parent and self.has_records(table.parent) else []
        return [table, *parents, *self.list_children(table)]

    def find_sender(self, table):
        """Returns the table whose topic has this one's rows."""
        return table.parent if table.parent and table.parent.is_partitioned and not self.sends_leaves else table

    def has_records(self, table: Table) -> bool:
        """The root of sent leaves has no records. A mask that the root kept for one leaf would change all leaves."""
        return not (table.is_partitioned and self.sends_leaves)

    def list_sent(self):
        return [each for each in self.tables if each.is_member and self.find_sender(each) is each
                and self.has_records(each)]

    def find_own_mask(self, table, column):
        """The table's option comes first, then its parent's, and then the strictest of its children's."""
        sender = self.find_sender(table)
        above, below = ([each.masks[column] for each in tables if each and column in each.masks]
                        for tables in ([sender, sender.parent], self.list_children(sender)))
        return above[0] if above else min(below, key=STRICTEST_FIRST.index, default=None)

    def find_rule(self, table, column):
        sender = self.find_sender(table)
        names = [f"{each.schema}.{each.name}.{column}" for each in (sender, sender.parent) if each]
        return next((rule for rule in self.own_rules + self.common_rules
                     if any(re.fullmatch(rule[0], name, re.IGNORECASE) for name in names)), (None, CLEAR))

    def find_kept_mask(self, table, column):
        sender = self.find_sender(table)
        return choose_stricter(*(self.kept_masks.get(each.name_column(column), CLEAR)
                                 for each in (sender, sender.parent) if each))

    def list_kept(self, table):
        return [column for column in table.columns if table.name_column(column) in self.kept_masks]

    def find_mask(self, table, column):
        """A kept mask is the least that a column gets. A mask that only repeats it doesn't come before the rules."""
        own, kept = self.find_own_mask(table, column), self.find_kept_mask(table, column)
        pattern, ruled = self.find_rule(table, column)
        otherwise = ruled if pattern else table.named.get(column, CLEAR)
        return choose_stricter(kept, own if own and own != kept else otherwise)

    def has_usable_key(self, table):
        return self.find_mask(table, table.key) in (CLEAR, "hash")

    def is_allowed(self, table, column):
        return self.find_sender(table).is_member and self.find_mask(table, column) == CLEAR

    def is_only_unlisted(self, table, column):
        """Does nothing but the last rule of an allow list hide the column?"""
        return not self.find_own_mask(table, column) and self.find_rule(table, column)[0] == ".*"

    @contextlib.contextmanager
    def keeping_hidden(self, tables, renamed=None, forgets_catch_all=False):
        """A column that the enclosed change of names or parents would reveal keeps its former mask.

        A mask that was kept before goes with its table.
        """
        before = [(table, column, CLEAR if forgets_catch_all and self.is_only_unlisted(table, column)
                   else self.find_mask(table, column), self.find_kept_mask(table, column))
                  for table in tables for column in table.columns]
        yield
        for table, old, mask, kept in before:
            column = (renamed or {}).get(old, old)
            if count_shown(self.find_mask(table, column)) > count_shown(mask):
                self.keep_mask(table, column, mask)
            elif column == old and choose_stricter(self.find_kept_mask(table, old), kept) != self.find_kept_mask(
                    table, old):
                self.keep_mask(table, column, kept)
        self.tighten_kept_masks()

    def keep_mask(self, table, column, mask):
        self.kept_masks[self.find_sender(table).name_column(column)] = mask
        self.kept += 1

    def tighten_kept_masks(self):
        """A kept mask becomes as strict as the mask that its column has."""
        for table in self.list_sent():
            for column in self.list_kept(table):
                self.kept_masks[table.name_column(column)] = self.find_mask(table, column)

    def unmask(self, table, *columns):
        for column in columns:
            table.masks.pop(column, None)
            self.kept_masks.pop(table.name_column(column), None)

    def replace_rules(self, rules):
        self.own_rules = rules
        self.tighten_kept_masks()

    def detach(self, table):
        parent = table.parent
        with self.keeping_hidden([table, *(self.list_family(parent) if self.has_records(parent) else [])]):
            is_sent_with_root, table.parent = self.find_sender(table) is parent, None
            if self.has_records(parent):
                parent.masks = parent.masks | {column: mask for column, mask in table.masks.items()
                                               if column in parent.columns and not self.find_own_mask(parent, column)}
            table.masks = table.masks | parent.masks if is_sent_with_root else parent.masks | table.masks

    def move_kept_masks(self, part):
        """The kept masks of a table that was attached have gone to the table that has its topic."""
        for column in self.list_kept(part) if self.find_sender(part) is not part else []:
            del self.kept_masks[part.name_column(column)]
