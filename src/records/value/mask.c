/*
 * mask.c
 *	  Hides values before records are made of them: see mask.h.
 */
#include <string.h>

#include "records/text.h"
#include "records/value/mask.h"

/* Returns how many bytes the first characters of a text have.  A byte that is not valid UTF-8 counts as a character. */
static uint32_t
clip(const char *text, uint32_t len, uint32_t characters)
{
	const unsigned char *start = (const unsigned char *) text;
	const unsigned char *end = start + len;
	const unsigned char *p = start;

	while (p < end && characters-- > 0)
	{
		size_t		n = *p < 0x80 ? 1 : tk_utf8_length(p, end);

		p += n > 0 ? n : 1;
	}
	return (uint32_t) (p - start);
}

TkValue
tk_mask_value(const TkMask *mask, const TkValue *value, TkHashText hash, char *digits)
{
	TkValue		masked = *value;

	if (value->kind != TK_VALUE_TEXT)
		return masked;
	switch (mask->kind)
	{
		case TK_MASK_OMIT:
			masked.kind = TK_VALUE_NULL;
			masked.len = 0;
			masked.data = NULL;
			break;
		case TK_MASK_HASH:
			hash(value->data, value->len, digits);
			masked.data = digits;
			masked.len = TK_HASH_DIGITS;
			break;
		case TK_MASK_REPLACE:
			masked.data = mask->text;
			masked.len = (uint32_t) strlen(mask->text);
			break;
		case TK_MASK_TRUNCATE:
			masked.len = clip(value->data, value->len, mask->length);
			break;
	}
	return masked;
}

void
tk_mask_column(TkColumn *column, const TkMask *mask)
{
	column->mask = mask;
	memset(&column->type, 0, sizeof(TkType));
	column->type.kind = TK_KIND_TEXT;
	column->type.typmod = -1;
}
