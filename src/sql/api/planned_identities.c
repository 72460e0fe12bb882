/*
 * planned_identities.c
 *	  Tells kafka.check() which replica identities a table lacks.
 *
 * The statements come from the same choice as the settings of the option set_replica_identity.
 */
#include "postgres.h"

#include "server/subtransaction.h"
#include "server/table/leaves.h"
#include "sql/api/planned_identities.h"
#include "sql/auto_join/identity_choice.h"
#include "sql/tables/checks.h"

typedef struct Planning
{
	TkIdentityCase given;
	List	   *identities;
	bool		provided;
} Planning;

static bool
choose_setting(Planning *plan, Oid leaf, bool advice, TkIdentityChoice *choice)
{
	plan->given.advice = advice;
	return tk_choose_identity(leaf, &plan->given, choice);
}

/* Returns whether the pipeline will give it an identity. */
static bool
plan_leaf(Planning *plan, Oid leaf)
{
	TkPlannedIdentity *planned = palloc0(sizeof(TkPlannedIdentity));
	TkIdentityChoice choice;
	bool		provided = tk_sets_identities(plan->given.d) && choose_setting(plan, leaf, false, &choice);
	const char *statement;

	if (!provided && !choose_setting(plan, leaf, true, &choice))
		return false;
	statement = tk_format_identity(leaf, choice.identity);
	planned->fine = provided && !choice.keyless;
	planned->found = provided ? psprintf("the pipeline will do this: %s", statement) :
		psprintf("table %s has none", tk_qualified_name(leaf));
	if (choice.keyless)
		planned->found = psprintf("%s; its records will have no key", planned->found);
	planned->statement = provided ? NULL : psprintf("%s;", statement);
	plan->identities = lappend(plan->identities, planned);
	return provided;
}

static bool
plan_leaves(void *arg)
{
	Planning   *plan = (Planning *) arg;
	bool		all = true;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_privileged(&saved);
	foreach(lc, tk_leaves_of(plan->given.relid))
	{
		if (OidIsValid(tk_without_replica_identity(lfirst_oid(lc))))
			all &= plan_leaf(plan, lfirst_oid(lc));
	}
	tk_end_privileged(&saved);
	plan->provided = all && plan->identities != NIL;
	return true;
}

/* The other checks report what is wrong with the options. */
List *
tk_plan_identities(const TkDefinition *d, Oid relid, Jsonb *options, bool named, bool *provided)
{
	Planning	plan = {.given = {.d = d,.relid = relid,.options = options,.named = named}};

	if (OidIsValid(tk_without_replica_identity(relid)))
		(void) tk_try_subtransaction(plan_leaves, &plan);
	*provided = plan.provided;
	return plan.identities;
}
