/*
 * value_geometry.c
 *	  Writes the geometric types of PostgreSQL and PostGIS as Debezium does.  They always come as text.
 */
#include <stdlib.h>

#include "records/text.h"
#include "records/value/value.h"

/* A coordinate.  Its text has a terminating NUL for strtod(). */
typedef struct Coordinate
{
	char		text[32];
	size_t		len;
} Coordinate;

/* Reads the next number from the text of a geometric type and skips all brackets and commas before it. */
static bool
next_coordinate(TkCursor *c, Coordinate *number)
{
	static const char brackets[] = "()[]<>{},";

	while (c->p < c->end && memchr(brackets, *c->p, sizeof(brackets) - 1) != NULL)
		c->p++;
	number->len = 0;
	while (c->p < c->end && memchr(brackets, *c->p, sizeof(brackets) - 1) == NULL)
	{
		if (number->len + 1 == sizeof(number->text))
			return false;
		number->text[number->len++] = *c->p++;
	}
	number->text[number->len] = '\0';
	return number->len > 0;
}

/* Reads "n" numbers.  Returns false if the text has more or less. */
static bool
parse_coordinates(const char *text, size_t len, Coordinate *numbers, int n)
{
	TkCursor	c = {text, text + len};
	Coordinate	more;
	int			i;

	for (i = 0; i < n; i++)
	{
		if (!next_coordinate(&c, &numbers[i]))
			return false;
	}
	return !next_coordinate(&c, &more) && c.p == c.end;
}

static void
append_coordinate(TkBuffer *out, const Coordinate *number)
{
	tk_append_java_float(out, number->text, number->len, false);
}

/* The well-known binary format (WKB) of geometric objects, little-endian */
#define WKB_POINT		1
#define WKB_LINE_STRING	2
#define WKB_POLYGON		3

static void
append_wkb_word(TkBuffer *binary, uint32_t word)
{
	int			i;

	for (i = 0; i < 4; i++)
		tk_buffer_char(binary, (char) (word >> (8 * i)));
}

static void
append_wkb_double(TkBuffer *binary, const Coordinate *number)
{
	double		d = strtod(number->text, NULL);
	uint64_t	bits;

	memcpy(&bits, &d, sizeof(bits));
	append_wkb_word(binary, (uint32_t) bits);
	append_wkb_word(binary, (uint32_t) (bits >> 32));
}

static void
append_wkb_header(TkBuffer *binary, uint32_t type)
{
	tk_buffer_char(binary, 1);
	append_wkb_word(binary, type);
}

static void
append_wkb_point(TkBuffer *binary, const Coordinate *x, const Coordinate *y)
{
	append_wkb_double(binary, x);
	append_wkb_double(binary, y);
}

/* Appends the binary in base64 and frees it. */
static void
append_wkb_base64(TkBuffer *out, TkBuffer *binary)
{
	if (binary->failed)
		out->failed = true;
	else
		tk_append_base64(out, (const unsigned char *) binary->data, binary->len);
	tk_buffer_free(binary);
}

static void
append_xy(TkBuffer *out, const Coordinate *x, const Coordinate *y)
{
	TkBuffer	binary = {0};

	append_wkb_header(&binary, WKB_POINT);
	append_wkb_point(&binary, x, y);
	append_literal(out, "{\"x\":");
	append_coordinate(out, x);
	append_literal(out, ",\"y\":");
	append_coordinate(out, y);
	append_literal(out, ",\"wkb\":");
	append_wkb_base64(out, &binary);
	append_literal(out, ",\"srid\":null}");
}

static bool
append_point(TkBuffer *out, const char *text, size_t len)
{
	Coordinate	n[2];

	if (!parse_coordinates(text, len, n, 2))
		return false;
	append_xy(out, &n[0], &n[1]);
	return true;
}

static bool
append_line(TkBuffer *out, const char *text, size_t len)
{
	Coordinate	n[3];

	if (!parse_coordinates(text, len, n, 3))
		return false;
	append_literal(out, "{\"a\":");
	append_coordinate(out, &n[0]);
	append_literal(out, ",\"b\":");
	append_coordinate(out, &n[1]);
	append_literal(out, ",\"c\":");
	append_coordinate(out, &n[2]);
	tk_buffer_char(out, '}');
	return true;
}

static bool
append_circle(TkBuffer *out, const char *text, size_t len)
{
	Coordinate	n[3];

	if (!parse_coordinates(text, len, n, 3))
		return false;
	append_literal(out, "{\"center\":");
	append_xy(out, &n[0], &n[1]);
	append_literal(out, ",\"radius\":");
	append_coordinate(out, &n[2]);
	tk_buffer_char(out, '}');
	return true;
}

/* Appends one of PostgreSQL's own geometric types.  "extensions" has JSON that names the type. */
static void
append_shape(TkBuffer *out, TkBuffer *binary, const char *extensions)
{
	append_literal(out, "{\"wkb\":");
	append_wkb_base64(out, binary);
	append_literal(out, ",\"srid\":null,\"extensions\":{\"type\":");
	tk_buffer_string(out, extensions);
	append_literal(out, "}}");
}

/* Appends a box.  Its text has two corners; the result is a polygon with four. */
static bool
append_box(TkBuffer *out, const char *text, size_t len)
{
	TkBuffer	binary = {0};
	Coordinate	n[4];

	if (!parse_coordinates(text, len, n, 4))
		return false;
	append_wkb_header(&binary, WKB_POLYGON);
	append_wkb_word(&binary, 1);
	append_wkb_word(&binary, 5);
	append_wkb_point(&binary, &n[0], &n[1]);
	append_wkb_point(&binary, &n[0], &n[3]);
	append_wkb_point(&binary, &n[2], &n[3]);
	append_wkb_point(&binary, &n[2], &n[1]);
	append_wkb_point(&binary, &n[0], &n[1]);
	append_shape(out, &binary, "\"box\"");
	return true;
}

/*
 * Appends a list of points as a line string or, with "ring", as a polygon.
 * The ring of a polygon must end with the point where it begins.
 */
static bool
append_points(TkBuffer *out, const char *text, size_t len, bool ring, const char *extensions)
{
	TkCursor	c = {text, text + len};
	TkBuffer	binary = {0};
	Coordinate	first[2] = {{"", 0}, {"", 0}};
	Coordinate	last[2] = {{"", 0}, {"", 0}};
	Coordinate	xy[2];
	uint32_t	n = 0;
	size_t		count_at;

	append_wkb_header(&binary, ring ? WKB_POLYGON : WKB_LINE_STRING);
	if (ring)
		append_wkb_word(&binary, 1);
	count_at = binary.len;
	append_wkb_word(&binary, 0);
	while (next_coordinate(&c, &xy[0]) && next_coordinate(&c, &xy[1]))
	{
		if (n++ == 0)
			memcpy(first, xy, sizeof(first));
		memcpy(last, xy, sizeof(last));
		append_wkb_point(&binary, &xy[0], &xy[1]);
	}
	if (c.p != c.end || n == 0)
	{
		tk_buffer_free(&binary);
		return false;
	}
	if (ring && n > 1 &&
		(strtod(first[0].text, NULL) != strtod(last[0].text, NULL) ||
		 strtod(first[1].text, NULL) != strtod(last[1].text, NULL)))
	{
		n++;
		append_wkb_point(&binary, &first[0], &first[1]);
	}
	if (!binary.failed)
	{
		int			i;

		for (i = 0; i < 4; i++)
			binary.data[count_at + (size_t) i] = (char) (n >> (8 * i));
	}
	append_shape(out, &binary, extensions);
	return true;
}

/* Reads a number of four bytes from hex digits.  "at" is the number of bytes before it. */
static uint32_t
read_hex_word(const char *text, size_t at, bool little_endian)
{
	uint32_t	word = 0;
	size_t		i;

	for (i = 0; i < 4; i++)
		word = word << 8 | (uint32_t) (tk_hex_byte(text + 2 * (at + (little_endian ? 3 - i : i))) & 0xFF);
	return word;
}

/*
 * Appends a value of PostGIS.  Its text has the hex digits of the extended
 * well-known binary format: a byte for the byte order, four bytes for the
 * type, and four bytes for the SRID if a flag in the type says so.
 */
static bool
append_geometry(TkBuffer *out, const char *text, size_t len, bool extensions)
{
	size_t		start = out->len;
	bool		little_endian;

	if (len < 2 * 9)
		return false;
	append_literal(out, "{\"wkb\":");
	if (!tk_append_hex(out, text, len))
	{
		out->len = start;
		return false;
	}
	little_endian = tk_hex_byte(text) != 0;
	append_literal(out, ",\"srid\":");
	if ((read_hex_word(text, 1, little_endian) & 0x20000000) != 0)
		tk_decimal(out, (int32_t) read_hex_word(text, 5, little_endian));
	else
		append_literal(out, "null");
	if (extensions)
		append_literal(out, ",\"extensions\":null");
	tk_buffer_char(out, '}');
	return true;
}

bool
tk_append_debezium_geometry(TkBuffer *out, TkKind kind, const char *text, size_t len)
{
	switch (kind)
	{
		case TK_KIND_POINT:
			return append_point(out, text, len);
		case TK_KIND_BOX:
			return append_box(out, text, len);
		case TK_KIND_LSEG:
			return append_points(out, text, len, false, "\"lseg\"");
		case TK_KIND_PATH:
			if (len > 0 && text[0] == '[')
				return append_points(out, text, len, false, "\"path\",\"closed\":\"false\"");
			return append_points(out, text, len, false, "\"path\",\"closed\":\"true\"");
		case TK_KIND_POLYGON:
			return append_points(out, text, len, true, "\"polygon\"");
		case TK_KIND_LINE:
			return append_line(out, text, len);
		case TK_KIND_CIRCLE:
			return append_circle(out, text, len);
		case TK_KIND_GEOMETRY:
		case TK_KIND_GEOGRAPHY:
			return append_geometry(out, text, len, kind == TK_KIND_GEOMETRY);
		default:
			return false;
	}
}
