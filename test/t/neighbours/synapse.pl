# The real migrations of Synapse. Most of its tables have no primary key, and some get a unique index only later, from
# a background update. "make applications" installs it.
use strict;
use warnings;

use Application;

test_application(
	'synapse',
	spared     => [ 'schema_.*', 'applied_.*', 'background_updates', '.*_(stream_id|position|pos|stream_ordering)' ],
	rules      => [
		[ '(profiles|user_filters)\.user_id' => 'n' ],
		[ 'users\.name|.*[._]user_id'        => q('@' || n || ':localhost') ],
		[ '.*\.prev_state_group'             => 'n - 10000' ],
		[ '.*\.membership'                   => q('join') ],
		[ 'event_json\.(json|.*_metadata)'   => q(json_build_object('depth', n)) ]
	],
	compare_at => [ 'schema 94', 'background updates' ],
	repaired   => [qw(redactions room_memberships)],
	deleted    => [qw(user_directory users_in_public_rooms)],
	unlogged   => [qw(worker_read_write_locks worker_read_write_locks_mode)],
	indexed    => [qw(redactions)]);
