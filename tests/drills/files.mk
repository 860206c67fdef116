# The tracer that kills a program at its n-th system call, for the crashpoints drill.
check_PROGRAMS += tests/drills/crashpoint
tests_drills_crashpoint_SOURCES = tests/drills/lib/crashpoint.c

# The load generator for the replay drill.
check_PROGRAMS += tests/drills/topic-load
tests_drills_topic_load_SOURCES = tests/drills/lib/topic_load.c
tests_drills_topic_load_LDADD = $(CTL_LIBS)
