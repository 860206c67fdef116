# Utilities that all other directories use. List every .c and .h file of this directory.
noinst_LIBRARIES += src/base/libbase.a
src_base_libbase_a_SOURCES = \
	src/base/assert_hook.c src/base/assert_hook.h \
	src/base/blob.c src/base/blob.h \
	src/base/bytes.c src/base/bytes.h \
	src/base/tls/cert.c src/base/tls/cert.h \
	src/base/tls/validity.c src/base/tls/validity.h \
	src/base/process/crash_log.c src/base/process/crash_log.h \
	src/base/process/fault_signals.h \
	src/base/crc32c.c src/base/crc32c.h \
	src/base/exit_code.h \
	src/base/fingerprint.c src/base/fingerprint.h \
	src/base/key_hash.c src/base/key_hash.h \
	src/base/file.c src/base/file.h \
	src/base/histogram.c src/base/histogram.h \
	src/base/io_watch.c src/base/io_watch.h \
	src/base/limits.h \
	src/base/history_id.h \
	src/base/link_fault.h \
	src/base/log.c src/base/log.h \
	src/base/log_fields.c src/base/log_fields.h \
	src/base/log_limit.c src/base/log_limit.h \
	src/base/log_relay.c src/base/log_relay.h \
	src/base/mem.c src/base/mem.h \
	src/base/minmax.h \
	src/base/now.c src/base/now.h \
	src/base/prefetch.h \
	src/base/recent_min.h \
	src/base/reserved_name.h \
	src/base/standby_lag.h \
	src/base/status.c src/base/status.h \
	src/base/text_file.c src/base/text_file.h \
	src/base/process/thread.c src/base/process/thread.h \
	src/base/tls/pem_fault.c src/base/tls/pem_fault.h \
	src/base/tls/tls_pace.c src/base/tls/tls_pace.h \
	src/base/user/owner.c src/base/user/owner.h \
	src/base/user/secret.c src/base/user/secret.h \
	src/base/uuid.c src/base/uuid.h \
	src/base/version.c src/base/version.h \
	src/base/container/heap.c src/base/container/heap.h \
	src/base/container/list.h \
	src/base/container/mailbox.c src/base/container/mailbox.h \
	src/base/container/map.c src/base/container/map.h \
	src/base/container/tree.c src/base/container/tree.h \
	src/base/json/json.c src/base/json/json_depth.h src/base/json/json_lexer.h src/base/json/json_number.c src/base/json/json_write.c \
	src/base/json/json.h \
	src/base/json/json_tree.c src/base/json/json_tree.h src/base/json/json_yajl.h \
	src/base/json/json_walk.c src/base/json/json_walk.h \
	src/base/text/calendar.c src/base/text/calendar.h \
	src/base/text/cron.c src/base/text/cron.h \
	src/base/text/float_text.c src/base/text/float_text.h \
	src/base/text/ip.c src/base/text/ip.h \
	src/base/text/job_id.c src/base/text/job_id.h \
	src/base/text/key_token.h \
	src/base/text/mask.c src/base/text/mask.h \
	src/base/text/nearest.c src/base/text/nearest.h \
	src/base/text/plural.h \
	src/base/text/pattern.c src/base/text/pattern.h \
	src/base/text/printable.c src/base/text/printable.h \
	src/base/text/quantity.c src/base/text/quantity.h \
	src/base/text/rate.c src/base/text/rate.h \
	src/base/text/split.h \
	src/base/text/text.c src/base/text/text.h \
	src/base/text/virtual_host.c src/base/text/virtual_host.h \
	src/base/text/zone.c src/base/text/zone.h

# built.h is checked on every run of make but rewritten only if the version has changed. A change recompiles one file
# and relinks the programs.
CLEANFILES += src/base/built.h
src/base/version.$(OBJEXT): src/base/built.h
src/base/built.h: look-at-version
	@version=$$($(srcdir)/deploy/packaging/version) && printf '#define BUILD_VERSION "%s"\n' "$$version" >$@.new
	@if cmp -s $@.new $@; then rm $@.new; else mv $@.new $@; fi
.PHONY: look-at-version
look-at-version:
