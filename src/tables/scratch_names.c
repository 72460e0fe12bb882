/*
 * scratch_names.c
 *	  Tells from which name a migration may have made another, as it makes orders_new from orders.
 *
 * A name is split into words at punctuation, digits and capitals.  So NewOrders and orders2 have two words, and renew
 * has one.  doc/tables.md lists the scratch words.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/formatting.h"

#include "tables/scratch_names.h"

static const char *const scratch_words[] = {"new", "old", "tmp", "temp", "backup", "bak", "bkp", "copy", "shadow"};

/* These tools add further words and random letters, as in pgosc_st_orders_3fa9c1 or orders__dbt_tmp. */
static const char *const tool_marks[] = {"dbt", "pgosc", "pgroll", "alembic"};

/* What a word is, as bits, so that several words can be summed up */
#define WORD_DIGITS 0x01
#define WORD_SCRATCH 0x02
#define WORD_MARK 0x04
#define WORD_OTHER 0x08

typedef struct Word
{
	int			start;
	int			end;
	int			kind;
} Word;

typedef struct Words
{
	int			n;
	Word		words[NAMEDATALEN];
} Words;

static bool
is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static bool
is_capital(char c)
{
	return c >= 'A' && c <= 'Z';
}

/* All characters beyond ASCII count as small letters. */
static bool
is_small_letter(char c)
{
	return (c >= 'a' && c <= 'z') || IS_HIGHBIT_SET(c);
}

/* Does this character belong to the word of the one before it?  The K of APIKey doesn't. */
static bool
continues_word(const char *c)
{
	if (is_digit(c[-1]))
		return is_digit(*c);
	return is_small_letter(*c) || (is_capital(*c) && is_capital(c[-1]) && !is_small_letter(c[1]));
}

static bool
is_among(const char *word, int length, const char *const *list, int n)
{
	for (int i = 0; i < n; i++)
	{
		if (pg_strncasecmp(word, list[i], length) == 0 && list[i][length] == '\0')
			return true;
	}
	return false;
}

static int
classify_word(const char *word, int length)
{
	if (is_digit(word[0]))
		return WORD_DIGITS;
	if (is_among(word, length, scratch_words, lengthof(scratch_words)))
		return WORD_SCRATCH;
	return is_among(word, length, tool_marks, lengthof(tool_marks)) ? WORD_MARK : WORD_OTHER;
}

static void
split_name(const char *name, Words *result)
{
	result->n = 0;
	for (int i = 0; name[i] != '\0' && result->n < NAMEDATALEN;)
	{
		int			start = i++;

		if (!is_digit(name[start]) && !is_capital(name[start]) && !is_small_letter(name[start]))
			continue;
		while (continues_word(name + i))
			i++;
		result->words[result->n].start = start;
		result->words[result->n].end = i;
		result->words[result->n++].kind = classify_word(name + start, i - start);
	}
}

/* Returns the kinds of the words before "first" and after "last". */
static int
sum_up_others(const Words *split, int first, int last)
{
	int			kinds = 0;

	for (int i = 0; i < split->n; i++)
		kinds |= i < first || i > last ? split->words[i].kind : 0;
	return kinds;
}

/* Could a migration have added words of these kinds? */
static bool
is_addition(int kinds)
{
	return kinds != 0 && ((kinds & WORD_OTHER) == 0 || (kinds & WORD_MARK) != 0);
}

static List *
append_base(List *bases, const char *start, int length, int added)
{
	TkBaseName *base = palloc(sizeof(TkBaseName));

	base->name = pnstrdup(start, length);
	base->adds_word = added != WORD_DIGITS;
	return lappend(bases, base);
}

/* Longer names come first.  The underscore of _orders_new may or may not be a part of the base. */
List *
tk_list_base_names(const char *name)
{
	List	   *bases = NIL;
	Words		split;

	split_name(name, &split);
	if ((sum_up_others(&split, split.n, split.n) & ~WORD_OTHER) == 0)
		return NIL;
	for (int count = split.n - 1; count > 0; count--)
	{
		for (int first = 0; first + count <= split.n; first++)
		{
			int			added = sum_up_others(&split, first, first + count - 1);
			int			start = split.words[first].start;
			int			end = split.words[first + count - 1].end;

			if (is_addition(added) && first == 0 && start > 0)
				bases = append_base(bases, name, end, added);
			if (is_addition(added))
				bases = append_base(bases, name + start, end - start, added);
		}
	}
	return bases;
}

bool
tk_is_scratch_name(const char *name)
{
	Words		split;
	int			kinds;

	split_name(name, &split);
	kinds = sum_up_others(&split, split.n, split.n);
	return is_addition(kinds) && kinds != WORD_DIGITS;
}

char *
tk_find_stem(const char *name)
{
	Words		split;
	int			first = 0;
	int			last;

	split_name(name, &split);
	last = split.n - 1;
	while (first <= last && split.words[last].kind != WORD_OTHER)
		last--;
	while (first <= last && split.words[first].kind != WORD_OTHER)
		first++;
	if (first > last)
		return asc_tolower(name, strlen(name));
	return asc_tolower(name + split.words[first].start, split.words[last].end - split.words[first].start);
}

char *
tk_join_words(const char *name)
{
	StringInfo	joined = makeStringInfo();
	Words		split;

	split_name(name, &split);
	for (const Word *word = split.words; word < split.words + split.n; word++)
		appendStringInfo(joined, "%s%s", joined->len > 0 ? "_" : "",
						 asc_tolower(name + word->start, word->end - word->start));
	return joined->data;
}
