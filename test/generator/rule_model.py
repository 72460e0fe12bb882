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
    kept: set = field(default_factory=set)  # the names in that option whose masks DDL has taken from rules
    has_had_children: bool = False
    former_masks: dict = field(default_factory=dict)  # v -> the masks of all columns, before each migration
    is_member: bool = True
    is_listed: bool = False  # by add_table() or create_pipeline()

    @property
    def sql(self):
        return f"{self.schema}.{identifier(self.name)}"

    def copy_masks(self, other: "Table", masks: dict) -> None:
        """The copy of a kept mask is a kept one."""
        self.kept = self.kept | {name for name in other.kept if masks.get(name) != self.masks.get(name)}
        self.masks = masks

    def unmask(self, *names):
        self.masks = {name: mask for name, mask in self.masks.items() if name not in names}
        self.kept -= set(names)


class Model:
    def __init__(self, rules, sends_leaves):
        self.common_rules = rules
        self.own_rules = []  # these come first
        self.sends_leaves = sends_leaves
        self.tables = []
        self.released = set()  # the marked values that have stood in an allowed column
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

    def find_mask(self, table, column):
        return self.find_own_mask(table, column) or self.find_rule(table, column)[1]

    def has_usable_key(self, table):
        return self.find_mask(table, table.key) in (CLEAR, "hash")

    def is_allowed(self, table, column):
        return self.find_sender(table).is_member and self.find_mask(table, column) == CLEAR

    @contextlib.contextmanager
    def keeping_hidden(self, tables, renamed=None, forgets_catch_all=False):
        """A column that the enclosed change of names or parents would reveal gets its former mask as an option."""
        before = [(table, column, self.find_mask(table, column)) for table in tables for column in table.columns
                  if not forgets_catch_all or self.find_own_mask(table, column)
                  or self.find_rule(table, column)[0] != ".*"]
        yield
        for table, old, mask in before:
            self.keep_mask(table, (renamed or {}).get(old, old), mask)
        for table in tables:
            self.tighten_truncations(self.find_sender(table))

    def tighten_truncations(self, table: Table) -> None:
        """A rule that hides more than a kept mask wins, unless a user has chosen a mask for the column."""
        family = [table, *filter(None, [table.parent]), *self.list_children(table)]
        for column in table.columns if self.has_records(table) else []:
            if not any(column in each.masks.keys() - each.kept for each in family):
                self.keep_mask(table, column, self.find_rule(table, column)[1])

    def keep_mask(self, table: Table, column: str, mask: object) -> None:
        """Keeps the mask if the column would show more. A kept "truncate" in turn reveals nothing of a relative."""
        if count_shown(self.find_mask(table, column)) <= count_shown(mask):
            return
        sender = self.find_sender(table)
        relatives = [(each, self.find_mask(each, column)) for each in self.list_family(sender)[1:]
                     if column in each.columns]
        sender.masks[column] = mask
        sender.kept.add(column)
        self.kept += 1
        for each, former in relatives:
            self.keep_mask(each, column, former)

    def is_covered(self, table, column):
        """Does a rule hide at least as much as the column's own mask?"""
        own, ruled = table.masks[column], self.find_rule(table, column)[1]
        return (count_shown(ruled) <= count_shown(own) and (ruled != "hash" or own == "hash")
                and (own != "omit" or ruled == "omit"))

    def rename_mask(self, table, old, new):
        """Both names have the mask, unless it was only kept and a rule now takes its place."""
        table.masks[new] = table.masks[old]
        if old in table.kept and self.find_sender(table) is table:
            table.kept.add(new)
            if self.is_covered(table, new) and not table.has_had_children:
                table.unmask(old, new)

    def replace_rules(self, rules):
        """A kept mask gives way to a new rule that is at least as strict."""
        before = [(table, name, self.find_rule(table, name)[1]) for table in self.tables for name in table.kept]
        ruled = [(table, {name: self.find_rule(table, name)[1] for name in table.columns}) for table in self.tables]
        self.own_rules = rules
        for table, name, former in before:
            if (mask := self.find_rule(table, name)[1]) != former and self.is_covered(table, name):
                table.masks[name] = mask
        for table, former in ruled:
            self.prefer_stricter_rules(table, former)

    def prefer_stricter_rules(self, table: Table, former: dict) -> None:
        """A new rule that hides more than a relative's kept mask wins. former: the rules' earlier masks by column."""
        if self.find_sender(table) is not table or not self.has_records(table):
            return
        relatives = [*filter(None, [table.parent]), *self.list_children(table)]
        for column in table.columns.keys() - table.masks.keys():
            ruled = self.find_rule(table, column)[1]
            if ruled != former.get(column) and not any(column in each.masks.keys() - each.kept for each in relatives):
                self.keep_mask(table, column, ruled)

    def detach(self, table):
        parent = table.parent
        with self.keeping_hidden([table, *(self.list_family(parent) if self.has_records(parent) else [])]):
            is_sent_with_root, table.parent = self.find_sender(table) is parent, None
            if self.has_records(parent):
                parent.copy_masks(table, parent.masks | {
                    column: mask for column, mask in table.masks.items()
                    if column in parent.columns and not self.find_own_mask(parent, column)})
            table.copy_masks(parent, table.masks | parent.masks if is_sent_with_root else parent.masks | table.masks)

    def move_kept_masks(self, part: Table) -> None:
        """The kept masks of a table that was attached go to the table that has its topic."""
        root = self.find_sender(part)
        if root is not part:
            moved = {name: self.find_mask(root, name) for name in part.kept & root.columns.keys() - root.masks.keys()}
            root.masks, root.kept = root.masks | moved, root.kept | moved.keys()
            part.unmask(*part.kept)
