# The model test (README.md).
check_PROGRAMS += tests/model/holdfast-model
tests_model_holdfast_model_SOURCES = \
	tests/model/compare.c tests/model/compare.h \
	tests/model/main.c \
	tests/model/observation.h \
	tests/model/play.c tests/model/play.h \
	tests/model/runner.c tests/model/runner.h \
	tests/model/generator/definitions.c \
	tests/model/generator/generator.c tests/model/generator/generator.h \
	tests/model/generator/inspection.c \
	tests/model/generator/traffic.c \
	tests/model/spec/commands.c \
	tests/model/spec/definitions.c \
	tests/model/spec/deleted.c \
	tests/model/spec/delivery.c \
	tests/model/spec/messages.c \
	tests/model/spec/model.c tests/model/spec/model.h \
	tests/model/spec/policies.c \
	tests/model/spec/progress.c \
	tests/model/spec/publish.c \
	tests/model/spec/questions.c \
	tests/model/spec/state.h \
	tests/model/spec/trash.c \
	tests/model/spec/undo.c \
	tests/model/spec/turns.c \
	tests/model/spec/withdrawn.c \
	tests/model/script.c tests/model/script.h \
	tests/model/clients/amqp091.c \
	tests/model/clients/amqp10.c \
	tests/model/clients/aws.c tests/model/clients/aws.h \
	tests/model/clients/client.h \
	tests/model/clients/clients.c tests/model/clients/clients.h \
	tests/model/clients/connection.c tests/model/clients/connection.h \
	tests/model/clients/sqs.c \
	tests/model/clients/websocket.c \
	tests/unit/protocol/amqp/notation.c tests/unit/protocol/amqp/notation.h \
	tests/model/world/backup.c \
	tests/model/world/check.c \
	tests/model/world/cluster.c \
	tests/model/world/coverage.c tests/model/world/coverage.h \
	tests/model/world/durability.c \
	tests/model/world/files.c \
	tests/model/world/internal.h \
	tests/model/world/leader.c \
	tests/model/world/limits.h \
	tests/model/world/listing.c \
	tests/model/world/moved.c \
	tests/model/world/node.c \
	tests/model/world/observer.c tests/model/world/observer.h \
	tests/model/world/operator.c \
	tests/model/world/view.c \
	tests/model/world/world.h
# The world's wrappers replace the clocks, the random numbers and the replica, and report changes to the observer.
tests_model_holdfast_model_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=now_monotonic_ms,--wrap=now_monotonic_us,--wrap=node_now_ms,--wrap=node_wall_ms \
	-Wl,--wrap=RAND_bytes,--wrap=broker_set_access,--wrap=control_dispatcher,--wrap=successor_publish,--wrap=clock_message_id \
	-Wl,--wrap=replica_broker,--wrap=replica_state,--wrap=replica_get_status,--wrap=replica_lead_count \
	-Wl,--wrap=replica_accepts_commands,--wrap=replica_is_transferring,--wrap=replica_batch_status,--wrap=replica_history_id \
	-Wl,--wrap=diagnostics_monitor,--wrap=monitor_move_advanced,--wrap=fence_postpones \
	-Wl,--wrap=message_move,--wrap=ledger_add,--wrap=queue_delete,--wrap=task_set,--wrap=import_message \
	-Wl,--wrap=backlog_page_out,--wrap=backlog_page_in,--wrap=backlog_drop,--wrap=backlog_delete_message \
	-Wl,--wrap=backup_load,--wrap=backup_segment_offset,--wrap=backup_first_archive_segment,--wrap=queue_set_settings \
	-Wl,--wrap=subscription_set,--wrap=subscription_edit,--wrap=subscription_delete,--wrap=metadata_set \
	-Wl,--wrap=schedule_apply,--wrap=backlog_reader_seek,--wrap=backlog_reader_read_ahead \
	-Wl,--whole-archive,tests/model/libsmall.a,--no-whole-archive
tests_model_holdfast_model_LDADD = tests/model/libsmall.a $(SERVER_LIBS)

# These sources are compiled a second time, with the constants of world/limits.h as variables.
check_LIBRARIES += tests/model/libsmall.a
tests_model_libsmall_a_SOURCES = \
	src/admin/commands/messages/dlq.c \
	src/broker/operator/bulk.c \
	src/broker/operator/stats.c \
	src/broker/operator/task.c \
	src/broker/stateless/api_receive.c \
	src/broker/backlog/scan.c \
	src/broker/backlog/scan_window.c \
	src/broker/delivery/dispatch.c \
	src/broker/delivery/expiry.c \
	src/broker/delivery/forward.c \
	src/broker/publish/pending.c \
	src/broker/core/memory.c \
	src/broker/core/reads.c \
	src/broker/topic/backfill.c \
	src/broker/topic/fanout.c \
	src/queue/message/outcomes.c \
	src/queue/message/pool.c \
	src/queue/topic/topic.c
tests_model_libsmall_a_CPPFLAGS = $(AM_CPPFLAGS) -include $(srcdir)/tests/model/world/limits.h

# Links the program DEFECT_DIR/model, in which the patched sources DEFECT_FILES of that directory replace their
# originals (defects/run).
.PHONY: model-defect
model-defect:
	for file in $(DEFECT_FILES); do \
	    case " $(tests_model_libsmall_a_SOURCES) " in \
	    *" $$file "*) flags='$(tests_model_libsmall_a_CPPFLAGS)' ;; \
	    *) flags= ;; \
	    esac; \
	    $(COMPILE) $$flags -w -c $(DEFECT_DIR)/$$file -o $(DEFECT_DIR)/$$(echo $$file | tr / _).o || exit; \
	done
	$(CCLD) $(AM_CFLAGS) $(CFLAGS) $(LDFLAGS) -Wl,-z,muldefs -o $(DEFECT_DIR)/model $(DEFECT_DIR)/*.o \
	    $(tests_model_holdfast_model_LDFLAGS) $(tests_model_holdfast_model_OBJECTS) $(tests_model_holdfast_model_LDADD) $(LIBS)
