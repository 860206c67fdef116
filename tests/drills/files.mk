# What the drills need beside their scripts: a program that dies at the n-th of its system calls.
check_PROGRAMS += tests/drills/crashpoint
tests_drills_crashpoint_SOURCES = tests/drills/lib/crashpoint.c

# And the clients of the drill `replay`.
check_PROGRAMS += tests/drills/stories
tests_drills_stories_SOURCES = tests/drills/lib/stories.c
tests_drills_stories_LDADD = $(CTL_LIBS)
