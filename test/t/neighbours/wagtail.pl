# The real migrations of Wagtail, and those of Django that it needs. They add columns with defaults, change types, and
# rename columns and tables. "make applications" installs it.
use strict;
use warnings;

use Application;

test_application(
	'wagtail',

	# A migration adds NOT NULL columns without a default to the second one, which it expects to be empty.
	spared     => [qw(django_migrations wagtailsearch_indexentry)],
	rules      => [
		[ '.*revision\.content(_json)?'            => q(json_build_object('content_type', n, 'title', n)) ],
		[ 'wagtailcore_collection\.path'           => q('0001' || right(n::text, 4)) ],
		[ 'wagtailcore_collection\.depth'          => '2' ],
		[ '.*grouppagepermission\.permission_type' => q('add') ]
	],
	compare_at => [ 'wagtailcore.0060_fix_workflow_unique_constraint', 'the end' ],
	renamed    => [qw(wagtailcore_revision)],
	repaired   => [qw(wagtailcore_pagelogentry)]);
