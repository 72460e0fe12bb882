/*
 * kafka_list.h
 *	  Lists in the values of librdkafka's properties.
 */
#ifndef TK_KAFKA_LIST_H
#define TK_KAFKA_LIST_H

/*
 * Returns the next item of a list with commas, or NULL at its end.  Like librdkafka it skips empty items and white
 * space around an item, and a backslash escapes a character.  The list is changed, and *rest moves on.
 */
extern char *tk_next_item(char **rest);

#endif							/* TK_KAFKA_LIST_H */
