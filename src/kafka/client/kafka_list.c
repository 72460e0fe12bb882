/*
 * kafka_list.c
 *	  Lists in the values of librdkafka's properties.
 */
#include <string.h>

#include "kafka/client/kafka_list.h"

#define WHITE_SPACE " \t\n\v\f\r"

static char
unescape(char c)
{
	switch (c)
	{
		case 't':
			return '\t';
		case 'n':
			return '\n';
		case 'r':
			return '\r';
		default:
			return c;
	}
}

char *
tk_next_item(char **rest)
{
	char	   *item = *rest + strspn(*rest, "," WHITE_SPACE);
	char	   *from = item;
	char	   *to = item;

	if (*item == '\0')
		return NULL;
	for (; *from != '\0' && *from != ','; from++)
	{
		if (*from != '\\')
			*to++ = *from;
		else if (from[1] != '\0')
			*to++ = unescape(*++from);
	}
	*rest = *from == ',' ? from + 1 : from;
	while (to > item && strchr(WHITE_SPACE, to[-1]) != NULL)
		to--;
	*to = '\0';
	return item;
}
