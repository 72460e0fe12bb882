/*
 * judge.c
 *	  Compares each row with the value that a consumer of the topic has for its key.
 *
 * The items come sorted by key, and a key's records are applied one by one, as a consumer would apply them.  The
 * records from c->before on are the "window".  They were written while the table was read, so they may be older or
 * newer than the row that was seen.  A key matches if the topic has that version of the row at the start of the window,
 * or after any record in it.  rounds.c explains why.
 *
 * One logical key can be several keys to Kafka: its bytes change with its schema, and its partition changes with the
 * number of partitions.  Each pair of bytes and partition is a "form", and compaction keeps the last record of each
 * form.  So a row is compared with the newest record of all forms, but a key without a row is stale until every form is
 * deleted.
 *
 * Retention removes the oldest records of a partition, so the remaining records of a key are still its latest.  But
 * nothing can be said of a row without any record, or of a TOASTed value for which only placeholders remain.  Such rows
 * count as expired.  In a silent comparison they are either excused (excuses.c), or count as missing or different.
 *
 * A consumer that upserts by key stores a placeholder as if it were the value.  So a row whose last record has one is
 * different.  Only if the user has chosen placeholders do earlier records supply the value, and the row is counted.
 *
 * After a new primary key, a consumer may apply the delete of a former key to a live row: it may take {"id":1} for the
 * row (region, id) = ('eu', 1).  So such a delete "voids" the older records of all rows, which then count as missing.
 * The topic itself thus shows that the rows must be sent again, even after a crash of the repair.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"

#include "base/pg_compat.h"
#include "kafka/client/kafka_consumer.h"
#include "options/options.h"
#include "protocol/pipeline.h"
#include "verify/examples.h"
#include "verify/excuses.h"
#include "verify/judge.h"
#include "verify/protected_keys.h"
#include "verify/reading.h"
#include "verify/rebuilding.h"
#include "verify/rows.h"
#include "verify/topic.h"
#include "verify/writers.h"
#include "warnings/warnings.h"

/* Only a foreign producer can make more forms of one key.  A later comparison finds the rest once these are deleted. */
#define FORMS_MAX 1024

#define PASSES_FOR_STALE 2

/* A copy of an item.  Its memory is reused for the next key. */
typedef struct Kept
{
	TkItem	   *item;
	Size		room;
	bool		is_set;
	bool		is_filled;		/* of a last record: an earlier one has supplied a value for its placeholder */
	bool		before_window;	/* of a form: it was written before the window, and not deleted since */
} Kept;

typedef enum Match
{
	MATCH_NONE,
	MATCH_BUT_PLACEHOLDERS,
	MATCH_ALL
} Match;

typedef struct Key
{
	uint32		hash[4];
	bool		is_suspect;
	uint8		suspect_flags;
	Kept		row;
	Kept		carried;		/* the row after the changes in the window; for the next round */
	bool		was_written;	/* the key has got a record since the previous round began */
	bool		has_window;		/* ... and since this round began */
	bool		is_renewed;		/* the last of these is the table's own, and has all values of a row */
	bool		has_other_version;	/* one of these differs from the row, or from its absence */
	bool		has_twins;		/* several rows were read */
	int			absences;
	bool		was_voided;		/* a record of its row is older than the delete of a former key */

	/* The last record so far in the current partition, with its placeholders filled in from earlier records */
	Kept		last;
	Match		last_match;

	/* Of all partitions that are done, the "last" that was written latest */
	Kept		newest;
	Match		newest_match;

	Kept		forms[FORMS_MAX];	/* the last record of each form that isn't deleted */
	int			nforms;
} Key;

typedef struct Judging
{
	TkComparison *comparison;
	TkItemSort *next_items;
	int64		next_nitems;
	bloom_filter *next_suspects;	/* NULL: there is none so far */
	Key			key;
} Judging;

static void
keep_item(Kept *kept, const TkItem *item)
{
	Size		size = VARSIZE(item);

	if (size > kept->room)
	{
		kept->item = kept->item == NULL ? palloc(size) : repalloc(kept->item, size);
		kept->room = size;
	}
	memcpy(kept->item, item, size);
	kept->is_set = true;
}

static void
swap_kept(Kept *a, Kept *b)
{
	Kept		other = *a;

	*a = *b;
	*b = other;
}

/* Returns how well a record matches the row, or "best" if that is better. */
static Match
improve_match(Match best, const TkItem *record, const Kept *row)
{
	Match		match = MATCH_ALL;

	if (!row->is_set || row->item->kind != TK_ITEM_ROW || record->kind != TK_ITEM_RECORD)
		return best;
	for (int i = 0; i < record->ncolumns && match > best; i++)
	{
		if (record->columns[i] != row->item->columns[i])
			match = (record->columns[i] & TK_DIGEST_UNKNOWN) != 0 ? MATCH_BUT_PLACEHOLDERS : MATCH_NONE;
	}
	return Max(match, best);
}

static bool
have_same_key(const TkItem *a, const TkItem *b)
{
	return a->key_len == b->key_len && memcmp(tk_item_key(a).data, tk_item_key(b).data, a->key_len) == 0;
}

/* A silent comparison looks only for lost changes, and a repair of stale keys sends no row for its placeholder. */
static bool
accepts_placeholders(const TkComparison *c)
{
	return tk_pipeline->options->toast != TK_TOAST_FETCH || tk_is_silent(c->request) ||
		c->sparing == TK_SPARE_VALUES;
}

/*
 * Replaces a record's placeholders for unchanged TOASTed values by the values of the earlier record, as a consumer does
 * that expects them.  Returns whether there were any.  A placeholder stays if the row really contains that text.  A
 * repair is stricter than a verification: it doesn't rely on an earlier record that consumers may lack, or whose key
 * has other bytes.
 */
static bool
fill_in_unknown(const TkComparison *c, const Key *key, TkItem *record, const Kept *earlier)
{
	const TkItem *row = key->row.is_set && key->row.item->kind == TK_ITEM_ROW ? key->row.item : NULL;
	bool		is_filled = false;

	if (!accepts_placeholders(c) || !earlier->is_set || earlier->item->kind != TK_ITEM_RECORD ||
		(c->request->repair && (c->loses_values || !have_same_key(record, earlier->item))))
		return false;
	for (int i = 0; i < record->ncolumns; i++)
	{
		if ((record->columns[i] & TK_DIGEST_UNKNOWN) == 0 || (row != NULL && row->columns[i] == record->columns[i]))
			continue;
		record->columns[i] = earlier->item->columns[i];
		is_filled = true;
	}
	return is_filled;
}

/* Updates the key's live forms: a delete removes its form, and any other record replaces or adds one. */
static void
apply_to_form(Key *key, const TkItem *record, bool in_window)
{
	Kept	   *form = key->forms;
	Kept	   *end = &key->forms[key->nforms];

	while (form < end && (form->item->place != record->place || !have_same_key(form->item, record)))
		form++;
	if (record->kind == TK_ITEM_DELETE)
	{
		if (form < end)
			swap_kept(form, &key->forms[--key->nforms]);
		return;
	}
	if (form == end)
	{
		if (key->nforms == FORMS_MAX)
			return;
		key->nforms++;
		form->before_window = !in_window;
	}
	keep_item(form, record);
}

/* The key's records in one partition are done.  Keeps the last one if it is newer than those of other partitions. */
static void
end_partition(const TkComparison *c, Key *key)
{
	if (key->last.is_set && (!key->newest.is_set || tk_is_later(&key->last.item->stamp, &key->newest.item->stamp)))
	{
		swap_kept(&key->last, &key->newest);
		key->newest_match = key->last_match;
	}
	if (key->last.is_set)
	{
		key->newest.is_filled |= fill_in_unknown(c, key, key->newest.item, &key->last);
		key->newest_match = improve_match(key->newest_match, key->newest.item, &key->row);
	}
	key->last.is_set = false;
	key->last_match = MATCH_NONE;
}

/*
 * Is the record older than the latest TRUNCATE?  Offsets decide within one partition, and stamps between partitions.  A
 * record without a WAL position may have the same stamp as the TRUNCATE, and then counts as older if the table lacks
 * its row.
 */
static bool
is_truncated(const TkComparison *c, const Key *key, const TkItem *record)
{
	if (tk_item_partition(record) == c->truncated_partition)
		return tk_item_offset(record) < c->truncated_offset;
	return tk_is_later(&c->truncated, &record->stamp) || (!key->row.is_set && !tk_is_later(&record->stamp, &c->truncated));
}

static bool
has_placeholder(const TkItem *record)
{
	for (int i = 0; i < record->ncolumns; i++)
	{
		if ((record->columns[i] & TK_DIGEST_UNKNOWN) != 0)
			return true;
	}
	return false;
}

static bool
has_all_values(const TkItem *record)
{
	for (int i = 0; i < record->ncolumns; i++)
	{
		if ((record->columns[i] & TK_DIGEST_UNKNOWN) != 0 || record->columns[i] == TK_DIGEST_CUT)
			return false;
	}
	return record->kind == TK_ITEM_RECORD && (record->flags & (TK_ITEM_OTHER_SOURCE | TK_ITEM_OTHER_SHAPE)) == 0;
}

/* Applies a change in the window to the carried row.  The record's placeholders must not be filled in yet. */
static void
carry_change(TkComparison *c, Key *key, const TkItem *record)
{
	TkItem	   *row = key->carried.item;

	if (!key->row.is_set || record->kind == TK_ITEM_UNREADABLE ||
		(record->flags & (TK_ITEM_OTHER_SOURCE | TK_ITEM_OTHER_SHAPE)) != 0)
		return;
	key->carried.is_set = record->kind != TK_ITEM_DELETE;
	c->needs_read |= row->kind == TK_ITEM_UNSENDABLE;
	for (int i = 0; i < Min(row->ncolumns, record->ncolumns); i++)
	{
		if ((record->columns[i] & TK_DIGEST_UNKNOWN) == 0 && record->columns[i] != TK_DIGEST_CUT)
			row->columns[i] = record->columns[i];
	}

	/* The worker may have registered the key's schema since the read, and is_misplaced() needs that id. */
	if (record->kind == TK_ITEM_RECORD && record->key_len == row->key_len)
		memcpy(&row->columns[row->ncolumns], tk_item_key(record).data, row->key_len);
}

/*
 * Applies a key's next record.  Before the window only the last record counts for the match.  Within the window a match
 * is kept once it is found, because later records may be newer than the row that was read.  So may the whole row
 * that a relay supplies after a placeholder.
 */
static void
apply_record(TkComparison *c, Key *key, TkItem *record)
{
	bool		in_window = tk_item_offset(record) >= tk_offset_in(&c->before, tk_item_partition(record));

	key->was_written |= tk_item_offset(record) >= tk_offset_in(&c->earlier, tk_item_partition(record));
	key->has_window |= in_window;
	if (c->truncated_in != 0 && is_truncated(c, key, record))
		return;
	if (key->row.is_set && c->former_deleted_ms != 0 && record->stamp.timestamp < c->former_deleted_ms)
	{
		key->was_voided = true;
		apply_to_form(key, record, in_window);
		return;
	}
	if (key->last.is_set && key->last.item->place != record->place)
		end_partition(c, key);
	if (in_window && c->scans != NIL && key->last_match == MATCH_BUT_PLACEHOLDERS && has_all_values(record))
		key->last_match = MATCH_ALL;
	if (in_window && tk_carries_rows(c->request))
		carry_change(c, key, record);
	key->last.is_filled = fill_in_unknown(c, key, record, &key->last);
	if (in_window)
		key->has_other_version |= key->row.is_set ? improve_match(MATCH_NONE, record, &key->row) != MATCH_ALL :
			record->kind != TK_ITEM_DELETE;
	if (in_window && (c->rows_move || c->is_carried))
		key->is_renewed = has_all_values(record);
	key->last_match = improve_match(in_window ? key->last_match : MATCH_NONE, record, &key->row);
	keep_item(&key->last, record);
	apply_to_form(key, record, in_window);
}

static void
add_to_next_round(Judging *judging, const TkItem *item)
{
	tk_add_item(judging->next_items, item);
	judging->next_nitems++;
}

/* A Bloom filter takes at least 1 MB, and would save a small table little. */
static void
begin_next_suspects(Judging *judging)
{
	if (judging->next_suspects == NULL && judging->comparison->group_size == 1)
		judging->next_suspects = bloom_create(judging->comparison->nitems, TK_SMALL_KB(judging->comparison), 0);
}

/* Passes a key and its live records on to the next round, which then needn't read the topic from its beginning. */
static void
add_suspect(Judging *judging, uint8 flags)
{
	const Key  *key = &judging->key;
	TkBytes		no_bytes = {0};
	TkItem	   *suspect = tk_make_item(TK_ITEM_SUSPECT, key->hash, no_bytes, NULL, 0);

	begin_next_suspects(judging);
	if (judging->next_suspects != NULL)
		bloom_add_element(judging->next_suspects, (unsigned char *) key->hash, sizeof(key->hash));
	suspect->flags = key->suspect_flags | flags;
	suspect->absences = key->absences;
	add_to_next_round(judging, suspect);
	if (key->carried.is_set)
		add_to_next_round(judging, key->carried.item);
	for (int i = 0; i < key->nforms; i++)
		add_to_next_round(judging, key->forms[i].item);
	if (key->newest.is_set && key->newest.item->kind == TK_ITEM_DELETE)
		add_to_next_round(judging, key->newest.item);
}

void
tk_suspect_retired_key(TkComparison *c, TkItem *record)
{
	TkBytes		no_bytes = {0};
	TkItem	   *suspect = tk_make_item(TK_ITEM_SUSPECT, record->key, no_bytes, NULL, 0);

	bloom_add_element(c->suspects, (unsigned char *) record->key, sizeof(record->key));
	suspect->flags = TK_ITEM_WAS_STALE;
	suspect->absences = PASSES_FOR_STALE;
	tk_compare_item(c, suspect);
	record->flags &= ~TK_ITEM_RETIRED;
	tk_compare_item(c, record);
}

static bool
follows_preview(const TkComparison *c)
{
	return c->has_preview && c->round == 1;
}

/*
 * Queues the forms of a stale key for deletion, but only if all of them are provably ours and none is protected.
 * Returns whether the key is retired.
 */
static bool
add_stale_records(TkComparison *c, const Key *key)
{
	bool		retires = follows_preview(c) && key->nforms == 1 && key->forms[0].item->flags == 0;
	bool		ours = true;
	const char *protection = NULL;

	for (int i = 0; i < key->nforms; i++)
	{
		uint8		flags = key->forms[i].item->flags;

		ours &= (flags & TK_ITEM_FORMER_KEY) != 0 ||
			(flags & (TK_ITEM_OTHER_SOURCE | TK_ITEM_OTHER_SHAPE | TK_ITEM_ANYBODYS)) == 0;
	}
	for (int i = 0; i < key->nforms && ours && protection == NULL; i++)
		protection = tk_explain_protection(c, key->forms[i].item);
	c->found.not_ours += !ours;
	if (protection != NULL && c->found.protected_keys++ == 0)
		c->found.protection = protection;
	if (!ours || protection != NULL || c->stale_records == NULL)
		return false;
	for (int i = 0; i < key->nforms; i++)
	{
		key->forms[i].item->flags |= retires ? TK_ITEM_RETIRED : 0;
		c->found.former_keys += (key->forms[i].item->flags & TK_ITEM_FORMER_KEY) != 0;
		tk_add_item(c->stale_records, key->forms[i].item);
		c->mendable++;
	}
	c->retired_keys += retires;
	return retires;
}

/* The same for a rebuild, which judges each form by itself. */
static void
add_leftovers(TkComparison *c, const Key *key)
{
	for (int i = 0; i < key->nforms; i++)
	{
		if (!tk_judge_leftover(c, key->forms[i].item))
			continue;
		tk_add_item(c->stale_records, key->forms[i].item);
		c->mendable++;
	}
}

/*
 * Denies a verdict if another table or server has written the key since our first record.  Older records don't count,
 * because those from before a takeover have another source too.  If the key has a row, only another server counts: this
 * table may have had another name for a while.
 */
static void
check_for_sharing(TkComparison *c, const Key *key)
{
	for (int i = 0; i < key->nforms && c->first_own_ms != 0; i++)
	{
		const TkItem *form = key->forms[i].item;

		if ((form->flags & (key->row.is_set ? TK_ITEM_OTHER_SERVER : TK_ITEM_OTHER_SOURCE)) != 0 &&
			form->stamp.timestamp > c->first_own_ms)
			c->no_verdict = psprintf("the topic is shared: another table or server has written offset " INT64_FORMAT
									 " of partition %d", tk_item_offset(form), tk_item_partition(form));
	}
}

/* Returns the record that shows that the key is stale, or NULL. */
static const TkItem *
find_stale_form(const Key *key)
{
	for (int i = 0; i < key->nforms; i++)
	{
		if (key->forms[i].before_window)
			return key->forms[i].item;
	}
	return NULL;
}

/* Would a DELETE of the row miss one of its forms, because the topic has got more partitions or the key other bytes? */
static bool
is_misplaced(const TkComparison *c, const Key *key)
{
	const TkItem *row = c->is_carried ? key->carried.item : key->row.item;

	for (int i = 0; i < key->nforms; i++)
	{
		TkBytes		bytes = tk_item_key(key->forms[i].item);

		if (!tk_has_same_key_bytes(tk_item_key(row), bytes) ||
			(!c->by_partition &&
			 tk_item_partition(key->forms[i].item) != tk_partition_of_key(bytes.data, bytes.len, c->read.partitions)))
			return true;
	}
	return false;
}

/* Says what is wrong with a key that doesn't match.  "record" is the key's live record, or NULL. */
static TkFinding
classify_key(const TkComparison *c, const Key *key, const TkItem *record)
{
	if (!key->is_suspect)
		return TK_FOUND_UNSETTLED;
	if (c->lost_records && key->row.is_set && !key->was_voided && !tk_is_silent(c->request) &&
		(!key->newest.is_set || (key->newest_match == MATCH_BUT_PLACEHOLDERS && accepts_placeholders(c))))
		return TK_FOUND_EXPIRED;
	if (key->was_written || c->truncated_in == c->round)
		return TK_FOUND_UNSETTLED;
	if ((c->scans != NIL || c->is_carried) && !key->row.is_set && (key->absences < PASSES_FOR_STALE || c->moves_unseen))
		return TK_FOUND_UNSETTLED;
	return !key->row.is_set ? TK_FOUND_STALE : record == NULL ? TK_FOUND_MISSING : TK_FOUND_DIFFERENT;
}

/* Notes what the next round must read for a key that doesn't match. */
static void
plan_next_read(TkComparison *c, Key *key, const TkItem *row)
{
	key->absences = row != NULL ? 0 : (key->was_written ? 0 : key->absences) + !c->is_by_keys;
	c->found.needs_whole_pass |= row == NULL && key->absences < PASSES_FOR_STALE;
	if (row == NULL || tk_item_supply_key(row).len == 0)
		return;
	tk_list_row(c->suspect_rows, &row->row, tk_item_supply_key(row));
	c->found.suspect_rows++;
}

/* May a pass by blocks have missed the row that the previous round has read?  An UPDATE need not have a record. */
static bool
may_have_changed_blocks(const TkComparison *c, const Key *key)
{
	return c->is_by_blocks && !c->is_by_keys && key->is_suspect && key->absences == 0 && !key->was_written;
}

/* May the carried row be wrong, because it has followed a record that another program has written? */
static bool
may_be_miscarried(const TkComparison *c, const Key *key)
{
	return key->has_other_version && tk_carries_rows(c->request) && !tk_is_own_window(c);
}

static void
judge_key(Judging *judging)
{
	TkComparison *c = judging->comparison;
	Key		   *key = &judging->key;
	const TkItem *row = key->row.is_set ? key->row.item : NULL;
	const TkItem *record;
	TkFinding	finding;
	uint8		flags = 0;
	bool		may_match;

	end_partition(c, key);
	check_for_sharing(c, key);
	if (row != NULL && c->round == 1)
		tk_note_key_form(c, row);
	if (row == NULL && c->chosen_leaves != NIL)
		return;
	if (row != NULL && c->request->rebuild)
	{
		c->misplaced += is_misplaced(c, key);
		c->unsendable_rows += row->kind == TK_ITEM_UNSENDABLE;
		return;
	}
	record = row == NULL ? find_stale_form(key) :
		key->newest.is_set && key->newest.item->kind != TK_ITEM_DELETE ? key->newest.item : NULL;
	may_match = !c->is_carried || !may_be_miscarried(c, key);
	if (may_match && row == NULL && record != NULL && key->is_renewed && key->newest.item->kind == TK_ITEM_RECORD)
	{
		c->matching++;
		return;
	}
	if (may_match &&
		(row != NULL ? key->newest_match == MATCH_ALL : record == NULL && !may_have_changed_blocks(c, key)))
	{
		c->matching += row != NULL;
		c->placeholders += row != NULL && key->newest.is_filled;
		c->misplaced += row != NULL && (c->warned_kinds & TK_WARNINGS_OF_MISPLACED) != 0 && is_misplaced(c, key);
		c->repaired += row != NULL && (key->suspect_flags & TK_ITEM_WAS_LACKING) != 0;
		c->deleted += row == NULL && (key->suspect_flags & TK_ITEM_WAS_STALE) != 0;
		return;
	}
	if (!key->was_voided && tk_excuse_key(c, row, key->newest.is_set ? key->newest.item : NULL))
		return;
	if (c->sparing != TK_SPARE_NONE && c->round == 1 && ((!key->newest.is_set && key->nforms == 0) ||
														 (c->sparing == TK_SPARE_VALUES &&
														  key->newest_match == MATCH_BUT_PLACEHOLDERS)))
	{
		c->spared++;
		return;
	}

	c->needs_read = c->needs_read || may_be_miscarried(c, key);
	plan_next_read(c, key, row);
	finding = classify_key(c, key, record);
	tk_note_finding(c, finding, row, record);
	if (finding == TK_FOUND_STALE && record != NULL)
	{
		c->found.has_lost_values |= c->loses_values && (c->operations & TK_OP_DELETE) == 0 && has_placeholder(record);
		if (c->request->rebuild)
			add_leftovers(c, key);
		else if (add_stale_records(c, key))
		{
			begin_next_suspects(judging);
			return;
		}
		flags = c->stale_records != NULL ? TK_ITEM_WAS_STALE : 0;
	}
	else if (row != NULL && finding != TK_FOUND_UNSETTLED && (finding != TK_FOUND_EXPIRED || c->sends_expired) &&
			 c->lacking_rows != NULL)
	{
		if (row->kind == TK_ITEM_ROW)
			tk_list_row(c->lacking_rows, &row->row, tk_item_supply_key(row));
		c->mendable += row->kind == TK_ITEM_ROW;
		flags = TK_ITEM_WAS_LACKING;
	}
	add_suspect(judging, flags);
}

/* A key that begins with a record has had no row in the preview either, and so is a suspect in the first round. */
static void
begin_key(const TkComparison *c, Key *key, const TkItem *first)
{
	bool		is_passed_on = c->round > 1 && first->kind == TK_ITEM_SUSPECT;

	memcpy(key->hash, first->key, sizeof(key->hash));
	key->is_suspect = is_passed_on || (follows_preview(c) && first->kind >= TK_ITEM_RECORD);
	key->suspect_flags = is_passed_on ? first->flags : 0;
	key->row.is_set = key->carried.is_set = key->last.is_set = key->newest.is_set = false;
	key->was_written = key->was_voided = key->has_window = key->is_renewed = key->has_twins = false;
	key->has_other_version = false;
	key->absences = is_passed_on ? first->absences : key->is_suspect;
	key->last_match = key->newest_match = MATCH_NONE;
	key->nforms = 0;
}

/* A round that reads the table ignores the rows that the previous round has passed on. */
static void
take_row(const TkComparison *c, Key *key, const TkItem *row)
{
	if ((row->flags & TK_ITEM_CARRIED) != 0 && !c->is_carried)
		return;
	key->has_twins = key->row.is_set;
	if (key->has_twins)
		return;
	keep_item(&key->row, row);
	if (!tk_carries_rows(c->request))
		return;
	keep_item(&key->carried, row);
	key->carried.item->flags = TK_ITEM_CARRIED;
}

static void
apply_item(TkComparison *c, Key *key, TkItem *item)
{
	if (item->kind >= TK_ITEM_RECORD)
		apply_record(c, key, item);
	else if (item->kind != TK_ITEM_SUSPECT)
		take_row(c, key, item);
}

static void
begin_findings(TkComparison *c)
{
	memset(&c->found, 0, sizeof(c->found));
	tk_end_items(c->lacking_rows);
	tk_end_items(c->stale_records);
	tk_end_items(c->suspect_rows);
	c->suspect_rows = c->scans != NIL ? tk_begin_items(TK_SMALL_KB(c)) : NULL;
	c->lacking_rows = c->request->repair ? tk_begin_items(TK_SMALL_KB(c)) : NULL;
	c->stale_records = c->request->delete_stale && (c->operations & TK_OP_DELETE) != 0 && !c->lacks_rows ?
		tk_begin_items(TK_SMALL_KB(c)) : NULL;
	c->mendable = c->retired_keys = 0;
}

void
tk_judge_keys(TkComparison *c)
{
	Judging    *judging = palloc0(sizeof(Judging));
	Key		   *key = &judging->key;
	TkItem	   *item = tk_next_sorted_item(c->items);

	judging->comparison = c;
	judging->next_items = tk_begin_items(TK_SORT_KB(c));
	begin_findings(c);
	while (item != NULL && c->no_verdict == NULL)
	{
		begin_key(c, key, item);
		do
		{
			CHECK_FOR_INTERRUPTS();
			apply_item(c, key, item);
			item = tk_next_sorted_item(c->items);
		} while (item != NULL && memcmp(item->key, key->hash, sizeof(key->hash)) == 0);
		if (key->has_twins && (c->scans == NIL || !(key->has_window || (c->is_by_blocks && !c->is_by_keys))))
			c->no_verdict = "several rows have the same key";

		/* The Bloom filter has false positives: keys that have matched in an earlier round. */
		if (c->round == 1 || key->is_suspect)
			judge_key(judging);
	}

	tk_end_items(c->items);
	c->items = judging->next_items;
	c->nitems = judging->next_nitems;
	if (c->suspects != NULL)
		bloom_free(c->suspects);
	c->suspects = judging->next_suspects;
	pfree(judging);
}
