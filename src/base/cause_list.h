/*
 * cause_list.h
 *	  Each cause of a state, with its remedy in SQL and for kafka-relay.
 *
 * CAUSE(symbol, name, hint, steps).  The name is stored in the catalog and shown in the column "cause", and alerts go
 * by it, so it never changes.  The hint is that of the views.  The steps are what "kafka-relay status" shows instead:
 *
 *	  SAY(text)                 no command
 *	  RUN(text, words)          kafka-relay <words>
 *	  SQL(text, statement)      kafka-relay sql <statement>
 *	  SET(text, JSON)           a part of the container's file
 *
 * $name is the pipeline or the relay, and $subscription the relay's subscription.  TkDiagnosis explains $advice and
 * $position, and only a GAP has a position.  $role is the role for which the administrator has prepared the
 * source.  Without such a role its step is left out.
 *
 * This file has no include guard, because causes.h and registry/remedies.c each define CAUSE() and GAP() in their way.
 */

#ifdef SAY
/* Remedies that several causes share */
#define RESUME "CALL kafka.resume($name)"
#define DROP "CALL kafka.drop_pipeline($name)"
#define FORCE_DROP "CALL kafka.drop_pipeline($name, force => true)"
#define SKIP "CALL kafka.skip($name)"
#define ACCEPT "CALL kafka.accept_position($name, $position)"
#define REPAIR "; then CALL kafka.repair($name) fixes the topics."
#define SEE_RELAY "SELECT state, reason, hint FROM kafka.relays says why, and what to do."
#define INSTALL "CALL kafka.alter_relay($name) creates what the source lacks, and keeps the slot."
#define RESYNC "CALL kafka.resync_relay($name) goes on with a new slot, and copies the tables that differ. " \
	"Consumers then get the present rows, but not the changes in between."
#define ADOPT "Shut this server down, and drop neither its relay nor the slot at the source. Unless another server " \
	"runs the relay already, create the relay on an empty server with \"adopt\": true, and then its pipelines. They " \
	"go on where Kafka ends."

#define RESUME_STEP(text) RUN(text, "resume $name")
#define CORRECT_STEP RESUME_STEP("Correct the cause in Kafka, or in the file, and apply that. Then go on without a " \
	"loss")
#define SKIP_STEP(text) SQL(text, SKIP)
#define DIVERT_STEP SKIP_STEP("The pipeline's key \"undeliverable\" gets past such changes. To leave this one out " \
	"instead")
#define LIMIT_STEP SET("Raise the topic's max.message.bytes above the record's size, and the client's limit too if " \
	"it is lower", "{\"kafka\": {\"message.max.bytes\": \"<bytes>\"}}")
#define ACCEPT_STEPS(condition) SQL(condition " accept that Kafka lacks or repeats changes", ACCEPT), \
	RUN("Then send the rows that differ", "repair $name")
#define DIVERGED_STEPS RESUME_STEP("If you have restored what Kafka had lost, check again"), \
	ACCEPT_STEPS("Otherwise, unless this server is a clone or was replaced,")
#define RIVAL_STEP SAY("Another container sends this pipeline. Stop one of the two, and don't run \"kafka-relay " \
	"remove\" in either.")
#define RECREATE_STEPS RUN("Drop the pipeline with its unsent changes", "drop $name --force"), \
	RUN("Then create it again", "recreate")
#define MODE_STEP SAY("Start the container without \"-c transactional_kafka.mode\" and \"-c " \
	"transactional_kafka.hosts\", unless this server is a clone.")
#define KAFKA_STEP SAY("The pipeline tries again by itself. If Kafka's address or login has changed, correct it " \
	"below \"kafka\" in the file, and apply it.")
#define PLAN_STEP RUN("This is normal for some seconds. Otherwise look for the cause", "plan")
#define CLONE_STEPS SQL("If the source is the original, and you accept what the reason says", "SELECT " \
	"kafka.forget_lost_pipeline($name)"), \
	RUN("If the source is a clone, instead remove the relay, and run this command's output on the clone", "remove " \
	"--force --timeout 1"), \
	RUN("Then give each pipeline another \"topic_prefix\", change each topic and \"transactional_id_prefix\" that " \
	"the settings name, and begin anew", "recreate")
#define ADOPT_STEP SAY("The source still has all that Kafka lacks. Stop this container without \"kafka-relay " \
	"remove\". Unless another container runs the relay already, start one with an empty volume and \"adopt: true\" " \
	"below \"source\".")
#define INSTALL_STEP SQL("If the source lacks objects of the relay, create them again", "CALL kafka.alter_relay($name)")
#define SCRIPT_STEP RUN("If the source lacks objects or rights of the relay, let its administrator run the output " \
	"of", "prepare $role")
#define RESYNC_STEP(text) SQL(text ". Consumers get the present rows, but not the changes in between", \
	"CALL kafka.resync_relay($name)")
#define SOURCE_STEP SAY("The relay tries again by itself. If the source's address or login has changed, correct " \
	"\"url\" or \"password\" below \"source\" in the file, and apply it.")
#define DETAIL_STEP SAY("Correct the cause. A table's options are in the file, and \"kafka-relay sql\" runs any " \
	"other statement for the relay.")
#endif

#ifdef CAUSE

/* The pipeline is not to run. */
CAUSE(PAUSED, "paused", RESUME " starts the pipeline again, and sends the changes that have waited.",
	  RESUME_STEP("Go on where it has stopped"))
CAUSE(PAUSED_WITHOUT_SLOT, "paused_without_slot", RESUME " starts it, or says what is lost.",
	  RESUME_STEP("Start it, or learn what is lost"))
CAUSE(RESTORED, "restored", RESUME " starts it here, as a new pipeline.",
	  RESUME_STEP("In a test copy, first change the brokers. Start it here, as a new pipeline"))
CAUSE(NOT_READ_YET, "not_read_yet", "",
	  SAY("The server starts the pipeline by itself. If this lasts, the container's log has the cause."))
CAUSE(UPGRADED, "upgraded", "If the old server doesn't run the pipeline any more, " RESUME " continues it here.",
	  RESUME_STEP("When the old server is down"))
CAUSE(DEVELOPMENT, "development", "The view kafka.produced has the records of produce(). With the mode send, " RESUME
	  " starts the pipeline.", MODE_STEP, RESUME_STEP("Then start the pipeline"))
CAUSE(MODE_OFF, "mode_off",
	  "On a copy of another server, " DROP ". Otherwise set transactional_kafka.mode to send, and reload.", MODE_STEP)
CAUSE(DATABASE_MODE_OFF, "database_mode_off", "Reset the setting and " RESUME ". On a copy for development, " DROP
	  ".", RESUME_STEP("Reset the database's setting transactional_kafka.mode, and start the pipeline"))
CAUSE(OTHER_HOST, "other_host", "On a copy of another server, " DROP ". Otherwise SELECT kafka.alter_pipeline($name, "
	  "'{\"hosts\": [\"<this server>\", \"<its standbys>\"]}').",
	  SAY("Unless this server is a clone, add it to the pipeline's \"hosts\" in the file, and apply that."))

/* The catalog has another version than the library. */
CAUSE(CATALOG_UPDATING, "catalog_updating",
	  "The primary tries the update by itself, and its log says why an attempt has failed.")
CAUSE(CATALOG_UPDATE_FAILS, "catalog_update_fails", "$advice The server tries again by itself.")
CAUSE(LIBRARIES_DIFFER, "libraries_differ", "Give both servers the same library, and restart the one that gets it.")

/* The server is a standby. */
CAUSE(STANDBY, "standby", "")
CAUSE(STANDBY_SYNCS_SLOT, "standby_syncs_slot",
	  "A failover is safe when pg_replication_slots shows the slot as synced and not temporary.")
CAUSE(STANDBY_STARTING, "standby_starting", "A failover is safe when the state is standby.")
CAUSE(STANDBY_OFF, "standby_off", "If this standby is for a failover, $advice.", MODE_STEP)
CAUSE(STANDBY_MISCONFIGURED, "standby_misconfigured", "$advice")

/* The pipeline waits. */
CAUSE(STARTING, "starting", "", PLAN_STEP)
CAUSE(PROBING, "probing", "It goes on by itself $advice.")
CAUSE(AWAITS_OLD_PRIMARY, "awaits_old_primary", "It goes on by itself if that server stops within a minute, and "
	  "otherwise stops as fenced.")
CAUSE(AWAITS_STANDBYS, "awaits_standbys", "$advice")
CAUSE(AWAITS_STANDBY_CONFIRMS, "awaits_standby_confirms", "It goes on by itself once they have it. If they are gone, "
	  "SELECT kafka.alter_pipeline($name, '{\"standby_confirms\": 0}') sends all without them.",
	  SET("If the standbys are gone, send all without them", "{\"pipelines\": {$name: {\"standby_confirms\": 0}}}"))
CAUSE(AWAITS_OFFSET, "awaits_offset", "Stop the connector, and SELECT kafka.alter_pipeline($name, '{\"start_offset\": "
	  "<its offsets>}').",
	  SAY("Stop the connector, and save its offset beside the file. Give the pipeline \"start_offset: {file: "
		  "offset.json}\", and apply the file. The volume must last until then."))
CAUSE(AWAITS_RELAY, "awaits_relay", "$advice")
CAUSE(SOURCE_MAY_BE_CLONE, "source_may_be_clone", "$advice", CLONE_STEPS)
CAUSE(DIFFERS_FROM_LOST, "differs_from_lost", "$advice",
	  SAY("Give the pipeline the lost one's tables and options in the file, or add the codes from the log to its "
		  "\"allow\", and apply it."), CLONE_STEPS)
CAUSE(NEEDS_LOST_DISK, "needs_lost_disk", "$advice",
	  SAY("If the former volume still exists, stop this container, and start it with that volume."),
	  SQL("Otherwise give up the changes that only that volume had", "SELECT kafka.forget_lost_pipeline($name)"))

/* The pipeline runs, but something holds up the pipeline, its slot or its consumers. */
CAUSE(OPEN_TRANSACTION, "open_transaction", "$advice")
CAUSE(LOCKED, "locked", "$advice")
CAUSE(LAGGING, "lagging", "$advice")
CAUSE(LONG_INTERVAL, "long_interval", "SELECT kafka.alter_pipeline($name, '{\"checkpoint_interval\": null}') restores "
	  "the default.", SAY("Remove the pipeline's \"checkpoint_interval\" from the file, and apply it."))
CAUSE(WAL_NOT_RELEASED, "wal_not_released",
	  "It releases the WAL by itself. Let max_slot_wal_keep_size and the disk allow for the WAL of several minutes.")
CAUSE(CANNOT_GIVE_WAY, "cannot_give_way", "Let the pipeline send its changes soon. To gain time, enlarge the disk of "
	  "pg_wal, or raise max_slot_wal_keep_size if it is set.", SAY("Let the pipeline send its changes soon, or enlarge "
																   "the volume."))
CAUSE(SUBSCRIPTION_STOPPED, "subscription_stopped", SEE_RELAY,
	  SAY("The pipeline gets no changes, so follow the relay's hint."))
CAUSE(SUBSCRIPTION_COPYING, "subscription_copying", SEE_RELAY)
CAUSE(TABLES_LEFT_OUT, "tables_left_out",
	  "The view kafka.warnings says why changes are left out, unless the warning was dismissed.")
CAUSE(NO_REPAIRER_SLOT, "no_repairer_slot", "Raise max_worker_processes and restart the server.")
CAUSE(BLOCKED_BY_KAFKA, "blocked_by_kafka",
	  "Bring back the brokers, or the network to them. The server keeps all changes meanwhile.")
CAUSE(BLOCKED_BY_REGISTRY, "blocked_by_registry",
	  "Bring back the schema registry. Until then consumers can read only records whose schemas they have already.")
CAUSE(BLOCKED_BY_PRODUCER, "blocked_by_producer", "Let that producer end its transaction. If it is gone, see "
	  "\"Consumers receive nothing\" in the runbook. This shows it: $advice")

/* The pipeline tries again by itself. */
CAUSE(NO_WORKER_SLOT, "no_worker_slot", "Raise max_worker_processes and restart the server.",
	  SAY("Start the container with a higher \"-c max_worker_processes\"."))
CAUSE(SERVER_ERROR, "server_error", "It tries again by itself. The server's log has more about the cause.",
	  SAY("The pipeline tries again by itself. The container's log has more about the cause."))
CAUSE(KAFKA_SILENT, "kafka_silent", "The pipeline goes on by itself once Kafka answers. Meanwhile $advice.", KAFKA_STEP)
CAUSE(KAFKA_THROTTLES, "kafka_throttles", "The pipeline goes on as fast as the quota allows. To send faster, raise "
	  "the quota of its user or client.id. Meanwhile $advice.",
	  SAY("To send faster, raise the quota of the pipeline's user or client.id."))
CAUSE(KAFKA_ERROR, "kafka_error", "The pipeline tries again by itself. $advice", KAFKA_STEP)
CAUSE(EPOCH_REFUSED, "epoch_refused",
	  "If this happens again and again, another server uses the same transactional ids. Is one a copy of the other? "
	  "Then SELECT kafka.alter_pipeline($name, '{\"transactional_id_prefix\": \"<a new prefix>\"}') "
	  "gives this pipeline its own.",
	  SET("If this happens again and again, give the pipeline its own transactional ids",
		  "{\"pipelines\": {$name: {\"transactional_id_prefix\": \"<a new prefix>\"}}}"))
CAUSE(BATCH_REFUSED, "batch_refused", "The next start finds out which one.",
	  SAY("The pipeline finds the record by itself."))
CAUSE(REGISTRY_SILENT, "registry_silent", "$advice It goes on by itself once the registry answers.",
	  SAY("The pipeline tries again by itself. If the registry's address or login has changed, correct it below "
		  "\"kafka\" in the file, and apply it."))
CAUSE(SNAPSHOT_FAILS, "snapshot_fails", "SELECT kafka.cancel_snapshot($name, $advice) goes on without the rows of "
	  "this table that are not copied yet.", DETAIL_STEP)

/* The pipeline has failed. */
CAUSE(ACL_MISSING, "acl_missing", "Give the pipeline's Kafka user the missing ACL, then " RESUME ". This stop loses "
	  "no change.", RESUME_STEP("Give the pipeline's Kafka user the missing ACL. Then go on without a loss"))
CAUSE(TOPIC_MISSING, "topic_missing", "Create the topic, then " RESUME ".",
	  RESUME_STEP("Create the topic. Then go on without a loss"))
CAUSE(TOPIC_DELETED, "topic_deleted", RESUME ". It creates the topic again, or says what to do if it can't.",
	  RESUME_STEP("Create the topic again, and go on"))
CAUSE(TOPIC_UNUSABLE, "topic_unusable", "Create the topic, or grant its ACLs, then " RESUME ".", CORRECT_STEP,
	  DIVERT_STEP)
CAUSE(OPTION_REFUSED, "option_refused", "$advice Then " RESUME ".", CORRECT_STEP)
CAUSE(TOPIC_CONFIG_REFUSED, "topic_config_refused", "Correct the option topic_config: SELECT "
	  "kafka.alter_pipeline($name, '{\"topic_config\": <settings>}'). If a table has it too, correct it there. "
	  "Then " RESUME ".",
	  SAY("Correct the pipeline's or the table's \"topic_config\" in the file, and apply it."))
CAUSE(TOPIC_PARTITIONS_REFUSED, "topic_partitions_refused", "Correct the option topic_partitions: SELECT "
	  "kafka.alter_pipeline($name, '{\"topic_partitions\": <number>}'). If a table has it too, correct it there. "
	  "Then " RESUME ".",
	  SAY("Correct the pipeline's or the table's \"topic_partitions\" in the file, and apply it."))
CAUSE(WATERMARKS_UNSUPPORTED, "watermarks_unsupported", "SELECT kafka.alter_pipeline($name, '{\"watermark_interval\": "
	  "null}'); then " RESUME ".", SAY("Remove the pipeline's \"watermark_interval\" from the file, and apply it."))
CAUSE(SERVER_REFUSED, "server_refused", "Correct the options of the pipeline, of its server or of its owner's user "
	  "mapping, then " RESUME ".", CORRECT_STEP)
CAUSE(MASK_KEY_MISSING, "mask_key_missing", "$advice, or CREATE USER MAPPING if there is none; then " RESUME ".",
	  SAY("Write the former secret as \"mask_key\" below \"kafka\" in the file, and apply it."))
CAUSE(CLUSTER_EMPTY, "cluster_empty", "If the brokers are the wrong ones, correct the server's options, and " RESUME
	  ". To move the pipeline to this cluster, CALL kafka.accept_position($name).",
	  SAY("If the brokers are the wrong ones, correct them below \"kafka\" in the file, and apply it."),
	  RUN("To move the pipeline to this cluster, read the step, and apply the file with its code", "plan"))
CAUSE(OBJECT_DROPPED, "object_dropped", FORCE_DROP ", and create the pipeline again.", RECREATE_STEPS)
CAUSE(TAKEOVER_FAILED, "takeover_failed", "It has sent nothing. Stop the connector, and create the pipeline anew with "
	  "its latest offset.", SAY("Stop the connector, and give the pipeline its latest offset in the file."),
	  RECREATE_STEPS)
CAUSE(PROGRESS_TOPIC_FOREIGN, "progress_topic_foreign", FORCE_DROP ", and create the pipeline with another "
	  "progress_topic.", SAY("Give the pipeline another \"progress_topic\" in the file."), RECREATE_STEPS)
CAUSE(PROGRESS_TOPIC_UNFIT, "progress_topic_unfit", "If nothing else uses that topic, $advice and " RESUME ".",
	  CORRECT_STEP)
GAP(PROGRESS_TOPIC_WIDENED, "progress_topic_widened", "If nothing else uses that topic, delete it and " ACCEPT ".",
	ACCEPT_STEPS("If nothing else uses that topic, delete it. Then"))
CAUSE(SCHEMA_REFUSED, "schema_refused", "$advice Then " RESUME ".", CORRECT_STEP)
CAUSE(TABLE_UNFIT, "table_unfit", "$advice Then " RESUME ".", CORRECT_STEP, DIVERT_STEP)
CAUSE(RECORD_TOO_LARGE, "record_too_large", "$advice Then " RESUME ".", LIMIT_STEP, CORRECT_STEP,
	  SKIP_STEP("The pipeline's keys \"cut_large_values\" and \"undeliverable\" get past such changes. To leave this "
				"change out instead"))
CAUSE(REQUEST_TOO_LARGE, "request_too_large", "Raise the limit that is named: an option of the server, or the topic's "
	  "max.message.bytes. Then " RESUME ".", LIMIT_STEP, CORRECT_STEP)
CAUSE(RECORD_REFUSED, "record_refused", "Correct the cause, then " RESUME ".", CORRECT_STEP, DIVERT_STEP)
CAUSE(KEY_MISSING, "key_missing", "If all records of the topic may expire: run $advice and then " RESUME ".",
	  CORRECT_STEP, DIVERT_STEP)
CAUSE(PARTITION_MISSING, "partition_missing", "Add partitions to the topic, then " RESUME ".",
	  RESUME_STEP("Add partitions to the topic. Then go on without a loss"), DIVERT_STEP)
CAUSE(DEAD_LETTER_REFUSED, "dead_letter_refused", "Have the topic of dead letters take records with and without a "
	  "key, then " RESUME ".",
	  RESUME_STEP("Have the topic of dead letters take records with and without a key. Then go on without a loss"),
	  SKIP_STEP("To leave this change out instead"))
CAUSE(EVENT_UNFIT, "event_unfit", SKIP " goes on without this event. Then insert it again with other values.",
	  SKIP_STEP("Insert the event again at the source with other values, and go on without this one"))
CAUSE(CHANGE_UNREADABLE, "change_unreadable",
	  "If the cause can't be corrected, " SKIP " goes on without this change.", CORRECT_STEP, DIVERT_STEP)
CAUSE(TRANSACTION_UNREADABLE, "transaction_unreadable", SKIP " goes on without this transaction.",
	  SKIP_STEP("Go on without this transaction"))
CAUSE(BLOCK_UNREADABLE, "block_unreadable", SKIP " goes on without the existing rows of this block.",
	  SKIP_STEP("Go on without the existing rows of this block"))
CAUSE(TRANSACTION_TIMEOUT, "transaction_timeout", "Raise transaction_timeout, at most to the broker's "
	  "transaction.max.timeout.ms: SELECT kafka.alter_pipeline($name, '{\"transaction_timeout\": \"<time>\"}'). Then "
	  RESUME ".", SET("Raise the timeout, at most to the broker's transaction.max.timeout.ms",
					  "{\"pipelines\": {$name: {\"transaction_timeout\": \"<time>\"}}}"))
CAUSE(CHECKPOINTS_FAIL, "checkpoints_fail", "Correct the cause, then " RESUME ".", CORRECT_STEP)
CAUSE(LASTING_ERROR, "lasting_error", "$advice " RESUME " tries again.", CORRECT_STEP)

/* Kafka may lack transactions, or another server runs the pipeline. */
GAP(SLOT_GONE, "slot_gone", "Transactions may be missing in Kafka. Unless this server is a clone, " ACCEPT " goes on "
	"without them" REPAIR, ACCEPT_STEPS("Unless this server is a clone,"))
GAP(SLOT_ADVANCED, "slot_advanced", "Transactions may be missing in Kafka. " ACCEPT " goes on without them" REPAIR,
	ACCEPT_STEPS("To go on,"))
GAP(SLOT_UNREADABLE, "slot_unreadable", "Transactions may be missing in Kafka. To go on without them, SELECT "
	"pg_drop_replication_slot('$advice') and " ACCEPT REPAIR,
	SQL("Drop the slot", "SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines WHERE pipeline = $name"),
	ACCEPT_STEPS("Then"))
GAP(CATALOG_VACUUMED, "catalog_vacuumed", ACCEPT " goes on without them" REPAIR, ACCEPT_STEPS("To go on,"))
CAUSE(PREPARED_UNREADABLE, "prepared_unreadable", "Commit the transactions in pg_prepared_xacts, or roll them back. "
	  "Then " RESUME ".", RESUME_STEP("Commit the transactions in pg_prepared_xacts, or roll them back. Then go on"))
GAP(KAFKA_DIFFERS, "kafka_differs", "$advice Unless this server is a clone, " ACCEPT " goes on from there" REPAIR,
	DIVERGED_STEPS)
GAP(KAFKA_AHEAD, "kafka_ahead", "$advice On a clone, drop the pipeline, or it writes to production's topics. Only if "
	"the old primary is down for good, " ACCEPT " goes on from this server's promotion" REPAIR,
	ACCEPT_STEPS("Only if this server is no clone, and the old primary is down for good,"))
GAP(PROGRESS_UNREADABLE, "progress_unreadable", "Find out who wrote to the progress topic. " ACCEPT " goes on from "
	"there" REPAIR, ACCEPT_STEPS("Find out who wrote to the progress topic. Then"))
GAP(MARKERS_LOST, "markers_lost", ACCEPT " goes on from there" REPAIR, ACCEPT_STEPS("To go on,"))
GAP(ACCEPTED_ELSEWHERE, "accepted_elsewhere", ACCEPT " skips and repeats nothing.", SQL("Go on where Kafka ends",
																						ACCEPT))
GAP(POSITION_UNKNOWN, "position_unknown", "Find out what Kafka holds, and " ACCEPT " again.",
	ACCEPT_STEPS("Find out what Kafka holds. Then"))
GAP(TAKEN_OVER, "taken_over", "Unless this server is a clone, stop the other server or drop its pipeline, and then "
	ACCEPT " to go on here.", RIVAL_STEP,
	ACCEPT_STEPS("Only if the other one is down for good, and has not adopted the slot,"))
CAUSE(CLONE, "clone", "On a copy, " DROP ". If this server is to replace the other one, stop that one or " DROP
	  " there, and then " RESUME " here.", RIVAL_STEP,
	  RESUME_STEP("Only if the other one is down for good, and has not adopted the slot"))
CAUSE(CLONE_WITHOUT_SLOT, "clone_without_slot", "On a copy, " DROP ". If this server is to replace the other one, stop "
	  "that one. Then " RESUME " says what is lost.", RIVAL_STEP)
CAUSE(NEEDS_ADOPTION, "needs_adoption", "$advice " ADOPT, ADOPT_STEP)

/* A relay doesn't follow its source. */
CAUSE(RELAY_STARTING, "relay_starting", "",
	  SAY("This is normal for some seconds. If a pipeline waits, follow its hint."))
CAUSE(NO_SUPERVISOR, "no_supervisor", "If this lasts, raise max_worker_processes and restart.",
	  SAY("This is normal for some seconds. Otherwise start the container with a higher \"-c max_worker_processes\"."))
CAUSE(NO_APPLY_WORKER, "no_apply_worker", "If this lasts, raise max_logical_replication_workers and "
	  "max_worker_processes, and restart.",
	  SAY("This is normal for some seconds. Otherwise start the container with a higher \"-c "
		  "max_logical_replication_workers\" and \"-c max_worker_processes\"."))
CAUSE(AWAITS_PIPELINES, "awaits_pipelines", "$advice", SAY("If a pipeline waits, follow its hint."))
CAUSE(RELAY_MODE_OFF, "relay_mode_off", "If this server is the relay, set transactional_kafka.mode to send, and "
	  "reload. Only on a clone of the relay, CALL kafka.drop_relay($name).", MODE_STEP)
CAUSE(RELEASED, "released", "After the upgrade, or to cancel it, CALL kafka.resync_relay($name, unchanged => true). "
	  "Leave that argument out if anybody has written since the release.",
	  RUN("After the upgrade, or to cancel it, and before writes begin", "finish-upgrade"))
CAUSE(SUBSCRIPTION_DISABLED, "subscription_disabled", "ALTER SUBSCRIPTION $subscription ENABLE.",
	  SQL("Enable the subscription", "ALTER SUBSCRIPTION $subscription ENABLE"))
CAUSE(SUBSCRIPTION_DROPPED, "subscription_dropped", "CALL kafka.alter_relay($name, source => '<connection string>'), "
	  "and then kafka.resync_relay($name).",
	  SQL("Create the subscription again", "CALL kafka.alter_relay($name, source => '<connection string>')"),
	  RESYNC_STEP("Then go on with a new slot"))
CAUSE(SUBSCRIPTION_EMPTY, "subscription_empty", RESYNC, RESYNC_STEP("Go on with a new slot"))
CAUSE(RESYNC_UNFINISHED, "resync_unfinished", "If a call of resync_relay was interrupted, repeat it: CALL "
	  "kafka.resync_relay($name). Otherwise that call would drop changes that Kafka lacks. " ADOPT,
	  RESYNC_STEP("Only if this call was interrupted, repeat it"), ADOPT_STEP)
CAUSE(CREATION_UNFINISHED, "creation_unfinished", "The relay tries again by itself. CALL kafka.drop_relay($name) "
	  "gives up, and says what to run at the source.",
	  SQL("The relay tries again by itself. To give up, and learn what to run at the source",
		  "CALL kafka.drop_relay($name)"))
CAUSE(SOURCE_SLOT_GONE, "source_slot_gone", RESYNC, RESYNC_STEP("Go on with a new slot"))
CAUSE(STREAM_UNREADABLE, "stream_unreadable", "$advice " RESYNC,
	  RESYNC_STEP("If nothing else helps, go on with a new slot"))
CAUSE(OBJECTS_MISSING, "objects_missing", INSTALL, INSTALL_STEP)
CAUSE(OBJECTS_REPLACED, "objects_replaced", "If a new relay has adopted the slot, shut this server down. Otherwise "
	  INSTALL, SAY("If a new relay has adopted the slot, stop this container without \"kafka-relay remove\"."),
	  INSTALL_STEP)
CAUSE(SLOT_ADOPTED, "slot_adopted", "Drop the pipelines of this relay, and CALL kafka.drop_relay($name). That leaves "
	  "the other relay alone.", SAY("Another container has the slot. Stop this one, and delete its volume."))
CAUSE(SOURCE_OUTDATED, "source_outdated", "$advice",
	  SAY("The source keeps all changes until the relay's objects there are updated."), SCRIPT_STEP)
CAUSE(SCRIPT_NEEDED, "script_needed", "$advice", SCRIPT_STEP)
CAUSE(RIGHT_MISSING, "right_missing", "$advice", SAY("Grant the right at the source."), SCRIPT_STEP)
CAUSE(SOURCE_UNREACHABLE, "source_unreachable",
	  "$advice, CALL kafka.alter_relay($name, source => '<connection string>').", SOURCE_STEP)
CAUSE(RELAY_RETRIES, "relay_retries",
	  "The relay tries again by itself. No change is lost while the source has its slot.", SOURCE_STEP)
CAUSE(SOURCE_REREADS, "source_rereads", "The relay goes on by itself. The source first reads the WAL that the slot "
	  "retains, which can take minutes after a large migration.")
CAUSE(SLOT_IN_USE, "slot_in_use", "The source ends the process of a lost connection after wal_sender_timeout. If this "
	  "lasts, look for a clone of the relay in the source's pg_stat_replication.")
CAUSE(SOURCE_STANDBY_DOWN, "source_standby_down", "Start that standby. If it is gone for good, remove its slot from "
	  "synchronized_standby_slots at the source, and reload.")
CAUSE(APPLY_DENIED, "apply_denied", "On the relay, grant the denied right to role kafka_relay, and see that a "
	  "superuser owns the subscription. The source keeps all changes meanwhile.", DETAIL_STEP)
CAUSE(COPY_UNFIT, "copy_unfit", "$advice", DETAIL_STEP)
CAUSE(RELAY_ERROR, "relay_error", "Correct the cause, of which the relay's log has the details. The relay tries again "
	  "by itself, and the source keeps all changes meanwhile.", DETAIL_STEP)

/* A relay follows its source, with a delay or a risk. */
CAUSE(TABLE_NOT_COPIED, "table_not_copied", "",
	  SAY("Follow the hint of each table that is not copied. The other tables go on."))
CAUSE(TABLE_COPYING, "table_copying", "")
CAUSE(TRIGGER_DISABLED, "trigger_disabled", "At the source, $advice.", SAY("Enable the event trigger at the source."))
CAUSE(TRIGGERS_OFF, "triggers_off", "At the source, set event_triggers = on, and reload.")
CAUSE(SOURCE_TRANSACTION, "source_transaction", "The relay goes on when that transaction has ended.")
CAUSE(SOURCE_MAY_WAIT, "source_may_wait", "At the source, name the standbys in synchronous_standby_names.")
CAUSE(SOURCE_STANDBY_LAGS, "source_standby_lags", "The relay gets each change when that standby has it.")
CAUSE(SOURCE_SILENT, "source_silent",
	  "The relay goes on by itself. Don't restart it, because the source would decode that transaction again.")
CAUSE(APPLY_BUSY, "apply_busy",
	  "The relay goes on by itself. Its pg_stat_activity shows whether the worker waits for a lock.")
CAUSE(NOTES_FAIL, "notes_fail", "The relay tries again by itself.")
CAUSE(PIPELINE_BEHIND, "pipeline_behind", "The view kafka.pipelines says what that pipeline waits for.")
CAUSE(PIPELINE_HOLDS_WAL, "pipeline_holds_wal", "The view kafka.pipelines says what that pipeline waits for. To let "
	  "the relay's disk keep the changes instead, CALL kafka.alter_relay($name, options => '{\"confirm\": \"disk\"}').",
	  SET("The pipeline's state says what it waits for. To let the relay's disk keep the changes instead",
		  "{\"source\": {\"confirm\": \"disk\"}}"))
CAUSE(STANDBYS_HOLD_WAL, "standbys_hold_wal", "The view kafka.pipelines says which standbys are awaited.")
CAUSE(RELIES_ON_DISK, "relies_on_disk", "Keep the relay's disk until the pipelines have caught up.")
CAUSE(SOURCE_UPDATE_FAILS, "source_update_fails", "$advice", SCRIPT_STEP)
CAUSE(RELEASE_FAULTY, "release_faulty", "$advice")

#endif							/* CAUSE */
