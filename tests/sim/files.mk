# The simulator. The Raft log and the replica are compiled a second time with small windows and snapshot chunks,
# because the simulated logs are small. The Raft mutants are edited copies of the sources (tests/mutants). The broker
# and queue mutants are linker wrappers (mutant_wrap.c).
check_PROGRAMS += tests/sim/holdfast-sim
tests_sim_holdfast_sim_SOURCES = \
	tests/sim/archive.c tests/sim/archive.h tests/unit/store/memfiles.c tests/unit/store/memfiles.h \
	tests/sim/checker/checker.c tests/sim/checker/checker.h \
	tests/sim/checker/checker_backlog.c tests/sim/backlog.h \
	tests/sim/checker/checker_clock.c \
	tests/sim/checker/checker_dispatch.c \
	tests/sim/checker/checker_segments.c \
	tests/sim/checker/checker_selective.c \
	tests/sim/checker/checker_sessions.c \
	tests/sim/checker/checker_ledger.c \
	tests/sim/checker/checker_links.c \
	tests/sim/checker/checker_liveness.c \
	tests/sim/checker/checker_memory.c \
	tests/sim/checker/checker_order.c \
	tests/sim/checker/checker_pull.c \
	tests/sim/checker/checker_routing.c tests/sim/routing.h \
	tests/sim/checker/checker_stats.c \
	tests/sim/checker/checker_tasks.c \
	tests/sim/checker/checker_slow_link.c \
	tests/sim/checker/checker_snapshot.c \
	tests/sim/checker/checker_state.c \
	tests/sim/checker/checker_failover.c \
	tests/sim/checker/checker_replies.c \
	tests/sim/checker/checker_topics.c \
	tests/sim/checker/checker_transactions.c tests/sim/transactions.h \
	tests/sim/checker/checker_trash.c \
	tests/sim/checker/checker_unresponsive.c \
	tests/sim/checker/checker_work.c \
	tests/sim/checker/checker_outputs.c tests/sim/outputs.h \
	tests/sim/client/client.c tests/sim/client/client.h \
	tests/sim/client/client_admin.c \
	tests/sim/client/client_backlog.c \
	tests/sim/client/client_copy.c \
	tests/sim/client/client_links.c tests/sim/links.h \
	tests/sim/client/client_move.c \
	tests/sim/client/client_producer.c \
	tests/sim/client/client_publish.c \
	tests/sim/client/client_pull.c \
	tests/sim/client/client_redrive.c \
	tests/sim/client/client_routing.c \
	tests/unit/broker/support/routed_requests.c tests/unit/broker/support/routed_requests.h \
	tests/sim/client/client_subscribe.c \
	tests/sim/client/client_temporary.c \
	tests/sim/client/client_topics.c tests/sim/topics.h \
	tests/sim/client/client_transactions.c \
	tests/sim/client/client_batches.c tests/sim/batches.h \
	tests/sim/conn.c tests/sim/conn.h \
	tests/sim/disk.c tests/sim/disk.h \
	tests/sim/disk_faults.c \
	tests/sim/disk_snapshot.c \
	tests/sim/client/client_windows.c \
	tests/sim/client/client_worker.c \
	tests/sim/client/importer.c \
	tests/sim/client/scheduler.c \
	tests/sim/link.c \
	tests/sim/main.c \
	tests/sim/mutant/mutant.c tests/sim/mutant/mutant.h \
	tests/sim/mutant/mutant_backlog.c \
	tests/sim/mutant/mutant_clock.c \
	tests/sim/mutant/mutant_links.c \
	tests/sim/mutant/mutant_pull.c \
	tests/sim/mutant/mutant_failover.c \
	tests/sim/mutant/mutant_topics.c \
	tests/sim/mutant/mutant_wrap.c \
	tests/sim/nemesis.c \
	tests/sim/node.c \
	tests/sim/client/operator.c \
	tests/sim/checker/oracle.c \
	tests/sim/plan.c tests/sim/plan.h \
	tests/sim/plan_text.c \
	tests/sim/producer.h \
	tests/sim/pull.h \
	tests/sim/runner.c tests/sim/runner.h \
	tests/sim/segments.c tests/sim/segments.h \
	tests/sim/shrink.c \
	tests/sim/sim.h \
	tests/sim/standby.c tests/sim/standby.h \
	tests/sim/world.c \
	tests/mutants/broken.c tests/mutants/broken.h
nodist_tests_sim_holdfast_sim_SOURCES = $(MUTANTS) $(REPLICA_MUTANTS)
tests_sim_holdfast_sim_CPPFLAGS = $(AM_CPPFLAGS) \
	-DLIMIT_AE_BYTES=4096u -DLIMIT_SNAPSHOT_CHUNK=2048u \
	-DLIMIT_LOG_CACHE_BYTES=32768u -DLIMIT_TRAILING_BYTES=4096u \
	-DRLOG_INFLIGHT_ENTRIES=64 -DRLOG_PEER_WINDOW_BYTES=16384u \
	-DRLOG_UNCOMMITTED_ENTRIES=256 -DRLOG_UNCOMMITTED_BYTES=262144u \
	-DRLOG_APPLY_ENTRIES=64 -DRLOG_APPLY_BYTES=32768u \
	-DLIMIT_BODY_REF_BYTES=128 -DLIMIT_CHANNEL_BYTES=4096u -DLIMIT_CHANNEL_FRAME_BYTES=512u
tests_sim_holdfast_sim_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=broker_take_batch,--wrap=reply_id,--wrap=batch_barrier \
	-Wl,--wrap=state_set_backup_status \
	-Wl,--wrap=clock_tick,--wrap=cluster_clock_tick,--wrap=cluster_clock_lead \
	-Wl,--wrap=undo_log_add,--wrap=state_apply,--wrap=state_epoch,--wrap=queue_publish \
	-Wl,--wrap=message_to_dlq,--wrap=session_end,--wrap=snapshot_loader_finish \
	-Wl,--wrap=message_promote,--wrap=requeue_snoozed \
	-Wl,--wrap=message_lease,--wrap=message_redrive,--wrap=queue_create,--wrap=dedup_find \
	-Wl,--wrap=producer_outcome,--wrap=attempts_lease_value,--wrap=attempts_extend,--wrap=expiry_next_ready \
	-Wl,--wrap=task_matches,--wrap=task_set,--wrap=task_runners_queue_init,--wrap=timer_set,--wrap=api_reply \
	-Wl,--wrap=predicate_matches,--wrap=queue_replay,--wrap=backfill_replay,--wrap=topic_undo \
	-Wl,--wrap=topic_needed_from_except,--wrap=archiving_eviction \
	-Wl,--wrap=subscriptions_deliver,--wrap=subscription_defaults \
	-Wl,--wrap=broker_handle,--wrap=broker_reattach,--wrap=broker_take_rpcs,--wrap=broker_await_gateways \
	-Wl,--wrap=reply_log_add,--wrap=reply_log_add_presettled,--wrap=reply_log_write \
	-Wl,--wrap=reply_log_close_origin,--wrap=session_reattach,--wrap=outbox_probe \
	-Wl,--wrap=gateway_abandon_requests,--wrap=gateway_score_requests,--wrap=outbox_close_sender \
	-Wl,--wrap=state_new,--wrap=spool_archive_max_bytes \
	-Wl,--wrap=gateway_failover,--wrap=gateway_receive,--wrap=channel_receive \
	-Wl,--wrap=gateway_current_until_ms \
	-Wl,--wrap=gateway_leader_tick,--wrap=broker_pause_origin,--wrap=channel_first_unsent \
	-Wl,--wrap=api_new_release,--wrap=message_return \
	-Wl,--wrap=dispatch,--wrap=ack_timeouts_expire,--wrap=isolation_requeue_lost,--wrap=session_end_link \
	-Wl,--wrap=broker_close_origin,--wrap=fence_postpones,--wrap=api_handle \
	-Wl,--wrap=selective_set_selector,--wrap=selective_exclude,--wrap=selective_restore_groups \
	-Wl,--wrap=waiting_report_all,--wrap=sessions_await,--wrap=roles_add_options,--wrap=roles_has_successor \
	-Wl,--wrap=entry_add,--wrap=settle_apply,--wrap=connection_set_chain,--wrap=publish_one \
	-Wl,--wrap=backlog_delay_before,--wrap=expiry_drop,--wrap=trim_spares \
	-Wl,--wrap=withdraw_message,--wrap=withdrawn_jobs_expire,--wrap=pager_drop_segments \
	-Wl,--wrap=key_plan_touch,--wrap=pending_job_change,--wrap=job_index_is_taken \
	-Wl,--wrap=backlog_page_out,--wrap=backlog_precedes,--wrap=batch_begin,--wrap=broker_lead \
	-Wl,--wrap=snapshot_begin,--wrap=snapshot_step,--wrap=snapshot_next,--wrap=snapshot_touch_session \
	-Wl,--wrap=ledger_add,--wrap=drops_get,--wrap=message_uncount,--wrap=outcomes_undo_add \
	-Wl,--wrap=message_lacks_dead_space,--wrap=retry_message,--wrap=requeue_released,--wrap=content_dedup_set_id \
	-Wl,--wrap=stats_block_new,--wrap=replica_accepts_commands \
	-Wl,--wrap=exchange_execute,--wrap=exchange_alternate \
	-Wl,--wrap=admission_check,--wrap=publish_message,--wrap=forward_all \
	-Wl,--wrap=backlog_reader_fails_at,--wrap=trash_bin_for_segment,--wrap=backlog_undo,--wrap=bin_edit \
	-Wl,--wrap=eviction_note,--wrap=eviction_report \
	-Wl,--wrap=rlog_report_data,--wrap=rlog_submit,--wrap=io_watch_end_read,--wrap=replica_receive \
	-Wl,--wrap=rlog_read_unapplied -Wl,--wrap=rlog_commit_held \
	-Wl,--wrap=pager_read_ahead,--wrap=segment_store_new,--wrap=storage_is_synced \
	-Wl,--wrap=memory_admit,--wrap=memory_available \
	-Wl,--wrap=work_init,--wrap=work_start,--wrap=work_stop,--wrap=work_may_start,--wrap=work_may_continue \
	-Wl,--wrap=expiry_suspend \
	-Wl,--wrap=archive_evict,--wrap=import_reserve_orders,--wrap=schedules_step \
	-Wl,--wrap=link_credit,--wrap=client_gone,--wrap=temporary_check,--wrap=lifetime_release,--wrap=connection_reattach,--wrap=settle_message,--wrap=publish_handle,--wrap=msg_history_set_text \
	-Wl,--wrap=message_assign,--wrap=message_move,--wrap=waiting_ready,--wrap=keys_ready
tests_sim_holdfast_sim_LDADD = tests/sim/libsmall.a $(BROKER_LIBS) $(RAFT_LIBS)

check_LIBRARIES += tests/sim/libsmall.a
tests_sim_libsmall_a_SOURCES = $(src_replica_libreplica_a_SOURCES) $(src_gateway_libgateway_a_SOURCES) $(src_store_libstore_a_SOURCES) $(raft_librlog_a_SOURCES)
tests_sim_libsmall_a_CPPFLAGS = $(tests_sim_holdfast_sim_CPPFLAGS)
