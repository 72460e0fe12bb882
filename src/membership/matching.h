/*
 * matching.h
 *	  Makes a pipeline's tables agree with its options "include" and "exclude", and compares them with "expect".
 *
 * With a user's publication the patterns only filter its tables (options/patterns.h), and a table that comes to
 * pass them needs a snapshot.  Otherwise they decide which tables the pipeline's own publications get.  Unless a
 * function says otherwise, it needs SPI, in a privileged section.
 */
#ifndef TK_MATCHING_H
#define TK_MATCHING_H

#include "postgres.h"

#include "pipelines/definitions.h"
#include "publishing/touched.h"
#include "warnings/warnings.h"

#define TK_BY_PATTERN "matches the option include"
#define TK_BY_PUBLICATION "is in the publication"

/*
 * Gives the options of its rule in table_rules to a table that is published already, as by a user's publication.  If
 * they don't fit, the table gets the warning not_sent, and waits for the next call.
 */
extern void tk_apply_table_rule(const TkDefinition *d, Oid relid);

/* The same for the tables without options in the user's publication of a new or restored pipeline */
extern void tk_apply_first_rules(const TkDefinition *d, bool is_restored);

/* Lets a table join the pipeline's own publications if the patterns want it.  Returns whether it has joined. */
extern bool tk_join_if_wanted(const TkDefinition *d, Oid relid);

/* Lets a detached partition join with the options that it has kept, because a lost relay's pipeline has sent it. */
extern void tk_join_like_lost(const TkDefinition *d, Oid relid);

/* Must the table wait for add_table(), although the patterns want it?  Then sets the warning's reason and hint. */
extern bool tk_is_held_back(const TkDefinition *d, Oid relid, TkWarning *warning);

/*
 * DDL has created or altered the table.  Returns whether it must stay out (held_back.h), and takes it out if it has
 * just come in.  is_new: the pipeline hasn't sent it before this command, and it has a new name.
 */
extern bool tk_hold_back_new_table(const TkDefinition *d, Oid relid, bool is_new);

/* Spares a detached partition the warning not_sent.  Returns whether it is held back although the patterns want it. */
extern bool tk_hold_back_quietly(const TkDefinition *d, Oid relid);

/* Must the table stay out, because it has left an excluded root?  Then sets the reason and hint of a given warning. */
extern bool tk_is_excluded_with_root(const TkDefinition *d, Oid relid, TkWarning *warning);

/* The table has just left this parent.  Keeps a user's publication from sending it, if its root is excluded. */
extern void tk_hide_detached(const TkDefinition *d, Oid relid, Oid parent);

/* Has the table the replica identity that a join needs? */
extern bool tk_may_join(const TkDefinition *d, Oid relid);

/*
 * For a table that has got another name or parent.  tk_match_again() lets it leave if it has stopped matching.  With a
 * user's publication it requests a snapshot if the table has come to match.
 */
extern bool tk_has_stopped_matching(const TkDefinition *d, const TkTouched *table);
extern void tk_match_again(const TkDefinition *d, const TkTouched *table);

/* Gives or withdraws the warning not_sent if the option expect names one of these tables or those below them. */
extern void tk_check_expected(const TkDefinition *d, const List *relids);

/* For kafka.check(): return the set of tables that would get that warning, and the warning for one of them. */
extern List *tk_list_missed_tables(const TkDefinition *d);
extern TkWarning tk_make_missed_warning(const TkDefinition *d, Oid relid);

/* The patterns have changed from those of "before".  NULL: the pipeline is new. */
extern void tk_apply_patterns(const TkDefinition *before, const TkDefinition *d);

/* For resume(): keeps the patterns from ever taking in a restored table that may be the successor of a masked one. */
extern void tk_hold_back_restored(const TkDefinition *d);

/* Returns the set of tables whose writers tk_apply_patterns() would block. */
extern List *tk_tables_to_match(const TkDefinition *before, const TkDefinition *d);

/*
 * For concurrent.c.  The first function applies our new patterns to the tables that others have committed meanwhile.
 * The second applies the options that others have committed meanwhile to a table of this transaction.
 */
extern void tk_apply_patterns_again(const TkDefinition *before, const TkDefinition *d);
extern void tk_reconsider_join(const TkDefinition *d, Oid relid);

#endif							/* TK_MATCHING_H */
