# What only the leader knows.
noinst_LIBRARIES += src/broker/libbroker.a
src_broker_libbroker_a_SOURCES = \
	src/broker/access.c src/broker/access.h \
	src/broker/admin.c src/broker/admin.h \
	src/broker/admin_read.c src/broker/admin_read.h \
	src/broker/archive.h \
	src/broker/attach.c \
	src/broker/audit.c src/broker/audit.h \
	src/broker/batch.c src/broker/batch.h \
	src/broker/broker.c src/broker/broker.h \
	src/broker/bulk.c \
	src/broker/call.c src/broker/call.h \
	src/broker/call_move.c \
	src/broker/call_purge.c \
	src/broker/call_queue.c \
	src/broker/call_receive.c \
	src/broker/call_send.c \
	src/broker/call_settle.c \
	src/broker/check.c \
	src/broker/client.c src/broker/client.h \
	src/broker/clock.c src/broker/clock.h \
	src/broker/copy.c src/broker/copy.h \
	src/broker/dead_letters.c src/broker/dead_letters.h \
	src/broker/delay.c src/broker/delay.h \
	src/broker/dispatch.c src/broker/dispatch.h \
	src/broker/effects.c src/broker/effects.h \
	src/broker/events.c src/broker/events.h \
	src/broker/expiry.c src/broker/expiry.h \
	src/broker/fanout.c src/broker/fanout.h \
	src/broker/feeder.c src/broker/feeder.h \
	src/broker/gateways.h \
	src/broker/inside.h \
	src/broker/lease.c src/broker/lease.h \
	src/broker/link.c src/broker/link.h \
	src/broker/login.c src/broker/login.h \
	src/broker/operate.c src/broker/operate.h \
	src/broker/part.c src/broker/part.h \
	src/broker/pass_on.c \
	src/broker/publish.c src/broker/publish.h \
	src/broker/receipts.c src/broker/receipts.h \
	src/broker/rights.c src/broker/rights.h \
	src/broker/runner.c src/broker/runner.h \
	src/broker/session.c src/broker/session.h \
	src/broker/settle.c src/broker/settle.h \
	src/broker/stats.c src/broker/stats.h \
	src/broker/story.c src/broker/story.h \
	src/broker/timer.c src/broker/timer.h \
	src/broker/topics.c src/broker/topics.h
